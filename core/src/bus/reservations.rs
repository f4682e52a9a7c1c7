//! Lets a handler or a route finish that reads a key which others keep writing.
//!
//! After a few conflicts in a row, the keys that its commit only guards are *reserved* for it, and so is the key of a handled
//! event. A message that writes one of them waits, with all behind it, and the holder's next commit goes first. A reservation
//! is short. After writers have waited, none is made for nine times as long, so they lose a tenth of their time at most.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use super::{
    Bus,
    judge::{Message, QueuedMessage},
    timers::Timer,
};
use crate::{
    bookkeeping::REQUEST_ANSWERED,
    event::Expectation,
    names::{Key, Position, ServiceName},
    time::Timestamp,
    wire::{Complete, Publish},
};

/// Fewer conflicts in a row are bad luck.
pub(super) const CONFLICTS_MIN: u32 = 4;

/// A reservation must outlast a commit, a read and the handler, so it doubles with each further conflict.
const LENGTH_FIRST: Duration = Duration::from_millis(100);
const LENGTH_MAX: Duration = Duration::from_secs(1);

const BARRED_FOR_WAITS: u32 = 9;

/// With more requests in conflict than this, their counts begin anew.
const REQUESTS_COUNTED_MAX: usize = 1_024;

#[derive(Debug, Clone, Default)]
pub(super) struct Reservations {
    pub(super) by_holder: BTreeMap<Holder, Reservation>,
    /// The conflicts in a row of requests, by the keys of their records.
    pub(super) request_conflicts: BTreeMap<Key, u32>,
    pub(super) writers_wait_since: Option<Timestamp>,
    pub(super) barred_until: Option<Timestamp>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Holder {
    Delivery((ServiceName, Position)),
    /// The key of its record.
    Request(Key),
}

#[derive(Debug, Clone)]
pub(super) struct Reservation {
    pub(super) keys: Vec<Key>,
    pub(super) until: Timestamp,
}

impl Holder {
    fn of(message: &Message) -> Option<Self> {
        match message {
            Message::Complete { service, complete, .. } => Some(Self::Delivery((service.clone(), complete.position))),
            Message::Publish { publish, .. } => record_key(publish).cloned().map(Self::Request),
            _ => None,
        }
    }
}

impl Bus {
    /// Called when the completion of an event of the key `own` has met a conflict. Publishers that expect no
    /// version of that key would always win against the handler, and its whole lane would wait.
    pub(super) fn reserve_for_completion(
        &mut self,
        service: &ServiceName,
        own: &Key,
        complete: &Complete,
        conflicts: u32,
    ) {
        let expects_own = complete.events.iter().any(|it| it.key == *own && it.expectation != Expectation::Any);
        let keys = complete.guards.iter().map(|guard| &guard.key).chain(expects_own.then_some(own));
        self.reserve(Holder::Delivery((service.clone(), complete.position)), keys.cloned().collect(), conflicts);
    }

    fn reserve(&mut self, holder: Holder, keys: Vec<Key>, conflicts: u32) {
        let now = self.now.monotonic;
        let is_barred = self.reservations.barred_until.is_some_and(|until| now < until);
        if conflicts < CONFLICTS_MIN || keys.is_empty() || is_barred {
            return;
        }
        let until = now + LENGTH_FIRST.saturating_mul(2_u32.saturating_pow(conflicts - CONFLICTS_MIN)).min(LENGTH_MAX);
        self.reservations.by_holder.insert(holder, Reservation { keys, until });
        self.timers.arm(until, Timer::Reservation);
    }

    /// Called when a publish has been judged. `stale` is the key of its conflict.
    pub(super) fn count_request_conflict(&mut self, publish: &Publish, stale: Option<&Key>) {
        let Some(record) = record_key(publish) else { return };
        let counts = &mut self.reservations.request_conflicts;
        if !publish.guards.iter().any(|guard| Some(&guard.key) == stale) {
            counts.remove(record);
            return;
        }
        if counts.len() >= REQUESTS_COUNTED_MAX {
            counts.clear();
        }
        let conflicts = *counts.entry(record.clone()).and_modify(|count| *count += 1).or_insert(1);
        let keys = publish.guards.iter().map(|guard| guard.key.clone()).collect();
        self.reserve(Holder::Request(record.clone()), keys, conflicts);
    }

    /// Brings the message to the front of the queue that is to be judged next. Returns false if all must wait.
    pub(super) fn obey_reservations(&mut self) -> bool {
        if self.reservations.by_holder.is_empty() {
            return true;
        }
        let now = self.now.monotonic;
        let Reservations { by_holder, writers_wait_since, barred_until, .. } = &mut self.reservations;
        by_holder.retain(|holder, reservation| match holder {
            Holder::Delivery(delivery) if !self.open_keys.contains_key(delivery) => false,
            _ => now < reservation.until,
        });
        let may_go_on = next_in_turn(&mut self.inbox.waiting, by_holder);
        if !may_go_on {
            writers_wait_since.get_or_insert(now);
        } else if let Some(since) = writers_wait_since.take() {
            *barred_until = Some(barred_until.unwrap_or(now).max(now) + now.since(since) * BARRED_FOR_WAITS);
        }
        may_go_on
    }
}

/// Ends the reservation of the next message, or lets a holder overtake one that writes a reserved key. False if none has come.
fn next_in_turn(waiting: &mut VecDeque<QueuedMessage>, by_holder: &mut BTreeMap<Holder, Reservation>) -> bool {
    let is_holder = |queued: &QueuedMessage| Holder::of(&queued.message).is_some_and(|it| by_holder.contains_key(&it));
    let is_reserved = |key: &Key| by_holder.values().any(|reservation| reservation.keys.contains(key));
    let Some(front) = waiting.front() else { return true };
    if !is_holder(front) && front.message.batch().0.iter().any(|event| is_reserved(&event.key)) {
        let index = waiting.iter().position(|queued| queued.look_up.is_none() && is_holder(queued));
        let Some(holder) = index.and_then(|index| waiting.remove(index)) else { return false };
        waiting.push_front(holder);
    }
    if let Some(holder) = waiting.front().filter(|it| it.look_up.is_none()).and_then(|it| Holder::of(&it.message)) {
        by_holder.remove(&holder);
    }
    true
}

/// The key of a request's record, if this is the commit of a request. Such commits need no order among each other.
fn record_key(publish: &Publish) -> Option<&Key> {
    publish.events.last().filter(|last| last.event_type.as_str() == REQUEST_ANSWERED).map(|last| &last.key)
}
