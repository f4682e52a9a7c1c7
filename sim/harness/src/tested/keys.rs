//! The runs in which `one_key_per_intent` does not hold. Only a strict campaign demands it.

use dacapo_core::readable::readable;
use dacapo_picture::words::count;
use dacapo_properties::one_key_per_intent::PROMISE;
use serde::{Deserialize, Serialize};

use super::Warning;
use crate::{Plan, acceptance::Acceptance, judging::policy::Needs};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ChangedKeys {
    runs: u64,
    /// How many of these runs would pass in a strict campaign too.
    #[serde(default)]
    excused: u64,
    /// The lowest seed, and what happened in it.
    first: Option<(Option<u64>, String)>,
}

impl ChangedKeys {
    pub(super) fn is_empty(&self) -> bool {
        self.runs == 0
    }

    /// Records a violation in a single run.
    pub(super) fn record(&mut self, message: String) {
        self.runs = 1;
        self.first.get_or_insert((None, message));
    }

    pub(crate) fn excuse(&mut self) {
        self.excused = self.runs;
    }

    /// Excuses the run if a strict campaign would pass it: that judges keys only in runs with a restore, and applies acceptances.
    pub(crate) fn excuse_for(&mut self, plan: &Plan, accepted: &[Acceptance]) {
        let Some((_, message)) = &self.first else { return };
        if plan.restores() == 0 || accepted.iter().any(|it| it.fits(plan, PROMISE.name, message)) {
            self.excuse();
        }
    }

    pub(super) fn set_seed(&mut self, seed: u64) {
        if let Some((first, _)) = &mut self.first {
            *first = Some(seed);
        }
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.runs += other.runs;
        self.excused += other.excused;
        self.first = self.first.take().into_iter().chain(other.first.clone()).min();
    }

    pub(super) fn warning(&self, noun: &str) -> Option<Warning> {
        let (seed, message) = self.first.as_ref()?;
        let (needs, fails) = if self.excused < self.runs {
            (Needs::STRICT, ", which fails a strict campaign")
        } else {
            (Needs::NEVER, "")
        };
        let text = format!(
            "{} does not hold{fails}: {} ({}{}); give the call an idempotency key that names its \
             purpose, such as member and month",
            PROMISE.name,
            readable(message),
            count(self.runs, "run", "runs"),
            seed.map(|seed| format!(", first in {noun} {seed}")).unwrap_or_default(),
        );
        Some(Warning::new(PROMISE.name, needs, text))
    }
}
