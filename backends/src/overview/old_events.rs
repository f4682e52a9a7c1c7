//! Finds new services that make calls for events from before they registered. To the bus, a renamed service is a new one.
//!
//! A service with a courier is reported while such events wait for it. It handles them within seconds, so it is also
//! reported for two days after it registered, if one of its first calls has the correlation of such an event.

use std::{collections::BTreeSet, time::Duration};

use dacapo_core::{
    EventType, Position, WallTime,
    bookkeeping::CALL_REQUESTED,
    store::{Query, StoreError, service_key},
    why::ServiceFacts,
};
use serde::{Deserialize, Serialize};

use super::{Log, Overview};

const REPORTED_FOR: Duration = Duration::from_secs(2 * 86_400);

/// The events that a service with calls takes, and that are older than the service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OldEvents {
    /// How many there are, handled or not.
    pub count: usize,
    /// Only a page was read, so there may be more events and calls.
    pub capped: bool,
    /// When the oldest entered the log.
    pub since: WallTime,
    /// Some of them still wait.
    pub waiting: bool,
    /// The calls that the service has asked for in their correlations.
    pub calls: usize,
}

/// Sets `old_events` for each service of the overview. `facts` has those services in the same order.
pub(super) async fn add(overview: &mut Overview, log: &mut Log<'_>, facts: &[ServiceFacts]) -> Result<(), StoreError> {
    for (index, service) in facts.iter().enumerate() {
        let call_types = call_types_of(service, facts);
        if call_types.is_empty() {
            continue;
        }
        let types = vec![EventType::of("$ServiceRegistered")];
        let query = Query { key: Some(service_key(&service.name)), types, limit: 1, ..Query::default() };
        let Some(registration) = log.query(query).await?.events.pop() else { continue };
        let waiting = overview.services[index].oldest.as_ref().is_some_and(|it| it.position < registration.position);
        if waiting || overview.age(registration.time) < REPORTED_FOR {
            overview.services[index].old_events =
                read(log, service, call_types, registration.position, waiting).await?;
        }
    }
    Ok(())
}

/// The types that the couriers of a service take.
fn call_types_of(service: &ServiceFacts, all: &[ServiceFacts]) -> Vec<EventType> {
    let prefix = format!("{CALL_REQUESTED}{}.", service.name);
    let taken = all.iter().filter(|it| it.is_courier()).flat_map(|courier| &courier.types);
    taken.map(|it| &it.event_type).filter(|it| it.as_str().starts_with(&prefix)).cloned().collect()
}

async fn read(
    log: &mut Log<'_>,
    service: &ServiceFacts,
    call_types: Vec<EventType>,
    registered_at: Position,
    waiting: bool,
) -> Result<Option<OldEvents>, StoreError> {
    let from_beginning = service.types.iter().filter(|taken| taken.since == Position::ZERO);
    let types: Vec<_> = from_beginning.map(|taken| taken.event_type.clone()).collect();
    if types.is_empty() {
        return Ok(None);
    }
    let mut old = log.query(Query { types, ..Query::default() }).await?;
    old.events.retain(|event| event.position < registered_at);
    let Some(oldest) = old.events.first() else { return Ok(None) };

    let correlations: BTreeSet<_> = old.events.iter().map(|event| &event.correlation).collect();
    let requests = log.query(Query { types: call_types, cursor: Some(registered_at), ..Query::default() }).await?;
    let calls = requests.events.iter().filter(|call| correlations.contains(&call.correlation)).count();
    let capped = old.next.is_some_and(|next| next < registered_at);
    // The calls may be for events after the page that was read.
    let may_have_called = calls > 0 || (capped && !requests.events.is_empty());
    let found = OldEvents { count: old.events.len(), capped, since: oldest.time, waiting, calls };
    Ok((waiting || may_have_called).then_some(found))
}
