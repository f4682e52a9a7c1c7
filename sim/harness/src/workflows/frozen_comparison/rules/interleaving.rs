//! Detects where faults changed how the steps of different requests interleave on a key, or the time between requests.
//!
//! No baseline can repeat that, and correct values depend on it: the latest entry of a feed, a running balance, an hourly fee.

use std::collections::BTreeSet;

use dacapo_core::{Key, workflow::StepKind};

use crate::workflows::frozen_comparison::run::{Run, TracedStep};

/// If the gap between two requests differs from the baseline's by more than this, time has jumped between them.
const DRIFT_MAX_US: u64 = 60_000_000;

/// How the steps of some requests are ordered among other steps, compared with a baseline.
#[derive(Default)]
pub(super) struct Interleaving<'a> {
    /// Whether a step has swapped positions with another on its key.
    pub(super) has_swap: bool,
    /// Whether time has jumped between two requests; see `DRIFT_MAX_US`.
    pub(super) has_jump: bool,
    /// The keys with a swap between steps that may come in any order.
    raced: BTreeSet<&'a Key>,
    has_other_amounts: bool,
}

impl<'a> Interleaving<'a> {
    pub(super) fn of(run: &'a Run, baseline: &Run, requests: &BTreeSet<Option<u64>>) -> Self {
        let (mut found, mut first_drift_us) = (Self::default(), None);
        let matches: Vec<Option<&TracedStep>> = run.steps.iter().map(|step| find_match(run, baseline, step)).collect();
        for (step, expected) in run.steps.iter().zip(&matches).filter(|(step, _)| requests.contains(&step.request)) {
            let Some(expected) = expected else { continue };
            found.has_other_amounts |= step.values() != expected.values();
            if step.kind == StepKind::Published {
                let drift_us = step.event.time.0.abs_diff(expected.event.time.0);
                let first_us = *first_drift_us.get_or_insert(drift_us);
                found.has_jump |= drift_us.abs_diff(first_us) > DRIFT_MAX_US;
            }
            for index in &run.by_key[&step.key] {
                let other = &run.steps[*index];
                let is_before_in_run = other.position < step.position;
                let is_before_in_baseline = matches[*index].is_some_and(|it| it.position < expected.position);
                if step.is_decision() && other.is_decision() && is_before_in_run != is_before_in_baseline {
                    found.has_swap = true;
                    if may_race(run, step, other) {
                        found.raced.insert(&step.key);
                    }
                }
            }
        }
        found
    }

    /// Whether a race that either side may win has left other amounts or another state.
    pub(super) fn has_mattered(&self, run: &Run, baseline: &Run) -> bool {
        self.raced.iter().any(|key| self.has_other_amounts || has_other_final_state(run, baseline, key))
    }
}

/// Matches the nth step of a request, type and key in the run with the nth in the baseline.
fn find_match<'a>(run: &Run, baseline: &'a Run, step: &TracedStep) -> Option<&'a TracedStep> {
    let is_alike = |it: &&TracedStep| it.request == step.request && it.event_type == step.event_type;
    let earlier = run.on_key(&step.key).filter(is_alike).take_while(|it| it.position < step.position).count();
    baseline.on_key(&step.key).filter(is_alike).nth(earlier)
}

/// Whether two steps may come in any order. They may not if their requests begin on one key or belong to one workflow,
/// unless one step is published and the other follows from a timer: no request waits for a timer.
fn may_race(run: &Run, one: &TracedStep, other: &TracedStep) -> bool {
    let meets_timer = |published: &TracedStep, timed: &TracedStep| {
        published.kind == StepKind::Published && run.cause_chain(timed).any(|it| it.kind == StepKind::Timer)
    };
    let first_keys = |step: &TracedStep| -> BTreeSet<&Key> {
        let first_commit = run.steps[step.root..].iter().take_while(|it| it.record == run.steps[step.root].record);
        first_commit.map(|it| &it.key).collect()
    };
    let are_related = !first_keys(one).is_disjoint(&first_keys(other))
        || run.workflows.iter().any(|it| it.steps.contains(&one.root) && it.steps.contains(&other.root));
    !are_related || meets_timer(one, other) || meets_timer(other, one)
}

fn has_other_final_state(run: &Run, baseline: &Run, key: &Key) -> bool {
    let (Some(own), Some(expected)) = (run.states.get(key), baseline.states.get(key)) else { return false };
    own.iter().any(|(service, states)| {
        expected.get(service).is_some_and(|other| other.values().next_back() != states.values().next_back())
    })
}
