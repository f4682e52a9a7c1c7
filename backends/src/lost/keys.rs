//! Calls whose idempotency keys follow from their places in their steps, as those of 0.3.0 and before do. A handler of today
//! that asks for such a call again gives it another key.

use dacapo_core::{
    Event,
    bookkeeping::CALL_REQUESTED,
    call::PLACE,
    store::{Query, Reader, ServiceRecord, StoreError},
};
use serde_json::Value;

use super::courier_of;

/// Whether these services may have made such calls behind the end of this log. Only the latest calls of a courier rule
/// that out.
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
