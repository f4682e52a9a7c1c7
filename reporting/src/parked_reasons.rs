//! Why keys are parked, in a log with personal values.
//!
//! An error may quote a personal value. So the list of lanes has a stand-in, and only the event `$Parked` has the error, where
//! forgetting reaches it. The stand-in stays if that error is forgotten, or if the event is too far back.

use std::collections::BTreeMap;

use dacapo_core::{
    EventType, ServiceName,
    bus::hide_reason,
    store::{LaneRecord, Query, Reader, StoreError, service_key},
};
use serde_json::Value;

use crate::log::LOOKED_AT_MAX;

/// Gives each lane with a stand-in the error of its latest parking. The lanes are sorted by service.
pub(crate) fn recall(reader: &mut dyn Reader, lanes: &mut [LaneRecord]) -> Result<(), StoreError> {
    let mut stand_in = String::new();
    hide_reason(&mut stand_in);
    for of_service in lanes.chunk_by_mut(|one, other| one.service == other.service) {
        let service = of_service[0].service.clone();
        let hidden = of_service.iter_mut().filter(|lane| lane.parked.as_ref() == Some(&stand_in));
        recall_in(reader, &service, hidden.map(|lane| (lane.key.to_string(), lane)).collect())?;
    }
    Ok(())
}

fn recall_in(
    reader: &mut dyn Reader,
    service: &ServiceName,
    mut hidden: BTreeMap<String, &mut LaneRecord>,
) -> Result<(), StoreError> {
    let types = vec![EventType::of("$Parked")];
    let mut query = Query { key: Some(service_key(service)), types, newest_first: true, ..Query::default() };
    let mut looked_at = 0;
    while !hidden.is_empty() && looked_at < LOOKED_AT_MAX {
        let page = reader.query(&query)?;
        looked_at += page.events.len();
        for parking in &page.events {
            let data: Value = parking.data.to().unwrap_or_default();
            let lane = data["key"].as_str().and_then(|key| hidden.remove(key));
            if let (Some(lane), Some(reason)) = (lane, data["reason"].as_str()) {
                lane.parked = Some(reason.to_owned());
            }
        }
        let Some(next) = page.next else { break };
        query.cursor = Some(next);
    }
    Ok(())
}
