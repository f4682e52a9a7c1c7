//! Decides which lost events come back, and at which positions and versions.
//!
//! Positions change if an event is left out, or if the restore has repeated forgettings. The bus's own events that name
//! positions are adjusted to match.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    Data, Event, EventId, Key, Position, Version, WallTime,
    personal::{self, Change},
    store::{LookUp, Query, Reader, Recovered, StoreError},
    streams::{MOVED, Moved},
    timer,
};
use serde_json::Value;

use super::{Former, Scope, Summary, courier_of, kept::KeptSteps, keys, payloads::without_payload, services};
use crate::personal::list;

/// A look-up returns these events and their causes whole, and each may have a megabyte.
const LOOKED_UP_AT_ONCE: usize = 64;

/// Where the former log's events go in the restored log.
pub(super) struct Placement {
    /// The events that are to be appended.
    pub(super) missing: Vec<Arc<Event>>,
    /// Both logs are the same up to this position.
    pub(super) common: Position,
    /// Maps each later position in the former log to its position in the restored log.
    pub(super) positions: BTreeMap<Position, Position>,
    /// The steps that do not run again. Empty unless the scope is `Scope::Repair`.
    kept: KeptSteps,
}

impl Placement {
    /// The new position of a former event. `None` if it was left out.
    pub(super) fn position_of(&self, former: Position) -> Option<Position> {
        if former <= self.common { Some(former) } else { self.positions.get(&former).copied() }
    }

    /// The new position of the last event that is kept at or before this former position.
    pub(super) fn end_at(&self, former: Position) -> Position {
        self.positions.range(..=former).next_back().map_or(former.min(self.common), |(_, position)| *position)
    }

    /// Whether a repair keeps the service's former completion of this event of the restored log.
    pub(super) fn stays_handled(&self, service: &str, event: &Event) -> bool {
        event.position <= self.end_at(self.kept.end_of_lane(service, &event.key))
    }

    /// Corrects the positions in an event about a service.
    fn remap_positions(&self, event: &mut Event) {
        let data = if event.event_type.as_str() == MOVED {
            let Ok(mut moved) = event.data.to::<Moved>() else { return };
            for type_move in &mut moved.moves {
                (type_move.since, type_move.until) = (self.end_at(type_move.since), self.end_at(type_move.until));
            }
            Data::of(&moved)
        } else {
            let (Some(position), Ok(mut data)) = (position_named_by(event), event.data.to::<Value>()) else { return };
            data["position"] = self.end_at(position).0.into();
            Data::of(&data)
        };
        if data != event.data {
            event.data = data;
        }
    }
}

/// The position of the event that the bus has parked, retried or skipped.
pub(super) fn position_named_by(event: &Event) -> Option<Position> {
    services::service_of(event)?;
    event.data.to::<Value>().ok()?["position"].as_u64().map(Position)
}

/// Whether the event has a cause and is not a timer's event. If its source is a service, a handler has produced it.
pub(super) fn is_effect(event: &Event) -> bool {
    event.causation.is_some() && !event.id.as_str().starts_with(timer::ID_PREFIX)
}

/// Selects the lost events that come back, and gives them their new positions and versions.
pub(super) fn place(
    store: &mut dyn Reader,
    recovered: &Recovered,
    former: &Former<'_>,
    scope: Scope,
    summary: &mut Summary,
) -> Result<Placement, StoreError> {
    let (stored, mut heads) = look_up(store, &former.events)?;
    let (listed, _) = list::of_log(|query| store.query(query))?;
    let personal_changes_in_store: BTreeSet<_> =
        listed.iter().map(|entry| identity(entry.time, &entry.change)).collect();
    let kept = if scope == Scope::Repair { KeptSteps::find(recovered, former, &stored) } else { KeptSteps::default() };
    let selected = select(recovered, former, &stored, scope, &kept, summary);
    let mut placement = Placement { missing: Vec::new(), common: former.common, positions: BTreeMap::new(), kept };
    let (mut end, mut previous) = (recovered.position, former.common);
    let mut has_left_none_out = true;
    for mut event in selected {
        let old_position = event.position;
        if Change::of(&event).is_some_and(|change| personal_changes_in_store.contains(&identity(event.time, &change))) {
            continue;
        }
        has_left_none_out &= old_position == previous.next();
        previous = old_position;
        if let Some(known) = stored.get(&event.id) {
            // It was brought back before. So no earlier event may be missing, and its time is off by at most a microsecond.
            if !placement.missing.is_empty() || known.time.0.abs_diff(event.time.0) > 1 {
                return Err(diverged(known));
            }
            placement.positions.insert(old_position, known.position);
            continue;
        }
        let head = heads.entry(event.key.clone()).or_default();
        (end, *head) = (end.next(), head.next());
        (event.position, event.version) = (end, *head);
        // A client whose last event is unchanged assumes that all earlier events are too. So change the time by a microsecond.
        let looks_unchanged = !has_left_none_out && end == old_position;
        if looks_unchanged && event.key.as_str() != personal::KEY {
            event.time = WallTime(event.time.0.saturating_add(1));
        }
        placement.positions.insert(old_position, end);
        placement.remap_positions(&mut event);
        placement.missing.push(Arc::new(event));
    }
    check_continuation(store, former, &placement)?;
    Ok(placement)
}

/// Selects the events that the restored log must have. They keep their former positions here.
fn select(
    recovered: &Recovered,
    former: &Former<'_>,
    stored: &BTreeMap<EventId, Arc<Event>>,
    scope: Scope,
    kept: &KeptSteps,
    summary: &mut Summary,
) -> Vec<Event> {
    let mut registered: BTreeSet<&str> = recovered.services.iter().map(|service| service.name.as_str()).collect();
    let mut causes: BTreeMap<&EventId, &Arc<Event>> = stored.iter().collect();
    let (mut selected, mut left_out) = (Vec::new(), BTreeSet::new());
    for event in &former.events {
        let cause = event.causation.as_ref().and_then(|id| causes.get(id).copied());
        let comes_back = if let Some(service) = services::service_of(event) {
            // The bus's event about a service needs that service, and the event that it names, if any.
            registered.extend((event.event_type.as_str() == services::REGISTERED).then_some(service));
            registered.contains(service) && position_named_by(event).is_none_or(|it| !left_out.contains(&it))
        } else if !is_effect(event) {
            // An event without a cause always comes back. A timer's event needs the request that set it.
            event.causation.is_none() || cause.is_some()
        } else if registered.contains(event.source.as_str()) {
            // A handler's event needs its cause. It must also be in the scope, a courier's response, or of a kept step.
            match cause {
                Some(cause) if scope == Scope::Everything || courier_of(cause) == Some(event.source.as_str()) => true,
                Some(cause) if kept.has(event.source.as_str(), cause) => {
                    summary.count_kept(event);
                    true
                }
                _ => false,
            }
        } else {
            // Its source is no service, so no handler would produce it again.
            true
        };
        if comes_back {
            causes.insert(&event.id, event);
            selected.push(Event { causation: cause.map(|cause| cause.id.clone()), ..Event::clone(event) });
        } else {
            causes.remove(&event.id);
            left_out.insert(event.position);
            summary.left_out += 1;
            if courier_of(event).is_some() {
                summary.calls_left_out += 1;
                summary.calls_left_out_since.get_or_insert(event.time);
            }
            summary.keys_by_place += u64::from(keys::has_key_by_place(event));
            summary.causes_by_place += u64::from(keys::is_known_by_place(event));
        }
    }
    selected
}

/// Events by their ids, and the versions of keys.
type Stored = (BTreeMap<EventId, Arc<Event>>, BTreeMap<Key, Version>);

/// What the store has of these events, of their causes and of their keys.
pub(super) fn look_up(store: &mut dyn Reader, events: &[Arc<Event>]) -> Result<Stored, StoreError> {
    let (mut stored, mut versions) = Stored::default();
    for page in events.chunks(LOOKED_UP_AT_ONCE) {
        let ids: BTreeSet<_> = page.iter().flat_map(|it| it.causation.iter().chain([&it.id])).cloned().collect();
        let keys: BTreeSet<_> = page.iter().map(|event| event.key.clone()).collect();
        let request = LookUp { ids: Vec::from_iter(ids), heads: Vec::from_iter(keys), ..LookUp::default() };
        let found = store.look_up(&request)?;
        stored.extend(found.ids.into_iter().map(|(id, event)| (id, without_payload(event))));
        versions.extend(found.heads.into_iter().map(|(key, head)| (key, head.version)));
    }
    Ok((stored, versions))
}

/// Identifies a declaration or forgetting without its id, because a restore repeats it under another id.
fn identity(time: WallTime, change: &Change) -> (WallTime, String) {
    (time, Data::of(change).as_str().to_owned())
}

/// Refuses to append after an event that the former log never had: a lost timer would override a later cancel.
fn check_continuation(store: &mut dyn Reader, former: &Former<'_>, placement: &Placement) -> Result<(), StoreError> {
    let Some(first) = placement.missing.first() else { return Ok(()) };
    let mut query = Query { newest_first: true, ..Query::default() };
    let last = loop {
        let page = store.query(&query)?;
        match page.events.into_iter().filter(|it| !it.key.is_reserved()).max_by_key(|it| it.position) {
            Some(last) => break last,
            None if page.next.is_none() => return Ok(()),
            None => query.cursor = page.next,
        }
    };
    // If an export starts after the store's end, only the times can show that it continues the store.
    let is_shared = last.position <= former.common && (former.overlaps || last.time <= first.time);
    let was_brought_back = placement.positions.values().any(|position| *position == last.position);
    if is_shared || was_brought_back { Ok(()) } else { Err(diverged(&last)) }
}

fn diverged(Event { position, event_type, key, .. }: &Event) -> StoreError {
    StoreError::NotAStore(format!(
        "nothing was brought back: the former log does not have this store's event at position {position} ({event_type} \
         on {key}) in that place, so it is another log, or the store was written to since the restore; restore the backup \
         again, and run this before a bus starts"
    ))
}
