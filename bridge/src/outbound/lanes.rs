//! Decides which event is sent to Kafka next, and which frames go to the bus. Does no IO.
//!
//! * **A key has one record in flight.** The next is sent after its acknowledgement. So the first copies of a key's events
//!   are in order, whatever times out, fails or is replaced. Idempotence cannot promise that: librdkafka continues after a
//!   failed record, and another instance has another producer id.
//! * **An outage is not an event's failure.** Its delivery is extended, and its record sent again, for as long as it takes.
//! * **A broker refuses whole batches.** So each refused record is a *suspect*, and is sent again alone. Only if that is
//!   refused does the delivery fail.
//! * **Memory is bounded** by the credit, which shrinks for large events. In-flight records of ended sessions count too.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use dacapo_core::{
    Event, Key, Position, Timestamp, WallTime,
    wire::{Complete, Deliver, Extend, Fenced, Nack, ToBus, Token},
};

use crate::{bridge::RETRY_PAUSE, kafka::Outcome};

/// The limit on open deliveries, and also on records in flight.
const OPEN_MAX: usize = 1_024;

/// The approximate limit on the bytes of open deliveries. It is half of what a bus queues for one connection.
const OPEN_BYTES: usize = 8 << 20;

#[derive(Default)]
pub(super) struct Lanes {
    /// The *lane* of each key: its deliveries that are not completed yet, in order. No lane is empty.
    open: BTreeMap<Key, VecDeque<Deliver>>,
    in_flight: BTreeMap<Key, SentEvent>,
    /// Keys whose first event may be ready to send.
    ready: VecDeque<Key>,
    /// Keys whose first event was in a refused batch.
    suspects: VecDeque<Key>,
    /// A suspect is in flight.
    is_isolating: bool,
    /// Failed deliveries. Until the bus has seen the `nack`, it may still deliver later events of their keys.
    failed: BTreeMap<Key, (Position, Token)>,
    /// After a failure to send, nothing is sent before this time.
    paused_until: Timestamp,
    /// The size of the largest recent event.
    event_bytes: Option<usize>,
    /// The frames to send to the bus, in order.
    pub(super) frames: Vec<ToBus>,
}

struct SentEvent {
    event: Arc<Event>,
    sent_at: Timestamp,
}

impl Lanes {
    /// Drops the deliveries of the previous session, which are void.
    pub(super) fn begin_session(&mut self) {
        *self =
            Self { in_flight: std::mem::take(&mut self.in_flight), event_bytes: self.event_bytes, ..Self::default() };
    }

    pub(super) fn on_delivery(&mut self, delivery: Deliver) {
        let Event { key, position, data, attributes, .. } = &*delivery.event;
        let follows_failed = self.failed.get(key).is_some_and(|(failed_position, _)| failed_position < position);
        if follows_failed {
            return;
        }
        self.failed.remove(key);
        // Each delivery shrinks the remembered size a little, so that one large event does not lower the credit for ever.
        let decayed = self.event_bytes.map_or(0, |bytes| bytes - bytes / 128);
        self.event_bytes = Some(decayed.max(data.as_str().len() + attributes.bytes()));
        let lane = self.open.entry(key.clone()).or_default();
        let was_restarted = lane
            .back()
            .is_some_and(|last| last.event.position >= *position || last.token.epoch != delivery.token.epoch);
        if was_restarted {
            // The bus has restarted the lane, and this delivery has arrived before the `fenced` frame.
            lane.clear();
        }
        if lane.is_empty() {
            self.ready.push_back(key.clone());
        }
        lane.push_back(delivery);
    }

    /// Drops the fenced lane, since the bus takes back all open deliveries of a lane together.
    pub(super) fn on_fenced(&mut self, fenced: &Fenced) {
        let void = (fenced.position, fenced.token);
        self.failed.retain(|_, failed| *failed != void);
        self.open.retain(|_, lane| lane.iter().all(|open| (open.event.position, open.token) != void));
    }

    /// Returns an event to send now. The caller must then call `on_outcome` or `hold`.
    pub(super) fn take_ready(&mut self, now: Timestamp) -> Option<Arc<Event>> {
        while now >= self.paused_until && !self.is_isolating && self.in_flight.len() < self.credit() as usize {
            let is_suspect = !self.suspects.is_empty();
            // A suspect must be alone in its batch, so it waits until nothing is in flight.
            if is_suspect && !self.in_flight.is_empty() {
                break;
            }
            let key = self.suspects.pop_front().or_else(|| self.ready.pop_front())?;
            // A queued key may have lost its lane since, or may still have a record in flight. It is then passed over.
            if let Some(lane) = self.open.get(&key).filter(|_| !self.in_flight.contains_key(&key)) {
                let event = Arc::clone(&lane[0].event);
                self.in_flight.insert(key, SentEvent { event: Arc::clone(&event), sent_at: now });
                self.is_isolating = is_suspect;
                return Some(event);
            }
        }
        None
    }

    /// Handles the outcome of a key's record. Returns the reason if that makes the delivery fail.
    pub(super) fn on_outcome(&mut self, key: Key, outcome: &Outcome, now: Timestamp) -> Option<String> {
        let sent = self.in_flight.remove(&key)?.event;
        let was_alone = std::mem::take(&mut self.is_isolating);
        let lane = self.open.get_mut(&key)?;
        let (first, token) = (&lane[0].event, lane[0].token);
        let position = first.position;
        let is_of_other_event = (position, first.time, &first.id) != (sent.position, sent.time, &sent.id);
        match outcome {
            // The record is from an earlier session, perhaps even of another log.
            _ if is_of_other_event => self.ready.push_back(key),
            Outcome::Acknowledged => {
                self.frames.push(Complete::new(position, token, Vec::new()).into());
                lane.pop_front();
                if lane.is_empty() {
                    self.open.remove(&key);
                } else {
                    self.ready.push_back(key);
                }
            }
            Outcome::Failed(_) => {
                self.paused_until = now + RETRY_PAUSE;
                self.ready.push_back(key);
            }
            Outcome::Refused(_) if !was_alone => self.suspects.push_back(key),
            Outcome::Refused(cause) => {
                let reason = format!("Kafka refuses version {} of {key}: {cause}", sent.version);
                let nack = Nack::new(position, token, reason.clone());
                // A `nack` has no response, but a repeated one is answered with `fenced`, after all deliveries that it has voided.
                self.frames.extend([nack.clone().into(), nack.into()]);
                self.open.remove(&key);
                self.failed.insert(key, (position, token));
                return Some(reason);
            }
        }
        None
    }

    /// This key's next event cannot be sent in this session. It returns to the bus for a pause.
    pub(super) fn hold(&mut self, key: &Key, reason: String, pause: Duration) {
        self.in_flight.remove(key);
        self.is_isolating = false;
        if let Some(lane) = self.open.remove(key) {
            let nack = Nack::new(lane[0].event.position, lane[0].token, reason);
            self.frames.push(nack.pausing(pause).into());
        }
    }

    /// Queues the records in flight again. The producer was replaced, so they will get no report.
    pub(super) fn requeue_in_flight(&mut self, now: Timestamp) {
        self.ready.extend(std::mem::take(&mut self.in_flight).into_keys());
        self.is_isolating = false;
        self.paused_until = now + RETRY_PAUSE;
    }

    /// Restarts the deadlines of open deliveries. Only the first delivery of a lane has one.
    pub(super) fn extend_deadlines(&mut self) {
        for lane in self.open.values() {
            self.frames.push(Extend::new(lane[0].event.position, lane[0].token).into());
        }
    }

    /// How many deliveries may be open. It is a power of two, so that it rarely changes.
    pub(super) fn credit(&self) -> u32 {
        let fitting = self.event_bytes.map_or(1, |bytes| OPEN_BYTES / bytes.next_power_of_two());
        fitting.clamp(1, OPEN_MAX) as u32
    }

    /// When the bus accepted the oldest event that is open.
    pub(super) fn oldest_event_time(&self) -> Option<WallTime> {
        self.open.values().map(|lane| lane[0].event.time).min()
    }

    /// When the oldest record in flight was sent.
    pub(super) fn waiting_since(&self) -> Option<Timestamp> {
        self.in_flight.values().map(|sent| sent.sent_at).min()
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::{EventId, EventType, NewEvent, Term, Version};

    use super::*;

    const TOKEN: Token = Token { term: Term(1), session: 1, epoch: 1, attempt: 1 };

    fn deliver(lanes: &mut Lanes, events: &[(&str, u64)]) {
        for (key, position) in events {
            let event = NewEvent::new(EventId::of(position.to_string()), EventType::of("T"), Key::of(*key), &1);
            let event = Arc::new(event.accepted(Position(*position), Version(*position), WallTime(1)));
            lanes.on_delivery(Deliver { token: TOKEN, previous: Version::ZERO, event });
        }
    }

    fn sent(lanes: &mut Lanes) -> Vec<u64> {
        std::iter::from_fn(|| lanes.take_ready(Timestamp::ZERO + RETRY_PAUSE)).map(|event| event.position.0).collect()
    }

    fn report(lanes: &mut Lanes, key: &str, outcome: &Outcome) -> String {
        lanes.on_outcome(Key::of(key), outcome, Timestamp::ZERO);
        lanes.frames.drain(..).map(|frame| frame.kind()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_record_that_timed_out_is_sent_again_before_the_next_and_is_no_failure() {
        let lanes = &mut Lanes::default();
        deliver(lanes, &[("a", 1), ("a", 2), ("b", 3)]);
        assert_eq!(sent(lanes), [1, 3]);
        assert_eq!(report(lanes, "a", &Outcome::Failed(String::new())), "");
        assert_eq!(sent(lanes), [1]);
        assert_eq!(report(lanes, "a", &Outcome::Acknowledged), "complete");
        assert_eq!(sent(lanes), [2]);
    }

    #[test]
    fn only_a_record_that_is_refused_alone_fails_and_nothing_passes_it() {
        let (lanes, refused) = (&mut Lanes::default(), Outcome::Refused(String::new()));
        deliver(lanes, &[("a", 1), ("b", 2)]);
        assert_eq!(sent(lanes), [1, 2]);
        assert_eq!([report(lanes, "a", &refused), report(lanes, "b", &refused)], ["", ""]);
        assert_eq!(sent(lanes), [1]);
        assert_eq!(report(lanes, "a", &refused), "nack nack");
        assert_eq!(sent(lanes), [2]);
        assert_eq!(report(lanes, "b", &Outcome::Acknowledged), "complete");
        deliver(lanes, &[("a", 3)]);
        assert!(sent(lanes).is_empty(), "it has crossed the nack");
        lanes.on_fenced(&Fenced { position: Position(1), token: TOKEN, reason: String::new() });
        deliver(lanes, &[("a", 3)]);
        assert_eq!(sent(lanes), [3], "the first was skipped");
    }

    #[test]
    fn a_record_of_an_earlier_session_completes_only_its_own_event() {
        let lanes = &mut Lanes::default();
        deliver(lanes, &[("a", 2), ("b", 3)]);
        assert_eq!(sent(lanes), [2, 3]);
        lanes.begin_session();
        deliver(lanes, &[("a", 1), ("b", 3)]);
        assert!(sent(lanes).is_empty());
        assert_eq!(report(lanes, "a", &Outcome::Acknowledged), "");
        assert_eq!(report(lanes, "b", &Outcome::Acknowledged), "complete");
        assert_eq!(sent(lanes), [1]);
    }

    #[test]
    fn reconnects_during_an_outage_pile_up_no_records() {
        let (lanes, mut under_way) = (&mut Lanes::default(), 0);
        for position in 1..3_000 {
            lanes.begin_session();
            deliver(lanes, &[(&position.to_string(), position)]);
            under_way += sent(lanes).len();
        }
        assert_eq!(under_way, OPEN_MAX);
    }
}
