//! Finds the parked keys that may hold up a stuck id. They explain it, and change no verdict.
//!
//! * The bus writes `$Parked`, `$Retried` and `$Skipped` into the correlation of the event that has failed.
//! * So the latest of these for a service and a key tells whether that event is still parked.
//! * One correlation may serve many ids. The keys of the id's own events come first.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{Event, EventType, Key, ServiceName, store::Query};
use serde::Deserialize;

use crate::{Error, Source};

const PARKED: &str = "$Parked";
const TYPES: [&str; 3] = [PARKED, "$Retried", "$Skipped"];
const TOLD_MAX: usize = 3;

#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
struct Lane {
    service: ServiceName,
    key: Key,
}

/// The events `$Parked` that still count in the correlations of these events. It reads the newest page of each.
pub(crate) fn near<'a>(
    events: impl Iterator<Item = &'a Arc<Event>>,
    source: &mut Source,
) -> Result<Vec<Arc<Event>>, Error> {
    let (own_keys, correlations): (BTreeSet<_>, BTreeSet<_>) = events.map(|it| (&it.key, &it.correlation)).unzip();
    let mut parkings = Vec::new();
    for correlation in correlations {
        let (correlation, types) = (Some(correlation.clone()), TYPES.map(EventType::of).to_vec());
        let page = source.query(&Query { correlation, types, newest_first: true, ..Query::default() })?;
        let mut latest = BTreeMap::new();
        for event in page.events {
            if let Ok(lane) = event.data.to::<Lane>() {
                latest.entry(lane).or_insert(event);
            }
        }
        parkings.extend(latest.into_iter().filter(|(_, event)| event.event_type.as_str() == PARKED));
    }
    parkings.sort_by_key(|(lane, event)| (!own_keys.contains(&lane.key), event.position));
    Ok(parkings.into_iter().map(|(_, event)| event).take(TOLD_MAX).collect())
}
