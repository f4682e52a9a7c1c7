//! Events that a service does not fold cause it no conflict.
//!
//! A state depends only on the types that are folded. So the demand that follows from reading it is limited to those. A key
//! stays whole if the run has asked for its version, has guarded it, or has named an expectation for it. All keys stay whole
//! if the run has read events or a view, which may show other types.

use std::collections::BTreeSet;

use dacapo_core::{EventId, EventType, Expectation, Guard, Key, NewEvent, Version, wire::Only};

use super::{AnyInstance, context::HandlerRun, decision::Batch};

/// What a run has said about the reach of its demands.
#[derive(Debug, Clone, Default)]
pub(super) struct Narrowing {
    /// Keys of which every event counts.
    pub(super) whole: BTreeSet<Key>,
    /// The types that its states and its view are made of, if it has named them.
    folded: Option<Vec<EventType>>,
}

impl AnyInstance {
    /// The batch of a run, or why no bus can take it.
    pub(super) fn batch_of(&self, ran: &HandlerRun, ids: impl IntoIterator<Item = EventId>) -> Result<Batch, String> {
        let batch = Batch::of(ran, ids, self.config.planted).that_fits()?;
        let may_know_other_types = !ran.queried.is_empty() || (ran.viewed && ran.narrowing.folded.is_none());
        if !self.narrows_guards || may_know_other_types || self.dropped.needs_whole_keys() {
            return Ok(batch);
        }
        let expected =
            batch.events.iter().filter(|event| event.expectation != Expectation::Any).map(|event| &event.key);
        let demanded = expected.chain(batch.guards.iter().map(|guard| &guard.key));
        let is_implied = |key: &&Key| ran.reads.contains_key(*key) && !ran.narrowing.whole.contains(*key);
        let keys: Vec<Key> = demanded.filter(is_implied).cloned().collect();
        if keys.is_empty() {
            return Ok(batch);
        }
        let types = ran.narrowing.folded.as_deref().unwrap_or(&self.types);
        Ok(batch.limited(&Only::new(keys, types.iter().cloned())))
    }

    /// The bus has accepted these events at these versions. So the events that they have passed over are of other types,
    /// and the states can pass over them too, which saves a read.
    pub(super) fn pass_over(&mut self, events: &[NewEvent], guards: &[Guard], versions: impl Iterator<Item = Version>) {
        let mut keys = BTreeSet::new();
        for (event, version) in events.iter().zip(versions).filter(|(event, _)| keys.insert(&event.key)) {
            if let Expectation::Version(read) = event.expectation
                && read.next() < version
                && self.states.version(&event.key).is_some_and(|known| known >= read)
                && Only::of(guards).is_some_and(|only| only.types.iter().eq(&self.types))
            {
                self.states.advance(&event.key, Version(version.0 - 1));
            }
        }
    }
}

/// A script takes types that it does not fold.
#[cfg(feature = "lua")]
impl<State: Default> super::Context<'_, State> {
    /// Names the types that states and view are made of; none if this run has read a value that others have made.
    pub(crate) fn folds(&mut self, types: Option<Vec<EventType>>) {
        self.ran.narrowing.folded = types;
    }
}
