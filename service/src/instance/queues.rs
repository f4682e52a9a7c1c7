//! Per-key queues: which run writes a key, and which runs wait for it. The module `turns` explains why they take turns.
//!
//! A run waits at all of its keys at once, and every queue is in the order in which deliveries and requests arrived. So the
//! oldest run waits only for batches in flight, and there is no deadlock. Only keys that have changed are checked.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use dacapo_core::{Event, EventType, Expectation, Key, NewEvent, Position, Timestamp, Version};

use super::Waiter;
use crate::service::Method;

/// A busy instance pauses on a key once in this many commits, even if it knows of no other instance that waits.
const PAUSE_EVERY: u64 = 24;

/// A pause lasts as long as this many commits: a request that was refused reads twice before it tries again.
const PAUSE_COMMITS: u32 = 4;
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// What a run does with a key whose version it demands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Claim {
    Guards,
    Writes,
}

pub(super) type Claims = BTreeMap<Key, Claim>;

/// Which code a delivery or request runs.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Handler {
    Event(EventType),
    Route(Method, &'static str),
}

/// A waiter, with the number of the input at which it arrived. Tickets sort in order of arrival.
pub(super) type Ticket = (u64, Waiter);

/// Each open delivery or request has at most one place in the queues, or one batch in flight.
#[derive(Debug, Clone, Default)]
pub(super) struct Queues {
    /// The keys that are being written or waited for.
    by_key: BTreeMap<Key, Queue>,
    places: BTreeMap<Waiter, Place>,
    /// The keys of the events of each batch in flight.
    batches: BTreeMap<Waiter, Vec<Key>>,
    /// The keys that this instance leaves to others for now, each with the end of its pause.
    paused: BTreeMap<Key, Timestamp>,
    /// The keys at which a waiter may be able to continue.
    changed: Vec<Key>,
}

/// A waiter's entry in the queues of its keys.
#[derive(Debug, Clone)]
pub(super) struct Place {
    arrived: u64,
    pub(super) claims: Claims,
    /// Whether it waits to be woken by the queues. Otherwise it keeps its place while it waits for a read.
    is_asleep: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Queue {
    waiters: BTreeSet<Ticket>,
    /// The waiters that only guard the key, and have found it being written.
    readers: BTreeSet<Waiter>,
    /// The number of events in flight on the key.
    writes: usize,
    /// The handler that last wrote the key with an expectation. `began` is when the key's last write was sent.
    pub(super) handler: Option<Handler>,
    began: Timestamp,
    /// How often this instance has written the key, and the latest version that it has written.
    commits: u64,
    pub(super) written: Version,
    /// Whether the waiters read values of the view, which also tells them at once when another instance has written.
    pub(super) is_viewed: bool,
    /// The latest of this instance's events that the view takes.
    pub(super) viewed_at: Position,
}

impl Queues {
    pub(super) fn get(&self, key: &Key) -> Option<&Queue> {
        self.by_key.get(key)
    }

    pub(super) fn place(&self, waiter: Waiter) -> Option<&Place> {
        self.places.get(&waiter)
    }

    pub(super) fn due(&self) -> Option<Timestamp> {
        self.paused.values().min().copied()
    }

    /// Whether `ticket` must wait. A guard changes no version, so it need not wait for other waiters or for a pause.
    pub(super) fn blocks(&self, ticket: Ticket, claims: &Claims) -> bool {
        claims.iter().any(|(key, claim)| {
            let Some(queue) = self.by_key.get(key) else { return false };
            let is_behind = queue.waiters.first().is_some_and(|first| *first < ticket);
            queue.writes > 0 || (*claim == Claim::Writes && (is_behind || self.paused.contains_key(key)))
        })
    }

    /// Queues a waiter at the keys of `claims`, replacing its previous place.
    pub(super) fn enter(&mut self, (arrived, waiter): Ticket, claims: Claims, is_viewed: bool) {
        self.leave(waiter);
        for (key, claim) in &claims {
            let queue = self.by_key.entry(key.clone()).or_default();
            queue.waiters.insert((arrived, waiter));
            queue.is_viewed |= is_viewed && *claim == Claim::Writes;
        }
        self.places.insert(waiter, Place { arrived, claims, is_asleep: false });
    }

    /// Puts a queued waiter to sleep if it is blocked, and returns whether it is. It is woken when it is no longer blocked.
    pub(super) fn sleep_if_blocked(&mut self, waiter: Waiter) -> bool {
        let is_blocked = self.place(waiter).is_some_and(|place| self.blocks((place.arrived, waiter), &place.claims));
        let Some(place) = self.places.get_mut(&waiter) else { return false };
        place.is_asleep = is_blocked;
        for (key, _) in place.claims.iter().filter(|(_, claim)| **claim == Claim::Guards) {
            if let Some(queue) = self.by_key.get_mut(key).filter(|queue| queue.writes > 0) {
                queue.readers.insert(waiter);
            }
        }
        is_blocked
    }

    pub(super) fn leave(&mut self, waiter: Waiter) {
        let Some(place) = self.places.remove(&waiter) else { return };
        for key in place.claims.into_keys() {
            if let Some(queue) = self.by_key.get_mut(&key) {
                queue.waiters.remove(&(place.arrived, waiter));
                queue.readers.remove(&waiter);
            }
            self.changed.push(key);
        }
    }

    /// Marks `events` as in flight, until [`release`](Self::release).
    pub(super) fn begin_write(&mut self, waiter: Waiter, handler: &Handler, events: &[NewEvent], now: Timestamp) {
        for event in events {
            let queue = self.by_key.entry(event.key.clone()).or_default();
            queue.writes += 1;
            queue.began = now;
            if event.expectation != Expectation::Any {
                queue.handler = Some(handler.clone());
            }
            self.batches.entry(waiter).or_default().push(event.key.clone());
        }
    }

    /// Removes a waiter's place and its batch in flight.
    pub(super) fn release(&mut self, waiter: Waiter) {
        self.leave(waiter);
        for key in self.batches.remove(&waiter).unwrap_or_default() {
            if let Some(queue) = self.by_key.get_mut(&key) {
                queue.writes -= 1;
            }
            self.changed.push(key);
        }
    }

    /// Called when a batch was refused because the keys in `moved` have changed. Its waiter keeps its place at those while it
    /// reads them, since the next waiter would be refused too. Its other keys are free meanwhile.
    pub(super) fn on_refused(&mut self, ticket: Ticket, moved: impl IntoIterator<Item = Key>) {
        let written = self.batches.get(&ticket.1).map_or(&[][..], Vec::as_slice);
        let claim = |key: &Key| if written.contains(key) { Claim::Writes } else { Claim::Guards };
        let claims = moved.into_iter().map(|key| (key.clone(), claim(&key))).collect();
        self.release(ticket.1);
        self.enter(ticket, claims, false);
    }

    /// Called when an event of this instance is in the log. It may pause the key, to let other instances write.
    pub(super) fn on_written(&mut self, event: &Event, view_takes_it: bool, now: Timestamp) {
        let Some(queue) = self.by_key.get_mut(&event.key).filter(|queue| queue.written < event.version) else { return };
        let another_wrote = queue.commits > 0 && queue.written.next() != event.version;
        queue.commits += 1;
        queue.written = event.version;
        if view_takes_it {
            queue.viewed_at = event.position;
        }
        // It pauses periodically, and when another instance has written too. The latter needs the view: without it, each handover
        // to another instance costs a conflict and a read.
        let yields = (another_wrote && queue.is_viewed) || queue.commits.is_multiple_of(PAUSE_EVERY);
        if yields && !queue.waiters.is_empty() {
            let commit = Duration::from_micros(now.0.saturating_sub(queue.began.0));
            self.paused.insert(event.key.clone(), now + (commit * PAUSE_COMMITS).min(PAUSE_MAX));
        }
    }

    /// Another instance's event ends a pause, except for the periodic one, so that two instances cannot starve a third.
    pub(super) fn on_followed(&mut self, event: &Event) {
        if let Some(queue) = self.by_key.get(&event.key)
            && event.version > queue.written
            && !queue.commits.is_multiple_of(PAUSE_EVERY)
        {
            self.changed.extend(self.paused.remove_entry(&event.key).map(|(key, _)| key));
        }
    }

    /// Wakes the waiters whose turn has come. Readers go first, so that the bus checks their guards before the next write.
    pub(super) fn wake(&mut self, now: Timestamp, runnable: &mut VecDeque<Waiter>) {
        // A pause that is over is removed, and its key counts as changed.
        self.paused.retain(|key, until| {
            self.changed.extend((*until <= now).then(|| key.clone()));
            *until > now
        });
        while let Some(key) = self.changed.pop() {
            let Some(queue) = self.by_key.get_mut(&key).filter(|queue| queue.writes == 0) else { continue };
            let Some(&(_, first)) = queue.waiters.first() else {
                self.by_key.remove(&key);
                self.paused.remove(&key);
                continue;
            };
            for waiter in std::mem::take(&mut queue.readers).into_iter().chain([first]) {
                if self.place(waiter).is_some_and(|place| place.is_asleep) && !self.sleep_if_blocked(waiter) {
                    runnable.push_back(waiter);
                }
            }
        }
    }

    pub(super) fn check_invariants(&self, is_open: impl Fn(Waiter) -> bool) {
        for waiter in self.places.keys().chain(self.batches.keys()) {
            assert!(is_open(*waiter), "{waiter:?} has ended, and still holds a key");
        }
        for (key, queue) in &self.by_key {
            assert!(queue.writes > 0 || !queue.waiters.is_empty(), "the queue of {key} has outlived its use");
            let Some(&first) = queue.waiters.first() else { continue };
            let place = &self.places[&first.1];
            assert!(!place.is_asleep || self.blocks(first, &place.claims), "{first:?} has missed its turn at {key}");
        }
    }
}
