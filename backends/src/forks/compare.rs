//! Finds what two logs share, and where they conflict. An event is shared if both have its id with the same contents.
//!
//! The bus's own events never conflict. Every bus writes them on the same keys and numbers them alike, so they are
//! merged. Such an event of the second log gets a new id if the first log already uses its id.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Data, Event, EventId, Key, Position, Version,
    digest::digest_of,
    personal,
    store::{LookUp, Reader as _, StoreError},
};
use serde::Serialize;

use super::{LogScan, Source};

/// Why two stores cannot be joined.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Conflicts {
    /// Keys that both have changed, each with its first version that differs.
    pub keys: BTreeMap<Key, Version>,
    /// Ids that both have with different contents, each with its two positions.
    pub ids: BTreeMap<EventId, [Position; 2]>,
}

#[derive(Default)]
pub(super) struct Comparison {
    pub(super) conflicts: Conflicts,
    /// For each log, indexed by position: the position of the same event in the other log, or 0 if it is not shared.
    pub(super) twins: [Vec<Position>; 2],
    /// The new ids for events of the second log, by their old ids.
    pub(super) renamed: BTreeMap<EventId, EventId>,
    /// The bus's own keys that both logs have changed.
    pub(super) merged: BTreeSet<Key>,
}

/// Scans the second log, and looks each of its events up in the first. Each log counts only up to its entry in `ends`.
pub(super) fn compare([first, second]: &mut [Source; 2], ends: [Position; 2]) -> Result<Comparison, StoreError> {
    let mut comparison =
        Comparison { twins: ends.map(|end| vec![Position::ZERO; end.0 as usize + 1]), ..Comparison::default() };
    let mut scan = LogScan::up_to(ends[1]);
    while let Some(events) = scan.next_page(&mut second.reader)? {
        let ids = events.iter().flat_map(|event| ids_of(event)).collect();
        let heads = events.iter().map(|event| event.key.clone()).collect::<BTreeSet<_>>().into_iter().collect();
        let mut found = first.reader.look_up(&LookUp { ids, heads, ..LookUp::default() })?;
        found.ids.retain(|_, event| event.position <= ends[0]);
        for event in &events {
            let with_same_id: Vec<_> = ids_of(event).filter_map(|id| found.ids.get(&id)).collect();
            let twin = with_same_id.iter().find(|other| is_same(other, event));
            if let Some(twin) = twin {
                comparison.twins[0][twin.position.0 as usize] = event.position;
                comparison.twins[1][event.position.0 as usize] = twin.position;
            }
            let is_version_taken = found.heads.get(&event.key).is_some_and(|head| head.version >= event.version);
            if event.key.is_reserved() {
                // One of the bus's own events. It keeps an id that the first log knows only if its twin has that very id.
                let keeps_id = with_same_id.is_empty() || twin.is_some_and(|twin| twin.id == event.id);
                if !keeps_id {
                    comparison.renamed.insert(event.id.clone(), join_id(event));
                }
                if is_version_taken && twin.is_none() {
                    comparison.merged.insert(event.key.clone());
                }
                continue;
            }
            if twin.is_none()
                && let Some(other) = with_same_id.first()
            {
                comparison.conflicts.ids.insert(event.id.clone(), [other.position, event.position]);
            }
            let key_differs = match twin {
                Some(twin) => twin.version != event.version,
                None => is_version_taken,
            };
            if key_differs {
                comparison.conflicts.keys.entry(event.key.clone()).or_insert(event.version);
            }
        }
    }
    Ok(comparison)
}

/// The event's own id and, for one of the bus's events, the id that an earlier join may have given it.
fn ids_of(event: &Event) -> impl Iterator<Item = EventId> + use<> {
    [event.id.clone()].into_iter().chain(event.key.is_reserved().then(|| join_id(event)))
}

fn join_id(event: &Event) -> EventId {
    EventId::of(format!("$join/{}/{:016x}", event.time.0, digest_of(0, &(&event.id, &event.key))))
}

/// Compares as a bus does for an event that is published again. The bus's own events must also have equal times.
fn is_same(one: &Event, other: &Event) -> bool {
    let has_same_origin = if one.key.is_reserved() {
        one.time == other.time
    } else {
        (&one.correlation, &one.causation) == (&other.correlation, &other.causation)
    };
    has_same_origin
        && (&one.event_type, &one.key, &one.source) == (&other.event_type, &other.key, &other.source)
        && (one.data == other.data || without_forgotten(one, other) == without_forgotten(other, one))
}

/// The data of `event` without the personal values that are forgotten in `other`, and without an annex that has expired there.
fn without_forgotten(event: &Event, other: &Event) -> Data {
    let is_forgotten =
        |person: &Key| personal::parts(other).iter().any(|it| it.value().is_none() && it.about.contains(person));
    personal::without(event, is_forgotten).map_or_else(|| event.data.clone(), |event| event.data)
}
