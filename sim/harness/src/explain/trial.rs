//! The story of a trial: the request, what was done to it, and how a read differs from that of a calm run.

use dacapo_core::{
    finding::{Finding, Line, Severity},
    trace::{InProgram, What},
};

use super::{Past, cause::Cause};
use crate::plan::Plan;

/// None unless the violation is the result of such a comparison.
pub(super) fn story(past: &Past<'_>, plan: &Plan) -> Option<Vec<Line>> {
    Some([&finding(past)?.story[..], &cause(past, plan)?.lines].concat())
}

/// What the tried requests did, if the violation is one of a trial.
pub(super) fn cause<'a>(past: &Past<'a>, plan: &Plan) -> Option<Cause<'a>> {
    let is_race = finding(past)?.kind.is_race();
    // The reads that differ come after them.
    let is_sent = |step: &u64| past.at(*step).is_some_and(|it| matches!(it.what, What::OperationSent { .. }));
    // A delay counts as a race, but has no rival.
    let is_tried = |step: &u64| is_sent(step) && past.detail.differing.iter().all(|it| it.request != Some(*step));
    let tried: Vec<u64> =
        past.violation.steps.iter().copied().filter(is_tried).take(1 + usize::from(is_race)).collect();
    Some(Cause::of(past, &tried, Some(&plan.trial_outline().unwrap_or_default())))
}

fn finding<'a>(past: &Past<'a>) -> Option<&'a Finding> {
    match &past.at(past.violation.step)?.what {
        What::Program(InProgram::Found(finding)) if finding.severity == Severity::Violation => Some(finding),
        _ => None,
    }
}
