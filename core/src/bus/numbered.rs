//! A map that keeps its entries in a vector and remembers the index that was used last. It holds the lanes of a service.
//!
//! A delivery or a completion looks up its lane many times in a row. The first look-up hashes the key; the others only
//! compare the key at the remembered index. Indices change when entries are removed, and no method exposes them.

use std::hash::Hash;

use crate::unordered::Unordered;

#[derive(Debug, Clone)]
pub(super) struct NumberedMap<K: Hash + Ord, V> {
    entries: Vec<(K, V)>,
    indices: Unordered<K, usize>,
    /// The index that is tried first. It may belong to another key meanwhile.
    last_index: usize,
}

impl<K: Hash + Ord + Clone, V> NumberedMap<K, V> {
    pub(super) fn new() -> Self {
        Self { entries: Vec::new(), indices: Unordered::default(), last_index: 0 }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn contains_key(&self, key: &K) -> bool {
        self.index_of(key).is_some()
    }

    pub(super) fn get(&self, key: &K) -> Option<&V> {
        Some(&self.entries[self.index_of(key)?].1)
    }

    pub(super) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.last_index = self.index_of(key)?;
        Some(&mut self.entries[self.last_index].1)
    }

    pub(super) fn get_or_insert_with(&mut self, key: &K, new: impl FnOnce() -> V) -> &mut V {
        self.last_index = *self.indices.entry(key.clone()).or_insert_with(|| {
            self.entries.push((key.clone(), new()));
            self.entries.len() - 1
        });
        &mut self.entries[self.last_index].1
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        let index = self.indices.remove(key)?;
        let (_, value) = self.entries.swap_remove(index);
        if let Some((moved, _)) = self.entries.get(index) {
            self.indices.insert(moved.clone(), index);
        }
        Some(value)
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&V) -> bool) {
        self.entries.retain(|(_, value)| keep(value));
        self.indices = self.entries.iter().map(|(key, _)| key.clone()).zip(0..).collect();
    }

    /// The sum of `count` over all values.
    pub(super) fn sum(&self, count: impl Fn(&V) -> usize) -> usize {
        self.entries.iter().map(|(_, value)| count(value)).sum()
    }

    /// All entries, in the order of their keys.
    pub(super) fn sorted(&self) -> impl Iterator<Item = (&K, &V)> {
        self.sorted_where(|_, _| true).into_iter()
    }

    /// The entries for which `keep` returns true, in the order of their keys.
    pub(super) fn sorted_where(&self, keep: impl Fn(&K, &V) -> bool) -> Vec<(&K, &V)> {
        let mut entries: Vec<_> =
            self.entries.iter().filter_map(|(key, value)| keep(key, value).then_some((key, value))).collect();
        entries.sort_unstable_by_key(|(key, _)| *key);
        entries
    }

    /// All entries in the order of their keys, with mutable values.
    pub(super) fn sorted_mut(&mut self) -> Vec<(&K, &mut V)> {
        let mut entries: Vec<_> = self.entries.iter_mut().map(|(key, value)| (&*key, value)).collect();
        entries.sort_unstable_by_key(|(key, _)| *key);
        entries
    }

    #[inline]
    fn index_of(&self, key: &K) -> Option<usize> {
        match self.entries.get(self.last_index) {
            Some((candidate, _)) if candidate == key => Some(self.last_index),
            _ => self.indices.get(key).copied(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::digest::digest_of;

    #[test]
    fn it_answers_as_a_sorted_map_does() {
        let (mut map, mut model) = (NumberedMap::new(), BTreeMap::new());
        for step in 0..20_000_u64 {
            let key = digest_of(1, &step) % 9;
            match digest_of(2, &step) % 12 {
                0 => {
                    map.retain(|value| value % 3 > 0);
                    model.retain(|_, value| *value % 3 > 0);
                }
                1..=2 => assert_eq!(map.remove(&key), model.remove(&key)),
                3..=4 => assert_eq!(map.get(&key), model.get(&key)),
                5..=6 => assert_eq!(map.get_mut(&key), model.get_mut(&key)),
                _ => assert_eq!(map.get_or_insert_with(&key, || step), model.entry(key).or_insert(step)),
            }
            assert!(map.sorted().eq(&model), "after step {step}");
        }
    }
}
