//! A step of the baseline is missing, although its cause is there.
//!
//! What the handler could see decides:
//!
//! * It came *early*: what it had seen in the baseline was written only afterwards, and nobody looked again. That is a finding.
//! * It came *late*: it saw something newer, such as a cancellation. Doing nothing is right then, unless it ignores a call that
//!   took effect, or a reply that its own deadline has overtaken.
//! * It emitted something else, or an external service declined. That is another way, and explains what else is missing.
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
    /// It is wrong, whatever else has happened.
    Wrong,
    /// It is wrong, unless an earlier step was rightly left out: what was never reserved needs no release.
    Early,
    /// It is wrong, unless the workflow took another way elsewhere.
    Unexplained,
    Explained,
}

pub(super) fn find(pair: &Pair<'_>) -> Result<Option<Deviation>, Obstacle> {
    let has_other_way = pair.extra().any(|it| pair.common().all(|(own, _)| own.event_type != it.event_type))
        || pair.common().any(|(own, expected)| own.says_otherwise(expected));
    let (mut unexplained, mut has_left_out) = (None, false);
    for step in pair.missing() {
        let (cause, absence) = match step.cause.map(|cause| pair.expected.get(&cause).copied().flatten()) {
            None => (None, of_published(pair, step)),
            Some(Some(cause)) => (Some(cause), of_caused(pair, step, cause)?),
            Some(None) => continue,
        };
        // Another workflow may have taken the step, such as the one that crosses a threshold.
        if absence == Absence::Explained || pair.run.count_like(step) >= pair.baseline.count_like(step) {
            has_left_out = true;
        } else if absence == Absence::Wrong || (absence == Absence::Early && !has_left_out) {
            return Ok(Some(deviation(pair, step, cause)));
        } else {
            unexplained.get_or_insert((step, cause));
        }
    }
    Ok(if has_other_way || has_left_out { None } else { unexplained.map(|(step, cause)| deviation(pair, step, cause)) })
}

fn of_published(pair: &Pair<'_>, step: &TracedStep) -> Absence {
    // The run may have ended before the next tick.
    let Some(id) = step.request else { return Absence::Explained };
    let (Some(own), Some(expected)) = (pair.run.requests.get(&id), pair.baseline.requests.get(&id)) else {
        return Absence::Explained;
    };
    let says_so = own.status != expected.status || values_of(&own.response) != values_of(&expected.response);
    let is_of_response = step.at_us <= expected.answered_us;
    if !own.is_confirmed_write() || (says_so && is_of_response && own.attempts == 1) {
        Absence::Explained
    } else {
        Absence::Unexplained
    }
}

fn of_caused(pair: &Pair<'_>, step: &TracedStep, cause_index: usize) -> Result<Absence, Obstacle> {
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
    // With the same type on fewer keys, its fan-out depends on data.
    let is_in_its_place = |it: &usize| {
        let other = &run.steps[*it];
        let expected = pair.own.get(it).copied().flatten().map(|it| &pair.baseline.steps[it]);
        let is_new = expected.map_or(pair.is_extra(*it), |it| it.cause != step.cause || other.says_otherwise(it));
        (is_new && other.is_decision()) || other.label() == step.label()
    };
    let has_other_cause = step.cause.is_some_and(|it| cause.says_otherwise(&pair.baseline.steps[it]));
    if emitted.any(is_in_its_place) || has_other_cause || cause.kind == StepKind::Response(CallResult::Refused) {
        return Ok(Absence::Explained);
    }
    if ignores_call(pair, cause) || ignores_reply(pair, cause, step) {
        return Ok(Absence::Wrong);
    }
    let (mut is_early, mut is_late) = (false, false);
    for (own, expected) in pair.common() {
        let is_near = own.key == cause.key || expected.key == step.key;
        let (was_there, is_there) = (expected.record < step.record, own.record < handled);
        is_early |= was_there && !is_there && is_near && own.is_decision();
        is_late |= is_there && expected.record >= step.record && (is_near || own.request != cause.request);
    }
    // Other workflows may have overtaken it on a shared key.
    for own in run.on_key(&cause.key).chain(run.on_key(&step.key)) {
        let mut before = pair.baseline.on_key(&own.key).filter(|it| it.record < step.record);
        is_late |= own.record < handled
            && own.request != cause.request
            && !before.any(|it| it.request == own.request && it.event_type == own.event_type);
    }
    // Another request may have taken the step for both, as when two refresh one total. After a signal, it may do so later.
    let meanwhile = run.steps[cause.root].record..if is_signal(pair, cause) { u64::MAX } else { handled };
    is_late |= run
        .on_key(&step.key)
        .any(|it| it.event_type == step.event_type && it.request != cause.request && meanwhile.contains(&it.record));
    is_late |= pair.own.keys().any(|it| {
        let own = &run.steps[*it];
        pair.is_extra(*it) && own.record < handled && (own.kind == StepKind::Timer || own.kind == StepKind::Emitted)
    });
    Ok(match (is_early, is_late) {
        (_, true) => Absence::Explained,
        (true, false) => Absence::Early,
        (false, false) => Absence::Unexplained,
    })
}

/// Whether another request sets this timer too, and it has fallen due for both at once. Setting a timer replaces one that waits.
fn was_replaced(pair: &Pair<'_>, timer: &TracedStep, cause: &TracedStep) -> bool {
    let is_alike = |it: &TracedStep| it.kind == StepKind::Timer && it.event_type == timer.event_type;
    let asked = pair.run.steps[cause.root].position;
    pair.baseline.on_key(&timer.key).any(|it| is_alike(it) && it.request != timer.request)
        && pair.own_steps().chain(pair.run.on_key(&timer.key)).any(|it| is_alike(it) && it.position > asked)
}

/// Whether this is the response to a call that has changed something, and neither a step nor another call follows.
fn ignores_call(pair: &Pair<'_>, response: &TracedStep) -> bool {
    let Some(call) = response.cause.map(|call| &pair.run.steps[call]) else { return false };
    // The call of a newer request may have superseded it. That is no reason where its own deadline has ended it.
    let has_given_up = pair.extra().any(|it| it.request == call.request && follows_deadline(pair, it));
    let follows = |it: &TracedStep| {
        it.kind == StepKind::Call && it.position > call.position && (!has_given_up || it.request == call.request)
    };
    call.effect().is_some() && response.effects.is_empty() && !pair.own_steps().any(follows)
}

/// Whether a service has given up at its deadline, another has done its part all the same, and neither acts on that.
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
        let asked =
            request.map(|it| format!("{} {} gets {} in attempt {}", it.method, it.path, it.status, it.attempts));
        let last = pair.own_steps().rfind(|it| it.request == step.request);
        let what =
            format!("{} is not followed by {name}", last.map_or("a confirmed request".to_owned(), |it| it.name()));
        let difference = format!("{}, and {service} never publishes {name}", asked.unwrap_or_default());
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
