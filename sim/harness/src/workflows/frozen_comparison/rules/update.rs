//! Finds a step that a request leads to with either release alone, but not during a rolling update between them.
//!
//! Emitting something else is no excuse here: the handler may be giving up on a job that the old release wrote.
//! But an update also delays handlers. So the absence is correct if another request or a deadline came first.

use dacapo_core::workflow::StepKind;

use super::Deviation;
use crate::workflows::frozen_comparison::{
    pair::Pair,
    run::{Run, TracedStep},
};

/// Returns the steps that a request has with the new release and lacks in the run, although none of its calls failed.
pub(in super::super) fn missing_steps<'a>(pair: &Pair<'a>) -> Vec<&'a TracedStep> {
    if pair.common().any(|(own, expected)| own.name() != expected.name()) {
        return Vec::new();
    }
    pair.missing().filter(|step| step.is_decision() && is_lost_in(pair.run, step, pair.baseline)).collect()
}

/// Whether the step's request took effect in `run`, and neither it nor another request led to a step of this type.
pub(in super::super) fn is_lost_in(run: &Run, step: &TracedStep, baseline: &Run) -> bool {
    step.request.is_some_and(|id| run.by_request.contains_key(&id))
        && !has_step(run, step)
        && run.count_of_type(step) < baseline.count_of_type(step)
        && step.request.is_some_and(|id| !was_overtaken(run, baseline, id))
}

/// Whether a deadline acted, or the handler at which the request departs from its baseline found new steps on its keys.
fn was_overtaken(run: &Run, baseline: &Run, request: u64) -> bool {
    let Some(missing) = baseline.request_steps(request).find(|it| !has_step(run, it)) else { return false };
    let is_acting_timer = |step: &&TracedStep| step.kind == StepKind::Timer && !step.effects.is_empty();
    if run.request_steps(request).filter(is_acting_timer).count()
        > baseline.request_steps(request).filter(is_acting_timer).count()
    {
        return true;
    }
    let Some(cause) = missing.cause.map(|cause| &baseline.steps[cause]) else { return false };
    let own_cause = run.by_request[&request].iter().rfind(|it| run.steps[**it].event_type == cause.event_type);
    let handled = own_cause.and_then(|it| run.completion(*it, missing.source.as_str()));
    // A step of another request is new if the run's handler could see it, and the baseline's could not.
    let is_new_step = |own: &TracedStep| {
        let mut before = baseline.on_key(&own.key).filter(|it| it.record < missing.record);
        let is_seen_in_run = !missing.is_decision() || handled.is_none_or(|record| own.record < record);
        own.request != Some(request)
            && is_seen_in_run
            && !before.any(|it| it.request == own.request && it.event_type == own.event_type)
    };
    run.on_key(&cause.key).chain(run.on_key(&missing.key)).any(is_new_step)
}

pub(in super::super) fn deviation(pair: &Pair<'_>, missing: &TracedStep) -> Option<Deviation> {
    let request = missing.request?;
    let (first, last) = (pair.run.request_steps(request).next()?, pair.run.request_steps(request).next_back()?);
    let what = format!("{} is not followed by {} across an update", first.name(), missing.name());
    let difference =
        format!("the request ends with {} on {}. Each release alone emits {}", last.name(), last.key, missing.name());
    Some(Deviation::new(pair, what, last.key.to_string(), &difference, Some(last.record)))
}

/// Whether the request of `step` led to a step of the same type in `run`.
pub(in super::super) fn has_step(run: &Run, step: &TracedStep) -> bool {
    step.request.is_some_and(|id| run.request_steps(id).any(|it| it.event_type == step.event_type))
}
