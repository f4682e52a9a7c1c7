//! The violations for which a partition of 0.8.0 has not failed, as its journal has them.

use std::collections::BTreeMap;

use dacapo_properties::one_key_per_intent::PROMISE;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct PassedViolations {
    /// By property.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    new_faults: BTreeMap<String, SecondRun>,
    #[serde(skip_serializing_if = "Option::is_none")]
    changed_keys: Option<ChangedKeys>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct SecondRun {
    seed: u64,
    report: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct ChangedKeys {
    /// The lowest seed, and the message of its violation.
    first: (Option<u64>, String),
}

impl PassedViolations {
    pub(super) fn add(&mut self, other: &Self) {
        for (property, run) in &other.new_faults {
            self.new_faults.entry(property.clone()).or_insert_with(|| run.clone());
        }
        self.changed_keys = self.changed_keys.take().or_else(|| other.changed_keys.clone());
    }

    /// Each property, with the report of its violation.
    pub(super) fn reports(&self) -> impl Iterator<Item = (&str, String)> {
        let of_second_runs = self.new_faults.iter().map(|(name, run)| (name.as_str(), Some(run.seed), &run.report));
        let of_keys = self.changed_keys.iter().map(|ChangedKeys { first }| (PROMISE.name, first.0, &first.1));
        of_second_runs.chain(of_keys).map(|(property, seed, report)| {
            (property, format!("{property} does not hold in seed {}:\n{report}", seed.unwrap_or_default()))
        })
    }
}
