//! The states of keys in memory: a bounded cache of folds over the log.
//!
//! An entry's `version` counts every event of its key, also those of types that the service does not take; `folded` is
//! the last one that went into the state. Nothing here knows how an event came, nor asks for one.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{Event, Key, Position, Timestamp, Version};

use super::{
    erased::{AnyService, AnyState, NewState},
    pages::KeyPage,
    panics::Panics,
};
use crate::form::{UNREADABLE_MAX, Unreadable};

/// A moment of an instance's life: of two in the same microsecond, the input's number tells which was first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Moment {
    pub(super) input: u64,
    pub(super) at: Timestamp,
}

/// One key's state.
#[derive(Clone)]
pub(super) struct Entry {
    pub(super) state: Box<dyn AnyState>,
    /// Everything of the key up to here is in the state or passed over.
    pub(super) version: Version,
    /// The last event that went into the state.
    pub(super) folded: Version,
    /// The events that it lacks, because no form reads them, or because `apply` panics.
    pub(super) unreadable: Vec<Unreadable>,
    /// The events at which `apply` has panicked. They are left out when the state is folded again.
    panicked: Vec<Unreadable>,
    /// When the question was asked whose answer last showed the key's head; none if none ever did.
    pub(super) compared: Option<Moment>,
    /// Where the log ended when the head was last reported: what is known of it beyond the folded events rests on that.
    reported_at: Position,
    /// The head that was reported then.
    reported: Version,
    /// What the handler of its open delivery has asked for.
    pub(super) page: Option<Box<KeyPage>>,
    used: u64,
}

impl Entry {
    fn empty(new_state: NewState, used: u64) -> Self {
        Self {
            state: new_state(),
            version: Version::ZERO,
            folded: Version::ZERO,
            unreadable: Vec::new(),
            panicked: Vec::new(),
            compared: None,
            reported_at: Position::ZERO,
            reported: Version::ZERO,
            page: None,
            used,
        }
    }

    /// Drops a state that a panic may have left half changed.
    fn begin_again_without(&mut self, event: Unreadable, new_state: NewState) {
        let mut panicked = std::mem::take(&mut self.panicked);
        panicked.push(event);
        *self = Self { panicked, ..Self::empty(new_state, self.used) };
    }
}

/// The states in memory, and the order in which they were used.
#[derive(Clone)]
pub(super) struct States {
    new_state: NewState,
    entries: BTreeMap<Key, Entry>,
    /// Least recently used first.
    order: BTreeMap<u64, Key>,
    uses: u64,
}

impl States {
    pub(super) fn new(new_state: NewState) -> Self {
        Self { new_state, entries: BTreeMap::new(), order: BTreeMap::new(), uses: 0 }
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

    /// Where the log ended when the bus told the version that this state has; none if it came another way.
    pub(super) fn head_reported_at(&self, key: &Key) -> Option<Position> {
        self.get(key)
            .filter(|entry| entry.compared.is_some() && entry.reported == entry.version)
            .map(|entry| entry.reported_at)
    }

    /// Whether the bus has told the versions of all these states when the log ended at the same position.
    pub(super) fn are_of_one_position<'a>(&self, keys: impl Iterator<Item = &'a Key>) -> bool {
        let positions: BTreeSet<Option<Position>> = keys.map(|key| self.head_reported_at(key)).collect();
        positions.len() == 1 && !positions.contains(&None)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Key, &Entry)> {
        self.entries.iter()
    }

    /// Marks a state as the most recently used.
    pub(super) fn touch(&mut self, key: &Key) {
        if let Some(entry) = self.entries.get_mut(key)
            && entry.used < self.uses
        {
            self.order.remove(&entry.used);
            self.uses += 1;
            entry.used = self.uses;
            self.order.insert(self.uses, key.clone());
        }
    }

    /// The key's entry; a fresh one if there is none.
    pub(super) fn ensure(&mut self, key: &Key) -> &mut Entry {
        let uses = &mut self.uses;
        let order = &mut self.order;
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
    pub(super) fn put(&mut self, key: &Key, copy: Entry) {
        let entry = self.ensure(key);
        *entry = Entry { used: entry.used, ..copy };
    }

    /// Folds one event into its key's state; returns the version that was folded before it, or none after a panic.
    pub(super) fn fold(
        &mut self,
        service: &dyn AnyService,
        event: &Event,
        formed: Result<&Event, &Unreadable>,
        panics: Panics,
    ) -> Option<Version> {
        let entry = self.ensure(&event.key);
        assert!(event.version > entry.version, "an event goes into a state once: {} {}", event.key, event.version);
        let panicked = entry.panicked.iter().find(|panicked| panicked.position == Some(event.position));
        match panicked.map_or(formed, Err) {
            // Nothing can read this state any more, and each further panic would cost a fold of the whole key.
            Ok(_) if !entry.panicked.is_empty() && entry.unreadable.len() > UNREADABLE_MAX => {}
            Ok(formed) => {
                if let Err(panic) = panics.around(|| service.apply(&event.key, &mut *entry.state, formed)) {
                    entry
                        .begin_again_without(Unreadable::by_panic(&service.name(), event, &panic), service.new_state());
                    return None;
                }
            }
            Err(unreadable) => unreadable.clone().add_to(&mut entry.unreadable),
        }
        entry.version = event.version;
        Some(std::mem::replace(&mut entry.folded, event.version))
    }

    /// The state is known to hold everything up to `head`, whose last events may be of other types.
    pub(super) fn advance(&mut self, key: &Key, head: Version) {
        let entry = self.ensure(key);
        entry.version = entry.version.max(head);
    }

    /// The key's head was read when the log ended at `position`, by a question that was asked at `moment`.
    pub(super) fn compared(&mut self, key: &Key, head: Version, position: Position, moment: Moment) {
        self.advance(key, head);
        let entry = self.ensure(key);
        (entry.compared, entry.reported_at, entry.reported) = (Some(moment), position, head);
    }

    /// Forgets which heads were told when the log went beyond `position`. What was folded stays.
    pub(super) fn take_back(&mut self, position: Position) {
        for entry in self.entries.values_mut().filter(|entry| entry.reported_at > position) {
            (entry.version, entry.compared, entry.reported_at) = (entry.folded, None, Position::ZERO);
        }
    }

    /// Returns whether there was such a state.
    pub(super) fn remove(&mut self, key: &Key) -> bool {
        self.entries.remove(key).and_then(|entry| self.order.remove(&entry.used)).is_some()
    }

    /// Drops the least recently used states that nobody needs until `states_max` are left; returns their keys.
    pub(super) fn shrink(&mut self, states_max: usize, needed: &BTreeSet<Key>) -> Vec<Key> {
        let surplus = self.entries.len().saturating_sub(states_max);
        let chosen: Vec<(u64, Key)> = self
            .order
            .iter()
            .filter(|(_, key)| !needed.contains(*key))
            .take(surplus)
            .map(|(used, key)| (*used, key.clone()))
            .collect();
        chosen
            .into_iter()
            .map(|(used, key)| {
                self.order.remove(&used);
                self.entries.remove(&key);
                key
            })
            .collect()
    }

    pub(super) fn check_invariants(&self) {
        assert_eq!(self.order.len(), self.entries.len(), "every state has one place in the order of use");
        for (key, entry) in &self.entries {
            assert!(entry.folded <= entry.version, "{key}: folded up to {} of {}", entry.folded, entry.version);
            assert_eq!(self.order.get(&entry.used), Some(key), "{key} stands in the order of use");
        }
    }
}
