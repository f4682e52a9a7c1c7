//! The guessed workflows of a log, counted by their variants. [`dacapo_core::workflow`] defines both, as for campaigns.
//!
//! Only workflows that *began* in one part of the log are counted, in their current state, so the cost does not grow with
//! the log. One counts as stuck only on evidence, such as a parked key. Declared workflows are counted by [`dacapo_check`].
//!
//! | module | its job |
//! |---|---|
//! | `part` | which events are read |
//! | `beyond` | the later events of workflows that continue after the part |
//! | `workflow` | one workflow, and what it waits for |
//! | `draft` | a suggested declaration that holds for the workflows |
//! | `campaigns` | which variants a simulation has reached |

mod beyond;
mod campaigns;
mod draft;
mod part;
mod workflow;

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use dacapo_backends::Standing;
use dacapo_core::{Event, EventType, digest::digest_of, store::StoreError};

use self::beyond::Beyond;
pub use self::campaigns::Campaigns;
pub(crate) use self::{
    campaigns::{Coverage, InCampaign},
    draft::Draft,
    part::{Part, Span},
    workflow::Workflow,
};
use crate::{
    log::Log,
    progress::{Obstacles, Progress, has_ended_elsewhere, unended_timers},
};

/// A variant is rare if at most one in this many workflows with the same beginning has it.
pub(crate) const RARE_ONE_IN: usize = 100;
/// For at most this many timers, the key is searched beyond the part for the timer's end. Any others count as waiting.
const TIMERS_CHECKED_MAX: usize = 200;

pub(crate) struct WorkflowCounts {
    pub(crate) part: Part,
    /// The events of the part, in order.
    pub(crate) events: Vec<Arc<Event>>,
    pub(crate) obstacles: Obstacles,
    /// Sorted with the commonest beginning first.
    pub(crate) beginnings: Vec<Beginning>,
    /// Workflows that are not counted, since they began before the part.
    pub(crate) begun_earlier: usize,
    /// The workflow that was asked for, wherever it is in the log.
    pub(crate) focus: Option<Workflow>,
}

/// The workflows that begin with the same step.
pub(crate) struct Beginning {
    pub(crate) name: String,
    pub(crate) total: usize,
    /// Sorted with the commonest variant first.
    pub(crate) rows: Vec<Row>,
}

/// The workflows that have the same variant and progress, and wait for the same type of event.
pub(crate) struct Row {
    /// Sorted with the oldest first. Never empty.
    pub(crate) workflows: Vec<Workflow>,
    pub(crate) progress: Progress,
}

impl WorkflowCounts {
    /// Counts the workflows of `span`. Also finds the workflow of the event `focus`.
    pub(crate) fn of(
        log: &mut Log,
        standing: &Standing,
        span: Span,
        focus: Option<&Arc<Event>>,
    ) -> Result<Self, StoreError> {
        let (mut part, mut events) = Part::read(log, span, standing.end)?;
        // `follow_all` may shorten `part`, which says what is counted. `read_part` keeps what was read.
        let read_part = part;
        let mut beyond = Beyond::default();
        if let Some(event) = focus {
            beyond.follow_one(log, event)?;
        }
        if read_part.last < read_part.log_end {
            beyond.follow_all(log, &mut part, &events, &Workflow::group(&events))?;
        }
        events.extend(beyond.events.into_values().filter(|event| !read_part.contains(event.position)));
        events.sort_by_key(|event| event.position);

        let obstacles = obstacles(log, standing, read_part, &events)?;
        let mut workflows = Workflow::group(&events);
        workflow::assign_obstacles(&mut workflows, &obstacles);
        // A workflow may have more events if one of its correlations was not read to its end.
        for workflow in workflows.iter_mut().filter(|workflow| !is_read_to_end(read_part, workflow.first())) {
            workflow.has_more = workflow.events.iter().any(|event| beyond.unread.contains(&event.correlation));
        }
        let is_focus = |event: &Arc<Event>| focus.is_some_and(|focus| focus.position == event.position);
        let focus = workflows.iter().find(|workflow| workflow.events.iter().any(is_focus)).cloned();

        // Only the workflows that began in the part are counted.
        events.retain(|event| part.contains(event.position));
        workflows.retain(|workflow| part.contains(workflow.first().position));
        let begun_earlier = workflows.extract_if(.., |workflow| workflow.is_partial).count();
        Ok(Self { part, events, obstacles, beginnings: group_by_beginning(workflows), begun_earlier, focus })
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = (&Beginning, &Row)> {
        self.beginnings.iter().flat_map(|beginning| beginning.rows.iter().map(move |row| (beginning, row)))
    }

    pub(crate) fn beginning_of(&self, workflow: &Workflow) -> Option<&Beginning> {
        self.beginnings.iter().find(|beginning| beginning.name == workflow.variant.begins)
    }
}

impl Beginning {
    /// The commonest variant that has ended well, or else the commonest.
    pub(crate) fn usual(&self) -> &Row {
        self.rows.iter().find(|row| row.progress == Progress::Completed).unwrap_or(&self.rows[0])
    }

    pub(crate) fn is_rare(&self, row: &Row) -> bool {
        row.workflows.len() * RARE_ONE_IN <= self.total
    }
}

impl Row {
    pub(crate) fn example(&self) -> &Workflow {
        &self.workflows[0]
    }

    /// Returns the row's id for URLs. It is the same in every part of a log.
    pub(crate) fn id(&self) -> String {
        let example = self.example();
        // Users keep these ids in links and exports, so what is hashed must not change, not even the constant.
        let identity = (&example.variant, self.progress.name(), awaited(example), false);
        format!("{:016x}", digest_of(0, &identity))
    }

    pub(crate) fn matches(&self, workflow: &Workflow) -> bool {
        let own = self.example();
        (&own.variant, self.progress, awaited(own)) == (&workflow.variant, workflow.progress(), awaited(workflow))
    }

    pub(crate) fn is_stuck(&self) -> bool {
        self.progress.has_failed()
    }

    /// The median and the longest time from the first step to the last.
    pub(crate) fn durations_us(&self) -> (u64, u64) {
        let mut all: Vec<u64> = self.workflows.iter().map(Workflow::duration_us).collect();
        all.sort_unstable();
        (all[all.len() / 2], all[all.len() - 1])
    }
}

/// Returns the type of the event that a workflow waits at, or that its timer will append.
pub(crate) fn awaited(workflow: &Workflow) -> Option<EventType> {
    let obstacle = workflow.obstacle.as_ref()?;
    Some(obstacle.timer().map_or_else(|| obstacle.event.event_type.clone(), |(event_type, _)| event_type))
}

/// Whether the part contains `event` and all later events of the log.
fn is_read_to_end(part: Part, event: &Event) -> bool {
    part.last == part.log_end && event.position >= part.first
}

/// Finds what the events wait for: services that have not handled them, and timers that have not ended.
fn obstacles(log: &mut Log, standing: &Standing, read: Part, events: &[Arc<Event>]) -> Result<Obstacles, StoreError> {
    let mut obstacles = Obstacles::of_services(log.store(), standing, events)?;
    let mut checked = 0;
    for request in unended_timers(events) {
        if !is_read_to_end(read, request) && checked < TIMERS_CHECKED_MAX {
            checked += 1;
            if has_ended_elsewhere(log.store(), request)? {
                continue;
            }
        }
        obstacles.add_timer(request);
    }
    Ok(obstacles)
}

fn group_by_beginning(workflows: Vec<Workflow>) -> Vec<Beginning> {
    let mut alike: BTreeMap<_, Vec<Workflow>> = BTreeMap::new();
    for workflow in workflows {
        alike.entry((workflow.variant.clone(), workflow.progress(), awaited(&workflow))).or_default().push(workflow);
    }
    let mut by_name: BTreeMap<String, Vec<Row>> = BTreeMap::new();
    for ((variant, progress, _), workflows) in alike {
        by_name.entry(variant.begins).or_default().push(Row { workflows, progress });
    }
    let mut beginnings = Vec::new();
    for (name, mut rows) in by_name {
        rows.sort_by_key(|row| Reverse(row.workflows.len()));
        beginnings.push(Beginning { name, total: rows.iter().map(|row| row.workflows.len()).sum(), rows });
    }
    beginnings.sort_by_key(|beginning| Reverse(beginning.total));
    beginnings
}
