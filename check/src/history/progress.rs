//! How far a correlation or a workflow has come, and what it waits for.
//!
//! * An event is *open* while a service has not ended it, or while the timer that it has set waits.
//! * A call waits as long as its request is open.
//! * A group of events has the worst [`Progress`] of any of them, dated from the first event that has it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_backends::Standing;
use dacapo_core::{
    Event, EventType, Key, Position, ServiceName, WallTime,
    bookkeeping::SKIPS,
    store::{Completion, LaneRecord, Query, StoreError, Taken},
    timer::{self, Change, SetTimer, TimerId},
};
use dacapo_picture::causes::called;

use super::LogReader;

/// The keys of at most this many timers are read for one correlation. Further timers count as waiting.
const TIMERS_CHECKED_MAX: usize = 8;

/// The states of an event, from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Progress {
    Completed,
    /// Every event that was read is completed, but there are unread events.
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
    pub fn is_open(self) -> bool {
        matches!(self, Self::Timer | Self::Call | Self::Pending | Self::Failing | Self::Parked)
    }

    pub fn has_failed(self) -> bool {
        matches!(self, Self::Skipped | Self::TimerFailed | Self::Failing | Self::Parked)
    }

    pub fn name(self) -> &'static str {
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
#[non_exhaustive]
pub struct Obstacle {
    pub progress: Progress,
    pub event: Arc<Event>,
    /// The service that has not ended the event.
    pub service: Option<ServiceName>,
}

impl Obstacle {
    /// The type that a waiting timer will append, and when.
    pub fn timer(&self) -> Option<(EventType, WallTime)> {
        let set = SetTimer::read(&self.event.event_type, &self.event.data)?;
        let due = set.due(self.event.time);
        Some((set.event_type, due))
    }
}

/// The obstacles among some events, by position.
#[derive(Debug, Default)]
pub struct Obstacles(BTreeMap<Position, Obstacle>);

impl Obstacles {
    /// Finds all obstacles among events that are in order.
    pub fn among(log: &mut dyn LogReader, standing: &Standing, events: &[Arc<Event>]) -> Result<Self, StoreError> {
        let mut obstacles = Self::of_services(log, standing, events)?;
        for (index, request) in unended_timers(events).into_iter().enumerate() {
            if index >= TIMERS_CHECKED_MAX || !has_ended_elsewhere(log, request)? {
                obstacles.add_timer(request);
            }
        }
        Ok(obstacles)
    }

    /// Finds all obstacles except waiting timers.
    pub fn of_services(
        log: &mut dyn LogReader,
        standing: &Standing,
        events: &[Arc<Event>],
    ) -> Result<Self, StoreError> {
        let mut obstacles = Self::default();
        let mut maybe_open = Vec::new();
        for event in events {
            match event.event_type.as_str() {
                timer::FAILED => obstacles.add(Progress::TimerFailed, event, None),
                name if SKIPS.contains(&name) => obstacles.add(Progress::Skipped, event, None),
                _ => {}
            }
            if may_be_open(standing, event) {
                maybe_open.push(Arc::clone(event));
            }
        }
        if maybe_open.is_empty() {
            return Ok(obstacles);
        }
        let completions = log.completions_of(&maybe_open)?;
        let ended = completed_pairs(&completions);
        for event in &maybe_open {
            for service in awaited_services(standing, &ended, event) {
                // A lane's failure counts only for the event at which the lane has stopped.
                let lane = lane_behind(standing, service, &event.key).filter(|lane| lane.next_version == event.version);
                let progress = match lane {
                    Some(lane) if lane.parked.is_some() => Progress::Parked,
                    Some(lane) if is_failing(lane) => Progress::Failing,
                    _ if called(event.event_type.as_str()).is_some() => Progress::Call,
                    _ => Progress::Pending,
                };
                obstacles.add(progress, event, Some(service));
            }
        }
        Ok(obstacles)
    }

    pub fn add_timer(&mut self, request: &Arc<Event>) {
        self.add(Progress::Timer, request, None);
    }

    pub fn at(&self, event: &Event) -> Option<&Obstacle> {
        self.0.get(&event.position)
    }

    pub fn all(&self) -> impl Iterator<Item = &Obstacle> {
        self.0.values()
    }

    /// The worst obstacle of these events, and of equally bad ones the first.
    pub fn worst_of(&self, events: &[Arc<Event>]) -> Option<&Obstacle> {
        events.iter().rev().filter_map(|event| self.at(event)).max_by_key(|obstacle| obstacle.progress)
    }

    fn add(&mut self, progress: Progress, event: &Arc<Event>, service: Option<&ServiceName>) {
        if self.at(event).is_none_or(|known| known.progress < progress) {
            self.0.insert(event.position, Obstacle { progress, event: Arc::clone(event), service: service.cloned() });
        }
    }
}

/// The events that set a timer which none of `events` ends, the newest first.
pub fn unended_timers(events: &[Arc<Event>]) -> Vec<&Arc<Event>> {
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

/// Whether a later event of the same key ends the timer that `request` set. Any correlation can cancel or replace a timer.
pub fn has_ended_elsewhere(log: &mut dyn LogReader, request: &Event) -> Result<bool, StoreError> {
    let (Some(own), Some(set)) = (Change::of(request), SetTimer::read(&request.event_type, &request.data)) else {
        return Ok(true);
    };
    let mut types = [timer::SET, timer::CANCELLED, timer::FAILED].map(EventType::of).to_vec();
    types.push(set.event_type);
    let query = Query { key: Some(request.key.clone()), types, cursor: Some(request.position), ..Query::default() };
    let later = log.ask(&query)?.events;
    Ok(later.iter().any(|event| Change::of(event).is_some_and(|change| change.timer == own.timer)))
}

pub(super) fn completed_pairs(completions: &[Completion]) -> BTreeSet<(Position, &ServiceName)> {
    completions.iter().map(|completion| (completion.position, &completion.service)).collect()
}

/// The services that take an event, and have not ended it.
pub(super) fn awaited_services<'s>(
    standing: &'s Standing,
    ended: &BTreeSet<(Position, &ServiceName)>,
    event: &Event,
) -> Vec<&'s ServiceName> {
    let takers = standing.services.iter().filter(|service| {
        Taken::find(&service.types, &event.event_type).is_some_and(|taken| taken.since < event.position)
    });
    takers.map(|service| &service.name).filter(|name| !ended.contains(&(event.position, *name))).collect()
}

pub fn is_failing(lane: &LaneRecord) -> bool {
    lane.failures > 0 || lane.parked.is_some()
}

/// Up to its frontier, a service has ended all events except those of the lanes that are behind.
fn may_be_open(standing: &Standing, event: &Event) -> bool {
    standing.services.iter().any(|service| {
        (event.position > service.frontier || lane_behind(standing, &service.name, &event.key).is_some())
            && Taken::find(&service.types, &event.event_type).is_some()
    })
}

/// The record of a service's lane for this key. Only a lane that is behind the service's frontier has one.
pub(crate) fn lane_behind<'a>(standing: &'a Standing, service: &ServiceName, key: &Key) -> Option<&'a LaneRecord> {
    let index = standing.lanes.binary_search_by(|lane| (&lane.service, &lane.key).cmp(&(service, key))).ok()?;
    Some(&standing.lanes[index])
}
