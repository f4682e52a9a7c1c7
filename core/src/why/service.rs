//! What is known of a service's waiting work without reading the log.
//!
//! An event that is not done is in one of three places: in the bus's memory, in the log of a spilled lane, or past the
//! position that the service has loaded. Whoever counts a backlog reads the last two from the store.

use serde::{Deserialize, Serialize};

use crate::{
    bookkeeping::CALL_REQUESTED,
    bus::InstanceStatus,
    event::Event,
    limits::PAGE_EVENTS_MAX,
    names::{EventType, Key, Position, ServiceName, Version},
    store::{LaneRecord, ServiceRecord, Taken},
    time::WallTime,
};

/// The facts about a service's waiting work. Each list of lanes has only the first [`PAGE_EVENTS_MAX`], by key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
#[non_exhaustive]
pub struct ServiceFacts {
    /// The service.
    pub name: ServiceName,
    /// What it takes, sorted by type.
    pub types: Vec<Taken>,
    /// Its instances; `None` if the facts come from a store.
    pub instances: Option<Vec<InstanceStatus>>,
    /// Events past this position are not counted here.
    pub loaded: Position,
    /// Events in memory that are not done.
    pub in_memory: usize,
    /// The first of them.
    pub oldest: Option<WaitingEvent>,
    /// Lanes with events that are in the log only.
    pub spilled: Vec<SpilledLane>,
    /// How many there are.
    pub spilled_count: usize,
    /// How many of these are [stopped](SpilledLane::is_stopped).
    pub stopped_count: usize,
    /// Parked lanes, with their reasons.
    pub parked: Vec<(Key, String)>,
    /// How many there are.
    pub parked_count: usize,
    /// Calls that were tried and have no response.
    pub calls: Vec<OpenCall>,
    /// How many calls have paused and have no response.
    pub paused_count: usize,
    /// The most conflicts that one open delivery has met; 0 if the facts come from a store.
    pub conflicts_in_a_row: u32,
    /// If an operator has paused it: the version of that `$Paused` on its reserved key. A store's records lack this.
    pub pause: Option<Version>,
    /// An instance has asked the bus to retry parked keys.
    pub retries_parked: bool,
}

/// An event that a service is not done with.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WaitingEvent {
    /// Its key.
    pub key: Key,
    /// Its type.
    #[serde(rename = "type")]
    pub event_type: EventType,
    /// Its position.
    pub position: Position,
    /// When it entered the log.
    pub since: WallTime,
}

/// A lane with events that are in the log only.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
#[non_exhaustive]
pub struct SpilledLane {
    /// Its key.
    pub key: Key,
    /// Those events come after this version.
    pub after: Version,
    /// It has stopped at an event that is not in memory, so there is at least one.
    pub is_stopped: bool,
}

/// The first call of a key that has no response.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OpenCall {
    /// Its key.
    pub key: Key,
    /// When it was requested, if that is known.
    pub since: Option<WallTime>,
    /// How its last attempt ended, such as `status 503`. A bus knows that from the call's first pause on.
    pub last_status: Option<String>,
    /// Milliseconds until its pause ends; none unless it pauses now.
    pub pause_ms: Option<u64>,
}

impl ServiceFacts {
    /// The facts from a store's records, given its list of lanes that are behind.
    pub fn of_records(service: ServiceRecord, lanes: &[LaneRecord]) -> Self {
        let mut facts = Self {
            name: service.name,
            types: service.types,
            instances: None,
            loaded: service.frontier,
            in_memory: 0,
            oldest: None,
            spilled: Vec::new(),
            spilled_count: 0,
            stopped_count: 0,
            parked: Vec::new(),
            parked_count: 0,
            calls: Vec::new(),
            paused_count: 0,
            conflicts_in_a_row: 0,
            pause: None,
            retries_parked: false,
        };
        for lane in lanes {
            if lane.service != facts.name {
                continue;
            }
            let after = Version(lane.next_version.0.saturating_sub(1));
            facts.add_spilled(&lane.key, after, lane.parked.is_some() || lane.failures > 0);
            if let Some(reason) = &lane.parked {
                facts.add_parked(&lane.key, reason);
            }
        }
        facts
    }

    /// Whether the service makes the calls of another.
    pub fn is_courier(&self) -> bool {
        self.types.iter().any(|taken| is_call_of(&self.name, &taken.event_type))
    }

    pub(crate) fn add_spilled(&mut self, key: &Key, after: Version, is_stopped: bool) {
        self.spilled_count += 1;
        self.stopped_count += usize::from(is_stopped);
        if self.spilled.len() < PAGE_EVENTS_MAX {
            self.spilled.push(SpilledLane { key: key.clone(), after, is_stopped });
        }
    }

    pub(crate) fn add_parked(&mut self, key: &Key, reason: &str) {
        self.parked_count += 1;
        if self.parked.len() < PAGE_EVENTS_MAX {
            self.parked.push((key.clone(), reason.to_owned()));
        }
    }
}

impl WaitingEvent {
    /// Replaces `oldest` with this event, if that is earlier in the log.
    pub fn keep_oldest(oldest: &mut Option<Self>, event: &Event) {
        if oldest.as_ref().is_none_or(|oldest| event.position < oldest.position) {
            let (key, event_type) = (event.key.clone(), event.event_type.clone());
            *oldest = Some(Self { key, event_type, position: event.position, since: event.time });
        }
    }
}

impl OpenCall {
    /// A call of which only the log's record is known.
    pub fn requested(key: Key, since: WallTime) -> Self {
        Self { key, since: Some(since), last_status: None, pause_ms: None }
    }
}

/// Whether events of this type are the calls that this service makes.
pub(super) fn is_call_of(service: &ServiceName, event_type: &EventType) -> bool {
    event_type.as_str().strip_prefix(CALL_REQUESTED) == Some(service.as_str())
}
