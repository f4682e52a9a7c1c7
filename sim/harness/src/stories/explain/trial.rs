//! The story of a trial: the request, what was done to it, and how a read differs from that of a calm run.

use dacapo_core::{
    finding::{Finding, Line, LineKind},
    trace::{InProgram, Record, What},
};
use dacapo_picture::story::lines_of;

use super::{Past, cause::Cause, trial_events};
use crate::plans::plan::Plan;

/// Returns `None` unless the violation is the result of such a comparison.
pub(super) fn story(past: &Past<'_>, plan: &Plan) -> Option<Vec<Line>> {
    let What::Program(InProgram::Compared { done, difference, warning: None, .. }) =
        &past.at(past.violation.step)?.what
    else {
        return None;
    };
    let mut story = match past.finding {
        Some(finding) => finding.story.clone(),
        // The run was stopped at this step, or an earlier release has recorded it.
        None => lines_of(&[&done[..], &difference[..]].concat(), false),
    };
    let mut lines = cause(past, plan)?.lines;
    lines.extend(trial_events::lines(past, plan));
    // A finding that knows its pattern needs no guess from the steps.
    if let Some(pattern) = story.pop_if(|line| line.kind == LineKind::Pattern) {
        lines.retain(|line| line.kind != LineKind::Pattern);
        lines.push(pattern);
    }
    story.extend(lines);
    Some(story)
}

/// What the requests under test did, if the violation is a trial's.
pub(super) fn cause<'a>(past: &Past<'a>, plan: &Plan) -> Option<Cause<'a>> {
    let What::Program(InProgram::Compared { .. }) = &past.at(past.violation.step)?.what else { return None };
    let trial = plan.trial().cloned().unwrap_or_default();
    let is_race = trial.kind().is_race();
    // The requests under test come first. The reads that differ come after them.
    let is_sent = |step: &u64| past.at(*step).is_some_and(|it| matches!(it.what, What::OperationSent { .. }));
    // A delay counts as a race, but has no rival.
    let is_tried = |step: &u64| is_sent(step) && past.detail.differing.iter().all(|it| it.request != Some(*step));
    let tried: Vec<u64> =
        past.violation.steps.iter().copied().filter(is_tried).take(1 + usize::from(is_race)).collect();
    Some(Cause::of(past, &tried, Some(&trial)))
}

/// The finding in a record, if it holds one. Such a record directly follows that of its violation.
pub(super) fn finding_in(record: &Record) -> Option<&Finding> {
    match &record.what {
        What::Program(InProgram::Found(finding)) => Some(finding),
        _ => None,
    }
}
