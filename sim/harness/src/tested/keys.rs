//! The runs in which `one_key_per_intent` does not hold. Only a strict campaign demands it.

use dacapo_core::readable::readable;
use dacapo_picture::words::count;
use dacapo_properties::one_key_per_intent::PROMISE;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ChangedKeys {
    runs: u64,
    /// The lowest seed, and what happened in it.
    first: Option<(Option<u64>, String)>,
}

impl ChangedKeys {
    pub(super) fn is_empty(&self) -> bool {
        self.runs == 0
    }

    /// Takes a violation of its one run.
    pub(super) fn note(&mut self, message: String) {
        self.runs = 1;
        self.first.get_or_insert((None, message));
    }

    pub(super) fn set_seed(&mut self, seed: u64) {
        if let Some((first, _)) = &mut self.first {
            *first = Some(seed);
        }
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.runs += other.runs;
        self.first = self.first.take().into_iter().chain(other.first.clone()).min();
    }

    pub(super) fn sentence(&self, noun: &str) -> Option<String> {
        let (seed, message) = self.first.as_ref()?;
        Some(format!(
            "{} does not hold, which fails a strict campaign: {} ({}{}); give the call an idempotency key that names its \
             purpose, such as member and month",
            PROMISE.name,
            readable(message),
            count(self.runs, "run", "runs"),
            seed.map(|seed| format!(", first in {noun} {seed}")).unwrap_or_default(),
        ))
    }
}
