//! Which differences from a baseline are findings.
//!
//! A workflow may take another way than its baseline, as when an order is declined. It is right, too, if a handler writes a type
//! that no baseline has, such as a refund: the code knows the case. What a deadline leads to shows only that the code knows of
//! the deadline, and not of what comes too late, unless it hands the workflow to a person. Only its name can tell that.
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
    /// What differs, without ids. It is counted, sought and accepted by this.
    pub(super) what: String,
    /// The key or the request that shows it.
    pub(super) place: String,
    /// The run beside its baseline.
    pub(super) lines: Vec<String>,
    /// The commits of its steps, and last that of the handling that differs.
    pub(super) records: Vec<u64>,
    pub(super) requests: Vec<u64>,
}

impl Deviation {
    /// One that the handling which wrote this step has brought about.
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
    if knows_the_case(pair, usual) {
        return Ok(None);
    }
    Ok(stuck::find(pair)?
        .or_else(|| doubled::find(pair))
        .or_else(|| two_endings::find(pair, usual))
        .or_else(|| overwritten::find(pair))
        .or_else(|| lacks_field(pair, usual)))
}

fn knows_the_case(pair: &Pair<'_>, usual: &UsualBehaviour) -> bool {
    // That a request succeeds which the baseline refuses, such as a late cancellation, is the case and not its remedy.
    let is_refused = |id: u64| pair.baseline.requests.get(&id).is_some_and(|it| !it.is_confirmed_write());
    let is_the_case = |step: &TracedStep| step.cause.is_none() && step.request.is_some_and(is_refused);
    let only_gives_up = |step: &TracedStep| follows_deadline(pair, step) && !is_named(step, &HANDOVERS);
    pair.extra().any(|step| !usual.has_type(step) && !is_the_case(step) && !only_gives_up(step))
}

/// Whether steps of this type only tell their own service to look at its state, as `SyncWanted` does. No service folds them, so
/// only what follows from them matters.
fn is_signal(pair: &Pair<'_>, step: &TracedStep) -> bool {
    let (mut is_handled, mut has_states) = (false, false);
    for run in [pair.run, pair.baseline] {
        for alike in run.steps.iter().filter(|it| it.event_type == step.event_type) {
            let mut effects = alike.effects.iter().map(|it| &run.steps[*it]);
            is_handled |= effects.any(|it| it.source == alike.source && it.is_decision());
            for states in run.states.get(&alike.key).into_iter().flat_map(BTreeMap::values) {
                if overwritten::changes(states, alike) {
                    return false;
                }
                has_states = true;
            }
        }
    }
    step.is_decision() && is_handled && has_states
}

/// Whether a word of its type begins with one of these stems, as in `RefundEscalated` or `refund.escalated`.
fn is_named(step: &TracedStep, stems: &[&str]) -> bool {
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
    step.request.is_none()
}

/// A timer has renewed itself to the end of the run, whereas the same requests come to rest in the baseline.
fn never_rests(pair: &Pair<'_>) -> Option<Deviation> {
    let is_endless = pair.workflows.iter().all(|it| pair.run.workflows[*it].is_endless);
    let renewals = pair.own.keys().filter(|it| pair.is_extra(**it) && pair.run.steps[**it].kind == StepKind::Timer);
    let timer = &pair.run.steps[*renewals.clone().next()?];
    // Another way, such as that of a payment which only the baseline declines, may be meant to last.
    let has_other_way = pair.missing().next().is_some() && pair.extra().any(|it| !follows_deadline(pair, it));
    // A retry rightly goes on for as long as its call fails.
    let last_response = pair.own_steps().rfind(|it| matches!(it.kind, StepKind::Response(_)));
    let is_retry = last_response
        .is_some_and(|it| it.kind == StepKind::Response(CallResult::Failed) && it.position > timer.position);
    if is_retry || !is_endless || !pair.baseline_rests || renewals.count() < RENEWALS_MIN || has_other_way {
        return None;
    }
    let difference = format!("{} of {} falls due, and is set again", timer.name(), timer.source);
    Some(Deviation::new(pair, format!("{} never stops", timer.name()), timer.key.to_string(), &difference, None))
}

/// An event lacks a field that its type always has, and has no other in its place.
fn lacks_field(pair: &Pair<'_>, usual: &UsualBehaviour) -> Option<Deviation> {
    let has_other_way =
        pair.extra().chain(pair.missing()).next().is_some() || pair.common().any(|(a, b)| a.kind != b.kind);
    if has_other_way || pair.own_steps().any(|step| step.event.attributes.get(FORGOTTEN).is_some()) {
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
