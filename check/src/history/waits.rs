//! What has failed among some events, and what they wait for.
//!
//! A service takes the events of a key in order. So only the first open event of each service and key is reported.

use std::{cmp::Reverse, collections::BTreeSet, sync::Arc};

use dacapo_backends::{Standing, overview::Overview};
use dacapo_core::{
    Event, EventId, EventType, Key, ServiceName, WallTime,
    bookkeeping::SKIPS,
    store::{Query, StoreError, Taken, service_key},
    timer::{self, SetTimer},
};
use dacapo_picture::causes::{called, step_name};

use super::{
    LogReader, Reason, parked_reasons,
    progress::{Obstacles, Progress, awaited_services, completed_pairs, is_failing, lane_behind},
};

/// At most this many waits are reported. Each may cost a read.
const WAITS_MAX: usize = 8;

/// An event at which a history has stopped, for now or for ever.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Wait {
    pub event: Arc<Event>,
    pub reason: Reason,
    /// The event at which a handler fails (`event`, or an earlier one of its key), and the number of failures.
    pub failure: Option<(Arc<Event>, u32)>,
    /// When the timer fires, or the call is made again.
    pub due: Option<WallTime>,
}

impl Wait {
    pub(super) fn new(event: &Arc<Event>, reason: Reason) -> Self {
        Self { event: Arc::clone(event), reason, failure: None, due: None }
    }

    /// Describes the wait, such as `behind shelf-mug, parked in stock`.
    pub fn words(&self, id: &str) -> String {
        self.reason.describe_behind(Some(self.event.key.as_str()).filter(|key| *key != id))
    }

    /// Whether this is a wait for a service, about which a running bus may know more.
    pub fn is_of_service(&self) -> bool {
        matches!(self.reason, Reason::Unhandled { .. } | Reason::OpenCall { .. })
    }

    /// Refines the reason with what a running bus knows of instances and calls.
    pub(super) fn consult(&mut self, overview: &Overview) {
        let name = self.reason.service().filter(|_| self.is_of_service());
        let Some(service) = overview.services.iter().find(|service| Some(&service.name) == name) else { return };
        let call = service.calls.iter().find(|call| call.key == self.event.key);
        if service.instances.as_ref().is_some_and(Vec::is_empty) {
            self.reason = Reason::NoInstance { service: service.name.clone() };
        } else if let Reason::OpenCall { outside, .. } = &self.reason
            && let Some(call) = call
            && let Some(ending) = call.last_status.clone()
        {
            self.reason = Reason::FailingCall { outside: outside.clone(), ending };
            self.due =
                call.pause_ms.map(|left_ms| WallTime(overview.time.0.saturating_add(left_ms.saturating_mul(1_000))));
        }
    }
}

/// Finds the waits among `events`, which must be in order. The worst comes first.
pub fn waits_among(
    log: &mut dyn LogReader,
    standing: &Standing,
    events: &[Arc<Event>],
    obstacles: &Obstacles,
) -> Result<Vec<Wait>, StoreError> {
    let mut open = Vec::new();
    let mut lanes = BTreeSet::new();
    for obstacle in obstacles.all() {
        // An obstacle without a service is a timer or a skip, and belongs to no lane.
        if obstacle.service.is_none() || lanes.insert((&obstacle.service, &obstacle.event.key)) {
            // What waits on a key that fails anywhere ranks as the worst.
            let is_blocked = obstacle.service.is_some() && has_failing_lane(standing, &obstacle.event.key);
            open.push((if is_blocked { Progress::Parked } else { obstacle.progress }, obstacle));
        }
    }
    open.sort_by_key(|(progress, _)| Reverse(*progress));

    let mut waits = Vec::new();
    for (_, obstacle) in open.into_iter().take(WAITS_MAX) {
        match obstacle.service {
            Some(_) => waits.extend(service_waits(log, standing, &obstacle.event)?),
            None => waits.extend(bookkeeping_wait(&obstacle.event)),
        }
    }
    waits.extend(calls_without_courier(standing, events).take(WAITS_MAX));
    waits.sort_by_key(|wait| wait.reason.urgency());
    Ok(waits)
}

fn has_failing_lane(standing: &Standing, key: &Key) -> bool {
    standing.services.iter().any(|service| lane_behind(standing, &service.name, key).is_some_and(is_failing))
}

/// One wait for each service that has not ended the event.
fn service_waits(log: &mut dyn LogReader, standing: &Standing, event: &Arc<Event>) -> Result<Vec<Wait>, StoreError> {
    let (completions, mut waits) = (log.completions_of(std::slice::from_ref(event))?, Vec::new());
    for service in awaited_services(standing, &completed_pairs(&completions), event).into_iter().cloned() {
        let lane = lane_behind(standing, &service, &event.key);
        // The lane fails at this event, or at an earlier one.
        if let Some(lane) = lane.filter(|lane| is_failing(lane) && lane.next_version <= event.version) {
            let failing = log.first_open(lane)?.unwrap_or_else(|| Arc::clone(event));
            let reason = match parked_reasons::for_lane(log, lane)? {
                Some(error) => Reason::Parked { service, error },
                None => Reason::Failing { service },
            };
            waits.push(Wait { failure: Some((failing, lane.failures)), ..Wait::new(event, reason) });
            continue;
        }
        let reason = match called(event.event_type.as_str()) {
            _ if is_paused(log, &service)? => Reason::Paused { service },
            Some(outside) => Reason::OpenCall { service, outside: outside.to_owned() },
            None => Reason::Unhandled { service, step: step_name(event.event_type.as_str()) },
        };
        waits.push(Wait::new(event, reason));
    }
    Ok(waits)
}

fn bookkeeping_wait(event: &Arc<Event>) -> Option<Wait> {
    match event.event_type.as_str() {
        timer::FAILED => return Some(Wait::new(event, Reason::TimerFailed)),
        name if SKIPS.contains(&name) => return Some(Wait::new(event, Reason::Skipped)),
        _ => {}
    }
    let set = SetTimer::read(&event.event_type, &event.data)?;
    Some(Wait {
        due: Some(set.due(event.time)),
        ..Wait::new(event, Reason::Timer { step: set.event_type.to_string() })
    })
}

fn is_paused(log: &mut dyn LogReader, service: &ServiceName) -> Result<bool, StoreError> {
    let [paused, resumed] = ["$Paused", "$Resumed"].map(EventType::of);
    let (key, types) = (Some(service_key(service)), vec![paused.clone(), resumed]);
    let latest = log.ask(&Query { key, types, newest_first: true, limit: 1, ..Query::default() })?.events;
    Ok(latest.iter().any(|event| event.event_type == paused))
}

/// The calls that have no response, and that no service takes.
fn calls_without_courier(standing: &Standing, events: &[Arc<Event>]) -> impl Iterator<Item = Wait> {
    let answered: BTreeSet<&EventId> = events.iter().filter_map(|event| event.causation.as_ref()).collect();
    let is_taken = |event: &Event| {
        standing.services.iter().any(|service| Taken::find(&service.types, &event.event_type).is_some())
    };
    events.iter().filter_map(move |call| {
        let outside = called(call.event_type.as_str()).filter(|_| !answered.contains(&call.id) && !is_taken(call))?;
        Some(Wait::new(call, Reason::NoCourier { outside: outside.to_owned() }))
    })
}
