//! Merges the services of a join. Each takes the types that it took in either store, and has handled what it handled in either.
//!
//! An *old* position is one in a source, where 0 means that the source lacks the event. A *new* one is in the join.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Data, Event, EventType, Expectation, Position, ServiceName,
    origin::{FORKED_BY, JOINED_BY},
    store::{Completion, Ended, Reader as _, ServiceRecord, StoreError, SystemEvent, Taken, service_key},
    streams::{MOVED, Move, Moved},
    wire::Start,
};
use serde_json::json;

use super::{LogScan, Source, join::PositionMap, writer::Writer};
use crate::Standing;
use crate::types_changed::{Change, TYPES_CHANGED};

#[derive(Default)]
struct Service {
    types: BTreeSet<EventType>,
    given_up: BTreeSet<EventType>,
    /// Each says that the service has changed from taking an `old` type to taking a `new` one.
    moves: Vec<Move>,
    /// For each source, the position after which the service took each type, including types that it has moved from. Sorted.
    starts: [Vec<Taken>; 2],
    /// The position after which it takes each type in the join.
    since: BTreeMap<EventType, Position>,
    /// The types whose start in the join is fixed, because the service had to handle one of their events.
    begun: BTreeSet<EventType>,
}

/// Scans the events of the join, and writes their completions and the services.
pub(super) fn write(
    sources: &mut [Source; 2],
    standings: [Standing; 2],
    positions: &PositionMap,
    writer: &mut Writer<'_>,
) -> Result<(), StoreError> {
    let mut services = BTreeMap::new();
    for name in standings.iter().flat_map(|it| &it.services).map(|it| &it.name).collect::<BTreeSet<_>>() {
        services.insert(name.clone(), Service::merge(name, sources, &standings)?);
    }
    let mut scan = LogScan::up_to(writer.end);
    while let Some(events) = scan.next_page(writer.flush()?)? {
        let mut ended: BTreeMap<(Position, ServiceName), Vec<Completion>> = BTreeMap::new();
        for (side, source) in sources.iter_mut().enumerate() {
            let old_positions = events.iter().map(|event| positions.old[event.position.0 as usize][side]);
            let old_positions: Vec<_> = old_positions.filter(|old| *old != Position::ZERO).collect();
            let to_new = |old: &Position| positions.new[side].get(old.0 as usize).copied();
            for completion in source.reader.completions(&old_positions)? {
                // A position is unknown if a bus wrote it after the join began. Such a completion is ignored.
                let Some(position) = to_new(&completion.position) else { continue };
                let produced: Option<Vec<_>> = completion.produced.iter().map(to_new).collect();
                let Some(produced) = produced else { continue };
                let delivery = (position, completion.service.clone());
                ended.entry(delivery).or_default().push(Completion { position, produced, ..completion });
            }
        }
        for event in &events {
            let old = positions.old[event.position.0 as usize];
            for (name, service) in &mut services {
                let ended = ended.remove(&(event.position, name.clone())).and_then(|ended| best_of(ended, old));
                service.resolve_delivery(name, event, old, ended, writer);
            }
        }
    }
    let records = services.into_iter().map(|(name, it)| it.into_record(name, writer)).collect::<Result<_, _>>()?;
    writer.register(records, standings.into_iter().flat_map(|it| it.lanes).collect(), scan.end);
    Ok(())
}

/// Picks the completion that has done most. Returns `None` if a fork merely skipped an event that is open in the other store.
fn best_of(ended: Vec<Completion>, old: [Position; 2]) -> Option<Completion> {
    let is_in_both_sources = !old.contains(&Position::ZERO);
    let is_open_in_one = is_in_both_sources && ended.len() == 1;
    let is_real = |it: &Completion| it.instance.as_ref().is_none_or(|by| by.as_str() != FORKED_BY);
    let best = ended.into_iter().max_by_key(|it| (it.produced.len(), it.ended == Ended::Completed, is_real(it)));
    best.filter(|it| is_real(it) || !is_open_in_one)
}

impl Service {
    fn merge(name: &ServiceName, sources: &mut [Source; 2], standings: &[Standing; 2]) -> Result<Self, StoreError> {
        let mut service = Self::default();
        // For each source that has the service: its last change of types, its record and its moves.
        let mut sides = Vec::new();
        for ((source, standing), starts) in sources.iter_mut().zip(standings).zip(&mut service.starts) {
            let Some(record) = standing.services.iter().find(|it| it.name == *name) else { continue };
            let mut last_event = |event_type| {
                source
                    .service_events(name, event_type)
                    .map(|all| all.into_iter().rfind(|it| it.position <= standing.end))
            };
            let moves =
                last_event(MOVED)?.and_then(|event| event.data.to::<Moved>().ok()).map_or(Vec::new(), |it| it.moves);
            starts.extend(moves.iter().map(|it| Taken { event_type: it.old.clone(), since: it.since }));
            starts.extend(record.types.iter().cloned());
            starts.sort_by(|one, other| one.event_type.cmp(&other.event_type));
            starts.dedup_by(|one, other| one.event_type == other.event_type);
            sides.push((last_event(TYPES_CHANGED)?, record, moves));
        }
        // The later change wins. But only a move undoes a move, since with both types everything would be handled twice.
        sides.sort_by_key(|(change, ..)| change.as_ref().map(|it| it.time));
        for (change, record, moves) in sides {
            let is_moved = |it: &EventType| {
                let other_side_has_left_it = service.moves.iter().any(|one| one.old == *it);
                let this_side_has_moved_to_it = moves.iter().any(|one| one.new == *it);
                other_side_has_left_it && !this_side_has_moved_to_it
            };
            service.types.extend(record.types.iter().map(|it| it.event_type.clone()).filter(|it| !is_moved(it)));
            for given_up in change.iter().flat_map(|event| Change::parse(event).given_up) {
                service.types.remove(&given_up);
                service.given_up.insert(given_up);
            }
            service.moves.retain(|it| !moves.iter().any(|other| (&it.new, &it.old) == (&other.new, &other.old)));
            service.moves.extend(moves);
        }
        service.given_up.retain(|it| !service.types.contains(it));
        Ok(service)
    }

    /// Decides whether `event` is completed, skipped or open for this service. `old` has its positions in the sources.
    fn resolve_delivery(
        &mut self,
        name: &ServiceName,
        event: &Event,
        old: [Position; 2],
        ended: Option<Completion>,
        writer: &mut Writer<'_>,
    ) {
        // For each source, the entry by which the service took this event's type: that of the type itself, or of a wildcard.
        let entries = self.starts.each_ref().map(|starts| Taken::find(starts, &event.event_type));
        let in_sources_with_event = entries.iter().zip(old).filter(|(_, old)| *old != Position::ZERO);
        let is_before_start = in_sources_with_event.filter_map(|(entry, old)| entry.map(|entry| old <= entry.since));
        // True if some source has both the event and an entry, and the event is before the start in all that have.
        let was_before = is_before_start.min().unwrap_or(false);
        // The type itself is preferred to a wildcard.
        let entry = entries.into_iter().flatten().map(|it| &it.event_type).max_by_key(|it| **it == event.event_type);
        match (ended, entry) {
            (Some(completion), _) => writer.complete(Completion { version: event.version, ..completion }),
            // The join has one start for two logs. Until it is fixed, it moves past such events. Later ones are marked as skipped.
            (None, Some(entry)) if was_before && self.begun.contains(entry) => writer.skip(name, event, JOINED_BY),
            (None, Some(entry)) if was_before => drop(self.since.insert(entry.clone(), event.position)),
            (None, Some(entry)) if self.types.contains(entry) => writer.leave_open(name, event),
            // The service does not take this type.
            (None, _) => {}
        }
        self.begun.extend(entry.filter(|_| !was_before).cloned());
    }

    /// Builds the service's record. Also writes the events that a bus reads when it starts: the given-up types and the moves.
    fn into_record(mut self, name: ServiceName, writer: &mut Writer<'_>) -> Result<ServiceRecord, StoreError> {
        let since = |it: &EventType| self.since.get(it).copied().unwrap_or_default();
        for type_move in &mut self.moves {
            (type_move.since, type_move.until) = (since(&type_move.old), writer.end);
        }
        let changed = json!({
            "service": name, "types": self.types, "start": Start::Now, "given_up": self.given_up, "by": JOINED_BY,
        });
        let moved = json!({ "service": name, "moves": self.moves });
        for (event_type, data, is_needless) in
            [(TYPES_CHANGED, changed, self.given_up.is_empty()), (MOVED, moved, self.moves.is_empty())]
        {
            if !is_needless {
                let (key, event_type) = (service_key(&name), EventType::of(event_type));
                writer.emit(SystemEvent { key, event_type, expectation: Expectation::Any, data: Data::of(&data) })?;
            }
        }
        let types = self.types.iter().map(|it| Taken { event_type: it.clone(), since: since(it) }).collect();
        Ok(ServiceRecord { name, types, frontier: Position::ZERO })
    }
}
