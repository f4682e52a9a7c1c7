//! Why keys are parked, in a log with personal values.
//!
//! An error may quote a personal value. So the list of lanes has a placeholder, and only the event `$Parked` has the error, where
//! it can be forgotten. Reading it costs two queries, so a page does that only for the lanes whose reasons it shows.

use dacapo_core::{
    EventType,
    bus::hide_reason,
    store::{LaneRecord, Query, StoreError, service_key},
};
use serde_json::Value;

use super::LogReader;

/// Whether a reason is only the placeholder that says where the error is.
fn is_placeholder(reason: &str) -> bool {
    let mut hidden = reason.to_owned();
    hide_reason(&mut hidden);
    hidden == reason
}

/// Why a lane is parked, if it is. Returns the placeholder if the lane's first open event has no `$Parked` event.
pub(super) fn for_lane(log: &mut dyn LogReader, lane: &LaneRecord) -> Result<Option<String>, StoreError> {
    let error = if lane.parked.as_deref().is_some_and(is_placeholder) { latest_error(log, lane)? } else { None };
    Ok(error.or_else(|| lane.parked.clone()))
}

/// Replaces the placeholders of these lanes with the real errors.
pub fn recall<'a>(log: &mut dyn LogReader, lanes: impl Iterator<Item = &'a mut LaneRecord>) -> Result<(), StoreError> {
    for lane in lanes {
        lane.parked = for_lane(log, lane)?;
    }
    Ok(())
}

fn latest_error(log: &mut dyn LogReader, lane: &LaneRecord) -> Result<Option<String>, StoreError> {
    let Some(failing) = log.first_open(lane)? else { return Ok(None) };
    let types = vec![EventType::of("$Parked")];
    let query = Query { causation: Some(failing.id.clone()), types, newest_first: true, ..Query::default() };
    let wanted_key = service_key(&lane.service);
    let latest = log.ask(&query)?.events.into_iter().find(|parking| parking.key == wanted_key);
    let data: Option<Value> = latest.and_then(|parking| parking.data.to().ok());
    Ok(data.and_then(|data| data["reason"].as_str().map(str::to_owned)))
}
