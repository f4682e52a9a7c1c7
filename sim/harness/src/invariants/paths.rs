//! The paths of the declared workflows in one run, and which of them have broken an invariant.
//!
//! * A violation belongs to the cases that have its id, whichever declaration has objected.
//! * A case that is still on its way when the run ends is left out. It would make a stuck one look simulated.
//! * A user's invariant without ids is given those that its message names, among the ids with a step in the commits that it names.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::Event;
use dacapo_properties::Violation;
use dacapo_service::invariants::{Case, Cases, Declaration, InMemory, Notice, Path};
use serde::{Deserialize, Serialize};

use crate::judging::properties;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct DeclaredVariant {
    pub(crate) workflow: String,
    pub(crate) path: Path,
    pub(crate) broken: Option<String>,
}

#[derive(Default)]
pub(crate) struct RunPaths(BTreeMap<String, OfId>);

#[derive(Default)]
struct OfId {
    /// By the place of the workflow.
    cases: BTreeMap<usize, Cases>,
    ended: Vec<(usize, Case)>,
    /// The steps of the run in which its events were committed.
    commits: BTreeSet<u64>,
    /// The first invariant that it has broken.
    broken: Option<String>,
}

impl RunPaths {
    /// Takes an event that the evaluator has just taken.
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

    pub(crate) fn accuse(&mut self, id: &str, invariant: &str) {
        if let Some(of_id) = self.0.get_mut(id) {
            of_id.accuse(invariant);
        }
    }

    /// `other` is the run's violation of a property that is no declaration.
    pub(crate) fn count(self, all: &[Declaration], other: Option<&Violation>) -> BTreeMap<DeclaredVariant, u64> {
        let other = other.filter(|violation| properties::named(violation.property).is_none());
        let mut variants = BTreeMap::new();
        for (id, mut of_id) in self.0 {
            if let Some(violation) = other.filter(|violation| of_id.is_named_by(&id, violation)) {
                of_id.accuse(violation.property);
            }
            for (workflow, cases) in of_id.cases {
                for (index, case) in cases.list().iter().enumerate() {
                    let may_wait = all[workflow].steps().is_some_and(|it| it.waits_after.contains(case.path.last()));
                    if case.is_violated || may_wait || !cases.is_open(index) {
                        of_id.ended.push((workflow, case.clone()));
                    }
                }
            }
            for (workflow, Case { path, is_violated, .. }) in of_id.ended {
                let broken = of_id.broken.clone().filter(|_| is_violated);
                *variants.entry(DeclaredVariant { workflow: all[workflow].name.clone(), path, broken }).or_default() +=
                    1;
            }
        }
        variants
    }
}

impl OfId {
    fn accuse(&mut self, invariant: &str) {
        self.broken.get_or_insert_with(|| invariant.to_owned());
        self.cases.values_mut().for_each(Cases::mark_violated);
    }

    fn is_named_by(&self, id: &str, violation: &Violation) -> bool {
        let has_commit = violation.steps.iter().chain([&violation.step]).any(|step| self.commits.contains(step));
        has_commit && violation.message.split([' ', '@', ',']).any(|word| word.trim_end_matches(':') == id)
    }
}
