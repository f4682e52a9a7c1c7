//! The services of a join. Each takes what it took in either store, and has done what it did in either.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Data, Event, EventType, Expectation, Position, ServiceName,
    origin::{FORKED_BY, JOINED_BY},
    store::{Completion, Ended, Reader as _, ServiceRecord, StoreError, SystemEvent, Taken, service_key},
    streams::{MOVED, Move, Moved},
    wire::Start,
};
use serde_json::json;

use super::{
    Source, Walk,
    former_types::{Change, TYPES_CHANGED},
    join::Places,
    writer::Writer,
};
use crate::Standing;

#[derive(Default)]
struct Service {
    types: BTreeSet<EventType>,
    given_up: BTreeSet<EventType>,
    moves: Vec<Move>,
    /// Where its types began in each source, those that it has moved away from too. Sorted.
    began: [Vec<Taken>; 2],
    /// Where they begin in the join.
    since: BTreeMap<EventType, Position>,
    /// Types whose beginning is settled, since the service had to handle one of their events.
    begun: BTreeSet<EventType>,
}

/// Goes through the events that were written, and adds their completions and the services.
pub(super) fn write(
    sources: &mut [Source; 2],
    standings: [Standing; 2],
    places: &Places,
    writer: &mut Writer<'_>,
) -> Result<(), StoreError> {
    let mut services = BTreeMap::new();
    for name in standings.iter().flat_map(|it| &it.services).map(|it| &it.name).collect::<BTreeSet<_>>() {
        services.insert(name.clone(), Service::of(name, sources, &standings)?);
    }
    let mut walk = Walk::up_to(writer.end);
    while let Some(events) = walk.page(writer.flush()?)? {
        let mut ended: BTreeMap<(Position, ServiceName), Vec<Completion>> = BTreeMap::new();
        for (side, source) in sources.iter_mut().enumerate() {
            let old = events.iter().map(|event| places.old[event.position.0 as usize][side]);
            let new = |old: &Position| places.new[side].get(old.0 as usize).copied();
            for it in source.reader.completions(&old.filter(|old| *old != Position::ZERO).collect::<Vec<_>>())? {
                // A bus may have made it after the join began.
                if let (Some(position), Some(produced)) = (new(&it.position), it.produced.iter().map(new).collect()) {
                    ended.entry((position, it.service.clone())).or_default().push(Completion {
                        position,
                        produced,
                        ..it
                    });
                }
            }
        }
        for event in &events {
            let old = places.old[event.position.0 as usize];
            for (name, service) in &mut services {
                let ended = ended.remove(&(event.position, name.clone())).and_then(|ended| counting(ended, old));
                service.settle(name, event, old, ended, writer);
            }
        }
    }
    let records = services.into_iter().map(|(name, it)| it.record(name, writer)).collect::<Result<_, _>>()?;
    writer.register(records, standings.into_iter().flat_map(|it| it.lanes).collect(), walk.end);
    Ok(())
}

/// The one that has done most. What a fork has passed over is still open if it is open in the other store.
fn counting(ended: Vec<Completion>, old: [Position; 2]) -> Option<Completion> {
    let is_open_in_one = ended.len() == 1 && !old.contains(&Position::ZERO);
    let is_real = |it: &Completion| it.instance.as_ref().is_none_or(|by| by.as_str() != FORKED_BY);
    let best = ended.into_iter().max_by_key(|it| (it.produced.len(), it.ended == Ended::Completed, is_real(it)));
    best.filter(|it| is_real(it) || !is_open_in_one)
}

impl Service {
    fn of(name: &ServiceName, sources: &mut [Source; 2], standings: &[Standing; 2]) -> Result<Self, StoreError> {
        let (mut service, mut sides) = (Self::default(), Vec::new());
        for ((source, standing), began) in sources.iter_mut().zip(standings).zip(&mut service.began) {
            let Some(record) = standing.services.iter().find(|it| it.name == *name) else { continue };
            let mut last =
                |of| source.about(name, of).map(|all| all.into_iter().rfind(|it| it.position <= standing.end));
            let moves = last(MOVED)?.and_then(|event| event.data.to::<Moved>().ok()).map_or(Vec::new(), |it| it.moves);
            began.extend(moves.iter().map(|it| Taken { event_type: it.old.clone(), since: it.since }));
            began.extend(record.types.iter().cloned());
            began.sort_by(|one, other| one.event_type.cmp(&other.event_type));
            began.dedup_by(|one, other| one.event_type == other.event_type);
            sides.push((last(TYPES_CHANGED)?, record, moves));
        }
        // The later change counts, but only a move takes a move back: with both types, all would be done twice.
        sides.sort_by_key(|(change, ..)| change.as_ref().map(|it| it.time));
        for (change, record, moves) in sides {
            let is_left = |it: &EventType| {
                service.moves.iter().any(|made| made.old == *it) && !moves.iter().any(|made| made.new == *it)
            };
            service.types.extend(record.types.iter().map(|it| it.event_type.clone()).filter(|it| !is_left(it)));
            for given_up in change.iter().flat_map(|event| Change::of(event).given_up) {
                service.types.remove(&given_up);
                service.given_up.insert(given_up);
            }
            service.moves.retain(|it| !moves.iter().any(|other| (&it.new, &it.old) == (&other.new, &other.old)));
            service.moves.extend(moves);
        }
        service.given_up.retain(|it| !service.types.contains(it));
        Ok(service)
    }

    fn settle(
        &mut self,
        name: &ServiceName,
        event: &Event,
        old: [Position; 2],
        ended: Option<Completion>,
        writer: &mut Writer<'_>,
    ) {
        let entries = self.began.each_ref().map(|began| Taken::find(began, &event.event_type));
        let had = entries.iter().zip(old).filter(|(_, old)| *old != Position::ZERO);
        let was_before = had.filter_map(|(entry, old)| Some(old <= (*entry)?.since)).min().unwrap_or(false);
        let entry = entries.into_iter().flatten().map(|it| &it.event_type).max_by_key(|it| **it == event.event_type);
        match (ended, entry) {
            (Some(completion), _) => writer.complete(Completion { version: event.version, ..completion }),
            // One position cannot stand for the beginnings in two logs.
            (None, Some(entry)) if was_before && self.begun.contains(entry) => writer.pass_over(name, event, JOINED_BY),
            (None, Some(entry)) if was_before => drop(self.since.insert(entry.clone(), event.position)),
            (None, Some(entry)) if self.types.contains(entry) => writer.leave_open(name, event),
            (None, _) => {}
        }
        self.begun.extend(entry.filter(|_| !was_before).cloned());
    }

    /// Also writes what a bus reads from the log when it starts: what was given up, and the moves.
    fn record(mut self, name: ServiceName, writer: &mut Writer<'_>) -> Result<ServiceRecord, StoreError> {
        let since = |it: &EventType| self.since.get(it).copied().unwrap_or_default();
        for made in &mut self.moves {
            (made.since, made.until) = (since(&made.old), writer.end);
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
                writer.say(SystemEvent { key, event_type, expectation: Expectation::Any, data: Data::of(&data) })?;
            }
        }
        let types = self.types.iter().map(|it| Taken { event_type: it.clone(), since: since(it) }).collect();
        Ok(ServiceRecord { name, types, frontier: Position::ZERO })
    }
}
