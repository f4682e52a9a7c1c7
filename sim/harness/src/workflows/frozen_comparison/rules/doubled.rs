//! Finds a step that happens more often than in the baseline.
//!
//! Asking again is not a bug: a timer, a failed call or a publisher may repeat a step that others handle. But what those
//! handlers emit must not be repeated. A repeat is also correct if something else lies between the two, such as a release.

use dacapo_core::workflow::{CallResult, StepKind};

use super::{Deviation, follows_deadline, is_signal};
use crate::workflows::frozen_comparison::{pair::Pair, run::TracedStep};

pub(super) fn find(pair: &Pair<'_>) -> Option<Deviation> {
    let is_of_new_type = |step: &TracedStep| pair.common().all(|(own, _)| own.event_type != step.event_type);
    // A request that the baseline refused has steps that only the run has.
    let was_refused = |step: &TracedStep| step.request.is_some_and(|id| !pair.baseline.by_request.contains_key(&id));
    let diverges = pair.missing().next().is_some() || pair.extra().any(was_refused);
    if pair.extra().any(is_of_new_type) {
        return None;
    }
    // `step` is a step that only the run has. `first` has its type, and matches the step `expected` of the baseline.
    for step in pair.extra().filter(|step| step.kind != StepKind::Call) {
        for (first, expected) in pair.common().filter(|(own, _)| own.event_type == step.event_type) {
            if first.cause == step.cause && first.record == step.record {
                // One handler run emitted both, so the number of its events depends on data.
                return None;
            }
            if first.request == step.request && only_confirms(pair, first, step) {
                continue;
            }
            let is_same = if first.request == step.request {
                // A step on another key is a repeat too if it is of another correlation, or if the baseline lacks that key.
                first.key == step.key || first.root != step.root || pair.baseline.on_key(&step.key).next().is_none()
            } else {
                // Another request repeats it only on the same key, and only if nothing else explains that request's step.
                first.key == step.key && !diverges && !follows_deadline(pair, step)
            };
            // Numbers may differ, as a new balance does. Other words make it another step, as in a change of status.
            if is_same
                && first.words() == step.words()
                && !is_intended(pair, [first, step], expected)
                && !is_signal(pair, step)
                && !has_lapsed_between(pair, first, step)
                && pair.run.count_of_type(step) > pair.baseline.count_of_type(step)
            {
                let second = if first.position > step.position { first } else { step };
                return Some(Deviation::at(second, pair, format!("{} happens twice", step.name())));
            }
        }
    }
    None
}

/// Whether the later step's request came after a deadline, and so starts again what the deadline ended.
fn has_lapsed_between(pair: &Pair<'_>, one: &TracedStep, other: &TracedStep) -> bool {
    let (first, second) = if one.position < other.position { (one, other) } else { (other, one) };
    let second_root = pair.run.steps[second.root].position;
    let first_root = pair.run.steps[first.root].position;
    pair.run.on_key(&second.key).any(|it| {
        let follows_timer = it.cause.is_some_and(|cause| pair.run.steps[cause].kind == StepKind::Timer);
        follows_timer && (first_root..second_root).contains(&it.position)
    })
}

/// Whether a handler emitted fewer steps the second time, which shows that it recognised the repeat.
fn only_confirms(pair: &Pair<'_>, first: &TracedStep, second: &TracedStep) -> bool {
    let steps = &pair.run.steps;
    let (Some(one), Some(other)) = (first.cause, second.cause) else { return false };
    let emitted = |cause: usize| {
        let effects = steps[cause].effects.iter().map(|it| &steps[*it]);
        effects.filter(|it| it.source == first.source && it.is_decision()).count()
    };
    steps[one].event_type == steps[other].event_type && emitted(other) < emitted(one)
}

/// Whether the repeat is intended: one of the two steps asks again, or both come from a loop or a self-renewing timer.
fn is_intended(pair: &Pair<'_>, both: [&TracedStep; 2], expected: &TracedStep) -> bool {
    let run = pair.run;
    let asks_again = |step: &TracedStep| {
        let cause = step.cause.map(|cause| run.steps[cause].kind);
        matches!(cause, None | Some(StepKind::Timer | StepKind::Response(CallResult::Failed | CallResult::Refused)))
    };
    let comes_with_call = |step: &TracedStep| {
        step.cause.is_some_and(|cause| run.steps[cause].effects.iter().any(|it| run.steps[*it].kind == StepKind::Call))
    };
    // A loop that polls or synchronises takes as many turns as it needs.
    let is_turn_of_loop = |step: &TracedStep| {
        let Some(cause) = step.cause.map(|cause| &run.steps[cause]) else { return false };
        let Some(asked) = cause.cause.and_then(|it| run.steps[it].call.as_ref()) else { return false };
        let mut calls = cause.effects.iter().filter_map(|it| run.steps[*it].call.as_ref());
        calls.any(|call| call.route == asked.route && (call.is_safe() || call.is_idempotent()))
    };
    let is_handled = expected.effects.iter().any(|it| pair.baseline.steps[*it].is_decision());
    let [one, other] = both.map(|step| run.cause_chain(step).find(|it| it.kind == StepKind::Timer));
    let is_periodic = one.zip(other).is_some_and(|(one, other)| {
        one.event_type == other.event_type && run.cause_chain(other).skip(1).any(|it| it.position == one.position)
    });
    is_periodic
        || both.into_iter().any(is_turn_of_loop)
        || both.iter().all(|step| step.request.is_none())
        || both.iter().any(|step| asks_again(step) && (is_handled || comes_with_call(step)))
}
