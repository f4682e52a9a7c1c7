//! The rules that decide which differences from a baseline are findings.
//!
//! A workflow may take another path than its baseline, as when an order is declined. It is also correct if a handler writes a
//! type that no baseline has, such as a refund: the code handles that case. A step that follows from a deadline is no such
//! proof. It shows that the code handles the deadline, but not that it handles what arrives too late. The exception is a step
//! that hands the workflow to a person, which can be recognised only by its name.
//! A step is *extra* if only the run has it, and *missing* if only the baseline has it.
//!
//! | rule | its finding |
//! |---|---|
//! | `calls` | a call takes effect twice, or its failure is misread |
//! | `doubled` | a step happens twice |
//! | `stuck` | a step is missing, and nothing is in its place |
//! | `two_endings` | the workflow has all its steps, and one that excludes them |
//! | `overwritten` | a late step undoes a newer one |
//! | `lacks_field` | an event has lost a field |
//! | `never_rests` | a timer renews itself for ever |
//! | `contested` | two requests get what only one can have |
//! | `update` | a rolling update loses a step that both releases have |
//! | `final_reads`, `direct_calls` | the steps agree, and the reads or the mocks do not; `interleaving` excuses reads |

mod calls;
pub(super) mod contested;
pub(super) mod direct_calls;
mod doubled;
pub(super) mod final_reads;
mod interleaving;
mod overwritten;
mod stuck;
mod two_endings;
pub(super) mod update;

use std::collections::BTreeMap;

use dacapo_core::{
    personal::FORGOTTEN,
    workflow::{CallResult, StepKind},
};

use super::{
    pair::Pair,
    run::{Obstacle, RENEWALS_MIN, TracedStep},
};
use crate::plan::ending::UsualBehaviour;

/// The stems of types that hand a workflow to a person.
const HANDOVERS: [&str; 4] = ["escalat", "referred", "manual", "flagged"];

/// A difference that is a finding.
#[derive(Debug, Clone, Default)]
pub(super) struct Deviation {
    /// What differs, without ids. Deviations are counted, sought and accepted by this text.
    pub(super) what: String,
    /// The key or the request that shows it.
    pub(super) place: String,
    /// The lines that show the run beside its baseline.
    pub(super) lines: Vec<String>,
    /// The record numbers of the commits of its steps. The last is that of the handler run that differs.
    pub(super) records: Vec<u64>,
    pub(super) requests: Vec<u64>,
}

impl Deviation {
    /// Creates a deviation that is caused by the handler run which wrote `step`.
    fn at(step: &TracedStep, pair: &Pair<'_>, what: String) -> Self {
        let handling = match step.cause.map(|cause| &pair.run.steps[cause]) {
            Some(cause) => format!("handles {} on {}, and emits", cause.name(), cause.key),
            None => "publishes".to_owned(),
        };
        let difference = format!("{} {handling} {}", step.source, step.label());
        Self::new(pair, what, step.key.to_string(), &difference, Some(step.record))
    }

    fn new(pair: &Pair<'_>, what: String, place: String, difference: &str, record: Option<u64>) -> Self {
        let mut lines = pair.table();
        lines.push(format!("They part where {difference}"));
        let earlier = pair.own_steps().map(|step| step.record).filter(|it| record.is_none_or(|last| *it < last));
        let mut records: Vec<u64> = earlier.chain(record).collect();
        records.dedup();
        let mut requests: Vec<u64> = pair.own_steps().filter_map(|step| step.request).collect();
        requests.extend(pair.workflows.iter().flat_map(|it| &pair.run.workflows[*it].requests));
        Self { what, place, lines, records, requests }
    }
}

/// Judges one workflow.
pub(super) fn judge(pair: &Pair<'_>, usual: &UsualBehaviour) -> Result<Option<Deviation>, Obstacle> {
    if let Some(obstacle) = pair.obstacle {
        return never_rests(pair).map(Some).ok_or(obstacle);
    }
    if let Some(deviation) = calls::find(pair, usual) {
        return Ok(Some(deviation));
    }
    if is_case_handled(pair, usual) {
        return Ok(None);
    }
    Ok(stuck::find(pair)?
        .or_else(|| doubled::find(pair))
        .or_else(|| two_endings::find(pair, usual))
        .or_else(|| overwritten::find(pair))
        .or_else(|| lacks_field(pair, usual)))
}

/// Whether the run has an extra step of a type that no baseline has, which shows that the code handles this situation.
fn is_case_handled(pair: &Pair<'_>, usual: &UsualBehaviour) -> bool {
    // If a request succeeds that the baseline refuses, such as a late cancellation, that is the situation and not its remedy.
    let is_refused = |id: u64| pair.baseline.requests.get(&id).is_some_and(|it| !it.is_confirmed_write());
    let is_the_situation = |step: &TracedStep| step.cause.is_none() && step.request.is_some_and(is_refused);
    let only_gives_up = |step: &TracedStep| follows_deadline(pair, step) && !type_has_stem(step, &HANDOVERS);
    pair.extra().any(|step| !usual.has_type(step) && !is_the_situation(step) && !only_gives_up(step))
}

/// Whether steps of this type only prompt their own service to check its state, as `SyncWanted` does. No service folds them,
/// so only what follows from them matters.
fn is_signal(pair: &Pair<'_>, step: &TracedStep) -> bool {
    let (mut is_handled, mut has_states) = (false, false);
    for run in [pair.run, pair.baseline] {
        for alike in run.steps.iter().filter(|it| it.event_type == step.event_type) {
            let mut effects = alike.effects.iter().map(|it| &run.steps[*it]);
            is_handled |= effects.any(|it| it.source == alike.source && it.is_decision());
            for states in run.states.get(&alike.key).into_iter().flat_map(BTreeMap::values) {
                if overwritten::changes_state(states, alike) {
                    return false;
                }
                has_states = true;
            }
        }
    }
    step.is_decision() && is_handled && has_states
}

/// Whether a word of its type begins with one of these stems, as in `RefundEscalated` or `refund.escalated`.
fn type_has_stem(step: &TracedStep, stems: &[&str]) -> bool {
    has_stem(step.event_type.as_str(), stems)
}

fn has_stem(name: &str, stems: &[&str]) -> bool {
    let begins_word =
        |at: usize| name[at..].starts_with(char::is_uppercase) || !name[..at].ends_with(char::is_alphabetic);
    let lower = name.to_ascii_lowercase();
    stems.iter().any(|stem| lower.match_indices(stem).any(|(at, _)| begins_word(at)))
}

/// Whether the steps that only the run has, up to this one, begin with a timer or a tick.
fn follows_deadline(pair: &Pair<'_>, step: &TracedStep) -> bool {
    let mut cause = step.cause;
    while let Some(index) = cause {
        if pair.run.steps[index].kind == StepKind::Timer {
            return true;
        }
        if !pair.is_extra(index) {
            return false;
        }
        cause = pair.run.steps[index].cause;
    }
    // The first of these steps has no cause. Without a request, it comes from a tick.
    step.request.is_none()
}

/// Finds a timer that renews itself until the end of the run, although the same requests come to rest in the baseline.
fn never_rests(pair: &Pair<'_>) -> Option<Deviation> {
    let is_endless = pair.workflows.iter().all(|it| pair.run.workflows[*it].is_endless);
    let renewals = pair.own.keys().filter(|it| pair.is_extra(**it) && pair.run.steps[**it].kind == StepKind::Timer);
    let timer = &pair.run.steps[*renewals.clone().next()?];
    // A different path, such as that of a payment which only the baseline declines, may be meant to last.
    let diverges = pair.missing().next().is_some() && pair.extra().any(|it| !follows_deadline(pair, it));
    // A retry rightly goes on for as long as its call fails.
    let last_response = pair.own_steps().rfind(|it| matches!(it.kind, StepKind::Response(_)));
    let is_retry = last_response
        .is_some_and(|it| it.kind == StepKind::Response(CallResult::Failed) && it.position > timer.position);
    let renews_for_ever = is_endless && renewals.count() >= RENEWALS_MIN;
    if !renews_for_ever || !pair.baseline_rests || is_retry || diverges {
        return None;
    }
    let difference = format!("{} of {} falls due, and is set again", timer.name(), timer.source);
    Some(Deviation::new(pair, format!("{} never stops", timer.name()), timer.key.to_string(), &difference, None))
}

/// Finds an event that lacks a field which its type always has, and has no other field instead.
fn lacks_field(pair: &Pair<'_>, usual: &UsualBehaviour) -> Option<Deviation> {
    let diverges = pair.extra().chain(pair.missing()).next().is_some() || pair.common().any(|(a, b)| a.kind != b.kind);
    // An event may also lack a field because a person was forgotten.
    if diverges || pair.own_steps().any(|step| step.event.attributes.get(FORGOTTEN).is_some()) {
        return None;
    }
    for (own, expected) in pair.common().filter(|(own, _)| own.is_decision()) {
        let (fields, expected) = (own.fields(), expected.fields());
        if fields.is_subset(&expected)
            && let Some(field) = expected.difference(&fields).find(|field| usual.always_has_field(own, field))
        {
            return Some(Deviation::at(own, pair, format!("{} lacks its field {field}", own.name())));
        }
    }
    None
}
