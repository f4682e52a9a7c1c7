//! The story of a trial: the request, what was done to it, and how a read differs from that of a calm run.

use dacapo_core::trace::{InProgram, What};

use super::{Past, cause::Cause};
use crate::plan::Plan;

/// None unless the violation is the result of such a comparison.
pub(super) fn sentences(past: &Past<'_>, plan: &Plan) -> Option<Vec<String>> {
    let What::Program(InProgram::Compared { done, difference, warning: None, .. }) =
        &past.at(past.violation.step)?.what
    else {
        return None;
    };
    Some([&done[..], difference, &cause(past, plan)?.lines].concat())
}

/// What the tried requests did, if the violation is one of a trial.
pub(super) fn cause<'a>(past: &Past<'a>, plan: &Plan) -> Option<Cause<'a>> {
    let is_of_trial = matches!(past.at(past.violation.step)?.what, What::Program(InProgram::Compared { .. }));
    let is_race =
        past.records.iter().any(|it| matches!(it.what, What::Program(InProgram::Trial { is_race: true, .. })));
    // The reads that differ come after them.
    let is_sent = |step: &u64| past.at(*step).is_some_and(|it| matches!(it.what, What::OperationSent { .. }));
    // A delay counts as a race, but has no rival.
    let is_tried = |step: &u64| is_sent(step) && past.detail.differing.iter().all(|it| it.request != Some(*step));
    let tried: Vec<u64> =
        past.violation.steps.iter().copied().filter(is_tried).take(1 + usize::from(is_race)).collect();
    is_of_trial.then(|| Cause::of(past, &tried, Some(&plan.details().trial.unwrap_or_default())))
}
