//! Detects calls whose idempotency key is derived *by place*: from the call's index in its step (up to version 0.3.0), or
//! from that of its cause (in 0.4.0). If a current handler asks for such a call again, the call gets another key.

use std::sync::Arc;

use dacapo_core::{
    Event, EventType, Source,
    bookkeeping::{CALL_REQUESTED, is_bookkeeping},
    call::PLACE,
    lineage,
    store::{Query, Reader, ServiceRecord, StoreError},
    timer,
};
use serde_json::Value;

use super::courier_of;

/// Whether these services may have made calls with keys by place after the end of this log. Only the latest calls of
/// each courier can rule that out.
pub fn may_have_keys_by_place(log: &mut dyn Reader, services: &[ServiceRecord]) -> Result<bool, StoreError> {
    let taken = services.iter().flat_map(|service| &service.types).map(|taken| &taken.event_type);
    for event_type in taken.filter(|it| it.as_str().starts_with(CALL_REQUESTED)) {
        let query = Query { types: vec![event_type.clone()], newest_first: true, ..Query::default() };
        let latest = log.query(&query)?.events;
        if latest.is_empty() || latest.iter().any(|call| has_key_by_place(call)) {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(super) fn has_key_by_place(event: &Event) -> bool {
    let has_no_key = |data: Value| {
        let request = &data["call"]["request"];
        // A forgotten request is empty.
        request["path"].is_string() && request["idempotency_key"].as_str().is_none_or(str::is_empty)
    };
    courier_of(event).is_some() && event.attributes.get(PLACE).is_none() && event.data.to().is_ok_and(has_no_key)
}

/// Whether these services may have made calls after the end of this log whose causes had no lineage. Any service can be in
/// the chain that leads to a call, so only the latest events of every service can rule that out.
pub fn may_have_causes_by_place(log: &mut dyn Reader, services: &[ServiceRecord]) -> Result<bool, StoreError> {
    let mut taken = services.iter().flat_map(|service| &service.types);
    if !taken.any(|it| it.event_type.as_str().starts_with(CALL_REQUESTED)) {
        return Ok(false);
    }
    let mut has_fired_a_timer = false;
    for service in services {
        let latest = latest_events(log, service)?;
        has_fired_a_timer |= latest.iter().any(|event| event.attributes.get(timer::NAME).is_some());
        let is_upgraded = latest.iter().any(|event| lineage::of(event).is_some());
        if !is_upgraded || latest.iter().any(|event| is_known_by_place(event)) {
            return Ok(true);
        }
    }
    // The bus gives a timer's event its lineage, so only such an event shows that the bus was upgraded too.
    let timers = Query { types: vec![EventType::of(timer::SET)], limit: 1, ..Query::default() };
    Ok(!has_fired_a_timer && !log.query(&timers)?.events.is_empty())
}

/// Whether an event has a cause and no lineage. It would get one if it were produced again.
pub(super) fn is_known_by_place(event: &Event) -> bool {
    event.causation.is_some() && !is_bookkeeping(&event.event_type) && lineage::of(event).is_none()
}

fn latest_events(log: &mut dyn Reader, service: &ServiceRecord) -> Result<Vec<Arc<Event>>, StoreError> {
    let mut query = Query { source: Some(Source::of(service.name.as_str())), newest_first: true, ..Query::default() };
    loop {
        let page = log.query(&query)?;
        if !page.events.is_empty() || page.next.is_none() {
            return Ok(page.events);
        }
        query.cursor = page.next;
    }
}
