//! Groups events into guessed workflows, and finds what each workflow waits for.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    CorrelationId, Event, Key, WallTime,
    bookkeeping::is_bookkeeping,
    unordered::Unordered,
    workflow::{Steps, Variant},
};

use crate::progress::{Obstacle, Obstacles, Progress, called};

#[derive(Debug, Clone)]
pub(crate) struct Workflow {
    /// Its events without bookkeeping, in order; at least one.
    pub(crate) events: Vec<Arc<Event>>,
    /// One for each event.
    pub(crate) steps: Vec<Step>,
    /// The key that it is about.
    pub(crate) key: Key,
    pub(crate) variant: Variant,
    pub(crate) obstacle: Option<Obstacle>,
    /// Whether the workflow's beginning was not read.
    pub(crate) is_partial: bool,
    /// Whether the workflow's end was not read.
    pub(crate) has_more: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct Step {
    /// Its name in the variant.
    pub(crate) name: String,
    /// The index of its cause in the workflow.
    pub(crate) cause: Option<usize>,
}

impl Workflow {
    /// Groups `events`, which are in log order, into workflows, sorted by their first events.
    pub(super) fn group(events: &[Arc<Event>]) -> Vec<Self> {
        // `push` accepts only the events that are steps, so `step_events` has the same indices as `all.all()`.
        let mut all = Steps::default();
        let step_events: Vec<_> = events.iter().filter(|event| all.push(event).is_some()).collect();
        let mut workflows = Vec::new();
        for found in all.workflows() {
            let (mut events, mut steps) = (Vec::new(), Vec::new());
            for &index in &found.steps {
                let step = &all.all()[index];
                // The index among all steps becomes an index within this workflow.
                let cause = step.cause.and_then(|cause| found.steps.binary_search(&cause).ok());
                steps.push(Step { name: step.name(), cause });
                events.push(Arc::clone(step_events[index]));
            }
            let key = all.key_of(&found).clone();
            let variant = all.variant(&found);
            let is_partial = found.is_partial;
            workflows.push(Self { events, steps, key, variant, obstacle: None, is_partial, has_more: false });
        }
        workflows
    }

    pub(crate) fn first(&self) -> &Event {
        &self.events[0]
    }

    pub(crate) fn last(&self) -> &Event {
        &self.events[self.events.len() - 1]
    }

    pub(crate) fn duration_us(&self) -> u64 {
        self.offset_us(self.last())
    }

    /// How long after its first event this one happened.
    pub(crate) fn offset_us(&self, event: &Event) -> u64 {
        event.happened().0.saturating_sub(self.first().happened().0)
    }

    /// Returns the time since which the workflow has been in its current state.
    pub(crate) fn since(&self) -> WallTime {
        self.obstacle.as_ref().map_or(self.last().happened(), |obstacle| obstacle.event.time)
    }

    pub(crate) fn progress(&self) -> Progress {
        match &self.obstacle {
            Some(obstacle) => obstacle.progress,
            None if self.has_more || self.variant.waits => Progress::Unknown,
            None => Progress::Completed,
        }
    }

    /// Returns the names of the steps, each once, in order of first occurrence.
    pub(crate) fn step_names(&self) -> Vec<&str> {
        let mut first_index = BTreeMap::new();
        for (index, step) in self.steps.iter().enumerate() {
            first_index.entry(step.name.as_str()).or_insert(index);
        }
        let mut names: Vec<&str> = first_index.keys().copied().collect();
        names.sort_by_key(|name| first_index[name]);
        names
    }

    /// Returns the step names, each with whether it is repeated. A call is listed once for each type of response: all calls
    /// to one external service have the same name, so a charge and its refund would otherwise look like a repeated charge.
    pub(crate) fn path(&self) -> Vec<(&str, bool)> {
        // For each step that is a call, the name of its response.
        let mut responses = vec![None; self.steps.len()];
        for step in &self.steps {
            if let Some(call) = step.cause.filter(|cause| called(&self.steps[*cause].name).is_some()) {
                responses[call] = Some(&step.name);
            }
        }
        let (mut path, mut seen) = (Vec::new(), BTreeSet::new());
        for (step, response) in self.steps.iter().zip(responses) {
            if seen.insert((&step.name, response)) {
                // A call counts as repeated if its response is.
                let counted = if called(&step.name).is_some() { response } else { Some(&step.name) };
                path.push((step.name.as_str(), counted.is_some_and(|name| self.variant.repeated.contains(name))));
            }
        }
        path
    }
}

/// Gives each workflow its worst obstacle. A timer or a skip is not a step, so it is given to the only workflow of its key,
/// or else to the workflow of its correlation.
pub(super) fn assign_obstacles(workflows: &mut [Workflow], obstacles: &Obstacles) {
    for workflow in workflows.iter_mut() {
        workflow.obstacle = obstacles.worst_of(&workflow.events).cloned();
    }
    let others: Vec<_> = obstacles.all().filter(|obstacle| is_bookkeeping(&obstacle.event.event_type)).collect();
    if others.is_empty() {
        return;
    }
    // The index of each key's only workflow, or `None` if several share the key.
    let mut by_key: Unordered<Key, Option<usize>> = Unordered::default();
    let mut by_correlation: Unordered<CorrelationId, usize> = Unordered::default();
    for (index, workflow) in workflows.iter().enumerate() {
        for event in &workflow.events {
            by_key.entry(event.key.clone()).or_insert(Some(index)).take_if(|owner| *owner != index);
            by_correlation.entry(event.correlation.clone()).or_insert(index);
        }
    }
    for obstacle in others {
        let owner = by_key.get(&obstacle.event.key).and_then(Option::as_ref);
        // `Progress` is ordered from the best to the worst.
        if let Some(&index) = owner.or_else(|| by_correlation.get(&obstacle.event.correlation))
            && workflows[index].progress() < obstacle.progress
        {
            workflows[index].obstacle = Some(obstacle.clone());
        }
    }
}
