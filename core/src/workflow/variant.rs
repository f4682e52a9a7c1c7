//! The *variant* of a workflow: a summary that is equal for workflows in which the same things happened.
//!
//! A variant must be the same in a simulation and in production. So it does not count keys: an order of one product is like one
//! of five. Nor does it count beyond two: a timer may renew itself any number of times.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Step, Workflow};
use crate::Key;

/// What happened in a workflow, by the [names](Step::name) of its steps.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Variant {
    /// Its first step.
    pub begins: String,
    /// The last step on [its key](super::Steps::key_of).
    pub ends: String,
    /// All its steps.
    pub steps: BTreeSet<String>,
    /// The steps that it has more than once on one key.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub repeated: BTreeSet<String>,
    /// A timer or a call of it is open.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub waits: bool,
}

impl Variant {
    pub(super) fn of(all: &[Step], workflow: &Workflow, key: &Key) -> Self {
        let first = &all[workflow.steps[0]];
        let mut variant = Self { begins: first.name(), waits: !workflow.waits_for.is_empty(), ..Self::default() };
        let (mut seen, mut last) = (BTreeSet::new(), first);
        for step in workflow.steps.iter().map(|index| &all[*index]) {
            if step.key == *key {
                last = step;
            }
            if !seen.insert((&step.key, step.name())) {
                variant.repeated.insert(step.name());
            }
        }
        variant.steps = seen.into_iter().map(|(_, name)| name).collect();
        variant.ends = last.name();
        variant
    }
}
