//! Finds calls about whose effect the log and the external service disagree. Only a simulation knows both sides.
//!
//! * A call takes effect twice, and no other call undoes that. A repeat is harmless if its method is idempotent, or if the mock
//!   shows that it recognises the repeat. So is the retry of a failed call that has no amount and gets the same response.
//! * A call fails without effect, and the handler continues just as after a success.
//! * A call fails after it took effect, and the handler continues just as after a refusal.
//!
//! A failed message, such as a mail, is ignored unless the workflow then says that it was sent. Both are recognised by name.

use dacapo_core::workflow::{CallResult, StepKind};
use serde_json::Value;

use super::{Deviation, HANDOVERS, has_stem, type_has_stem};
use crate::{
    plan::ending::UsualBehaviour,
    workflows::frozen_comparison::{
        pair::Pair,
        run::{Run, TracedStep},
        traced_call::TracedCall,
        usual::reaction_to,
        values::{is_noise, leaves_of},
    },
};

/// The stems of routes that only send a message, and of types that say it was sent.
const MESSAGE_STEMS: [&str; 7] = ["mail", "email", "sms", "notif", "analytics", "metrics", "telemetry"];
const RECEIPT_STEMS: [&str; 7] = ["sent", "delivered", "notified", "mailed", "emailed", "reminded", "invited"];

pub(super) fn find(pair: &Pair<'_>, usual: &UsualBehaviour) -> Option<Deviation> {
    doubled_call(pair).or_else(|| misread_failure(pair, usual))
}

fn doubled_call(pair: &Pair<'_>) -> Option<Deviation> {
    for second in pair.own_steps().rev() {
        let Some(call) = second.effective_call().filter(|call| !call.is_idempotent()) else { continue };
        let is_alike = |it: &TracedStep| it.effective_call().is_some_and(|other| is_same_request(call, other));
        let is_repeated_by_second = |it: &&TracedStep| {
            let Some(first) = it.effective_call() else { return false };
            if it.position >= second.position || !is_alike(it) {
                return false;
            }
            let is_retried = it.request == second.request && it.record != second.record;
            let follows_failure =
                pair.run.cause_chain(second).any(|step| has_failed(step) && step.position > it.position);
            (is_retried || first.body == call.body) && !is_harmless(pair.run, first, call, follows_failure)
        };
        let Some(first) = pair.own_steps().find(is_repeated_by_second) else { continue };
        // The baseline may have the call in another workflow, as when its batches differ.
        let expected = pair.baseline.on_key(&second.key).filter(|it| is_alike(it)).count();
        let expected = expected.max(pair.expected_steps().filter(|it| is_alike(it)).count());
        let undoes = |it: &TracedStep| {
            it.position > first.position && it.effective_call().is_some_and(|other| other.route != call.route)
        };
        if expected == 1 && !pair.extra().any(undoes) {
            return Some(Deviation::at(second, pair, format!("{} takes effect twice", call.route)));
        }
    }
    None
}

/// Whether two calls differ in nothing, or only in one id or time among other fields.
fn is_same_request(one: &TracedCall, other: &TracedCall) -> bool {
    if one.route != other.route || one.path != other.path {
        return false;
    }
    let [one, other] = [one, other].map(|call| leaves_of(&call.body));
    let differing: Vec<_> = one.iter().zip(&other).filter(|(left, right)| left != right).collect();
    one.len() == other.len()
        && match differing[..] {
            [] => true,
            [((path, value), _)] => one.len() > 1 && is_noise(path, value),
            _ => false,
        }
}

/// Whether the mock has recognised the repeat, or it is the retry of a failed call without an amount.
fn is_harmless(run: &Run, first: &TracedCall, second: &TracedCall, follows_failure: bool) -> bool {
    if first.response != second.response {
        return false;
    }
    // A mock that always gives the same response, or only echoes an amount, does not show that it recognises the repeat.
    let mut effects = run.steps.iter().filter_map(TracedStep::effective_call);
    let responses_vary = effects.any(|it| it.route == first.route && it.response != first.response);
    let sent = leaves_of(&first.body);
    let has_amount = sent.iter().any(|(_, value)| value.is_number());
    if !has_amount {
        return responses_vary || follows_failure;
    }
    // With an amount, only an id that the mock has chosen itself, and has returned twice, shows that.
    let is_own_id =
        |value: &Value| value.to_string().contains(char::is_numeric) && sent.iter().all(|(_, it)| it != value);
    responses_vary && leaves_of(first.response.as_deref().unwrap_or_default()).iter().any(|(_, it)| is_own_id(it))
}

fn has_failed(response: &TracedStep) -> bool {
    response.kind == StepKind::Response(CallResult::Failed)
}

fn misread_failure(pair: &Pair<'_>, usual: &UsualBehaviour) -> Option<Deviation> {
    let run = pair.run;
    for (response, expected) in pair.common() {
        if !has_failed(response) || expected.kind != StepKind::Response(CallResult::Done) {
            continue;
        }
        // `asked` is the step that requested the call, and `next` is the handler's first reaction to the failure.
        let (Some(asked), Some(next)) = (response.cause, response.effects.first()) else { continue };
        let (asked, next) = (&run.steps[asked], &run.steps[*next]);
        let Some(call) = asked.call.as_ref().filter(|call| !call.is_safe()) else { continue };
        let is_later = |it: &&TracedStep| it.position > asked.position;
        let emits = |stems: &[&str]| response.effects.iter().any(|it| type_has_stem(&run.steps[*it], stems));
        let is_only_message = has_stem(&call.route, &MESSAGE_STEMS) && !emits(&RECEIPT_STEMS);
        if emits(&HANDOVERS) || is_only_message {
            continue;
        }
        let reaction = reaction_to(run, response);
        let what = if asked.effective_call().is_some() {
            let follows_up = |it: &TracedStep| {
                it.call.is_some()
                    && (it.key == asked.key || (it.request == asked.request && it.event_type == asked.event_type))
            };
            let reacts_as_to_refusal =
                usual.is_reaction_to_refusal(&reaction) && reaction != reaction_to(pair.baseline, expected);
            if !reacts_as_to_refusal || pair.own_steps().filter(is_later).any(follows_up) {
                continue;
            }
            format!("{} takes effect, and its failure is taken for a refusal", call.route)
        } else {
            let is_repeat = |it: &TracedStep| it.effective_call().is_some_and(|other| is_same_request(call, other));
            let is_made_up_for = || {
                pair.own_steps().any(is_repeat) || pair.extra().any(|it| is_later(&it) && it.request == asked.request)
            };
            if !has_same_effects(pair, response, expected) || is_made_up_for() {
                continue;
            }
            format!("{} takes no effect, and its failure is taken for a success", call.route)
        };
        return Some(Deviation::at(next, pair, what));
    }
    None
}

/// Whether both responses caused equal steps. Numbers are compared too, since an event may just pass on the status.
fn has_same_effects(pair: &Pair<'_>, own: &TracedStep, expected: &TracedStep) -> bool {
    let effects = |run: &Run, step: &TracedStep| -> Vec<_> {
        step.effects.iter().map(|it| (run.steps[*it].label(), run.steps[*it].values())).collect()
    };
    effects(pair.run, own) == effects(pair.baseline, expected)
}
