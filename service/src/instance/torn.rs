//! A run that reads several states may have seen them at different times: one before a commit, and one after it.
//!
//! * A run that commits is judged by the bus, through its guards. A failure commits nothing, and neither does a GET.
//! * So such a run counts only when the bus has confirmed all those states after it. Then they were all current at once.
//! * If one has changed, the run is made again. After a few such rounds it counts as it is, or a busy key would hold it up for ever.
//! * A response needs no confirmation if the bus has read all its states at one position of the log.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{Key, Version};

use super::states::States;

/// How often the failure or the response of one request or delivery is doubted.
const ROUNDS_MAX: u32 = 4;

/// What the last doubted run of a request or a delivery has read.
#[derive(Debug, Clone, Default)]
pub(super) struct LastReads {
    versions: BTreeMap<Key, Version>,
    /// The input at which it first ran on these.
    since_input: u64,
    rounds: u32,
}

impl LastReads {
    /// Takes a failure at this input. Returns the keys that the bus has yet to confirm.
    pub(super) fn unconfirmed(
        &mut self,
        versions: BTreeMap<Key, Version>,
        input: u64,
        states: &States,
    ) -> BTreeSet<Key> {
        if versions != self.versions {
            *self = Self { versions, since_input: input, rounds: self.rounds.saturating_add(1) };
        }
        if self.versions.len() < 2 || self.rounds > ROUNDS_MAX {
            return BTreeSet::new();
        }
        self.awaited(states)
    }

    /// Takes a run that has a response at this input. Returns the keys that the bus has yet to confirm.
    pub(super) fn unconfirmed_for_response(
        &mut self,
        versions: BTreeMap<Key, Version>,
        input: u64,
        states: &States,
    ) -> BTreeSet<Key> {
        if versions.len() < 2 || states.are_of_one_position(versions.keys()) {
            return BTreeSet::new();
        }
        // Each state that arrives makes the route run again, so one round would otherwise count once for each changed key.
        let mut awaited = self.awaited(states);
        awaited.retain(|key| versions.contains_key(key));
        if awaited.is_empty() { self.unconfirmed(versions, input, states) } else { awaited }
    }

    /// The keys that the bus was not asked about since the run.
    fn awaited(&self, states: &States) -> BTreeSet<Key> {
        let compared_at = |key: &Key| Some(states.get(key)?.compared?.input);
        self.versions.keys().filter(|key| compared_at(key) < Some(self.since_input)).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        instance::erased::{AnyService as _, ErasedService},
        typed::Typed,
    };

    #[test]
    fn a_failure_on_a_key_that_keeps_changing_counts_after_a_few_rounds() {
        let (mut failed_on, states) =
            (LastReads::default(), States::new(ErasedService(Typed::<()>::new("shop")).new_state()));
        let doubted = (1..10).map(|round| {
            let versions = [(Key::of("calm"), Version(1)), (Key::of("busy"), Version(round))];
            failed_on.unconfirmed(versions.into(), round, &states).len()
        });
        assert_eq!(doubted.collect::<Vec<_>>(), [2, 2, 2, 2, 0, 0, 0, 0, 0]);
    }
}
