//! How far a correlation or a workflow has come, and what it waits for.
//!
//! * An event is *open* while a service has not ended it, or while the timer that it has set waits.
//! * A call waits as long as its request is open.
//! * Several events have the worst [`Progress`] of any of them, since the first event that has it.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_backends::Standing;
use dacapo_core::{
    Event, EventType, Key, Position, ServiceName, WallTime,
    bookkeeping::{CALL_REQUESTED, SKIPS, is_bookkeeping},
    store::{LaneRecord, Query, StoreError, Taken},
    timer::{self, Change, SetTimer, TimerId},
};

use crate::{log::Log, outcomes::State};

/// Timers whose keys are read for one correlation. Further ones count as waiting.
const TIMERS_CHECKED_MAX: usize = 8;

/// The states of an event, from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Progress {
    Completed,
    /// All that was read is completed, and there is more.
    Unknown,
    Timer,
    Call,
    Pending,
    Skipped,
    TimerFailed,
    Failing,
    Parked,
}

impl Progress {
    pub(crate) fn is_open(self) -> bool {
        matches!(self, Self::Timer | Self::Call | Self::Pending | Self::Failing | Self::Parked)
    }

    pub(crate) fn has_failed(self) -> bool {
        self >= Self::Skipped
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Completed => "completed",
            Self::Unknown => "open it to see",
            Self::Timer => "waits for a timer",
            Self::Call => "waits for a call",
            Self::Pending => "pending",
            Self::Skipped => "skipped",
            Self::TimerFailed => "timer failed",
            Self::Failing => "failing",
            Self::Parked => "parked",
        }
    }
}

/// An event that is open or has failed.
#[derive(Debug, Clone)]
pub(crate) struct Obstacle {
    pub(crate) progress: Progress,
    pub(crate) event: Arc<Event>,
    /// The service that has not ended the event.
    pub(crate) service: Option<ServiceName>,
}

impl Obstacle {
    /// The type that a waiting timer will append, and when.
    pub(crate) fn timer(&self) -> Option<(EventType, WallTime)> {
        let set = SetTimer::read(&self.event.event_type, &self.event.data)?;
        let due = set.due(self.event.time);
        Some((set.event_type, due))
    }
}

/// The obstacles among some events, by position.
#[derive(Debug, Default)]
pub(crate) struct Obstacles(BTreeMap<Position, Obstacle>);

impl Obstacles {
    /// Finds all obstacles among events that are in order.
    pub(crate) fn among(log: &mut Log, standing: &Standing, events: &[Arc<Event>]) -> Result<Self, StoreError> {
        let mut obstacles = Self::of_services(log, standing, events)?;
        for (number, request) in unended_timers(events).into_iter().enumerate() {
            if number >= TIMERS_CHECKED_MAX || !has_ended_elsewhere(log, request)? {
                obstacles.add_timer(request);
            }
        }
        Ok(obstacles)
    }

    /// Finds the obstacles but for waiting timers.
    pub(crate) fn of_services(log: &mut Log, standing: &Standing, events: &[Arc<Event>]) -> Result<Self, StoreError> {
        let mut obstacles = Self::default();
        let mut doubtful = Vec::new();
        for event in events {
            match event.event_type.as_str() {
                timer::FAILED => obstacles.add(Progress::TimerFailed, event, None),
                name if SKIPS.contains(&name) => obstacles.add(Progress::Skipped, event, None),
                _ => {}
            }
            if may_be_open(standing, event) {
                doubtful.push(Arc::clone(event));
            }
        }
        if doubtful.is_empty() {
            return Ok(obstacles);
        }
        let outcomes = log.outcomes(&doubtful, standing)?;
        for event in &doubtful {
            for handling in outcomes.of(event.position) {
                let lane = lane_behind(standing, &handling.service, &event.key);
                let is_retried = lane.is_some_and(|lane| is_failing(lane) && lane.next_version == event.version);
                let progress = match handling.state {
                    State::Completed { .. } | State::Skipped { .. } => continue,
                    State::Parked { .. } => Progress::Parked,
                    State::Pending { .. } if is_retried => Progress::Failing,
                    State::Pending { .. } if called(event.event_type.as_str()).is_some() => Progress::Call,
                    State::Pending { .. } | State::Behind { .. } => Progress::Pending,
                };
                obstacles.add(progress, event, Some(&handling.service));
            }
        }
        Ok(obstacles)
    }

    pub(crate) fn add_timer(&mut self, request: &Arc<Event>) {
        self.add(Progress::Timer, request, None);
    }

    pub(crate) fn at(&self, event: &Event) -> Option<&Obstacle> {
        self.0.get(&event.position)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Obstacle> {
        self.0.values()
    }

    pub(crate) fn worst_of(&self, events: &[Arc<Event>]) -> Option<&Obstacle> {
        events.iter().rev().filter_map(|event| self.at(event)).max_by_key(|obstacle| obstacle.progress)
    }

    fn add(&mut self, progress: Progress, event: &Arc<Event>, service: Option<&ServiceName>) {
        if self.at(event).is_none_or(|known| known.progress < progress) {
            self.0.insert(event.position, Obstacle { progress, event: Arc::clone(event), service: service.cloned() });
        }
    }
}

/// The requests of the timers that none of these events ends, the newest first.
pub(crate) fn unended_timers(events: &[Arc<Event>]) -> Vec<&Arc<Event>> {
    let mut waiting: BTreeMap<TimerId, &Arc<Event>> = BTreeMap::new();
    for event in events {
        let Some(change) = Change::of(event) else { continue };
        if change.due.is_some() {
            waiting.insert(change.timer, event);
        } else {
            waiting.remove(&change.timer);
        }
    }
    let mut requests: Vec<_> = waiting.into_values().collect();
    requests.sort_by_key(|request| std::cmp::Reverse(request.position));
    requests
}

/// Whether a later event of its key ends a timer. Any correlation can cancel or replace it.
pub(crate) fn has_ended_elsewhere(log: &mut Log, request: &Event) -> Result<bool, StoreError> {
    let (Some(own), Some(set)) = (Change::of(request), SetTimer::read(&request.event_type, &request.data)) else {
        return Ok(true);
    };
    let mut types = [timer::SET, timer::CANCELLED, timer::FAILED].map(EventType::of).to_vec();
    types.push(set.event_type);
    let query = Query { key: Some(request.key.clone()), types, cursor: Some(request.position), ..Query::default() };
    let later = log.ask(&query)?.events;
    Ok(later.iter().any(|event| Change::of(event).is_some_and(|change| change.timer == own.timer)))
}

/// The first event that is no bookkeeping, or else the first. There must be one.
pub(crate) fn beginning(events: &[Arc<Event>]) -> &Arc<Event> {
    events.iter().find(|event| !is_bookkeeping(&event.event_type)).unwrap_or(&events[0])
}

/// The events that tell the end: the last one of the beginning's key, and the last of all if that came of a later step.
pub(crate) fn ending(events: &[Arc<Event>]) -> Vec<&Arc<Event>> {
    let first = beginning(events);
    let mut newest_first = events.iter().rev().filter(|event| !is_bookkeeping(&event.event_type));
    let last = newest_first.clone().next().unwrap_or(first);
    let on_key = newest_first.find(|event| event.key == first.key).unwrap_or(first);
    let mut ending = Vec::new();
    if on_key.position != first.position {
        ending.push(on_key);
    }
    if (&last.causation, last.time) != (&on_key.causation, on_key.time) {
        ending.push(last);
    }
    ending
}

/// The external service that events of this type call.
pub(crate) fn called(event_type: &str) -> Option<&str> {
    let names = event_type.strip_prefix(CALL_REQUESTED)?;
    Some(names.split_once('.').map_or(names, |(_, outside)| outside))
}

/// A type as a step: `OrderPaid`, or `call to psp`.
pub(crate) fn step_name(event_type: &str) -> String {
    called(event_type).map_or_else(|| event_type.to_owned(), |outside| format!("call to {outside}"))
}

pub(crate) fn is_failing(lane: &LaneRecord) -> bool {
    lane.failures > 0 || lane.parked.is_some()
}

/// Up to its frontier a service has ended all events, but for those of the lanes that are behind.
fn may_be_open(standing: &Standing, event: &Event) -> bool {
    standing.services.iter().any(|service| {
        (event.position > service.frontier || lane_behind(standing, &service.name, &event.key).is_some())
            && Taken::find(&service.types, &event.event_type).is_some()
    })
}

pub(crate) fn lane_behind<'a>(standing: &'a Standing, service: &ServiceName, key: &Key) -> Option<&'a LaneRecord> {
    let place = standing.lanes.binary_search_by(|lane| (&lane.service, &lane.key).cmp(&(service, key))).ok()?;
    Some(&standing.lanes[place])
}
