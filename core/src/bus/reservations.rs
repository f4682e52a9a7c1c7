//! Lets a handler finish that reads a key which others keep writing.
//!
//! After a few conflicts in a row, the keys that a completion only guards are *reserved* for its delivery. A message that writes
//! one of them waits, with all behind it, and the next completion of that delivery goes first. A reservation is short. If one
//! lapses, its service gets no other for ten times as long, so a slow handler costs the writers a tenth of their time at most.

use std::{collections::BTreeMap, time::Duration};

use super::{
    Bus,
    judge::{Message, QueuedMessage},
    timers::Timer,
};
use crate::{
    names::{Key, Position, ServiceName},
    time::Timestamp,
    wire::Complete,
};

/// Fewer conflicts in a row are bad luck.
pub(super) const CONFLICTS_MIN: u32 = 4;

/// A reservation must outlast a commit, a read and the handler, so it grows by this with each conflict.
const LENGTH_PER_CONFLICT: Duration = Duration::from_millis(25);
const LENGTH_MAX: Duration = Duration::from_secs(1);

const BARRED_FOR_LENGTHS: u32 = 10;

#[derive(Debug, Clone, Default)]
pub(super) struct Reservations {
    pub(super) by_delivery: BTreeMap<(ServiceName, Position), Reservation>,
    pub(super) barred_until: BTreeMap<ServiceName, Timestamp>,
}

#[derive(Debug, Clone)]
pub(super) struct Reservation {
    pub(super) keys: Vec<Key>,
    pub(super) until: Timestamp,
    length: Duration,
}

impl Bus {
    /// Called when a completion has met its delivery's latest conflict.
    pub(super) fn reserve_guarded_keys(&mut self, name: &ServiceName, complete: &Complete, conflicts: u32) {
        let now = self.now.monotonic;
        let is_barred = self.reservations.barred_until.get(name).is_some_and(|until| now < *until);
        if conflicts < CONFLICTS_MIN || complete.guards.is_empty() || is_barred {
            return;
        }
        let keys = complete.guards.iter().map(|guard| guard.key.clone()).collect();
        let length = LENGTH_PER_CONFLICT.saturating_mul(conflicts).min(LENGTH_MAX);
        let until = now + length;
        self.reservations.by_delivery.insert((name.clone(), complete.position), Reservation { keys, until, length });
        self.timers.arm(until, Timer::Reservation);
    }

    /// Brings the message to the front of the queue that is to be judged next. Returns false if all must wait.
    pub(super) fn obey_reservations(&mut self) -> bool {
        let Reservations { by_delivery, barred_until } = &mut self.reservations;
        if by_delivery.is_empty() {
            return true;
        }
        by_delivery.retain(|delivery, Reservation { until, length, .. }| {
            let (is_open, has_lapsed) = (self.open_keys.contains_key(delivery), *until <= self.now.monotonic);
            if is_open && has_lapsed {
                barred_until.insert(delivery.0.clone(), *until + *length * BARRED_FOR_LENGTHS);
            }
            is_open && !has_lapsed
        });
        let is_holder = |queued: &QueuedMessage| match &queued.message {
            Message::Complete { service, complete, .. } => {
                by_delivery.contains_key(&(service.clone(), complete.position))
            }
            _ => false,
        };
        let is_reserved = |key: &Key| by_delivery.values().any(|reservation| reservation.keys.contains(key));
        let waiting = &mut self.inbox.waiting;
        let Some(front) = waiting.front() else { return true };
        if is_holder(front) || !front.message.batch().0.iter().any(|event| is_reserved(&event.key)) {
            return true;
        }
        let index = waiting.iter().position(|queued| queued.look_up.is_none() && is_holder(queued));
        let Some(holder) = index.and_then(|index| waiting.remove(index)) else { return false };
        waiting.push_front(holder);
        true
    }

    /// Called when a completion is judged.
    pub(super) fn end_reservation(&mut self, name: &ServiceName, position: Position) {
        if !self.reservations.by_delivery.is_empty() {
            self.reservations.by_delivery.remove(&(name.clone(), position));
        }
    }
}
