//! Narrows expectations and guards, so that events that a service does not fold cause it no conflict.
//!
//! A state depends only on the types that are folded, so the expectation or guard that follows from reading it is limited to
//! those. A key stays *whole*, so that every type counts, if the run has asked for its version, has guarded it, or has named an
//! expectation for it. All keys stay whole if the run has read events or a view, which may show other types; but not those
//! that a script has only read.

use std::collections::BTreeSet;

use dacapo_core::{EventId, EventType, Expectation, Key, NewEvent, Version, wire::Only};

use super::{AnyInstance, context::HandlerRun, decision::Batch};

/// What a run has declared about which events its expectations and guards count.
#[derive(Debug, Clone, Default)]
pub(super) struct Narrowing {
    /// The keys on which events of every type count.
    pub(super) whole: BTreeSet<Key>,
    /// The keys that a script guards only because it has read their states.
    only_read: BTreeSet<Key>,
    /// The types from which the run's states and view are folded, if it has named them.
    folded: Option<Vec<EventType>>,
}

impl AnyInstance {
    /// Builds the narrowed batch of a run, or says why no bus can take it.
    pub(super) fn to_batch(&self, ran: &HandlerRun, ids: impl IntoIterator<Item = EventId>) -> Result<Batch, String> {
        let batch = Batch::of(ran, ids, self.config.planted).check_limits()?;
        let may_know_other_types = !ran.queried.is_empty() || (ran.viewed && ran.narrowing.folded.is_none());
        if self.dropped.needs_whole_keys() {
            return Ok(batch);
        }
        let expected =
            batch.events.iter().filter(|event| event.expectation != Expectation::Any).map(|event| &event.key);
        let demanded = expected.chain(batch.guards.iter().map(|guard| &guard.key));
        let is_implied = |key: &&Key| ran.reads.contains_key(*key) && !ran.narrowing.whole.contains(*key);
        let is_narrow = |key: &&Key| !may_know_other_types || ran.narrowing.only_read.contains(*key);
        let keys: Vec<Key> = demanded.filter(is_implied).filter(is_narrow).cloned().collect();
        if keys.is_empty() {
            return Ok(batch);
        }
        let types = ran.narrowing.folded.as_deref().unwrap_or(&self.types);
        let Some(only) = Only::new(keys, types.iter().cloned()) else { return Ok(batch) };
        Ok(batch.narrowed(only))
    }

    /// Called when the bus has accepted `events` at `versions`. Any versions that they have jumped over are events of other
    /// types, so the states can skip those too, which saves a read.
    pub(super) fn skip_unfolded(
        &mut self,
        events: &[NewEvent],
        only: Option<&Only>,
        versions: impl Iterator<Item = Version>,
    ) {
        let mut keys = BTreeSet::new();
        // A key's first event in the batch has jumped if it did not get the version after the one that was read. The state may
        // follow only if it is at least that new, and the batch was narrowed to exactly the service's types.
        for (event, version) in events.iter().zip(versions).filter(|(event, _)| keys.insert(&event.key)) {
            if let Expectation::Version(read) = event.expectation
                && read.next() < version
                && self.states.version(&event.key).is_some_and(|known| known >= read)
                && only.is_some_and(|only| only.types().iter().eq(&self.types))
            {
                self.states.advance(&event.key, Version(version.0 - 1));
            }
        }
    }
}

/// Only scripts need this, since a script may take types that it does not fold.
#[cfg(feature = "lua")]
impl<State: Default> super::Context<'_, State> {
    /// Names the types from which states and view are folded. Pass `None` if this run has read a value made from other types.
    pub(crate) fn set_folded_types(&mut self, types: Option<Vec<EventType>>) {
        self.ran.narrowing.folded = types;
    }

    /// Guards a key against events of those types, if this run has read its state.
    pub(crate) fn guard_if_read(&mut self, key: Key) {
        if self.ran.reads.contains_key(&key) {
            self.ran.exempt.remove(&key);
            self.ran.guarded.insert(key.clone());
            self.ran.narrowing.only_read.insert(key);
        }
    }
}
