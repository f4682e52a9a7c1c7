//! Who writes which key, and who waits for it. `turns` has the reasons.
//!
//! A run waits at all of its keys at once, and every queue is in the order in which deliveries and requests came. So the
//! oldest waits only for batches under way, and none waits in a circle. Only keys that have changed are looked at.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use dacapo_core::{Event, EventType, Expectation, Key, NewEvent, Position, Timestamp, Version};

use super::Waiter;
use crate::service::Method;

/// After so many commits a busy instance pauses, also if it knows of no other that waits.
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

/// A waiter, after the input at which it came.
pub(super) type Ticket = (u64, Waiter);

/// Each open delivery or request has one place or one batch at most.
#[derive(Debug, Clone, Default)]
pub(super) struct Queues {
    /// The keys that are being written or waited for.
    by_key: BTreeMap<Key, Queue>,
    places: BTreeMap<Waiter, Place>,
    /// The keys of the events of each batch under way.
    batches: BTreeMap<Waiter, Vec<Key>>,
    paused: BTreeMap<Key, Timestamp>,
    /// Keys at which a waiter may be able to go on.
    changed: Vec<Key>,
}

#[derive(Debug, Clone)]
pub(super) struct Place {
    came: u64,
    pub(super) claims: Claims,
    /// It waits to be woken from here. Otherwise it keeps its place while it waits for a read.
    is_asleep: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Queue {
    waiters: BTreeSet<Ticket>,
    /// Those of them that only guard the key, and have found it being written.
    readers: BTreeSet<Waiter>,
    /// Events under way.
    writes: usize,
    /// What last wrote the key with an expectation, and when.
    pub(super) handler: Option<Handler>,
    began: Timestamp,
    /// How often this instance wrote the key, and the latest version that it made.
    commits: u64,
    pub(super) written: Version,
    /// Its waiters read values of the view, which also tells them at once when another instance has written.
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

    /// A guard moves no version, so it need not wait for other waiters or for a pause.
    pub(super) fn blocks(&self, ticket: Ticket, claims: &Claims) -> bool {
        claims.iter().any(|(key, claim)| {
            let Some(queue) = self.by_key.get(key) else { return false };
            let is_behind = queue.waiters.first().is_some_and(|first| *first < ticket);
            queue.writes > 0 || (*claim == Claim::Writes && (is_behind || self.paused.contains_key(key)))
        })
    }

    /// Gives a waiter its place at these keys, instead of a former one.
    pub(super) fn enter(&mut self, (came, waiter): Ticket, claims: Claims, is_viewed: bool) {
        self.leave(waiter);
        for (key, claim) in &claims {
            let queue = self.by_key.entry(key.clone()).or_default();
            queue.waiters.insert((came, waiter));
            queue.is_viewed |= is_viewed && *claim == Claim::Writes;
        }
        self.places.insert(waiter, Place { came, claims, is_asleep: false });
    }

    /// Whether a waiter that has a place is blocked. If so, it is woken when it is not any more.
    pub(super) fn sleeps(&mut self, waiter: Waiter) -> bool {
        let is_blocked = self.place(waiter).is_some_and(|place| self.blocks((place.came, waiter), &place.claims));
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
                queue.waiters.remove(&(place.came, waiter));
                queue.readers.remove(&waiter);
            }
            self.changed.push(key);
        }
    }

    /// These events are under way, until [`release`](Self::release).
    pub(super) fn write(&mut self, waiter: Waiter, handler: &Handler, events: &[NewEvent], now: Timestamp) {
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

    /// A waiter neither waits nor has a batch under way any more.
    pub(super) fn release(&mut self, waiter: Waiter) {
        self.leave(waiter);
        for key in self.batches.remove(&waiter).unwrap_or_default() {
            if let Some(queue) = self.by_key.get_mut(&key) {
                queue.writes -= 1;
            }
            self.changed.push(key);
        }
    }

    /// A batch was refused because these keys have moved. Its waiter keeps its place there while it reads them, since
    /// the next would be refused too. Its other keys are free meanwhile.
    pub(super) fn refused(&mut self, ticket: Ticket, moved: impl IntoIterator<Item = Key>) {
        let written = self.batches.get(&ticket.1).map_or(&[][..], Vec::as_slice);
        let claim = |key: &Key| if written.contains(key) { Claim::Writes } else { Claim::Guards };
        let claims = moved.into_iter().map(|key| (key.clone(), claim(&key))).collect();
        self.release(ticket.1);
        self.enter(ticket, claims, false);
    }

    /// An event of this instance is in the log.
    pub(super) fn wrote(&mut self, event: &Event, view_takes_it: bool, now: Timestamp) {
        let Some(queue) = self.by_key.get_mut(&event.key).filter(|queue| queue.written < event.version) else { return };
        let another_wrote = queue.commits > 0 && queue.written.next() != event.version;
        (queue.commits, queue.written) = (queue.commits + 1, event.version);
        if view_takes_it {
            queue.viewed_at = event.position;
        }
        // Without the view, each change of hands costs a conflict and a read.
        let yields = (another_wrote && queue.is_viewed) || queue.commits.is_multiple_of(PAUSE_EVERY);
        if yields && !queue.waiters.is_empty() {
            let commit = Duration::from_micros(now.0.saturating_sub(queue.began.0));
            self.paused.insert(event.key.clone(), now + (commit * PAUSE_COMMITS).min(PAUSE_MAX));
        }
    }

    /// Another's event ends a pause, but for the regular one: two must not shut out a third.
    pub(super) fn followed(&mut self, event: &Event) {
        if let Some(queue) = self.by_key.get(&event.key)
            && event.version > queue.written
            && !queue.commits.is_multiple_of(PAUSE_EVERY)
        {
            self.changed.extend(self.paused.remove_entry(&event.key).map(|(key, _)| key));
        }
    }

    /// Wakes those whose turn has come. Readers go first: the bus judges their guards before the next write.
    pub(super) fn wake(&mut self, now: Timestamp, runnable: &mut VecDeque<Waiter>) {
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
                if self.place(waiter).is_some_and(|place| place.is_asleep) && !self.sleeps(waiter) {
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
