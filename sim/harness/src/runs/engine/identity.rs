//! The identities of random draws during a run.
//!
//! Positions of the log and numbers of commits are counters: if one operation is removed from a plan, all later ones
//! shift. So a commit is identified by its content, and a delivery by its event's id. Both depend on operations only,
//! so the draws for them do not change when something else is removed.

use dacapo_core::{digest::digest_of, hooks::Identity, store::Commit};

/// Identifies a commit by its first event, or else its first completion, or else its changes of services and lanes.
pub fn of_commit(commit: &Commit) -> u64 {
    let term = commit.term;
    if let Some(event) = commit.events.first() {
        return digest_of(0, &("event", term, event.id.as_str()));
    }
    if let Some(done) = commit.completions.first() {
        return digest_of(0, &("completion", term, &done.service, &done.key, done.version));
    }
    let services: Vec<&str> = commit.frontiers.iter().map(|(service, _)| service.as_str()).collect();
    digest_of(0, &("services", term, services, &commit.lanes))
}

/// The ids of the log's events, by position.
#[derive(Debug, Default)]
pub(crate) struct Identities {
    /// The digests of the ids, in the order of the log.
    events: Vec<u64>,
}

impl Identities {
    /// Adds the events of a durable commit.
    pub(crate) fn observe(&mut self, commit: &Commit) {
        for event in &commit.events {
            let index = usize::try_from(event.position.0).unwrap_or(usize::MAX).saturating_sub(1);
            // A commit that proves durable only later, after a power cut, is observed again.
            self.events.truncate(index);
            if index == self.events.len() {
                self.events.push(digest_of(0, event.id.as_str()));
            }
        }
    }

    /// Returns the identity of a point and its attempt. A delivery's position is replaced by its event's id, if that is known.
    pub(crate) fn of(&self, identity: Identity) -> (Identity, u32) {
        match identity {
            Identity::Delivery(position, attempt) => {
                let index = usize::try_from(position.0).unwrap_or(usize::MAX).checked_sub(1);
                match index.and_then(|index| self.events.get(index)) {
                    Some(event) => (Identity::Request(*event), attempt),
                    None => (identity, attempt),
                }
            }
            other => (other, 0),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::Arc;

    use dacapo_core::{
        CorrelationId, Data, EventId, EventType, Key, NewEvent, Position, Source, Term, Version, WallTime,
    };

    use super::*;

    pub(crate) fn commit(sequence: u64, first: u64, ids: &[&str]) -> Commit {
        let event = |(position, id): (u64, &&str)| {
            Arc::new(
                NewEvent::new(EventId::of(*id), EventType::of("Added"), Key::of("tally-1"), Data::null())
                    .with_correlation(CorrelationId::of("c"))
                    .with_source(Source::of("tallies"))
                    .accepted(Position(position), Version(position), WallTime(0)),
            )
        };
        Commit {
            sequence,
            term: Term(1),
            events: (first..).zip(ids).map(event).collect(),
            completions: Vec::new(),
            services: Vec::new(),
            frontiers: Vec::new(),
            lanes: Vec::new(),
        }
    }

    #[test]
    fn a_commit_is_known_by_what_it_holds_and_not_by_its_number() {
        assert_eq!(of_commit(&commit(3, 7, &["a", "b"])), of_commit(&commit(9, 20, &["a"])));
        assert_ne!(of_commit(&commit(3, 7, &["a"])), of_commit(&commit(3, 7, &["b"])));
    }

    #[test]
    fn a_delivery_is_known_by_its_event_wherever_that_is_in_the_log() {
        let (mut whole, mut without) = (Identities::default(), Identities::default());
        whole.observe(&commit(1, 1, &["a", "b"]));
        whole.observe(&commit(2, 3, &["c"]));
        without.observe(&commit(1, 1, &["b"]));
        without.observe(&commit(2, 2, &["c"]));
        let at = |identities: &Identities, position| identities.of(Identity::Delivery(Position(position), 2));
        assert_eq!(at(&whole, 2), at(&without, 1));
        assert_eq!(at(&whole, 3), at(&without, 2));
        assert_ne!(at(&whole, 2), at(&whole, 3));
        // What the log does not know keeps its name.
        assert_eq!(at(&without, 3).0, Identity::Delivery(Position(3), 2));
    }
}
