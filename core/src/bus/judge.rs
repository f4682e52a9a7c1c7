//! Queues publishes and completions, and *judges* them in their order of arrival: decides whether they enter the log.
//!
//! Judging a message needs facts: whether its ids are in the log, the heads of its keys, and whether it was completed before.
//! These are looked up for all waiting messages together, one look-up at a time. Then the messages are judged strictly first
//! come, first served. That is stricter than needed (per connection and per key would do), but simple to reason about.
//! Only a [reservation](super::reservations) lets a message overtake.
//!
//! Order of judgement: already completed → fenced → known ids → guards → expectations.

use std::{collections::VecDeque, sync::Arc};

use super::{
    Bus, ConnId, Output,
    batch::{Facts, Origin, Outcome},
    calls::GivingUp,
    existing::Existing,
    key_timers::Firing,
};
use crate::{
    event::{Guard, NewEvent, Receipt, Refusal},
    limits::{Limits, PUBLISHES_RESERVE_DIVISOR},
    marks::bus as marks,
    names::{InstanceName, ServiceName, Version},
    origin::TICKS_HELD,
    personal::AffectedKeys,
    planted::Bug,
    store::{Found, LookUp},
    wire::{Complete, Produced, Publish, Receipts},
};

/// What each event counts for in the queue's bytes, apart from its data and its attributes.
const EVENT_OVERHEAD_BYTES: usize = 256;

/// Messages that wait to be judged, and what is being looked up for them.
#[derive(Debug, Clone, Default)]
pub(super) struct Inbox {
    pub(super) waiting: VecDeque<QueuedMessage>,
    pub(super) bytes: usize,
    /// What the next look-up will ask for.
    pub(super) next_look_up: LookUp,
    pub(super) next_look_up_id: u64,
    /// The id of the look-up in flight, if any.
    pub(super) in_flight: Option<u64>,
}

#[derive(Debug, Clone)]
pub(super) struct QueuedMessage {
    pub(super) conn: ConnId,
    pub(super) message: Message,
    /// The look-up that must be answered first, if any.
    pub(super) look_up: Option<u64>,
    /// The last durable commit when the message arrived.
    pub(super) durable_at_arrival: u64,
    pub(super) facts: Facts,
    pub(super) bytes: usize,
}

#[derive(Debug, Clone, Hash)]
pub(super) enum Message {
    /// `speaker` is the sender's service when the message arrived; `None` for a publisher that is not a service.
    Publish { speaker: Option<ServiceName>, publish: Publish },
    /// An event of the bus's own, as a batch of one. A forgetting may come with its keys.
    Audit { publish: Publish, affected: Option<AffectedKeys> },
    Complete {
        service: ServiceName,
        instance: InstanceName,
        complete: Complete,
        /// Whether its delivery was open on arrival. While it waits, a restored log may hand out the same token again.
        was_open: bool,
    },
    /// The event of a timer that is due.
    Fire(Box<Firing>),
    /// The response to a call that an administrator skips.
    GiveUp(Box<GivingUp>),
}

impl Message {
    pub(super) fn batch(&self) -> (&[NewEvent], &[Guard]) {
        match self {
            Self::Publish { publish, .. } | Self::Audit { publish, .. } => (&publish.events, &publish.guards),
            Self::Complete { complete, .. } => (&complete.events, &complete.guards),
            Self::Fire(firing) => (std::slice::from_ref(&firing.event), &[]),
            Self::GiveUp(giving_up) => (std::slice::from_ref(&giving_up.response), &[]),
        }
    }
}

impl Inbox {
    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// The last durable commit when the oldest waiting message arrived.
    pub(super) fn oldest_sequence(&self) -> Option<u64> {
        // A reservation may have put one newer message in front of it.
        self.waiting.iter().take(2).map(|waiting| waiting.durable_at_arrival).min()
    }

    /// Whether a publish fits. Beyond the limits, a reserve takes one publish from each connection that has none waiting,
    /// so that a publisher that keeps the queue full does not lock the others out.
    fn has_room(&self, conn: ConnId, bytes: usize, limits: &Limits) -> bool {
        let (count_max, bytes_max) = (limits.publishes_waiting_max, limits.publishes_waiting_bytes_max);
        // An empty queue takes a publish of any size.
        let fits =
            |count_max, bytes_max| self.len() < count_max && (self.len() == 0 || self.bytes + bytes <= bytes_max);
        let with_reserve = |limit: usize| limit.saturating_add(limit / PUBLISHES_RESERVE_DIVISOR);
        fits(count_max, bytes_max)
            || (fits(with_reserve(count_max), with_reserve(bytes_max)) && self.waiting.iter().all(|it| it.conn != conn))
    }

    fn push(&mut self, waiting: QueuedMessage) {
        self.bytes += waiting.bytes;
        self.waiting.push_back(waiting);
    }

    fn pop_ready(&mut self) -> Option<QueuedMessage> {
        if self.waiting.front()?.look_up.is_some() {
            return None;
        }
        let waiting = self.waiting.pop_front()?;
        self.bytes -= waiting.bytes;
        Some(waiting)
    }
}

impl Bus {
    pub(super) fn handle_publish(&mut self, conn: ConnId, publish: Publish) {
        let bytes_of = |event: &NewEvent| event.data.as_str().len() + event.attributes.bytes() + EVENT_OVERHEAD_BYTES;
        let bytes: usize = publish.events.iter().map(bytes_of).sum();
        let is_throttled = self.throttled.contains(&conn) || !self.inbox.has_room(conn, bytes, &self.config.limits);
        let Some(state) = self.conns.existing_mut(&conn) else { return };
        if is_throttled {
            self.throttled.insert(conn);
            // An empty batch gets a receipt as well, or its sender would never know.
            let receipts = vec![Receipt::Throttled; publish.events.len().max(1)];
            self.mark(marks::THROTTLED);
            self.send(conn, Receipts { request: publish.request, receipts });
            return;
        }
        let speaker = state.instance.as_ref().map(|(service, _)| service.clone());
        self.wait_for_judgement(conn, Message::Publish { speaker, publish }, bytes);
    }

    /// Queues a message, with the facts that are cached. Missing facts are added to the next look-up.
    pub(super) fn wait_for_judgement(&mut self, conn: ConnId, message: Message, bytes: usize) {
        let mut facts = Facts::default();
        let mut needs_look_up = false;
        let (events, guards) = message.batch();
        self.ask_for_timer_support(events);
        for id in events.iter().flat_map(|event| std::iter::once(&event.id).chain(&event.causation)) {
            if let Some(event) = self.knowledge.event(id) {
                facts.ids.insert(id.clone(), Arc::clone(event));
            } else {
                self.inbox.next_look_up.ids.push(id.clone());
                needs_look_up = true;
            }
        }
        for key in events.iter().map(|event| &event.key).chain(guards.iter().map(|guard| &guard.key)) {
            if let Some(head) = self.knowledge.head(key) {
                facts.heads.insert(key.clone(), head.clone());
            } else {
                self.inbox.next_look_up.heads.push(key.clone());
                needs_look_up = true;
            }
        }
        // If its delivery is not open, the event may have been completed before.
        if let Message::Complete { service, complete, .. } = &message
            && !self.open_keys.contains_key(&(service.clone(), complete.position))
        {
            if let Some(produced) = self.knowledge.done(service, complete.position) {
                facts.completed = Some(Arc::clone(produced));
            } else {
                self.inbox.next_look_up.completions.push((service.clone(), complete.position));
                needs_look_up = true;
            }
        }
        let look_up = needs_look_up.then_some(self.inbox.next_look_up_id);
        let durable_at_arrival = self.knowledge.durable_sequence;
        self.inbox.push(QueuedMessage { conn, message, look_up, durable_at_arrival, facts, bytes });
    }

    /// Asks the store for what the waiting messages need, unless a look-up is in flight.
    pub(super) fn begin_look_up(&mut self) {
        let inbox = &mut self.inbox;
        if inbox.in_flight.is_some() || inbox.next_look_up == LookUp::default() {
            return;
        }
        let mut look_up = std::mem::take(&mut inbox.next_look_up);
        look_up.ids.sort();
        look_up.ids.dedup();
        look_up.heads.sort();
        look_up.heads.dedup();
        look_up.completions.sort();
        look_up.completions.dedup();
        let id = inbox.next_look_up_id;
        inbox.in_flight = Some(id);
        inbox.next_look_up_id += 1;
        self.outbox.push_now(Output::LookUp { id, look_up: Arc::new(look_up) });
    }

    pub(super) fn on_looked_up(&mut self, id: u64, found: &Found) {
        assert_eq!(self.inbox.in_flight.take(), Some(id), "one look-up is under way at a time");
        for (key, head) in &found.heads {
            self.knowledge.cache_head(key, head);
        }
        if found.heads.values().any(|head| head.version > Version::ZERO) {
            self.mark(marks::HEAD_ASKED_OF_STORE);
        }
        let durable = self.knowledge.durable_sequence;
        // Whether a commit has become durable while one of these messages waited. This matters only for the mark.
        let mut overtaken = false;
        for waiting in self.inbox.waiting.iter_mut().filter(|waiting| waiting.look_up == Some(id)) {
            overtaken |= waiting.durable_at_arrival < durable;
            waiting.look_up = None;
            let facts = &mut waiting.facts;
            if let Some(learnt) = &mut facts.looked_up {
                learnt.fill_from(found);
            }
            if let Message::Complete { service, complete, .. } = &waiting.message
                && let Some(produced) = found.completions.get(&(service.clone(), complete.position))
            {
                facts.completed = Some(produced.as_slice().into());
            }
            let (events, guards) = waiting.message.batch();
            for id in events.iter().flat_map(|event| std::iter::once(&event.id).chain(&event.causation)) {
                if let Some(event) = found.ids.get(id) {
                    facts.ids.insert(id.clone(), Arc::clone(event));
                }
            }
            for key in events.iter().map(|event| &event.key).chain(guards.iter().map(|guard| &guard.key)) {
                if let Some(head) = found.heads.get(key) {
                    facts.heads.insert(key.clone(), head.clone());
                }
            }
        }
        if overtaken {
            self.mark(marks::LOOK_UP_OVERTAKEN);
        }
    }

    /// Judges the messages at the front of the queue whose facts are known. Returns whether there were any.
    pub(super) fn judge_ready_messages(&mut self) -> bool {
        let mut any = false;
        // Nothing is judged while the book of personal fields is read, or while the store is asked whether it keeps timers.
        let knows_enough = self.personal.deferred_reads.is_none() && !self.key_timers.awaits_store();
        while knows_enough && !self.group_commit.is_full(&self.config.limits) {
            if !self.obey_reservations() {
                break;
            }
            self.pair_next_calls();
            self.find_former_service();
            let Some(QueuedMessage { conn, message, facts, .. }) = self.inbox.pop_ready() else { break };
            any = true;
            match message {
                Message::Publish { speaker, publish } => self.judge_publish(conn, speaker.as_ref(), &publish, &facts),
                Message::Fire(firing) => self.judge_firing(*firing, &facts),
                Message::GiveUp(giving_up) => self.judge_giving_up(conn, *giving_up, &facts),
                Message::Audit { publish, affected } => self.judge_audit(conn, publish, affected, &facts),
                Message::Complete { service, instance, complete, was_open } => {
                    self.judge_complete(conn, &service, instance, &complete, was_open, &facts);
                }
            }
        }
        if self.group_commit.is_full(&self.config.limits) && self.inbox.len() > 0 {
            self.mark(marks::COMMIT_FULL);
        }
        let limits = &self.config.limits;
        let is_half_empty = self.inbox.len() <= limits.publishes_waiting_max / 2
            && self.inbox.bytes <= limits.publishes_waiting_bytes_max / 2;
        if any && is_half_empty {
            self.resume_throttled();
        }
        any
    }

    fn judge_publish(&mut self, conn: ConnId, speaker: Option<&ServiceName>, publish: &Publish, facts: &Facts) {
        let origin = Origin { service: speaker, cause: None, handled: None, is_bus: false, replayer: None };
        let outcome = match &facts.former_service {
            Some(former) => {
                let why =
                    format!("{former}, which is gone, has run this tick, so {TICKS_HELD} until the next interval");
                Outcome::Refused(Refusal::Forbidden, why)
            }
            None => self.admit_batch(&publish.events, &publish.guards, publish.only.as_ref(), facts, &origin),
        };
        self.count_request_conflict(publish, if let Outcome::Stale { key, .. } = &outcome { Some(key) } else { None });
        let receipts = match outcome {
            Outcome::Accepted(produced) => {
                let accepted =
                    |it: Produced| Receipt::Accepted { position: it.position, version: it.version, time: it.time };
                produced.into_iter().map(accepted).collect()
            }
            Outcome::Duplicate(produced) => {
                self.mark(marks::DUPLICATE);
                let known =
                    |it: Produced| Receipt::Duplicate { position: it.position, version: it.version, time: it.time };
                produced.into_iter().map(known).collect()
            }
            Outcome::Stale { key, head } => {
                self.mark(marks::INCONSISTENT);
                let receipt = Receipt::Inconsistent { key, head: head.version, id: head.id };
                vec![receipt; publish.events.len()]
            }
            Outcome::Refused(reason, message) => {
                self.mark(marks::REFUSED);
                vec![Receipt::Refused { reason, message }; publish.events.len().max(1)]
            }
        };
        if let Some(wait) = self.commit_wait.as_mut().filter(|_| !self.group_commit.commit.is_empty()) {
            wait.on_publish(self.now.monotonic);
        }
        let frame = Receipts { request: publish.request, receipts };
        if self.config.planted.is(Bug::ReceiptBeforeCommit) {
            self.outbox.push_now(Output::Send { conn, frame: frame.into() });
        } else {
            self.send(conn, frame);
        }
    }
}
