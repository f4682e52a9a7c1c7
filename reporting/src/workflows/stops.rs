//! Finds workflows that stopped where nearly all others went on.
//!
//! * A workflow has stopped only if nothing of it waits.
//! * Another one *went on* if it has all the same steps, reached without its further ones. So an early cancellation is
//!   not a late one that stopped.
//! * If a request brings the next step, it may still come. The workflow has stopped once it has rested for twice the
//!   longest such pause of the others, as of the log's last event.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{Event, Source, WallTime, workflow::Variant};
use serde::Serialize;

use super::{Row, Workflow};
use crate::progress::Progress;

/// For each one that stopped, at least so many went on.
const OTHERS_MIN: usize = 9;
/// The commonest variants, with which the others are compared.
const COMPARED_MAX: usize = 24;
/// Steps of an example that are compared.
const STEPS_MAX: usize = 200;

/// Where workflows have stopped.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Stop {
    /// The step from which the others went on.
    pub(crate) at: String,
    /// Their commonest next step.
    pub(crate) expected: String,
    pub(crate) expected_from: Source,
    /// That step has no cause.
    pub(crate) awaits_request: bool,
    pub(crate) went_on: usize,
    #[serde(skip)]
    patience_us: u64,
}

impl Stop {
    /// The event at which a workflow has stopped.
    pub(crate) fn event_in<'w>(&self, workflow: &'w Workflow) -> Option<&'w Arc<Event>> {
        workflow.steps.iter().rposition(|step| step.name == self.at).map(|index| &workflow.events[index])
    }

    pub(super) fn concerns(&self, workflow: &Workflow, now: WallTime) -> bool {
        !self.awaits_request || now.0.saturating_sub(workflow.last().time.0) >= self.patience_us
    }

    pub(super) fn is_rare(&self, stopped: usize) -> bool {
        stopped > 0 && stopped * OTHERS_MIN <= self.went_on
    }
}

/// The workflows of one beginning, to compare with.
pub(super) struct Peers<'a> {
    rows: &'a [Row],
    /// The longest pause before each step that has no cause.
    pauses_us: BTreeMap<&'a str, u64>,
}

impl<'a> Peers<'a> {
    /// The commonest row must be first.
    pub(super) fn of(rows: &'a [Row]) -> Self {
        let rows = &rows[..rows.len().min(COMPARED_MAX)];
        let mut pauses_us = BTreeMap::new();
        for workflow in rows.iter().flat_map(|row| &row.workflows) {
            for (pair, step) in workflow.events.windows(2).zip(&workflow.steps[1..]) {
                if step.cause.is_none() {
                    let longest = pauses_us.entry(step.name.as_str()).or_default();
                    *longest = pair[1].time.0.saturating_sub(pair[0].time.0).max(*longest);
                }
            }
        }
        Self { rows, pauses_us }
    }

    /// Where others went on from this workflow's steps, however few.
    pub(super) fn stop_of(&self, workflow: &Workflow) -> Option<Stop> {
        if workflow.progress() != Progress::Completed {
            return None;
        }
        let mut stop: Option<Stop> = None;
        for row in self.rows {
            let steps = &row.example().steps;
            let Some(next) = first_further_step(&workflow.variant, row.example()) else { continue };
            let stop = stop.get_or_insert_with(|| Stop {
                at: steps[steps[next].cause.unwrap_or(next.saturating_sub(1))].name.clone(),
                expected: steps[next].name.clone(),
                expected_from: row.example().events[next].source.clone(),
                awaits_request: steps[next].cause.is_none(),
                went_on: 0,
                patience_us: self.pauses_us.get(steps[next].name.as_str()).map_or(0, |pause| pause.saturating_mul(2)),
            });
            stop.went_on += row.workflows.len();
        }
        stop
    }
}

/// Moves the workflows that have stopped into rows of their own.
pub(super) fn separate(rows: &mut Vec<Row>, now: WallTime) {
    let peers = Peers::of(rows);
    let stops: Vec<_> = rows.iter().map(|row| peers.stop_of(row.example())).collect();
    for (index, stop) in stops.into_iter().enumerate() {
        let Some(stop) = stop else { continue };
        let all = &mut rows[index].workflows;
        if stop.is_rare(all.iter().filter(|workflow| stop.concerns(workflow, now)).count()) {
            let workflows = all.extract_if(.., |workflow| stop.concerns(workflow, now)).collect();
            rows.push(Row { workflows, progress: Progress::Completed, stop: Some(stop) });
        }
    }
    rows.retain(|row| !row.workflows.is_empty());
}

/// The index of the step with which `other` went on from a variant.
fn first_further_step(variant: &Variant, other: &Workflow) -> Option<usize> {
    if !variant.steps.is_subset(&other.variant.steps) {
        return None;
    }
    let has = |index: usize| variant.steps.contains(&other.steps[index].name);
    let mut indices = 0..other.steps.len().min(STEPS_MAX);
    let further = indices.find(|index| !has(*index))?;
    let are_independent = indices.all(|index| !has(index) || other.steps[index].cause.is_some_and(has));
    are_independent.then_some(further)
}
