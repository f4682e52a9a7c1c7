//! Turns what a run has read and emitted into a batch for the bus, with expectations and guards, and checks that it fits a frame.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    EventId, Expectation, Guard, Key, NewEvent, Version, limits,
    planted::{Bug, Planted},
    wire::Only,
};

use super::{
    context::{EmittedEvent, HandlerRun},
    queues::{Claim, Claims},
};

/// An upper bound on the bytes around a payload in a frame: three names of at most 256 bytes, field names, numbers, escapes.
const OVERHEAD_BYTES: usize = 2_048;

/// A batch that is ready to be sent.
#[derive(Debug, Clone, PartialEq, Hash)]
pub(super) struct Batch {
    pub(super) events: Vec<NewEvent>,
    pub(super) guards: Vec<Guard>,
    pub(super) only: Option<Only>,
}

impl Batch {
    /// Builds the batch of a run. An event on a key that was read expects the version that was read, and further events on that
    /// key expect the versions after it. A key that was read and gets no event becomes a guard.
    pub(super) fn of(ran: &HandlerRun, ids: impl IntoIterator<Item = EventId>, planted: Planted) -> Self {
        let mut reads = ran.reads.clone();
        if ran.unguarded {
            reads.retain(|key, _| ran.guarded.contains(key));
        }
        reads.retain(|key, _| !ran.exempt.contains(key));
        if planted.is(Bug::OverdraftUnguarded) {
            reads.clear();
        }
        // The version that each key has after the batch's events so far, if the batch expects one.
        let mut heads: BTreeMap<&Key, Version> = BTreeMap::new();
        let events = ran.emitted.iter().zip(ids).map(|(emitted, id)| {
            let head = heads
                .get(&emitted.key)
                .copied()
                .or_else(|| expected_head(emitted, &reads, ran.guarded.contains(&emitted.key)));
            // Scripts name their expectations themselves, so the planted bug drops those too, unless they demand a new key.
            let is_dropped = |head: Version| {
                head != Version::ZERO && emitted.explicit.is_some() && planted.is(Bug::OverdraftUnguarded)
            };
            let head = head.filter(|head| !is_dropped(*head));
            if let Some(head) = head {
                heads.insert(&emitted.key, head.next());
            }
            NewEvent {
                id,
                event_type: emitted.event_type.clone(),
                key: emitted.key.clone(),
                expectation: head.map_or(Expectation::Any, Expectation::Version),
                correlation: emitted.explicit.as_ref().and_then(|(_, correlation)| correlation.clone()),
                causation: None,
                source: None,
                data: emitted.data.clone(),
                attributes: dacapo_core::Attributes::default(),
            }
        });
        let events: Vec<NewEvent> = events.collect();
        let written: BTreeSet<&Key> = ran.emitted.iter().map(|emitted| &emitted.key).collect();
        let guards = reads
            .into_iter()
            .filter(|(key, _)| !written.contains(key))
            .map(|(key, version)| Guard { key, version })
            .collect();
        Self { events, guards, only: None }
    }

    /// Fails if the batch exceeds a limit of the bus. Sending it would only make the bus close the connection.
    pub(super) fn check_limits(self) -> Result<Self, String> {
        let (events, guards) = (self.events.len(), self.guards.len());
        if events > limits::BATCH_EVENTS_MAX {
            return Err(format!("{events} events are emitted, the limit is {}; emit fewer", limits::BATCH_EVENTS_MAX));
        }
        if guards > limits::BATCH_GUARDS_MAX {
            let advice = limits::TOO_MANY_GUARDS_ADVICE;
            return Err(format!("{guards} states are read, the limit is {}; {advice}", limits::BATCH_GUARDS_MAX));
        }
        let bytes = self.size_bound();
        if bytes > limits::FRAME_BYTES_MAX {
            return Err(format!("the events need {bytes} bytes, the limit is {}; emit less", limits::FRAME_BYTES_MAX));
        }
        Ok(self)
    }

    /// Limits the expectations and guards named in `only` to its types, if the frame has room for that.
    pub(super) fn narrowed(self, only: Only) -> Self {
        let names = only.keys().iter().map(Key::as_str).chain(only.types().iter().map(dacapo_core::EventType::as_str));
        // Each has quotes and a comma, and each of its bytes may need an escape.
        let bytes: usize = names.map(|name| 2 * name.len() + 3).sum();
        if self.size_bound() + bytes > limits::FRAME_BYTES_MAX {
            return self;
        }
        Self { only: Some(only), ..self }
    }

    /// Returns an upper bound on the size of the batch's frame.
    fn size_bound(&self) -> usize {
        let of_events: usize = self.events.iter().map(|event| event.data.as_str().len() + OVERHEAD_BYTES).sum();
        of_events + (self.guards.len() + 1) * OVERHEAD_BYTES / 2
    }

    /// Removes all expectations and guards. Only the planted bug `retry-with-any` uses this.
    pub(super) fn without_checks(mut self) -> Self {
        self.guards.clear();
        self.only = None;
        self.events.iter_mut().for_each(|event| event.expectation = Expectation::Any);
        self
    }
}

/// Returns the keys that a run has read and whose versions its batch would demand.
pub(super) fn claims(ran: &HandlerRun, planted: Planted) -> Claims {
    let Batch { events, guards, .. } = Batch::of(ran, std::iter::repeat(EventId::of("unsent")), planted);
    let written = events.into_iter().filter(|it| it.expectation != Expectation::Any && ran.reads.contains_key(&it.key));
    let guarded = guards.into_iter().map(|guard| (guard.key, Claim::Guards));
    written.map(|event| (event.key, Claim::Writes)).chain(guarded).collect()
}

/// Returns the guarded keys on which a run has emitted an event with the explicit expectation `Any`.
pub(super) fn only_guarded(ran: &HandlerRun) -> Vec<Key> {
    let implicit = ran.emitted.iter().filter(|emitted| matches!(emitted.explicit, Some((Expectation::Any, _))));
    implicit.map(|emitted| &emitted.key).filter(|key| ran.guarded.contains(*key)).cloned().collect()
}

/// Returns the version that a batch's first event on its key expects. `None` means that any version will do.
fn expected_head(emitted: &EmittedEvent, reads: &BTreeMap<Key, Version>, is_guarded: bool) -> Option<Version> {
    match emitted.explicit {
        Some((Expectation::Version(version), _)) => Some(version),
        // A key with an event gets no guard, so that event's expectation does the guard's job.
        Some((Expectation::Any, _)) => reads.get(&emitted.key).copied().filter(|_| is_guarded),
        None if emitted.first => Some(Version::ZERO),
        None => reads.get(&emitted.key).copied(),
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::{Data, EventType};

    use super::*;

    fn emitted(key: &str, first: bool) -> EmittedEvent {
        EmittedEvent { event_type: EventType::of("T"), key: Key::of(key), data: Data::null(), first, explicit: None }
    }

    fn ids() -> impl Iterator<Item = EventId> {
        (0..).map(|ordinal: u32| EventId::of(format!("e-{ordinal}")))
    }

    #[test]
    fn what_was_read_becomes_expectations_and_guards() {
        let ran = HandlerRun {
            reads: [(Key::of("read-and-written"), Version(4)), (Key::of("only-read"), Version(7))].into(),
            emitted: vec![
                emitted("read-and-written", false),
                emitted("unread", false),
                emitted("read-and-written", false),
                emitted("new", true),
                emitted("new", false),
            ],
            ..HandlerRun::default()
        };
        let batch = Batch::of(&ran, ids(), Planted::NONE);
        let expectations: Vec<Expectation> = batch.events.iter().map(|event| event.expectation).collect();
        let version = |n| Expectation::Version(Version(n));
        assert_eq!(expectations, [version(4), Expectation::Any, version(5), version(0), version(1)]);
        assert_eq!(batch.guards, [Guard { key: Key::of("only-read"), version: Version(7) }]);
    }

    #[test]
    fn a_guard_holds_beside_an_event_that_expects_nothing_of_its_key() {
        let implicit = |key| EmittedEvent { explicit: Some((Expectation::Any, None)), ..emitted(key, false) };
        let ran = HandlerRun {
            reads: [(Key::of("guarded"), Version(4)), (Key::of("read"), Version(7))].into(),
            emitted: vec![implicit("guarded"), implicit("read")],
            guarded: [Key::of("guarded")].into(),
            unguarded: true,
            ..HandlerRun::default()
        };
        let expectations: Vec<_> =
            Batch::of(&ran, ids(), Planted::NONE).events.iter().map(|it| it.expectation).collect();
        assert_eq!(expectations, [Expectation::Version(Version(4)), Expectation::Any]);
    }

    #[test]
    fn a_batch_that_no_bus_can_take_is_told_before_it_is_sent() {
        let check = |ran: &HandlerRun| Batch::of(ran, ids(), Planted::NONE).check_limits().map(|_| ());
        let many =
            HandlerRun { emitted: vec![emitted("k", false); limits::BATCH_EVENTS_MAX + 1], ..HandlerRun::default() };
        assert!(check(&many).is_err_and(|sentence| sentence.contains("emit fewer")));
        let reads = (0..=limits::BATCH_GUARDS_MAX).map(|n| (Key::of(format!("k-{n}")), Version(1))).collect();
        assert!(
            check(&HandlerRun { reads, ..HandlerRun::default() })
                .is_err_and(|sentence| sentence.contains("read fewer"))
        );
        let large = EmittedEvent { data: Data::of(&"x".repeat(limits::FRAME_BYTES_MAX)), ..emitted("k", false) };
        assert!(
            check(&HandlerRun { emitted: vec![large], ..HandlerRun::default() })
                .is_err_and(|s| s.contains("emit less"))
        );
        assert_eq!(check(&HandlerRun { emitted: vec![emitted("k", false)], ..HandlerRun::default() }), Ok(()));
    }
}
