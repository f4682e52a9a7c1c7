//! Promise 3: the expectations of a batch were true at its place in the log, and the whole batch is there.
//!
//! A batch is the events and guards that one `publish` or `complete` carried to the bus. Each event in the log must match
//! such a batch: all of its events are adjacent in one commit, as they were sent, and follow the heads that it expected.
//! A batch that was refused matches nothing afterwards. System events have no batch. The guards of a completion that
//! produced no events are not judged, since it has no position in the log.
//!
//! If a batch limits its demands on a key to certain event types, the key may have later events of other types.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt::Write as _,
    sync::Arc,
};

use dacapo_core::{
    Event, EventId, Expectation, Guard, Key, NewEvent, NodeName, Position, Receipt, Timestamp, Version,
    digest::StableHasher,
    hashed::Hashed,
    trace::{Frame, Record, What},
    unordered::Unordered,
    wire::{FromBus, Only, ToBus, Token},
};
use std::hash::Hash as _;

use crate::{
    kinds::Kinds,
    known::Known,
    log::Log,
    observer::Observer,
    property::{Moment, Promise, Verdict},
    sometimes,
};

/// What is promised.
pub(crate) const PROMISE: Promise = Promise {
    name: "expectations_hold",
    sentence: "the expectations and guards of a batch were true at its commit, and the batch is in the log whole or \
               not at all",
    source: "ARCHITECTURE.md, promise 3",
};

/// Identifies the request that carried a batch. The response carries the same number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum BatchId {
    Publish(u64),
    Complete(Position),
}

#[derive(Debug, Clone)]
struct Batch {
    /// The connection on which the batch arrived.
    from: u64,
    id: BatchId,
    /// The frame that carried the batch.
    frame: Hashed<ToBus>,
    received: Moment,
}

/// A request that waits for its response.
#[derive(Debug, Clone)]
struct Open {
    /// The id of the first event of its batch, or `None` if the batch has no events.
    first: Option<EventId>,
    /// The delivery that it answers, if it is a completion.
    token: Option<Token>,
    /// The step at which it was received. This also identifies its `Batch`.
    step: u64,
}

/// The unanswered requests to one bus, by connection and batch, oldest first.
type Waiting = BTreeMap<(u64, BatchId), VecDeque<Open>>;

/// Judges [`PROMISE`].
#[derive(Debug, Clone, Default)]
pub(crate) struct ExpectationsHold {
    /// Batches that may yet enter the log, by their first event's id.
    batches: Unordered<EventId, Vec<Batch>>,
    waiting: BTreeMap<NodeName, Waiting>,
    /// The step at which a bus last recovered. A batch that is older than the last two recoveries cannot enter the log.
    recovered: u64,
    inconsistent: u64,
    conflicts: u64,
    explicit: u64,
    guarded: u64,
    checks: u64,
}

impl Observer for ExpectationsHold {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::PUBLISH
            .and(Kinds::COMPLETE)
            .and(Kinds::RECEIPTS)
            .and(Kinds::COMPLETED)
            .and(Kinds::CONFLICT)
            .and(Kinds::FENCED)
            .and(Kinds::REJECTED)
            .and(Kinds::COMMIT_DURABLE)
            .and(Kinds::RECOVERED)
            .and(Kinds::LOG_REPLACED)
            .and(Kinds::DISCONNECTED)
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        match &record.what {
            What::FrameReceived { connection, frame: Frame::ToBus(frame) } => {
                match &**frame {
                    ToBus::Publish(publish) => {
                        self.track(record, *connection, BatchId::Publish(publish.request), None, frame);
                    }
                    ToBus::Complete(complete) => {
                        let id = BatchId::Complete(complete.position);
                        self.track(record, *connection, id, Some(complete.token), frame);
                    }
                    _ => {}
                }
                Ok(())
            }
            What::FrameSent { connection, frame: Frame::FromBus(frame) } => {
                self.on_response(record, *connection, frame);
                Ok(())
            }
            What::CommitDurable { commit } => self.check_commit(known.log(), record, &commit.events),
            What::Recovered { .. } => {
                let before = std::mem::replace(&mut self.recovered, record.step);
                self.waiting.remove(&record.node);
                self.batches.retain(|_, batches| {
                    batches.retain(|batch| batch.received.step >= before);
                    !batches.is_empty()
                });
                Ok(())
            }
            // What the previous bus had received is lost.
            What::LogReplaced { .. } => {
                self.batches.clear();
                self.waiting.clear();
                Ok(())
            }
            What::Disconnected { connection } => {
                if let Some(waiting) = self.waiting.get_mut(&record.node) {
                    // `Publish(0)` is the lowest id, so the connection's requests begin here.
                    let first = (*connection, BatchId::Publish(0));
                    let gone: Vec<_> = waiting
                        .range(first..)
                        .take_while(|((from, _), _)| from == connection)
                        .map(|(id, _)| *id)
                        .collect();
                    for id in &gone {
                        waiting.remove(id);
                    }
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn memory(&self, _known: &Known, _now: Timestamp, to: &mut StableHasher) {
        for (first_id, batches) in self.batches.sorted() {
            for batch in batches {
                let content = (batch.events(), batch.guards(), batch.only());
                (first_id, batch.from, batch.id, content, batch.received.step >= self.recovered).hash(to);
            }
        }
        for (node, waiting) in &self.waiting {
            for (id, queue) in waiting {
                (node, waiting.len(), id, queue.len()).hash(to);
                for Open { first: first_id, token, step } in queue {
                    let batches = first_id.as_ref().and_then(|first_id| self.batches.get(first_id));
                    let index = batches.and_then(|them| them.iter().position(|batch| batch.received.step == *step));
                    (first_id, token, index).hash(to);
                }
            }
        }
    }

    fn checks(&self) -> u64 {
        self.checks
    }

    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        vec![
            (sometimes::INCONSISTENT_RECEIPT, self.inconsistent),
            (sometimes::CONFLICT, self.conflicts),
            (sometimes::EXPLICIT_EXPECTATION, self.explicit),
            (sometimes::GUARD, self.guarded),
        ]
    }
}

impl ExpectationsHold {
    fn track(&mut self, record: &Record, from: u64, id: BatchId, token: Option<Token>, frame: &Hashed<ToBus>) {
        let batch = Batch { from, id, frame: frame.clone(), received: Moment::from(record) };
        let first = batch.events().first().map(|event| event.id.clone());
        if !self.waiting.contains_key(&record.node) {
            self.waiting.insert(record.node.clone(), Waiting::new());
        }
        if let Some(waiting) = self.waiting.get_mut(&record.node) {
            waiting.entry((from, id)).or_default().push_back(Open { first: first.clone(), token, step: record.step });
        }
        if let Some(first) = first {
            self.batches.entry(first).or_default().push(batch);
        }
    }

    fn on_response(&mut self, record: &Record, connection: u64, frame: &FromBus) {
        let (id, token, is_accepted) = match frame {
            FromBus::Receipts(receipts) => {
                let mut is_accepted = true;
                for receipt in &receipts.receipts {
                    self.inconsistent += u64::from(matches!(receipt, Receipt::Inconsistent { .. }));
                    is_accepted &= matches!(receipt, Receipt::Accepted { .. });
                }
                (BatchId::Publish(receipts.request), None, is_accepted)
            }
            FromBus::Completed(completed) => (BatchId::Complete(completed.position), None, !completed.already),
            FromBus::Conflict(conflict) => {
                self.conflicts += 1;
                (BatchId::Complete(conflict.position), Some(conflict.token), false)
            }
            // `Fenced` may also respond to a nack, or to nothing. It refers to a completion only if it has that completion's token.
            FromBus::Fenced(fenced) => (BatchId::Complete(fenced.position), Some(fenced.token), false),
            FromBus::Rejected(rejected) => (BatchId::Complete(rejected.position), Some(rejected.token), false),
            _ => return,
        };
        let Some(waiting) = self.waiting.get_mut(&record.node) else { return };
        let Some(queue) = waiting.get_mut(&(connection, id)) else { return };
        // A response without a token answers the oldest request.
        let index = queue.iter().position(|open| token.is_none() || open.token == token);
        let answered = index.and_then(|index| queue.remove(index));
        if queue.is_empty() {
            waiting.remove(&(connection, id));
        }
        if is_accepted {
            return;
        }
        // The batch was refused, so it can no longer enter the log.
        let Some(Open { first: Some(first), step, .. }) = answered else { return };
        if let Some(batches) = self.batches.get_mut(&first) {
            batches.retain(|batch| batch.received.step != step);
            if batches.is_empty() {
                self.batches.remove(&first);
            }
        }
    }

    fn check_commit(&mut self, log: &Log, record: &Record, events: &[Arc<Event>]) -> Verdict {
        let mut rest = events;
        while let Some(event) = rest.first() {
            // A request about a timer has a reserved type, and is part of a batch like any other event.
            let has_no_batch = event.event_type.is_reserved() && !self.batches.contains_key(&event.id);
            let is_system_event = event.source.is_reserved() || event.id.is_reserved() || has_no_batch;
            let taken = if is_system_event { 1 } else { self.match_batch(log, record, rest)? };
            rest = &rest[taken..];
        }
        Ok(())
    }

    /// Finds a batch that matches the start of `events`, and returns how many events it has.
    fn match_batch(
        &mut self,
        log: &Log,
        record: &Record,
        events: &[Arc<Event>],
    ) -> Result<usize, Box<crate::Violation>> {
        self.checks += 1;
        let first = &events[0];
        let Some(batches) = self.batches.remove(&first.id) else {
            return self.report_unmatched(record, first).map(|()| 1);
        };
        let mut reasons = String::new();
        for batch in &batches {
            match batch.check_match(log, events) {
                Ok(()) => {
                    let explicit = batch.events().iter().any(|event| event.expectation != Expectation::Any);
                    self.explicit += u64::from(explicit);
                    self.guarded += u64::from(!batch.guards().is_empty());
                    return Ok(batch.events().len());
                }
                Err(reason) => {
                    let _ = write!(reasons, "; {} says: {reason}", batch.describe());
                }
            }
        }
        let received: Vec<Moment> = batches.iter().map(|batch| batch.received).collect();
        let message = format!(
            "event {} ({} of {}) became durable at position {} as no batch that was sent allows{reasons}",
            first.id, first.event_type, first.key, first.position
        );
        PROMISE.broken(record, message, &received).map(|()| 1)
    }

    fn report_unmatched(&self, record: &Record, event: &Event) -> Verdict {
        let mut batches = self.batches.sorted().into_values().flatten();
        let inside = batches.find(|batch| batch.events().iter().any(|new| new.id == event.id));
        let (reason, earlier) = match inside {
            Some(batch) => {
                (format!("it is in the middle of {}, which is not whole", batch.describe()), vec![batch.received])
            }
            None => ("no batch that may still enter the log holds it".to_owned(), vec![]),
        };
        let message = format!(
            "event {} ({} of {}) became durable at position {}, but {reason}",
            event.id, event.event_type, event.key, event.position
        );
        PROMISE.broken(record, message, &earlier)
    }
}

impl Batch {
    fn events(&self) -> &[NewEvent] {
        match &*self.frame {
            ToBus::Publish(publish) => &publish.events,
            ToBus::Complete(complete) => &complete.events,
            _ => &[],
        }
    }

    fn guards(&self) -> &[Guard] {
        match &*self.frame {
            ToBus::Publish(publish) => &publish.guards,
            ToBus::Complete(complete) => &complete.guards,
            _ => &[],
        }
    }

    fn only(&self) -> Option<&Only> {
        match &*self.frame {
            ToBus::Publish(publish) => publish.only.as_ref(),
            ToBus::Complete(complete) => complete.only.as_ref(),
            _ => None,
        }
    }

    fn describe(&self) -> String {
        let id = match self.id {
            BatchId::Publish(request) => format!("publish {request}"),
            BatchId::Complete(position) => format!("the completion of position {position}"),
        };
        format!("{id} on connection {} ({})", self.from, self.received)
    }

    /// Returns whether the batch may ignore the last `unseen` events that `key` had at position `before`. It may if its
    /// `Only` limits the demands on `key` to types that none of them has. The error names one that has such a type.
    /// `unseen` is `None` if the batch expects a version that the key has not reached.
    fn may_ignore(&self, log: &Log, key: &Key, before: Position, unseen: Option<u64>) -> Result<bool, String> {
        let Some(only) = self.only().filter(|only| only.keys().contains(key)) else { return Ok(false) };
        let head = log.head_at(key, before).0;
        let Some(read) = unseen.and_then(|unseen| head.checked_sub(unseen)) else { return Ok(false) };
        let mut later = (read + 1..=head).filter_map(|version| log.version_of(key, Version(version)));
        match later.find(|entry| only.types().contains(&entry.event.event_type)) {
            Some(entry) => Err(format!(
                "{key} must have no {} after version {read}, but version {} is one",
                entry.event.event_type, entry.event.version
            )),
            None => Ok(true),
        }
    }

    /// Checks that `events` begin with this batch, and that its expectations and guards held there. The error says why not.
    fn check_match(&self, log: &Log, events: &[Arc<Event>]) -> Result<(), String> {
        if events.len() < self.events().len() {
            return Err(format!("of its {} events only {} are in the commit", self.events().len(), events.len()));
        }
        let before = Position(events[0].position.0.saturating_sub(1));
        for (new, event) in self.events().iter().zip(events) {
            if new.id != event.id {
                return Err(format!("event {} should follow in the same commit, not {}", new.id, event.id));
            }
            if new.event_type != event.event_type
                || new.key != event.key
                || !dacapo_core::personal::has_data(event, &new.data)
            {
                return Err(format!("event {} was sent with another type, key or payload", new.id));
            }
            let head = event.version.0.saturating_sub(1);
            if let Expectation::Version(version) = new.expectation
                && version.0 != head
                && !self.may_ignore(log, &new.key, before, head.checked_sub(version.0))?
            {
                return Err(format!(
                    "event {} expects the head of {} to be version {version}, but it was version {head}",
                    new.id, new.key
                ));
            }
        }
        for guard in self.guards() {
            let head = log.head_at(&guard.key, before);
            if head != guard.version
                && !self.may_ignore(log, &guard.key, before, head.0.checked_sub(guard.version.0))?
            {
                return Err(format!(
                    "a guard demands that the head of {} is version {}, but it was version {head}",
                    guard.key, guard.version
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Run, accepted, completion, event, guard, inconsistent, new_event, new_event_at};

    #[test]
    fn a_batch_on_the_heads_that_it_demands_holds() {
        let mut run = Run::new();
        run.publish(1, 1, [new_event("a", "acc-1")]);
        run.commit_events([event("a", "acc-1", 1, 1)]);
        run.publish_guarded(1, 2, [new_event_at("b", "acc-2", 0), new_event_at("c", "acc-2", 1)], [guard("acc-1", 1)]);
        run.commit_events([event("b", "acc-2", 2, 1), event("c", "acc-2", 3, 2)]);
        let met = run.holds(ExpectationsHold::default());
        assert!(met.contains(&("explicit expectation", 1)) && met.contains(&("guard", 1)), "{met:?}");
    }

    #[test]
    fn a_stale_expectation_that_is_accepted_is_seen() {
        let mut run = Run::new();
        run.publish(1, 1, [new_event("a", "acc-1")]);
        run.publish(2, 8, [new_event_at("b", "acc-1", 0)]);
        run.commit_events([event("a", "acc-1", 1, 1), event("b", "acc-1", 2, 2)]);
        run.fails(
            ExpectationsHold::default(),
            "publish 8 on connection 2 (step 2, 0.002s) says: event b expects the head of acc-1 to be version 0, \
             but it was version 1",
        );
    }

    #[test]
    fn a_guard_that_was_false_is_seen() {
        let mut run = Run::new();
        run.publish(1, 1, [new_event("a", "acc-1")]);
        run.publish_guarded(1, 2, [new_event("b", "acc-2")], [guard("acc-1", 0)]);
        run.commit_events([event("a", "acc-1", 1, 1), event("b", "acc-2", 2, 1)]);
        run.fails(ExpectationsHold::default(), "demands that the head of acc-1 is version 0, but it was version 1");
    }

    /// A run in which `acc-1` has one `Debit`, and then a batch enters with a limited guard or limited expectations on it.
    fn limited(key: &str, event_type: &str, version: u64, is_guard: bool) -> Run {
        let mut run = Run::new();
        let only = Only::new([Key::of(key)], [dacapo_core::EventType::of(event_type)]);
        let (events, guards) = if is_guard {
            ([new_event("b", "acc-1"), new_event("c", "acc-1")], vec![guard("acc-1", version)])
        } else {
            ([new_event_at("b", "acc-1", version), new_event_at("c", "acc-1", version + 1)], vec![])
        };
        run.publish(1, 1, [new_event("a", "acc-1")]);
        run.receive(1, dacapo_core::wire::Publish { request: 2, events: events.into(), guards, only });
        run.commit_events([event("a", "acc-1", 1, 1), event("b", "acc-1", 2, 2), event("c", "acc-1", 3, 3)]);
        run
    }

    #[test]
    fn a_limited_demand_passes_over_other_types_and_nothing_else() {
        for is_guard in [false, true] {
            limited("acc-1", "Credit", 0, is_guard).holds(ExpectationsHold::default());
            limited("acc-1", "Debit", 0, is_guard).fails(ExpectationsHold::default(), "no Debit after version 0");
            limited("acc-2", "Credit", 0, is_guard).fails(ExpectationsHold::default(), "but it was version 1");
            limited("acc-1", "Credit", 2, is_guard).fails(ExpectationsHold::default(), "but it was version 1");
        }
    }

    #[test]
    fn half_a_batch_is_seen() {
        let mut run = Run::new();
        run.publish(1, 1, [new_event("a", "acc-1"), new_event("b", "acc-1")]);
        run.commit_events([event("a", "acc-1", 1, 1)]);
        run.fails(ExpectationsHold::default(), "of its 2 events only 1 are in the commit");
        let mut other_half = Run::new();
        other_half.publish(1, 1, [new_event("a", "acc-1"), new_event("b", "acc-1")]);
        other_half.commit_events([event("b", "acc-1", 1, 1)]);
        other_half.fails(ExpectationsHold::default(), "it is in the middle of publish 1");
    }

    #[test]
    fn a_batch_that_was_answered_in_the_negative_may_not_enter() {
        let mut run = Run::new();
        run.publish(1, 1, [new_event("a", "acc-1")]);
        run.commit_events([event("a", "acc-1", 1, 1)]);
        run.receipts(1, 1, [accepted(1, 1)]);
        run.publish(2, 8, [new_event_at("b", "acc-1", 0)]);
        run.receipts(2, 8, [inconsistent("acc-1", 1, Some("a"))]);
        run.commit_events([event("b", "acc-1", 2, 2)]);
        run.fails(ExpectationsHold::default(), "no batch that may still enter the log holds it");
    }

    #[test]
    fn a_completion_on_stale_ground_is_seen() {
        let mut run = Run::new();
        run.publish(1, 1, [new_event("a", "acc-1")]);
        run.commit_events([event("a", "acc-1", 1, 1)]);
        run.hello(7, "accounts", "accounts-1", 1);
        run.deliver(7, 1, 1, 1);
        run.complete(7, 1, 1, 1, [new_event_at("b", "acc-1", 0)]);
        run.commit_completion(completion("accounts", 1, "acc-1", 1).producing([2]), [event("b", "acc-1", 2, 2)]);
        run.fails(ExpectationsHold::default(), "the completion of position 1 on connection 7");
    }

    #[test]
    fn a_late_nack_of_an_earlier_delivery_says_nothing_about_the_completion() {
        let mut run = Run::new();
        run.publish(1, 1, [new_event("a", "acc-1")]);
        run.commit_events([event("a", "acc-1", 1, 1)]);
        run.hello(7, "accounts", "accounts-1", 1);
        run.deliver(7, 1, 1, 2);
        run.complete(7, 1, 1, 2, [new_event("b", "acc-2")]);
        run.nack(7, 1, 1, 1);
        run.fenced(7, 1, 1, 1);
        let mut entered = run.clone();
        entered.commit_completion(completion("accounts", 1, "acc-1", 1).producing([2]), [event("b", "acc-2", 2, 1)]);
        entered.holds(ExpectationsHold::default());
        run.fenced(7, 1, 1, 2);
        run.commit_events([event("b", "acc-2", 2, 1)]);
        run.fails(ExpectationsHold::default(), "no batch that may still enter the log holds it");
    }
}
