//! A request leads to a step with either release, and not when one replaces the other.
//!
//! That the handler emits something else is no excuse here: it may give up on a job that the former release has written.
//! But an update also delays handlers. So it is right if another request or a deadline has come first.

use dacapo_core::workflow::StepKind;

use super::Deviation;
use crate::workflows::frozen_comparison::{
    pair::Pair,
    run::{Run, TracedStep},
};

/// The steps that the new release gives to a request, and that the run lacks although no call of it has failed.
pub(in super::super) fn missing_steps<'a>(pair: &Pair<'a>) -> Vec<&'a TracedStep> {
    if pair.common().any(|(own, expected)| own.name() != expected.name()) {
        return Vec::new();
    }
    pair.missing().filter(|step| step.is_decision() && is_lost_in(pair.run, step, pair.baseline)).collect()
}

/// Whether the step's request took effect in a run, and neither it nor another one has led to such a step.
pub(in super::super) fn is_lost_in(run: &Run, step: &TracedStep, baseline: &Run) -> bool {
    step.request.is_some_and(|id| run.by_request.contains_key(&id))
        && !has(run, step)
        && run.count_like(step) < baseline.count_like(step)
        && step.request.is_some_and(|id| !was_overtaken(run, baseline, id))
}

/// Whether the handler at which a request leaves its baseline has found more on the request's keys, or a deadline has acted.
fn was_overtaken(run: &Run, baseline: &Run, request: u64) -> bool {
    let Some(missing) = baseline.of_request(request).find(|it| !has(run, it)) else { return false };
    let is_acting_timer = |step: &&TracedStep| step.kind == StepKind::Timer && !step.effects.is_empty();
    if run.of_request(request).filter(is_acting_timer).count()
        > baseline.of_request(request).filter(is_acting_timer).count()
    {
        return true;
    }
    let Some(cause) = missing.cause.map(|cause| &baseline.steps[cause]) else { return false };
    let own_cause = run.by_request[&request].iter().rfind(|it| run.steps[**it].event_type == cause.event_type);
    let handled = own_cause.and_then(|it| run.completion(*it, missing.source.as_str()));
    let is_news = |own: &TracedStep| {
        let mut before = baseline.on_key(&own.key).filter(|it| it.record < missing.record);
        own.request != Some(request)
            && (!missing.is_decision() || handled.is_none_or(|record| own.record < record))
            && !before.any(|it| it.request == own.request && it.event_type == own.event_type)
    };
    run.on_key(&cause.key).chain(run.on_key(&missing.key)).any(is_news)
}

pub(in super::super) fn deviation(pair: &Pair<'_>, missing: &TracedStep) -> Option<Deviation> {
    let request = missing.request?;
    let (first, last) = (pair.run.of_request(request).next()?, pair.run.of_request(request).next_back()?);
    let what = format!("{} is not followed by {} across an update", first.name(), missing.name());
    let difference =
        format!("the request ends with {} on {}. Each release alone emits {}", last.name(), last.key, missing.name());
    Some(Deviation::new(pair, what, last.key.to_string(), &difference, Some(last.record)))
}

/// Whether the request of a step has led to such a step in a run.
pub(in super::super) fn has(run: &Run, step: &TracedStep) -> bool {
    step.request.is_some_and(|id| run.of_request(id).any(|it| it.event_type == step.event_type))
}
