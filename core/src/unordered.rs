//! A hash map for deterministic code.
//!
//! Ids and keys often share a long prefix, so each step through a B-tree is a slow string comparison. A hash map takes
//! one step, but its order differs from run to run. This one never exposes that order.
#![expect(clippy::disallowed_types, reason = "no method shows its order")]

use std::{
    borrow::Borrow,
    collections::{BTreeMap, HashMap, hash_map::Entry},
    fmt,
    hash::{Hash, Hasher},
};

/// A map with fast lookups and slow iteration: it is sorted before each iteration.
#[derive(Clone)]
pub struct Unordered<K, V>(HashMap<K, V, foldhash::fast::RandomState>);

impl<K, V> Default for Unordered<K, V> {
    fn default() -> Self {
        Self(HashMap::default())
    }
}

impl<K: Hash + Ord, V> Unordered<K, V> {
    /// How many entries it has.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether it has none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a key has a value.
    pub fn contains_key(&self, key: &K) -> bool {
        self.0.contains_key(key)
    }

    /// The value of a key.
    pub fn get<Q: Hash + Eq + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.0.get(key)
    }

    /// The value of a key, to change.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.0.get_mut(key)
    }

    /// The entry of a key, occupied or vacant.
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        self.0.entry(key)
    }

    /// Sets the value of a key, and returns the former one.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        self.0.insert(key, value)
    }

    /// Takes the value of a key out.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        self.0.remove(key)
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// Calls `change` on each entry. It is an `Fn`, so the order of the calls cannot matter.
    pub fn change_each(&mut self, change: impl Fn(&K, &mut V)) {
        self.0.iter_mut().for_each(|(key, value)| change(key, value));
    }

    /// Keeps the entries for which `keep` returns true.
    pub fn retain(&mut self, keep: impl Fn(&K, &mut V) -> bool) {
        self.0.retain(keep);
    }

    /// All entries in the order of their keys, to change.
    pub(crate) fn sorted_mut(&mut self) -> BTreeMap<&K, &mut V> {
        self.0.iter_mut().collect()
    }

    /// All entries, in the order of their keys.
    pub fn sorted(&self) -> BTreeMap<&K, &V> {
        self.0.iter().collect()
    }
}

impl<K: Hash + Ord, V> FromIterator<(K, V)> for Unordered<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        Self(entries.into_iter().collect())
    }
}

impl<K: Hash + Ord, V: Hash> Hash for Unordered<K, V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.sorted().hash(state);
    }
}

impl<K: Hash + Ord + fmt::Debug, V: fmt::Debug> fmt::Debug for Unordered<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sorted().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digest::digest_of;

    #[test]
    fn it_is_printed_and_hashed_like_a_sorted_map() {
        let (mut unordered, mut sorted) = (Unordered::default(), BTreeMap::new());
        for step in 0..500_u64 {
            let key = digest_of(0, &step) % 100;
            assert_eq!(unordered.insert(key, step), sorted.insert(key, step));
        }
        assert_eq!(format!("{unordered:?}"), format!("{sorted:?}"));
        assert_eq!(digest_of(0, &unordered), digest_of(0, &sorted));
    }
}
