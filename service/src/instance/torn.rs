//! A run that fails on several states may have seen them at different times: one before a commit, and one after it.
//!
//! * A run that succeeds is judged by the bus, through its guards. A failure has no guards.
//! * So it counts only when the bus has confirmed all those states after the run. Then they were all current at once.
//! * If one has changed, the run is made again. After a few such rounds its failure counts, or a busy key would hide it for ever.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{Key, Version};

use super::states::States;

/// How often the failure of one request or delivery is doubted.
const ROUNDS_MAX: u32 = 4;

/// What the last failed run of a request or a delivery has read.
#[derive(Debug, Clone, Default)]
pub(super) struct FailedOn {
    versions: BTreeMap<Key, Version>,
    /// The input at which it first failed on these.
    since_input: u64,
    rounds: u32,
}

impl FailedOn {
    /// Takes a failure at this input. Returns the keys that the bus has yet to confirm.
    pub(super) fn unconfirmed<State: Default>(
        &mut self,
        versions: BTreeMap<Key, Version>,
        input: u64,
        states: &States<State>,
    ) -> BTreeSet<Key> {
        if versions != self.versions {
            *self = Self { versions, since_input: input, rounds: self.rounds.saturating_add(1) };
        }
        if self.versions.len() < 2 || self.rounds > ROUNDS_MAX {
            return BTreeSet::new();
        }
        let compared_at = |key: &Key| Some(states.get(key)?.compared?.input);
        self.versions.keys().filter(|key| compared_at(key) < Some(self.since_input)).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_on_a_key_that_keeps_changing_counts_after_a_few_rounds() {
        let (mut failed_on, states) = (FailedOn::default(), States::<()>::new());
        let doubted = (1..10).map(|round| {
            let versions = [(Key::of("calm"), Version(1)), (Key::of("busy"), Version(round))];
            failed_on.unconfirmed(versions.into(), round, &states).len()
        });
        assert_eq!(doubted.collect::<Vec<_>>(), [2, 2, 2, 2, 0, 0, 0, 0, 0]);
    }
}
