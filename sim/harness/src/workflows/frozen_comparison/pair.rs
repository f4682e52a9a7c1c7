//! Pairs a workflow of a run with the workflow of the same requests in a baseline, and matches their steps.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    readable::readable,
    workflow::{Partition, StepKind},
};

use super::run::{NO_BASELINE, Obstacle, Run, TracedStep};

/// A table shows at most this many rows above the first difference, and at most `ROWS_MAX` rows in all.
const ROWS_BEFORE_MAX: usize = 8;
const ROWS_MAX: usize = 14;

pub(super) struct Pair<'a> {
    pub(super) run: &'a Run,
    pub(super) baseline: &'a Run,
    /// The workflows of the run. There are several if the baseline shows that they belong together.
    pub(super) workflows: Vec<usize>,
    pub(super) obstacle: Option<Obstacle>,
    /// Whether the baseline's workflows have all ended without an obstacle.
    pub(super) baseline_rests: bool,
    /// Each step of the run, with its match in the baseline.
    pub(super) own: BTreeMap<usize, Option<usize>>,
    /// Each step of the baseline, with its match in the run.
    pub(super) expected: BTreeMap<usize, Option<usize>>,
}

impl<'a> Pair<'a> {
    /// Returns the pairs that contain one of the `wanted` workflows of the run. Workflows that share a request are in one pair.
    pub(super) fn all(run: &'a Run, baseline: &'a Run, wanted: &BTreeSet<usize>) -> Vec<Self> {
        // The workflows are numbered through: first those of the run, then those of the baseline.
        let both = || run.workflows.iter().chain(&baseline.workflows).enumerate();
        let mut sets = Partition::new(both().count());
        let mut first_of_request = BTreeMap::new();
        for (index, workflow) in both() {
            for request in &workflow.requests {
                sets.join(index, *first_of_request.entry(request).or_insert(index));
            }
        }
        let mut pairs = BTreeMap::new();
        for index in wanted {
            let (workflows, obstacle, own, expected) = Default::default();
            pairs.insert(
                sets.find(*index),
                Self { run, baseline, workflows, obstacle, baseline_rests: true, own, expected },
            );
        }
        for (index, workflow) in both() {
            let Some(pair) = pairs.get_mut(&sets.find(index)) else { continue };
            let steps = workflow.steps.iter().map(|step| (*step, None));
            if index < run.workflows.len() {
                pair.workflows.push(index);
                pair.own.extend(steps);
                pair.obstacle = pair.obstacle.or(workflow.obstacle);
            } else {
                pair.expected.extend(steps);
                pair.baseline_rests &= workflow.obstacle.is_none();
                let baseline_obstacle = workflow.obstacle.map(|_| NO_BASELINE);
                pair.obstacle = pair.obstacle.or(baseline_obstacle);
            }
        }
        pairs.into_values().map(Self::match_steps).collect()
    }

    /// Pairs the steps of the given requests.
    pub(super) fn for_requests(run: &'a Run, baseline: &'a Run, requests: &[u64]) -> Self {
        let steps = |run: &Run| {
            requests.iter().filter_map(|it| run.by_request.get(it)).flatten().map(|it| (*it, None)).collect()
        };
        Self {
            run,
            baseline,
            workflows: Vec::new(),
            obstacle: None,
            baseline_rests: true,
            own: steps(run),
            expected: steps(baseline),
        }
        .match_steps()
    }

    pub(super) fn own_steps(&self) -> impl DoubleEndedIterator<Item = &'a TracedStep> {
        self.own.keys().map(|step| &self.run.steps[*step])
    }

    pub(super) fn expected_steps(&self) -> impl Iterator<Item = &'a TracedStep> {
        self.expected.keys().map(|step| &self.baseline.steps[*step])
    }

    /// Returns each matched step as (step of the run, step of the baseline).
    pub(super) fn common(&self) -> impl DoubleEndedIterator<Item = (&'a TracedStep, &'a TracedStep)> {
        self.own.iter().filter_map(|(own, other)| Some((&self.run.steps[*own], &self.baseline.steps[(*other)?])))
    }

    /// The decisions that only the run has.
    pub(super) fn extra(&self) -> impl Iterator<Item = &'a TracedStep> {
        unmatched(self.run, &self.own).filter(|step| step.is_decision())
    }

    /// The steps that only the baseline has, except for timers and responses that led to nothing.
    pub(super) fn missing(&self) -> impl Iterator<Item = &'a TracedStep> {
        unmatched(self.baseline, &self.expected).filter(|step| step.is_decision() || !step.effects.is_empty())
    }

    pub(super) fn is_extra(&self, step: usize) -> bool {
        self.own.get(&step) == Some(&None)
    }

    /// Formats the run and the baseline side by side, each in log order. `+` and `-` mark steps that only one of them has.
    pub(super) fn table(&self) -> Vec<String> {
        let (left, right) = (column(self.run, &self.own, '+'), column(self.baseline, &self.expected, '-'));
        let equal_rows = self.own.values().zip(self.expected.keys()).take_while(|(own, other)| **own == Some(**other));
        let first = equal_rows.count().saturating_sub(ROWS_BEFORE_MAX);
        let rows = left.len().max(right.len());
        let mut cells = vec![("  this run", "  its baseline")];
        cells.extend((first > 0).then_some(("  …", "  …")));
        for row in (first..rows).take(ROWS_MAX) {
            cells.push((left.get(row).map_or("", String::as_str), right.get(row).map_or("", String::as_str)));
        }
        cells.extend((rows > first + ROWS_MAX).then_some(("  …", "  …")));
        let width = cells.iter().map(|(left, _)| left.chars().count()).max().unwrap_or_default();
        cells.iter().map(|(left, right)| format!("{left:width$}   {right}").trim_end().to_owned()).collect()
    }

    /// Matches steps of equal type: first by request and key, then by request, then by key, and finally by type alone.
    fn match_steps(mut self) -> Self {
        for (by_request, by_key) in [(true, true), (true, false), (false, true), (false, false)] {
            let match_key = |step: &'a TracedStep| {
                let route = step.call.as_ref().map(|call| &call.route);
                (&step.event_type, route, by_request.then_some(step.request), by_key.then_some(&step.key))
            };
            let mut candidates: BTreeMap<_, BTreeSet<usize>> = BTreeMap::new();
            for (own, _) in self.own.iter().filter(|(_, other)| other.is_none()) {
                candidates.entry(match_key(&self.run.steps[*own])).or_default().insert(*own);
            }
            for (index, own) in self.expected.iter_mut().filter(|(_, own)| own.is_none()) {
                let step = &self.baseline.steps[*index];
                let Some(alike) = candidates.get_mut(&match_key(step)) else { continue };
                // If a call was retried, its last response counts.
                let is_retried = |candidate: &usize| {
                    let kind = self.run.steps[*candidate].kind;
                    matches!(kind, StepKind::Response(_)) && kind != step.kind
                };
                *own = if alike.first().is_some_and(is_retried) { alike.pop_last() } else { alike.pop_first() };
                if let Some(matched) = *own {
                    self.own.insert(matched, Some(*index));
                }
            }
        }
        self
    }
}

fn unmatched<'a>(run: &'a Run, steps: &BTreeMap<usize, Option<usize>>) -> impl Iterator<Item = &'a TracedStep> {
    steps.iter().filter(|(_, other)| other.is_none()).map(|(step, _)| &run.steps[*step])
}

fn column(run: &Run, steps: &BTreeMap<usize, Option<usize>>, sign: char) -> Vec<String> {
    let mut cells = Vec::new();
    for (step, other) in steps {
        let (step, sign) = (&run.steps[*step], if other.is_some() { ' ' } else { sign });
        cells.push(readable(&format!("{sign} {} on {}", step.label(), step.key)).into_owned());
    }
    cells
}
