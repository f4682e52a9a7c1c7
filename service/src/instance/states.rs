//! A bounded in-memory cache of the states of keys, each folded from the key's events.
//!
//! An entry's `version` counts every event of its key, including types that the service does not consume. `folded` is the
//! last event that was applied to the state. This module neither fetches events nor knows how they arrived.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::Hasher,
    time::Duration,
};

use dacapo_core::{Event, Key, Position, Timestamp, Version};

use super::{
    erased::{AnyService, AnyState, NewState},
    pages::KeyPage,
    panics::Panics,
};
use crate::form::{UNREADABLE_MAX, Unreadable};

/// A state is measured again after this many bytes of events, or as many as it had if that is more. So measuring costs no more
/// than folding, and a state has at most about twice its last measure.
const UNMEASURED_BYTES_MAX: usize = 1 << 10;

/// A state may hold on to the events that it has folded. After this many bytes of them, all states are trimmed.
const UNTRIMMED_BYTES_MAX: usize = 32 << 20;

/// This many recently used states stay whatever their size. Otherwise a huge state would be folded again for each use.
const KEPT_WHATEVER_SIZE: usize = 8;

/// How much may stay in memory.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Budget {
    pub(super) states: usize,
    pub(super) bytes: usize,
}

impl Budget {
    fn is_exceeded(self, states: usize, bytes: usize) -> bool {
        states > self.states || (bytes > self.bytes && states > KEPT_WHATEVER_SIZE)
    }
}

/// A point in an instance's run. The number of the input orders two moments within the same microsecond.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Moment {
    pub(super) input: u64,
    pub(super) at: Timestamp,
}

/// One key's state.
#[derive(Clone)]
pub(super) struct Entry {
    pub(super) state: Box<dyn AnyState>,
    /// Every event of the key up to this version was applied or skipped.
    pub(super) version: Version,
    /// The last event that went into the state.
    pub(super) folded: Version,
    /// The position of that event.
    pub(super) folded_at: Position,
    /// The events that the state lacks, because no known form of their type can decode them, or because `apply` panics.
    pub(super) unreadable: Vec<Unreadable>,
    /// The events at which `apply` has panicked. They are left out when the state is folded again.
    panicked: Vec<Unreadable>,
    /// When the last read that showed the key's head was sent to the bus. `None` if there was no such read.
    pub(super) compared: Option<Moment>,
    /// The end of the log when the head was last reported. Versions beyond the folded events are valid only with that log.
    pub(super) reported_at: Position,
    /// The head that was reported then.
    reported_head: Version,
    /// The page of events that the handler of the key's open delivery has asked for.
    pub(super) page: Option<Box<KeyPage>>,
    last_use: u64,
    /// The size of the state's contents when it was last measured, and that of the events that were folded since.
    bytes: usize,
    unmeasured_bytes: usize,
}

/// Measures a value by what it would hash.
struct ByteCount(usize);

impl Hasher for ByteCount {
    fn write(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }

    fn finish(&self) -> u64 {
        self.0 as u64
    }
}

impl Entry {
    fn empty(new_state: NewState, last_use: u64) -> Self {
        Self {
            state: new_state(),
            version: Version::ZERO,
            folded: Version::ZERO,
            folded_at: Position::ZERO,
            unreadable: Vec::new(),
            panicked: Vec::new(),
            compared: None,
            reported_at: Position::ZERO,
            reported_head: Version::ZERO,
            page: None,
            last_use,
            bytes: 0,
            unmeasured_bytes: 0,
        }
    }

    /// Whether the state was compared with the bus after `arrival`, or at most `window` before it.
    pub(super) fn is_fresh(&self, arrival: Moment, window: Duration) -> bool {
        self.compared.is_some_and(|compared| {
            compared.input >= arrival.input || (!window.is_zero() && compared.at + window >= arrival.at)
        })
    }

    /// Records that this copy has all events up to `position`, which the log had reached at `moment` or later.
    pub(super) fn hold_at(&mut self, position: Position, moment: Moment) {
        (self.reported_at, self.compared) = (position, Some(moment));
    }

    /// Folds one event into the state; returns the version that was folded before it, or none after a panic.
    /// `formed` is the event in the current form of its type, or the reason why it has none.
    pub(super) fn fold(
        &mut self,
        service: &dyn AnyService,
        event: &Event,
        formed: Result<&Event, &Unreadable>,
        panics: Panics,
    ) -> Option<Version> {
        assert!(event.version > self.version, "an event goes into a state once: {} {}", event.key, event.version);
        let earlier_panic = self.panicked.iter().find(|panicked| panicked.position == Some(event.position));
        // An event at which `apply` has panicked before counts as unreadable.
        match earlier_panic.map_or(formed, Err) {
            // Nothing can read this state any more, and each further panic would cost a fold of the whole key.
            Ok(_) if !self.panicked.is_empty() && self.unreadable.len() > UNREADABLE_MAX => {}
            Ok(formed) => {
                if let Err(panic) = panics.guard(|| service.apply(&event.key, &mut *self.state, formed)) {
                    self.reset_after_panic(Unreadable::by_panic(&service.name(), event, &panic), service.new_state());
                    return None;
                }
            }
            Err(unreadable) => unreadable.clone().add_to(&mut self.unreadable),
        }
        (self.version, self.folded_at) = (event.version, event.position);
        Some(std::mem::replace(&mut self.folded, event.version))
    }

    fn measure_after(&mut self, event: &Event) {
        self.unmeasured_bytes += event.data.as_str().len();
        if self.unmeasured_bytes > self.bytes.max(UNMEASURED_BYTES_MAX) {
            let mut count = ByteCount(0);
            self.state.feed(&mut count);
            (self.bytes, self.unmeasured_bytes) = (count.0, 0);
        }
    }

    /// Drops a state that a panic may have left half changed.
    fn reset_after_panic(&mut self, event: Unreadable, new_state: NewState) {
        let mut panicked = std::mem::take(&mut self.panicked);
        panicked.push(event);
        *self = Self { panicked, ..Self::empty(new_state, self.last_use) };
    }
}

/// The states in memory, and the order in which they were used.
#[derive(Clone)]
pub(super) struct States {
    new_state: NewState,
    entries: BTreeMap<Key, Entry>,
    /// The keys by `last_use`, least recently used first.
    lru_order: BTreeMap<u64, Key>,
    use_count: u64,
    /// The sum of the entries' `bytes`.
    bytes: usize,
    /// The bytes of the events that were folded since the states were last trimmed.
    untrimmed_bytes: usize,
}

impl States {
    pub(super) fn new(new_state: NewState) -> Self {
        Self {
            new_state,
            entries: BTreeMap::new(),
            lru_order: BTreeMap::new(),
            use_count: 0,
            bytes: 0,
            untrimmed_bytes: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn get(&self, key: &Key) -> Option<&Entry> {
        self.entries.get(key)
    }

    pub(super) fn version(&self, key: &Key) -> Option<Version> {
        self.entries.get(key).map(|entry| entry.version)
    }

    /// Returns the end of the log at the time when the bus reported this state's version. `None` if it was not reported.
    #[cfg_attr(not(feature = "lua"), allow(dead_code, reason = "only scripts ask"))]
    pub(super) fn head_reported_at(&self, key: &Key) -> Option<Position> {
        self.get(key)
            .filter(|entry| entry.compared.is_some() && entry.reported_head == entry.version)
            .map(|entry| entry.reported_at)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Key, &Entry)> {
        self.entries.iter()
    }

    /// Marks a state as the most recently used.
    pub(super) fn touch(&mut self, key: &Key) {
        if let Some(entry) = self.entries.get_mut(key)
            && entry.last_use < self.use_count
        {
            self.lru_order.remove(&entry.last_use);
            self.use_count += 1;
            entry.last_use = self.use_count;
            self.lru_order.insert(self.use_count, key.clone());
        }
    }

    /// Returns the key's entry, and creates an empty one if there is none.
    pub(super) fn get_or_create(&mut self, key: &Key) -> &mut Entry {
        let uses = &mut self.use_count;
        let order = &mut self.lru_order;
        self.entries.entry(key.clone()).or_insert_with(|| {
            *uses += 1;
            order.insert(*uses, key.clone());
            Entry::empty(self.new_state, *uses)
        })
    }

    pub(super) fn set_page(&mut self, key: &Key, page: Option<KeyPage>) {
        if let Some(entry) = self.entries.get_mut(key) {
            entry.page = page.map(Box::new);
        }
    }

    /// Puts an entry back that was copied earlier.
    pub(super) fn restore(&mut self, key: &Key, copy: Entry) {
        self.bytes += copy.bytes;
        let entry = self.get_or_create(key);
        let replaced = std::mem::replace(entry, Entry { last_use: entry.last_use, ..copy });
        self.bytes -= replaced.bytes;
    }

    /// [Folds](Entry::fold) one event into its key's state.
    pub(super) fn fold(
        &mut self,
        service: &dyn AnyService,
        event: &Event,
        formed: Result<&Event, &Unreadable>,
        panics: Panics,
    ) -> Option<Version> {
        let entry = self.get_or_create(&event.key);
        let bytes_before = entry.bytes;
        let folded = entry.fold(service, event, formed, panics);
        entry.measure_after(event);
        let bytes_after = entry.bytes;
        self.bytes = self.bytes - bytes_before + bytes_after;
        self.untrimmed_bytes += event.bytes();
        folded
    }

    /// Records that the state is complete up to `head`. The key's last events may be of types that are not applied.
    pub(super) fn advance(&mut self, key: &Key, head: Version) {
        let entry = self.get_or_create(key);
        entry.version = entry.version.max(head);
    }

    /// Records that a read, sent at `moment`, showed the key's `head` when the log ended at `position`.
    pub(super) fn record_head(&mut self, key: &Key, head: Version, position: Position, moment: Moment) {
        self.advance(key, head);
        let entry = self.get_or_create(key);
        (entry.compared, entry.reported_at, entry.reported_head) = (Some(moment), position, head);
    }

    /// Forgets the heads that were reported when the log had grown beyond `position`. What was folded stays.
    pub(super) fn forget_heads_after(&mut self, position: Position) {
        for entry in self.entries.values_mut().filter(|entry| entry.reported_at > position) {
            entry.version = entry.folded;
            entry.compared = None;
            entry.reported_at = Position::ZERO;
        }
    }

    /// Returns whether there was such a state.
    pub(super) fn remove(&mut self, key: &Key) -> bool {
        let Some(entry) = self.entries.remove(key) else { return false };
        self.lru_order.remove(&entry.last_use);
        self.bytes -= entry.bytes;
        true
    }

    pub(super) fn are_due_for_trimming(&self) -> bool {
        self.untrimmed_bytes > UNTRIMMED_BYTES_MAX
    }

    pub(super) fn trim(&mut self, service: &dyn AnyService, needed: &BTreeSet<Key>) {
        self.untrimmed_bytes = 0;
        for (_, entry) in self.entries.iter_mut().filter(|(key, _)| !needed.contains(*key)) {
            service.trim(&mut *entry.state);
        }
    }

    pub(super) fn exceed(&self, budget: Budget) -> bool {
        budget.is_exceeded(self.entries.len(), self.bytes)
    }

    /// Drops the least recently used states that nobody needs until the rest is within the budget; returns their keys.
    pub(super) fn evict(&mut self, budget: Budget, needed: &BTreeSet<Key>) -> Vec<Key> {
        let (mut states, mut bytes) = (self.entries.len(), self.bytes);
        let mut evicted = Vec::new();
        for key in self.lru_order.values().filter(|key| !needed.contains(*key)) {
            if !budget.is_exceeded(states, bytes) {
                break;
            }
            (states, bytes) = (states - 1, bytes - self.entries[key].bytes);
            evicted.push(key.clone());
        }
        for key in &evicted {
            self.remove(key);
        }
        evicted
    }

    pub(super) fn check_invariants(&self) {
        assert_eq!(self.lru_order.len(), self.entries.len(), "every state has one place in the order of use");
        assert_eq!(self.bytes, self.entries.values().map(|entry| entry.bytes).sum::<usize>(), "the sizes add up");
        for (key, entry) in &self.entries {
            assert!(entry.folded <= entry.version, "{key}: folded up to {} of {}", entry.folded, entry.version);
            assert_eq!(self.lru_order.get(&entry.last_use), Some(key), "{key} stands in the order of use");
        }
    }
}
