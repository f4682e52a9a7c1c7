//! Events of timers that no service takes.
//!
//! An event is *untaken* if no service will get it and none has completed it. The log has no index of timers' events, so
//! these types are searched: those that the server has seen fire, those that a service gave up, and those in the latest
//! page of requests for timers.

use std::{cmp::Reverse, collections::BTreeSet};

use dacapo_core::{
    EventType, Key, Position, Source, WallTime,
    limits::PAGE_EVENTS_MAX,
    store::{Query, StoreError, Taken},
    timer::{self, SetTimer},
    why::ServiceFacts,
};
use serde::{Deserialize, Serialize};

use super::{
    Log, Sightings,
    sightings::has_fired,
    timers::{latest_first, recent},
};

/// At most this many types are searched. Each takes up to three reads.
const TYPES_MAX: usize = 256;

/// At most this many events are read in total. Each type has its share, so that none hides another.
const EVENTS_MAX: usize = 8 * PAGE_EVENTS_MAX;

/// A timer for a key that has fired, and whose event no service takes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UntakenTimer {
    /// Its key.
    pub key: Key,
    /// Who has set it.
    pub source: Source,
    /// Its name.
    pub name: String,
    /// The type of its event.
    #[serde(rename = "type")]
    pub event_type: EventType,
    /// When it fired.
    pub time: WallTime,
}

/// The untaken timers that have fired recently, the latest first, and whether events were left unread.
pub(super) async fn fired(
    log: &mut Log<'_>,
    services: &[ServiceFacts],
    sightings: &Sightings,
    now: WallTime,
) -> Result<(Vec<UntakenTimer>, bool), StoreError> {
    let mut types = types_to_search(log, sightings).await?;
    // A type that some service takes from the log's beginning has no untaken events.
    types.retain(|event_type| taken_after(services, event_type) != Some(Position::ZERO));
    let limit = (EVENTS_MAX / types.len().clamp(1, TYPES_MAX)).min(PAGE_EVENTS_MAX);
    let (mut untaken, mut is_capped) = (Vec::new(), types.len() > TYPES_MAX);
    for event_type in types.iter().take(TYPES_MAX) {
        // Going backwards from this cursor skips the events that a service gets.
        let cursor = taken_after(services, event_type).map(Position::next);
        let (mut events, has_more) =
            recent(log, Query { cursor, limit, ..latest_first(event_type.as_str()) }, 1, now).await?;
        is_capped |= has_more;
        events.retain(|event| has_fired(event));
        if events.is_empty() {
            continue;
        }
        let completions = log.completions(events.iter().map(|event| event.position).collect()).await?;
        let ended: BTreeSet<Position> = completions.iter().map(|completion| completion.position).collect();
        for event in events.iter().filter(|event| !ended.contains(&event.position)) {
            untaken.push(UntakenTimer {
                key: event.key.clone(),
                source: event.source.clone(),
                name: event.attributes.get(timer::NAME).unwrap_or_default().to_owned(),
                event_type: event_type.clone(),
                time: event.time,
            });
        }
    }
    untaken.sort_by_key(|timer| Reverse(timer.time));
    Ok((untaken, is_capped))
}

/// The position after which some service gets the events of a type. `None` if no service takes it.
pub(super) fn taken_after(services: &[ServiceFacts], event_type: &EventType) -> Option<Position> {
    services.iter().filter_map(|service| Taken::find(&service.types, event_type)).map(|taken| taken.since).min()
}

async fn types_to_search(log: &mut Log<'_>, sightings: &Sightings) -> Result<BTreeSet<EventType>, StoreError> {
    #[derive(Deserialize)]
    struct TypesChanged {
        given_up: Vec<EventType>,
    }
    let mut types: BTreeSet<EventType> = sightings.fired_types.keys().cloned().collect();
    let requests = log.query(latest_first(timer::SET)).await?.events;
    if requests.is_empty() {
        return Ok(types);
    }
    for request in requests {
        types.extend(SetTimer::read(&request.event_type, &request.data).map(|set| set.event_type));
    }
    for change in log.query(latest_first("$TypesChanged")).await?.events {
        if let Ok(TypesChanged { given_up }) = change.data.to() {
            types.extend(given_up);
        }
    }
    Ok(types)
}
