//! Guards against *torn reads*: a run that reads several states may see one before a commit, and another after it.
//!
//! * The bus checks a run that commits, through its guards. But a failure commits nothing, and neither does a GET.
//! * Such a run counts only once the bus has confirmed all its states afterwards. Then they were all current at once.
//! * If a state has changed, the run is repeated. After a few rounds it counts as it is, or a busy key would block it for ever.
//! * A response needs no confirmation if the bus has read all its states at one position of the log.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{Key, Version};

use super::states::States;

/// The failure or response of one request or delivery waits for confirmation at most this many times.
const ROUNDS_MAX: u32 = 4;

/// The versions read by the last unconfirmed run of a request or a delivery.
#[derive(Debug, Clone, Default)]
pub(super) struct LastReads {
    versions: BTreeMap<Key, Version>,
    /// The number of the input at which the handler first ran on these versions.
    since_input: u64,
    /// How many different sets of versions its runs have read so far.
    rounds: u32,
}

impl LastReads {
    /// Records that a run on `versions` failed at `input`. Returns the keys that the bus has yet to confirm.
    pub(super) fn unconfirmed(
        &mut self,
        versions: BTreeMap<Key, Version>,
        input: u64,
        states: &States,
    ) -> BTreeSet<Key> {
        if versions != self.versions {
            *self = Self { versions, since_input: input, rounds: self.rounds.saturating_add(1) };
        }
        // A single state cannot be torn.
        if self.versions.len() < 2 || self.rounds > ROUNDS_MAX {
            return BTreeSet::new();
        }
        self.awaited_keys(states)
    }

    /// Records that a run on `versions` produced a response at `input`. Returns the keys that the bus has yet to confirm.
    pub(super) fn unconfirmed_for_response(
        &mut self,
        versions: BTreeMap<Key, Version>,
        input: u64,
        states: &States,
    ) -> BTreeSet<Key> {
        if versions.len() < 2 || states.share_reported_position(versions.keys()) {
            return BTreeSet::new();
        }
        // Finish the current round first: each state that arrives makes the route run again, which would count as a new round.
        let mut awaited = self.awaited_keys(states);
        awaited.retain(|key| versions.contains_key(key));
        if awaited.is_empty() { self.unconfirmed(versions, input, states) } else { awaited }
    }

    /// The keys that the bus was not asked about since the run.
    fn awaited_keys(&self, states: &States) -> BTreeSet<Key> {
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
