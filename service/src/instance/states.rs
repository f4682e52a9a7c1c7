//! A bounded in-memory cache of the states of keys, each folded from the key's events.
//!
//! An entry's `version` counts every event of its key, including types that the service does not consume. `folded` is the
//! last event that was applied to the state. This module neither fetches events nor knows how they arrived.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{Event, Key, Position, Timestamp, Version};

use super::{
    erased::{AnyService, AnyState, NewState},
    pages::KeyPage,
    panics::Panics,
};
use crate::form::{UNREADABLE_MAX, Unreadable};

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
    /// The events that the state lacks, because no known form of their type can decode them, or because `apply` panics.
    pub(super) unreadable: Vec<Unreadable>,
    /// The events at which `apply` has panicked. They are left out when the state is folded again.
    panicked: Vec<Unreadable>,
    /// When the last read that showed the key's head was sent to the bus. `None` if there was no such read.
    pub(super) compared: Option<Moment>,
    /// The end of the log when the head was last reported. Versions beyond the folded events are valid only with that log.
    reported_at: Position,
    /// The head that was reported then.
    reported_head: Version,
    /// The page of events that the handler of the key's open delivery has asked for.
    pub(super) page: Option<Box<KeyPage>>,
    last_use: u64,
}

impl Entry {
    fn empty(new_state: NewState, last_use: u64) -> Self {
        Self {
            state: new_state(),
            version: Version::ZERO,
            folded: Version::ZERO,
            unreadable: Vec::new(),
            panicked: Vec::new(),
            compared: None,
            reported_at: Position::ZERO,
            reported_head: Version::ZERO,
            page: None,
            last_use,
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
}

impl States {
    pub(super) fn new(new_state: NewState) -> Self {
        Self { new_state, entries: BTreeMap::new(), lru_order: BTreeMap::new(), use_count: 0 }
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
    pub(super) fn head_reported_at(&self, key: &Key) -> Option<Position> {
        self.get(key)
            .filter(|entry| entry.compared.is_some() && entry.reported_head == entry.version)
            .map(|entry| entry.reported_at)
    }

    /// Whether the bus reported the versions of all these states at the same end of the log.
    pub(super) fn share_reported_position<'a>(&self, keys: impl Iterator<Item = &'a Key>) -> bool {
        let positions: BTreeSet<Option<Position>> = keys.map(|key| self.head_reported_at(key)).collect();
        positions.len() == 1 && !positions.contains(&None)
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
        let entry = self.get_or_create(key);
        *entry = Entry { last_use: entry.last_use, ..copy };
    }

    /// Folds one event into its key's state; returns the version that was folded before it, or none after a panic.
    /// `formed` is the event in the current form of its type, or the reason why it has none.
    pub(super) fn fold(
        &mut self,
        service: &dyn AnyService,
        event: &Event,
        formed: Result<&Event, &Unreadable>,
        panics: Panics,
    ) -> Option<Version> {
        let entry = self.get_or_create(&event.key);
        assert!(event.version > entry.version, "an event goes into a state once: {} {}", event.key, event.version);
        let earlier_panic = entry.panicked.iter().find(|panicked| panicked.position == Some(event.position));
        // An event at which `apply` has panicked before counts as unreadable.
        match earlier_panic.map_or(formed, Err) {
            // Nothing can read this state any more, and each further panic would cost a fold of the whole key.
            Ok(_) if !entry.panicked.is_empty() && entry.unreadable.len() > UNREADABLE_MAX => {}
            Ok(formed) => {
                if let Err(panic) = panics.guard(|| service.apply(&event.key, &mut *entry.state, formed)) {
                    entry.reset_after_panic(Unreadable::by_panic(&service.name(), event, &panic), service.new_state());
                    return None;
                }
            }
            Err(unreadable) => unreadable.clone().add_to(&mut entry.unreadable),
        }
        entry.version = event.version;
        Some(std::mem::replace(&mut entry.folded, event.version))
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
        self.entries.remove(key).and_then(|entry| self.lru_order.remove(&entry.last_use)).is_some()
    }

    /// Drops the least recently used states that nobody needs until `states_max` are left; returns their keys.
    pub(super) fn evict(&mut self, states_max: usize, needed: &BTreeSet<Key>) -> Vec<Key> {
        let surplus = self.entries.len().saturating_sub(states_max);
        let evicted: Vec<(u64, Key)> = self
            .lru_order
            .iter()
            .filter(|(_, key)| !needed.contains(*key))
            .take(surplus)
            .map(|(used, key)| (*used, key.clone()))
            .collect();
        evicted
            .into_iter()
            .map(|(used, key)| {
                self.lru_order.remove(&used);
                self.entries.remove(&key);
                key
            })
            .collect()
    }

    pub(super) fn check_invariants(&self) {
        assert_eq!(self.lru_order.len(), self.entries.len(), "every state has one place in the order of use");
        for (key, entry) in &self.entries {
            assert!(entry.folded <= entry.version, "{key}: folded up to {} of {}", entry.folded, entry.version);
            assert_eq!(self.lru_order.get(&entry.last_use), Some(key), "{key} stands in the order of use");
        }
    }
}
