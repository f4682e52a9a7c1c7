//! Finds a step of the baseline that is missing from the run, although its cause is there.
//!
//! The verdict depends on what the handler could see:
//!
//! * It ran *early*: what it saw in the baseline was written only afterwards, and nothing checked again. That is a finding.
//! * It ran *late*: it saw something newer, such as a cancellation. Doing nothing is then correct, unless it ignores a call that
//!   took effect, or a reply that arrived after its own deadline.
//! * It emitted something else, or an external service declined. That is another path, and explains the other missing steps.
//! * Otherwise the step was lost, as after a crash or a failed call. That is a finding.

use dacapo_core::workflow::{CallResult, StepKind};

use super::{Deviation, follows_deadline, is_signal};
use crate::workflows::frozen_comparison::{
    pair::Pair,
    run::{Obstacle, TracedStep, UNHANDLED},
    values::values_of,
};

#[derive(PartialEq)]
enum Absence {
    /// The absence of the step is a bug, whatever else has happened.
    Wrong,
    /// It is a bug, unless an earlier step was correctly left out: what was never reserved needs no release.
    Early,
    /// It is a bug, unless the workflow took another path elsewhere.
    Unexplained,
    Explained,
}

pub(super) fn find(pair: &Pair<'_>) -> Result<Option<Deviation>, Obstacle> {
    let diverges = pair.extra().any(|it| pair.common().all(|(own, _)| own.event_type != it.event_type))
        || pair.common().any(|(own, expected)| own.has_other_words(expected));
    let (mut unexplained, mut has_left_out) = (None, false);
    for step in pair.missing() {
        let (cause, absence) = match step.cause.map(|cause| pair.expected.get(&cause).copied().flatten()) {
            None => (None, judge_published(pair, step)),
            Some(Some(cause)) => (Some(cause), judge_caused(pair, step, cause)?),
            // Its cause is missing too, and is judged in its place.
            Some(None) => continue,
        };
        // Another workflow may have taken the step, such as the one that crosses a threshold.
        if absence == Absence::Explained || pair.run.count_of_type(step) >= pair.baseline.count_of_type(step) {
            has_left_out = true;
        } else if absence == Absence::Wrong || (absence == Absence::Early && !has_left_out) {
            return Ok(Some(deviation(pair, step, cause)));
        } else {
            unexplained.get_or_insert((step, cause));
        }
    }
    Ok(if diverges || has_left_out { None } else { unexplained.map(|(step, cause)| deviation(pair, step, cause)) })
}

/// Judges a missing step that has no cause, which a request or a tick publishes.
fn judge_published(pair: &Pair<'_>, step: &TracedStep) -> Absence {
    // The run may have ended before the next tick.
    let Some(id) = step.request else { return Absence::Explained };
    let (Some(own), Some(expected)) = (pair.run.requests.get(&id), pair.baseline.requests.get(&id)) else {
        return Absence::Explained;
    };
    let response_differs = own.status != expected.status || values_of(&own.response) != values_of(&expected.response);
    let precedes_response = step.at_us <= expected.answered_us;
    let got_other_response = response_differs && precedes_response && own.attempts == 1;
    if !own.is_confirmed_write() || got_other_response { Absence::Explained } else { Absence::Unexplained }
}

/// Judges a missing step of the baseline, whose cause is the step `cause_index` of the run.
fn judge_caused(pair: &Pair<'_>, step: &TracedStep, cause_index: usize) -> Result<Absence, Obstacle> {
    let (run, cause) = (pair.run, &pair.run.steps[cause_index]);
    if !step.is_decision() {
        // Whatever came first may have cancelled the timer.
        let was_overtaken = pair.common().any(|(_, expected)| expected.record > step.record);
        return Ok(if was_overtaken || was_replaced(pair, step, cause) {
            Absence::Explained
        } else {
            Absence::Unexplained
        });
    }
    let handled = run.completion(cause_index, step.source.as_str()).ok_or(UNHANDLED)?;
    let mut emitted = cause.effects.iter().filter(|it| run.steps[**it].source == step.source);
    // If the handler emits the same type on fewer keys, the number of its events depends on data.
    let is_substitute = |it: &usize| {
        let other = &run.steps[*it];
        let expected = pair.own.get(it).copied().flatten().map(|it| &pair.baseline.steps[it]);
        let is_new = expected.map_or(pair.is_extra(*it), |it| it.cause != step.cause || other.has_other_words(it));
        (is_new && other.is_decision()) || other.label() == step.label()
    };
    let has_other_cause = step.cause.is_some_and(|it| cause.has_other_words(&pair.baseline.steps[it]));
    if emitted.any(is_substitute) || has_other_cause || cause.kind == StepKind::Response(CallResult::Refused) {
        return Ok(Absence::Explained);
    }
    if ignores_call(pair, cause) || ignores_reply(pair, cause, step) {
        return Ok(Absence::Wrong);
    }
    Ok(judge_timing(pair, step, cause, handled))
}

/// Judges by whether the handler of `cause` ran early or late. It completed in the record `handled` of the run.
fn judge_timing(pair: &Pair<'_>, step: &TracedStep, cause: &TracedStep, handled: u64) -> Absence {
    let run = pair.run;
    let (mut is_early, mut is_late) = (false, false);
    for (own, expected) in pair.common() {
        let is_related = own.key == cause.key || expected.key == step.key;
        let (seen_in_baseline, seen_in_run) = (expected.record < step.record, own.record < handled);
        is_early |= seen_in_baseline && !seen_in_run && is_related && own.is_decision();
        is_late |= seen_in_run && !seen_in_baseline && (is_related || own.request != cause.request);
    }
    // Other workflows may have overtaken it on a shared key.
    for own in run.on_key(&cause.key).chain(run.on_key(&step.key)) {
        let mut before = pair.baseline.on_key(&own.key).filter(|it| it.record < step.record);
        is_late |= own.record < handled
            && own.request != cause.request
            && !before.any(|it| it.request == own.request && it.event_type == own.event_type);
    }
    // Another request may have taken the step for both, as when two refresh one total. After a signal, it may do so later.
    let until = if is_signal(pair, cause) { u64::MAX } else { handled };
    let meanwhile = run.steps[cause.root].record..until;
    is_late |= run
        .on_key(&step.key)
        .any(|it| it.event_type == step.event_type && it.request != cause.request && meanwhile.contains(&it.record));
    // It may also have seen a timer or an emitted step that only the run has.
    is_late |= pair.own.keys().any(|it| {
        let own = &run.steps[*it];
        pair.is_extra(*it) && own.record < handled && (own.kind == StepKind::Timer || own.kind == StepKind::Emitted)
    });
    match (is_early, is_late) {
        (_, true) => Absence::Explained,
        (true, false) => Absence::Early,
        (false, false) => Absence::Unexplained,
    }
}

/// Whether another request sets this timer too, and it fired once for both. Setting a timer replaces one that is pending.
fn was_replaced(pair: &Pair<'_>, timer: &TracedStep, cause: &TracedStep) -> bool {
    let is_alike = |it: &TracedStep| it.kind == StepKind::Timer && it.event_type == timer.event_type;
    let root = pair.run.steps[cause.root].position;
    pair.baseline.on_key(&timer.key).any(|it| is_alike(it) && it.request != timer.request)
        && pair.own_steps().chain(pair.run.on_key(&timer.key)).any(|it| is_alike(it) && it.position > root)
}

/// Whether this is the response to a call that has changed something, and neither a step nor another call follows.
fn ignores_call(pair: &Pair<'_>, response: &TracedStep) -> bool {
    let Some(call) = response.cause.map(|call| &pair.run.steps[call]) else { return false };
    // The call of a newer request may have superseded it. That is no excuse if its own request gave up at a deadline.
    let has_given_up = pair.extra().any(|it| it.request == call.request && follows_deadline(pair, it));
    let follows = |it: &TracedStep| {
        it.kind == StepKind::Call && it.position > call.position && (!has_given_up || it.request == call.request)
    };
    call.effective_call().is_some() && response.effects.is_empty() && !pair.own_steps().any(follows)
}

/// Whether a service gave up at its deadline, another did its part anyway, and neither reacts to that.
fn ignores_reply(pair: &Pair<'_>, reply: &TracedStep, missing: &TracedStep) -> bool {
    let gives_up =
        |it: &TracedStep| it.source == missing.source && it.position < reply.position && follows_deadline(pair, it);
    let undoes = |it: &TracedStep| it.source == reply.source && it.position > reply.position;
    reply.is_decision()
        && reply.source != missing.source
        && reply.effects.is_empty()
        && pair.extra().any(gives_up)
        && !pair.extra().any(undoes)
}

fn deviation(pair: &Pair<'_>, step: &TracedStep, cause: Option<usize>) -> Deviation {
    let (name, service) = (step.label(), &step.source);
    let Some(index) = cause else {
        let request = step.request.and_then(|id| pair.run.requests.get(&id));
        let request_line =
            request.map(|it| format!("{} {} gets {} in attempt {}", it.method, it.path, it.status, it.attempts));
        let last = pair.own_steps().rfind(|it| it.request == step.request);
        let what =
            format!("{} is not followed by {name}", last.map_or("a confirmed request".to_owned(), |it| it.name()));
        let difference = format!("{}, and {service} never publishes {name}", request_line.unwrap_or_default());
        return Deviation::new(pair, what, last.unwrap_or(step).key.to_string(), &difference, None);
    };
    let cause = &pair.run.steps[index];
    let difference = if step.is_decision() {
        format!("{service} handles {} on {}, and emits no {name}", cause.name(), cause.key)
    } else {
        format!("{name} of {service} never comes")
    };
    let what = format!("{} is not followed by {name}", cause.name());
    Deviation::new(pair, what, cause.key.to_string(), &difference, pair.run.completion(index, service.as_str()))
}
