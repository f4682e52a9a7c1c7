//! Finds out whether the check that a saved plan has violated still exists. Without it, a pass shows no fix.

use dacapo_harness::{
    Outcome, Plan,
    runs::{
        engine::phases::{BEYOND_LIMITS, removed_check},
        judging::properties,
    },
};

use super::base::KnownBug;
use crate::subject::Subject;

/// How the message of a saved bug names a program's assertion. Its file has no other trace of that.
const ASSERTIONS: [&str; 2] = [": the `always`", ": the `unreachable`"];

/// The check that a saved bug or a regression has violated.
pub(crate) struct SavedCheck<'a> {
    property: &'a str,
    /// A program may report an assertion only when it evaluates it. So a fix can make that name disappear from a run.
    may_be_assertion: bool,
}

impl<'a> SavedCheck<'a> {
    pub(crate) fn of_bug(bug: &'a KnownBug) -> Self {
        Self { property: &bug.property, may_be_assertion: ASSERTIONS.iter().any(|words| bug.message.contains(words)) }
    }

    /// A regression does not keep the message of its violation.
    pub(crate) fn of_regression(property: &'a str, subject: &Subject) -> Self {
        Self { property, may_be_assertion: subject.is_programs() }
    }

    /// Says why this run of the plan decides nothing, if it has found nothing and the check is gone.
    pub(crate) fn why_gone(&self, plan: &Plan, outcome: &Outcome) -> Option<String> {
        if outcome.violation.as_ref().is_some_and(|violation| violation.property != BEYOND_LIMITS) {
            return None;
        }
        // A bare plan names no property.
        let is_known =
            self.may_be_assertion || self.property.is_empty() || properties::is_judged(self.property, outcome);
        let unjudged = (outcome.passed() && !is_known).then_some(self.property);
        plan.details.removed_check.as_deref().or(unjudged).map(removed_check)
    }
}
