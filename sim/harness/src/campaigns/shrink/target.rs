//! What a smaller plan must keep of a failure, so that it passes once the bug is fixed.
//!
//! * It violates the same property, with a message of the same [kind](crate::findings::finding::kinds).
//! * An id that fails at the end [rests as it did](FailingId::rests_like).
//! * No additional workflow is stuck. Such a workflow would only lack a removed request, and stay stuck after the fix.

use std::collections::BTreeSet;

use dacapo_properties::Scenario;

use crate::{
    findings::finding::kinds::{Failing, Kinds},
    plans::plan::Plan,
    runs::{
        recorder::Keep,
        run::{Outcome, RunOptions},
    },
    stories::explain::FailingId,
};

/// The result of running a candidate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CandidateOutcome {
    /// It passes, or fails in a way that says nothing of this bug.
    Passes,
    /// It fails in the same way at this step. Step 0 means the end of the run.
    Fails(u64),
    /// It breaks the property in another way.
    FailsOtherwise,
}

pub(super) struct TargetFailure {
    pub(super) kinds: Kinds,
    pub(super) failing: Failing,
    /// The id, if it fails at the end.
    pub(super) resting: Option<FailingId>,
    /// The stuck workflows of the whole plan. None if no workflow is declared, or if the violation ends its run.
    pub(super) stuck: Option<BTreeSet<(usize, String)>>,
}

impl TargetFailure {
    /// How a candidate is run, so that it can be judged.
    pub(super) fn options(&self, plain: &RunOptions, until: Option<u64>) -> RunOptions {
        let keep = if self.resting.is_some() { Keep::All } else { Keep::None };
        RunOptions { keep, until, ..plain.clone() }
    }

    pub(super) fn judge(&self, scenario: &dyn Scenario, plan: &Plan, outcome: &Outcome) -> CandidateOutcome {
        let Some(violation) = outcome.violation.as_deref().filter(|it| it.property == self.failing.property) else {
            return CandidateOutcome::Passes;
        };
        if self.has_further_stuck(outcome) {
            return CandidateOutcome::Passes;
        }
        if !self.kinds.is(&self.failing, violation) {
            // Another failure at the end of the run may come only from a removed request, and then is no bug of its own.
            let may_lack_request = violation.step == 0 && (self.resting.is_some() || self.stuck.is_some());
            return if may_lack_request { CandidateOutcome::Passes } else { CandidateOutcome::FailsOtherwise };
        }
        let rests_alike = self.resting.as_ref().is_none_or(|id| {
            FailingId::of(scenario, plan, &outcome.records, violation).is_some_and(|other| id.rests_like(&other))
        });
        if rests_alike { CandidateOutcome::Fails(violation.step) } else { CandidateOutcome::Passes }
    }

    fn has_further_stuck(&self, outcome: &Outcome) -> bool {
        let (Some(before), judgement) = (&self.stuck, &outcome.reached.invariants) else { return false };
        // An id may have a serial number, which changes with the requests before it.
        let failing = judgement.first.as_ref().map(|breach| (breach.declaration, breach.id.clone()));
        judgement.stuck.difference(before).any(|stuck| Some(stuck) != failing.as_ref())
    }
}
