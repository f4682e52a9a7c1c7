//! Drops states from memory: the least recently used beyond the budget, or all that are no longer valid.

use std::collections::BTreeSet;

use dacapo_core::{Key, trace::What};

use super::{AnyInstance, Snapshots, states::Budget};

impl AnyInstance {
    /// Evicts the least recently used states beyond the budget, except those that open work needs.
    pub(super) fn evict_surplus_states(&mut self) {
        if self.states.are_due_for_trimming() {
            self.states.trim(&*self.service, &self.needed());
        }
        let budget = self.config.budget();
        if self.states.exceed(budget) {
            let evicted = self.states.evict(budget, &self.needed());
            self.record_dropped(evicted);
        }
    }

    /// Drops the states of these keys, or of all, since they are no longer what the log would give.
    pub(super) fn drop_states(&mut self, keys: Option<&BTreeSet<Key>>) {
        self.snapshots = Snapshots::default();
        let dropped = match keys {
            Some(keys) => keys.iter().filter(|key| self.states.remove(key)).cloned().collect(),
            None => self.states.evict(Budget::default(), &BTreeSet::new()),
        };
        self.record_dropped(dropped);
    }

    fn record_dropped(&mut self, keys: Vec<Key>) {
        for key in keys {
            self.rebuild.on_evicted(&key);
            self.record(What::Forgotten {
                service: self.name.clone(),
                instance: self.config.name.clone(),
                incarnation: self.config.incarnation,
                key: Some(key),
            });
        }
    }

    /// Returns the keys whose states open work needs in memory.
    pub(super) fn needed(&self) -> BTreeSet<Key> {
        let by_deliveries = self.deliveries.iter().flat_map(|(_, open)| &open.needs);
        by_deliveries.chain(self.requests.needed_keys()).chain(self.fetches.keys()).cloned().collect()
    }
}
