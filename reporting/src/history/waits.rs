//! What has failed among some events, and what they wait for.
//!
//! A service takes the events of a key in order. So only the first open event of each service and key is told.

use std::{cmp::Reverse, collections::BTreeSet, sync::Arc};

use dacapo_backends::Standing;
use dacapo_core::{
    Event, EventId, EventType, Key, ServiceName, WallTime,
    bookkeeping::SKIPS,
    pause,
    store::{LookUp, StoreError, Taken, service_key},
    timer::{self, SetTimer},
};
use serde_json::Value;

use crate::{
    log::Log,
    outcomes::State,
    parked_reasons,
    progress::{Obstacles, Progress, called, is_failing, lane_behind},
};

/// Waits that are told. Each may cost a read.
const WAITS_MAX: usize = 8;

/// An event at which a history has stopped, for now or for ever.
pub(crate) struct Wait {
    pub(crate) event: Arc<Event>,
    pub(crate) awaited: Awaited,
}

pub(crate) enum Awaited {
    /// The service fails at `failing`, which is the event itself or an earlier one of its key. With a reason, the key is parked.
    Repair {
        service: ServiceName,
        failing: Arc<Event>,
        failures: u32,
        reason: Option<String>,
    },
    /// The event says that a timer has failed, or that another event was skipped.
    Nothing,
    /// The service has not ended the event. If that asks for a call, the service is its courier.
    Service {
        service: ServiceName,
        is_paused: bool,
    },
    /// The event asks for a call, and no courier has registered for it.
    Courier,
    Timer {
        event_type: EventType,
        due: WallTime,
    },
}

/// What an event asks of an external service.
pub(crate) struct Call {
    pub(crate) outside: String,
    /// Such as `POST /charges`.
    pub(crate) request: String,
    /// The type of its response.
    pub(crate) answer: Option<String>,
}

impl Call {
    pub(crate) fn of(event: &Event) -> Option<Self> {
        let outside = called(event.event_type.as_str())?.to_owned();
        let data: Value = event.data.to().unwrap_or_default();
        let words = ["method", "path"].map(|name| data["call"]["request"][name].as_str().unwrap_or_default());
        let answer = data["answer"].as_str().map(str::to_owned);
        Some(Self { outside, request: words.join(" ").trim().to_owned(), answer })
    }
}

impl Wait {
    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.awaited, Awaited::Repair { .. } | Awaited::Nothing)
    }
}

/// The waits of events that are in order, the worst first.
pub(super) fn among(log: &mut Log, standing: &Standing, events: &[Arc<Event>]) -> Result<Vec<Wait>, StoreError> {
    let obstacles = Obstacles::among(log, standing, events)?;
    let mut open = Vec::new();
    let mut lanes = BTreeSet::new();
    for obstacle in obstacles.all() {
        if obstacle.service.is_none() || lanes.insert((&obstacle.service, &obstacle.event.key)) {
            let is_blocked = obstacle.service.is_some() && has_failing_lane(standing, &obstacle.event.key);
            open.push((if is_blocked { Progress::Parked } else { obstacle.progress }, obstacle));
        }
    }
    open.sort_by_key(|(progress, _)| Reverse(*progress));

    let mut waits = Vec::new();
    for (_, obstacle) in open.into_iter().take(WAITS_MAX) {
        let event = &obstacle.event;
        let awaited = match obstacle.service {
            Some(_) => of_services(log, standing, event)?,
            None => Vec::from_iter(of_bookkeeping(event)),
        };
        waits.extend(awaited.into_iter().map(|awaited| Wait { event: Arc::clone(event), awaited }));
    }
    let uncarried = calls_without_courier(standing, events).take(WAITS_MAX);
    waits.extend(uncarried.map(|event| Wait { event: Arc::clone(event), awaited: Awaited::Courier }));
    waits.sort_by_key(|wait| !wait.has_failed());
    Ok(waits)
}

fn has_failing_lane(standing: &Standing, key: &Key) -> bool {
    standing.services.iter().any(|service| lane_behind(standing, &service.name, key).is_some_and(is_failing))
}

/// What each service awaits that has not ended an event.
fn of_services(log: &mut Log, standing: &Standing, event: &Arc<Event>) -> Result<Vec<Awaited>, StoreError> {
    let outcomes = log.outcomes(std::slice::from_ref(event), standing)?;
    let mut all = Vec::new();
    for handling in outcomes.of(event.position) {
        if matches!(handling.state, State::Completed { .. } | State::Skipped { .. }) {
            continue;
        }
        let service = handling.service.clone();
        let lane = lane_behind(standing, &service, &event.key);
        if let Some(lane) = lane.filter(|lane| is_failing(lane) && lane.next_version <= event.version) {
            let failing = log.first_open(lane)?.unwrap_or_else(|| Arc::clone(event));
            let reason = parked_reasons::of_lane(log, lane)?;
            all.push(Awaited::Repair { service, failing, failures: lane.failures, reason });
        } else {
            all.push(Awaited::Service { is_paused: is_paused(log, &service)?, service });
        }
    }
    Ok(all)
}

fn of_bookkeeping(event: &Event) -> Option<Awaited> {
    let name = event.event_type.as_str();
    if name == timer::FAILED || SKIPS.contains(&name) {
        return Some(Awaited::Nothing);
    }
    let set = SetTimer::read(&event.event_type, &event.data)?;
    Some(Awaited::Timer { due: set.due(event.time), event_type: set.event_type })
}

fn is_paused(log: &mut Log, service: &ServiceName) -> Result<bool, StoreError> {
    let found = log.reader().look_up(&LookUp { heads: vec![service_key(service)], ..LookUp::default() })?;
    Ok(found.heads.into_iter().any(|(_, head)| pause::of_head(&head).is_some()))
}

/// The calls that have no response, and that no service takes.
fn calls_without_courier<'e>(standing: &Standing, events: &'e [Arc<Event>]) -> impl Iterator<Item = &'e Arc<Event>> {
    let answered: BTreeSet<&EventId> = events.iter().filter_map(|event| event.causation.as_ref()).collect();
    let is_taken = |event: &Event| {
        standing.services.iter().any(|service| Taken::find(&service.types, &event.event_type).is_some())
    };
    let calls = events.iter().filter(|event| called(event.event_type.as_str()).is_some());
    calls.filter(move |call| !answered.contains(&call.id) && !is_taken(call))
}
