//! Hydration: brings a key's state up to its head. There is one read per key at a time, however many wait for it.
//!
//! A fetch does not promise *which* head it reaches: a waiter is woken when the reply arrives, checks again, and
//! requests another fetch if that was not enough.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dacapo_core::{
    Key, Position, Version,
    trace::How,
    wire::{Events, Read, ReadWhat},
};

use super::{AnyInstance, Purpose, states::Moment};

/// At most this many reads of states are in flight. Further ones are queued. It is enough to hide the latency of the
/// bus, and few enough that an instance that restarts cold does not crowd out the others.
pub(super) const READS_OPEN_MAX: usize = 64;

/// A waiter for more states than this is woken only by the last of them, so that N states do not cost N runs. With fewer,
/// each state wakes its waiter, since that run may show at once which other states are needed.
const WAKING_EACH_MAX: usize = 4;

/// A piece of work that waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Waiter {
    /// The handling of this delivery.
    Delivery(Position),
    /// This request.
    Request(u64),
}

#[derive(Debug, Clone, Default)]
struct Fetch {
    /// The read in flight: the version after which it reads, and when the fetch's first page was requested.
    in_flight: Option<(Version, Moment)>,
    waiters: BTreeSet<Waiter>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Fetches {
    by_key: BTreeMap<Key, Fetch>,
    /// The keys that are not requested yet, in the order in which they were wanted.
    queue: VecDeque<Key>,
    /// For each waiter for many states, the keys that have not arrived yet.
    awaited: BTreeMap<Waiter, BTreeSet<Key>>,
    /// The present input has brought a state that waiters need together with others.
    is_partial: bool,
}

impl Fetches {
    /// Queues a fetch that brings a key's state up to its head, unless there is one, and adds `waiter` to it.
    pub(super) fn want(&mut self, key: &Key, waiter: Option<Waiter>) {
        let fetch = self.by_key.entry(key.clone()).or_insert_with(|| {
            self.queue.push_back(key.clone());
            Fetch::default()
        });
        fetch.waiters.extend(waiter);
    }

    pub(super) fn want_all(&mut self, keys: &BTreeSet<Key>, waiter: Waiter) {
        for key in keys {
            self.want(key, Some(waiter));
        }
        if keys.len() > WAKING_EACH_MAX {
            self.awaited.insert(waiter, keys.clone());
        } else {
            self.release(waiter);
        }
    }

    /// Ends the fetch of a key, and returns the waiters to wake.
    fn end(&mut self, key: &Key) -> BTreeSet<Waiter> {
        let mut waiters = self.by_key.remove(key).unwrap_or_default().waiters;
        self.is_partial = !waiters.is_empty();
        waiters.retain(|waiter| {
            let Some(awaited) = self.awaited.get_mut(waiter) else { return true };
            awaited.remove(key);
            awaited.is_empty()
        });
        for waiter in &waiters {
            self.awaited.remove(waiter);
        }
        self.is_partial &= waiters.is_empty() && !self.by_key.is_empty();
        waiters
    }

    pub(super) fn take_is_partial(&mut self) -> bool {
        std::mem::take(&mut self.is_partial)
    }

    pub(super) fn awaited_by(&self, waiter: Waiter) -> Vec<&Key> {
        self.by_key.iter().filter(|(_, fetch)| fetch.waiters.contains(&waiter)).map(|(key, _)| key).collect()
    }

    /// Forgets that a waiter for many states waits, since it has ended or begins anew.
    pub(super) fn release(&mut self, waiter: Waiter) {
        self.awaited.remove(&waiter);
    }

    pub(super) fn lose_session(&mut self) {
        self.awaited.retain(|waiter, _| matches!(waiter, Waiter::Request(_)));
        // Fetches that were in flight go to the front of the queue, since they were wanted before the queued ones.
        let queued: BTreeSet<Key> = self.queue.iter().cloned().collect();
        for (key, fetch) in &mut self.by_key {
            fetch.in_flight = None;
            // A waiting delivery ends with its session.
            fetch.waiters.retain(|waiter| matches!(waiter, Waiter::Request(_)));
            if !queued.contains(key) {
                self.queue.push_front(key.clone());
            }
        }
        self.by_key.retain(|_, fetch| !fetch.waiters.is_empty());
        self.queue.retain(|key| self.by_key.contains_key(key));
    }

    pub(super) fn contains(&self, key: &Key) -> bool {
        self.by_key.contains_key(key)
    }

    pub(super) fn in_flight(&self) -> usize {
        self.by_key.len() - self.queue.len()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.by_key.keys()
    }

    fn pop_next(&mut self) -> Option<Key> {
        if self.in_flight() >= READS_OPEN_MAX {
            return None;
        }
        self.queue.pop_front()
    }

    pub(super) fn check_invariants(&self) {
        let asked = self.by_key.values().filter(|fetch| fetch.in_flight.is_some()).count();
        assert_eq!(asked + self.queue.len(), self.by_key.len(), "a fetch is asked or waits its turn");
        assert!(asked <= READS_OPEN_MAX, "{asked} reads are open, the limit is {READS_OPEN_MAX}");
    }
}

impl AnyInstance {
    /// Sends the reads whose turn it is.
    pub(super) fn send_fetches(&mut self) {
        while self.connection.is_up()
            && let Some(key) = self.fetches.pop_next()
        {
            let moment = Moment { input: self.input, at: self.now.monotonic };
            self.send_fetch(&key, moment);
        }
    }

    fn send_fetch(&mut self, key: &Key, moment: Moment) {
        let after = self.states.version(key).unwrap_or_default();
        if let Some(fetch) = self.fetches.by_key.get_mut(key) {
            fetch.in_flight = Some((after, moment));
        }
        let request = self.questions.ask(Purpose::State(key.clone()), self.now.monotonic);
        let types = self.types.iter().chain(self.dropped.lacking()).cloned().collect();
        self.send(Read { request, what: ReadWhat::Key { key: key.clone(), after, types } });
    }

    /// Applies a page of a key's events. Events that arrived by another way meanwhile are already in the state.
    pub(super) fn on_state_page(&mut self, key: &Key, page: &Events) {
        let Some((after, moment)) = self.fetches.by_key.get(key).and_then(|fetch| fetch.in_flight) else {
            return;
        };
        let version = self.states.version(key).unwrap_or_default();
        if version < after {
            // The state was evicted meanwhile, so there is a gap before this page.
            return self.send_fetch(key, moment);
        }
        let last = page.events.last().map(|event| event.version);
        for event in page.events.iter().filter(|event| event.key == *key) {
            if self.is_skipped(event) {
                self.states.advance(key, event.version);
            } else if event.version > self.states.version(key).unwrap_or_default() {
                self.apply(event, How::Hydrated);
                if self.states.version(key) < Some(event.version) {
                    // The fold has panicked, so the state is fetched again from the start.
                    return self.send_fetch(key, moment);
                }
            }
        }
        if page.more && last.is_some_and(|last| last > after) {
            return self.send_fetch(key, moment);
        }
        let head = page.heads.iter().find(|head| head.key == *key).map_or(Version::ZERO, |head| head.version);
        if !page.more {
            self.states.record_head(key, head, page.position, moment);
            self.fix_snapshots(page.position, moment);
        }
        self.states.touch(key);
        self.runnable.extend(self.fetches.end(key));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_of_many_states_wakes_a_waiter() {
        let keys = BTreeSet::from(["a", "b", "c", "d", "e"].map(Key::of));
        let mut fetches = Fetches::default();
        fetches.want_all(&keys, Waiter::Request(1));
        let woken: Vec<usize> = keys.iter().map(|key| fetches.end(key).len()).collect();
        assert_eq!(woken, [0, 0, 0, 0, 1]);
    }
}
