//! Holds the values that rebuild handlers have written, and the version of each key.
//!
//! With a readable store, memory holds only what was written recently. When that grows too large, the instance waits until
//! the store has saved it all, and drops it. With any other store, everything stays in memory.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
};

use dacapo_core::{Key, Version};
use serde_json::Value;

use super::store::{BYTES_IN_MEMORY_MAX, ROWS_IN_MEMORY_MAX, SavedRows};

#[derive(Default)]
pub(super) struct Tables {
    /// `None` hides a saved value that was deleted.
    values: BTreeMap<String, Option<Arc<Value>>>,
    /// The names that an event of another key has written.
    foreign: BTreeSet<String>,
    has_foreign: bool,
    versions: BTreeMap<Key, Version>,
    saved: Option<SavedRows>,
    /// Whether the store has rows that memory lacks.
    is_partial: bool,
    /// The number of rows that stayed in memory when the store last failed to keep up.
    unflushed_rows: usize,
    /// The bytes of the events that have written values since the store was last waited for.
    written_bytes: usize,
}

impl Tables {
    pub(super) fn new(
        values: BTreeMap<String, Arc<Value>>,
        foreign: BTreeSet<String>,
        versions: BTreeMap<Key, Version>,
    ) -> Self {
        let values = values.into_iter().map(|(name, value)| (name, Some(value))).collect();
        Self { values, has_foreign: !foreign.is_empty(), foreign, versions, ..Self::default() }
    }

    pub(super) fn attach_store(&mut self, saved: SavedRows, is_partial: bool) {
        self.has_foreign |= is_partial && saved.has_foreign();
        (self.saved, self.is_partial) = (Some(saved), is_partial);
    }

    /// Returns empty tables on the same store, which the caller must clear.
    pub(super) fn emptied(self) -> Self {
        Self { saved: self.saved, ..Self::default() }
    }

    pub(super) fn value(&self, name: &str) -> Option<Arc<Value>> {
        match self.values.get(name) {
            Some(value) => value.clone(),
            None => self.fallback()?.value(name),
        }
    }

    pub(super) fn is_in_memory(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    pub(super) fn set(&mut self, name: String, value: Option<Arc<Value>>) {
        if value.is_some() || self.is_partial {
            self.values.insert(name, value);
        } else {
            self.values.remove(&name);
        }
    }

    /// Returns the names that have a value and begin with `prefix`.
    pub(super) fn names(&self, prefix: &str) -> BTreeSet<String> {
        let mut names = self.fallback().map_or_default(|saved| saved.names(prefix));
        let from_prefix = self.values.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        for (name, value) in from_prefix.take_while(|(name, _)| name.starts_with(prefix)) {
            if value.is_some() {
                names.insert(name.clone());
            } else {
                names.remove(name);
            }
        }
        names
    }

    pub(super) fn version(&self, key: &Key) -> Version {
        self.versions.get(key).copied().or_else(|| self.fallback()?.version(key)).unwrap_or_default()
    }

    pub(super) fn set_version(&mut self, key: Key, version: Version) {
        self.versions.insert(key, version);
    }

    pub(super) fn has_foreign(&self) -> bool {
        self.has_foreign
    }

    pub(super) fn is_foreign(&self, name: &str) -> bool {
        self.has_foreign && (self.foreign.contains(name) || self.fallback().is_some_and(|saved| saved.is_foreign(name)))
    }

    pub(super) fn make_foreign(&mut self, name: &str) {
        self.has_foreign = true;
        self.foreign.insert(name.to_owned());
    }

    pub(super) fn rows_in_memory(&self) -> usize {
        self.values.len() + self.foreign.len() + self.versions.len()
    }

    /// Records that an event of this size has written values. It stands for their size, which would take a walk to find.
    pub(super) fn count_written(&mut self, event_bytes: usize) {
        self.written_bytes = self.written_bytes.saturating_add(event_bytes);
    }

    /// Drops the rows from memory if they are too many or too large. Call it only when the store has been given every change.
    pub(super) fn evict_if_full(&mut self) {
        let Some(saved) = &self.saved else { return };
        if self.rows_in_memory() <= self.unflushed_rows + ROWS_IN_MEMORY_MAX
            && self.written_bytes <= BYTES_IN_MEMORY_MAX
        {
            return;
        }
        self.written_bytes = 0;
        if saved.flush() {
            self.values.clear();
            self.foreign.clear();
            self.versions.clear();
            self.is_partial = true;
        }
        self.unflushed_rows = self.rows_in_memory();
    }

    /// Returns the store, if it has rows that memory lacks.
    fn fallback(&self) -> Option<&SavedRows> {
        self.saved.as_ref().filter(|_| self.is_partial)
    }
}
