//! Finds keys for which more competing requests win than could if they ran one by one. Each workflow alone looks correct.
//!
//! The baseline sends the requests in the order in which the run decided on them. A request that wins in the run must win there
//! too, if it finds the same history on its keys. Only the first difference on a key is judged, as later ones prove nothing.
//! A step is *contested* if a *rival*, a step of another request, has its type and its key.

use std::collections::BTreeSet;

use dacapo_core::{
    EventType, Key,
    workflow::{CallResult, StepKind},
};
use serde_json::Value;

use super::{Deviation, is_case_handled};
use crate::{
    plan::ending::UsualBehaviour,
    workflows::frozen_comparison::{
        baselines::is_contested,
        pair::Pair,
        run::{Run, TracedStep},
        values::is_noise,
    },
};

pub(in super::super) fn find(run: &Run, baseline: &Run, usual: &UsualBehaviour) -> Vec<Deviation> {
    run.by_key.keys().filter_map(|key| find_on_key(run, baseline, usual, key)).collect()
}

/// Returns the requests on each contested key that lacks a once-per-key step which the baseline has.
/// An example is the step that completes a batch after the last of many requests.
pub(in super::super) fn lacking_single_steps(run: &Run, baseline: &Run, usual: &UsualBehaviour) -> BTreeSet<u64> {
    let mut requests = BTreeSet::new();
    for step in baseline.steps.iter().filter(|it| it.kind == StepKind::Emitted && usual.is_once_per_key(it)) {
        if run.on_key(&step.key).all(|it| it.event_type != step.event_type)
            && run.on_key(&step.key).any(|it| is_contested(run, it))
        {
            requests.extend(run.on_key(&step.key).filter_map(|it| it.request));
        }
    }
    requests
}

fn find_on_key(run: &Run, baseline: &Run, usual: &UsualBehaviour, key: &Key) -> Option<Deviation> {
    let mut earlier: Vec<&TracedStep> = Vec::new();
    for step in run.on_key(key).filter(|step| step.is_decision()) {
        let expected = baseline.on_key(key).find(|it| identity(it) == identity(step));
        let is_rival = |it: &&TracedStep| it.event_type == step.event_type && it.request != step.request;
        let (rival, what) = match expected {
            Some(expected) if amounts(expected) == amounts(step) => {
                earlier.push(step);
                continue;
            }
            // The baseline has the step with other amounts, so it may have missed the step before it.
            Some(expected) => {
                let rival = *earlier.last().filter(|it| it.request != step.request)?;
                let field = lost_update(step, expected, rival)?;
                (rival, format!("{field} of {} misses the step before it", step.name()))
            }
            // Only the run has the step, so its request may have won too.
            None => {
                let rival = earlier.iter().copied().rfind(is_rival).or_else(|| run.on_key(key).find(is_rival))?;
                let count = |run: &Run| run.on_key(key).filter(|it| it.event_type == step.event_type).count();
                let may_be_first_winner = rival.position > step.position && !usual.is_once_per_key(step);
                if count(baseline) == 0 || may_be_first_winner {
                    return None;
                }
                (rival, format!("{} happens once too often on a key", step.name()))
            }
        };
        let pair = Pair::for_requests(run, baseline, &[rival.request?, step.request?]);
        let breaks_once_per_key =
            expected.is_none() && usual.is_once_per_key(step) && has_no_other_extra(run, baseline, step);
        let is_wrong = (breaks_once_per_key || finds_same_history(run, baseline, step))
            && !is_case_handled(&pair, usual)
            && !is_excused(&pair, step);
        return is_wrong.then(|| Deviation::at(step, &pair, what));
    }
    None
}

fn identity(step: &TracedStep) -> (Option<u64>, &EventType) {
    (step.request, &step.event_type)
}

/// Whether nothing that only the run has, such as a release, comes before the last step of this type.
fn has_no_other_extra(run: &Run, baseline: &Run, step: &TracedStep) -> bool {
    let before_last = run.on_key(&step.key).rev().skip_while(|it| it.event_type != step.event_type);
    let mut others = before_last.filter(|it| it.event_type != step.event_type);
    // Each must come before the first step of this type, or else the baseline must have its type for the step's request.
    others.all(|it| {
        let is_alike = |other: &TracedStep| other.event_type == it.event_type && other.request == step.request;
        let is_before_first =
            run.on_key(&step.key).all(|own| own.event_type != step.event_type || own.position > it.position);
        is_before_first || baseline.on_key(&step.key).any(is_alike)
    })
}

/// Whether other requests have written the same on the keys of the step's request, when the run and the baseline decide on it.
fn finds_same_history(run: &Run, baseline: &Run, step: &TracedStep) -> bool {
    let Some((id, request)) = step.request.and_then(|id| Some((id, baseline.requests.get(&id)?))) else { return false };
    let expected = baseline.request_steps(id).find(|it| it.key == step.key && it.event_type == step.event_type);
    let decided = expected.or_else(|| baseline.request_steps(id).rfind(|it| it.is_decision()));
    let decided_us = decided.map_or(request.answered_us, |it| it.at_us);
    let history = |run: &Run, key: &Key, is_before: &dyn Fn(&TracedStep) -> bool| {
        // The first event of a competing request may only ask for the decision. It has changed nothing yet.
        let only_asks = |it: &TracedStep| {
            it.cause.is_none()
                && decided.is_some_and(|own| {
                    baseline.steps[own.root].event_type == it.event_type && it.event_type != step.event_type
                })
        };
        let steps = run.on_key(key).filter(|it| it.request != step.request && is_before(it) && !only_asks(it));
        steps.map(|it| (it.request, it.event_type.clone())).collect::<BTreeSet<_>>()
    };
    // The baseline must have the run's history both when it sends the request and when it decides on it.
    run.request_steps(id).filter(|own| own.record <= step.record).all(|own| {
        let found = history(run, &own.key, &|it| it.position < step.position);
        found == history(baseline, &own.key, &|it| it.at_us <= request.sent_us)
            && found == history(baseline, &own.key, &|it| it.at_us <= decided_us)
    })
}

/// Whether the request wins for another reason than its rival's, or gives back what it has won.
fn is_excused(pair: &Pair<'_>, step: &TracedStep) -> bool {
    let is_declined = |it: &TracedStep| matches!(it.kind, StepKind::Response(result) if result != CallResult::Done);
    let is_common = |it: &TracedStep| pair.common().any(|(own, _)| own.event_type == it.event_type);
    let mut timers = pair.run.cause_chain(step).filter(|it| it.kind == StepKind::Timer);
    let is_won_by_timer = timers.any(|timer| pair.missing().next().is_none() || is_void_in_baseline(pair, timer));
    let has_declined_call =
        pair.own_steps().any(is_declined) || pair.expected.keys().any(|it| is_declined(&pair.baseline.steps[*it]));
    let gives_back = |it: &TracedStep| it.key == step.key && it.record > step.record && !is_common(it);
    is_won_by_timer || has_declined_call || pair.extra().any(gives_back)
}

/// Whether the baseline sets this timer too, and cancels or ignores it.
fn is_void_in_baseline(pair: &Pair<'_>, timer: &TracedStep) -> bool {
    match pair.common().find(|(own, _)| own.position == timer.position) {
        Some((_, expected)) => expected.effects.is_empty(),
        // It has not fired there. It counts as set unless an earlier step of its request is one that only the run has.
        None => !pair.extra().any(|it| it.request == timer.request && it.position < timer.position),
    }
}

/// The whole numbers of an event, by their fields.
fn amounts(step: &TracedStep) -> Vec<(String, i64)> {
    let Value::Object(fields) = step.data() else { return Vec::new() };
    let amounts = fields.into_iter().filter(|(name, value)| !is_noise(name, value));
    amounts.filter_map(|(name, value)| Some((name, value.as_i64()?))).collect()
}

/// Returns a field that was computed as if the rival's step had not happened: it repeats the rival's, or is off by its amount.
fn lost_update(step: &TracedStep, expected: &TracedStep, rival: &TracedStep) -> Option<String> {
    let rival_amounts = amounts(rival);
    for ((field, own), (_, expected)) in amounts(step).into_iter().zip(amounts(expected)) {
        let Some((_, previous)) = rival_amounts.iter().find(|(name, _)| *name == field) else { continue };
        let is_off_by_rival = rival_amounts.iter().any(|(_, amount)| amount.unsigned_abs() == own.abs_diff(expected));
        if own != expected && expected != *previous && (own == *previous || is_off_by_rival) {
            return Some(field);
        }
    }
    None
}
