//! The paths of the declared workflows in one run, and which of them have broken an invariant.
//!
//! * A violation is attributed to all cases with its id, whichever declaration was violated.
//! * A case that is still in progress when the run ends is left out. Otherwise a stuck case would seem to have been simulated.
//! * A user's invariant without ids is attributed to the ids that its message names and that have a step in one of its commits.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::Event;
use dacapo_properties::Violation;
use dacapo_service::invariants::{Case, Cases, Declaration, InMemory, Notice, Path};
use serde::{Deserialize, Serialize};

use crate::runs::judging::properties;

/// A path through a workflow, with the invariant that its cases have broken, if any.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct DeclaredVariant {
    pub(crate) workflow: String,
    pub(crate) path: Path,
    pub(crate) broken: Option<String>,
}

/// The paths of one run, by id.
#[derive(Default)]
pub(crate) struct RunPaths(BTreeMap<String, IdPaths>);

#[derive(Default)]
struct IdPaths {
    /// By the index of the workflow's declaration.
    cases: BTreeMap<usize, Cases>,
    ended: Vec<(usize, Case)>,
    /// The steps of the run in which its events were committed.
    commits: BTreeSet<u64>,
    /// The first invariant that it has broken.
    broken: Option<String>,
}

impl RunPaths {
    /// Records an event that the evaluator has just processed.
    pub(crate) fn observe(
        &mut self,
        all: &[Declaration],
        memory: &InMemory,
        event: &Event,
        notices: &[Notice],
        step: Option<u64>,
    ) {
        for Notice { declaration, id, .. } in notices {
            let Some(steps) = all[*declaration].steps() else { continue };
            let Some(entry) = memory.entries.get(&(*declaration, id.clone())) else { continue };
            let of_id = self.0.entry(id.clone()).or_default();
            let ended = of_id.cases.entry(*declaration).or_default().take(steps, entry, event);
            of_id.ended.extend(ended.into_iter().map(|case| (*declaration, case)));
            of_id.commits.extend(step);
        }
    }

    pub(crate) fn blame(&mut self, id: &str, invariant: &str) {
        if let Some(of_id) = self.0.get_mut(id) {
            of_id.blame(invariant);
        }
    }

    /// Counts the cases of each variant. `other` is the run's violation of a property that is not a declaration.
    pub(crate) fn count(self, all: &[Declaration], other: Option<&Violation>) -> BTreeMap<DeclaredVariant, u64> {
        // Built-in properties are never attributed to ids.
        let other = other.filter(|violation| properties::named(violation.property).is_none());
        let mut variants = BTreeMap::new();
        for (id, mut of_id) in self.0 {
            if let Some(violation) = other.filter(|violation| of_id.is_named_by(&id, violation)) {
                of_id.blame(violation.property);
            }
            for (workflow, cases) in of_id.cases {
                for (index, case) in cases.list().iter().enumerate() {
                    // A case that is still open counts only if it is violated, or may rightly wait at its last step.
                    let may_wait = all[workflow].steps().is_some_and(|it| it.waits_after.contains(case.path.last()));
                    if case.is_violated || may_wait || !cases.is_open(index) {
                        of_id.ended.push((workflow, case.clone()));
                    }
                }
            }
            for (workflow, Case { path, is_violated, .. }) in of_id.ended {
                let broken = of_id.broken.clone().filter(|_| is_violated);
                let variant = DeclaredVariant { workflow: all[workflow].name.clone(), path, broken };
                *variants.entry(variant).or_default() += 1;
            }
        }
        variants
    }
}

impl IdPaths {
    fn blame(&mut self, invariant: &str) {
        self.broken.get_or_insert_with(|| invariant.to_owned());
        self.cases.values_mut().for_each(Cases::mark_violated);
    }

    fn is_named_by(&self, id: &str, violation: &Violation) -> bool {
        let has_commit = violation.steps.iter().chain([&violation.step]).any(|step| self.commits.contains(step));
        has_commit && violation.message.split([' ', '@', ',']).any(|word| word.trim_end_matches(':') == id)
    }
}
