//! A run that fails on several states may have seen them at different times: one before a commit, and one after it.
//!
//! * A run that succeeds is judged by the bus, through its guards. A failure has no guards.
//! * So it counts only when the bus has confirmed all those states after the run. Then they were all current at once.
//! * If one has changed, the run is made again, and may be doubted again.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{Key, Version};

use super::states::States;

/// What the last failed run of a request or a delivery has read.
#[derive(Debug, Clone, Default)]
pub(super) struct FailedOn {
    versions: BTreeMap<Key, Version>,
    /// The input at which it first failed on these.
    since_input: u64,
}

impl FailedOn {
    /// Takes a failure at this input. Returns the keys that the bus has yet to confirm.
    pub(super) fn unconfirmed<State: Default>(
        &mut self,
        versions: BTreeMap<Key, Version>,
        input: u64,
        states: &States<State>,
    ) -> BTreeSet<Key> {
        if versions.len() < 2 {
            return BTreeSet::new();
        }
        if versions != self.versions {
            *self = Self { versions, since_input: input };
        }
        let compared_at = |key: &Key| Some(states.get(key)?.compared?.input);
        self.versions.keys().filter(|key| compared_at(key) < Some(self.since_input)).cloned().collect()
    }
}
