//! Finds which of the events that are open in the restored store were handled in the former one.
//!
//! A store has its completions. An export shows only what handlers produced, and what was skipped. Since a lane is handled
//! in order, the earlier events of that lane were handled too. Events after the last such evidence are delivered again.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    Event, EventId, EventType, InstanceName, Key, Position, ServiceName, Version,
    limits::PAGE_EVENTS_MAX,
    store::{Completion, Ended, LaneChange, LaneRecord, Page, Read, Reader, ServiceRecord, StoreError, Taken},
};

use super::{
    Former, Row, Rows, Scope, courier_of,
    events::{Placement, is_effect, position_named_by},
    payloads::without_payload,
    services::{Service, service_of},
};

/// The instance name in a completion that is inferred from an export, which names no instances.
const RESTORED_BY: &str = "$restore";

type Open = BTreeMap<Position, Arc<Event>>;

/// Adds a row for each completion, after what it produced and after the earlier ones of its lane. Returns how many
/// deliveries of each type an export leaves in doubt. Calls are not among them, since each has a response.
pub(super) fn carry_over(
    store: &mut dyn Reader,
    services: &[Service],
    former: &mut Former<'_>,
    (placement, scope): (&Placement, Scope),
    rows: &mut Rows,
) -> Result<BTreeMap<EventType, u64>, StoreError> {
    let mut in_doubt = BTreeMap::new();
    for service in services {
        let name = &service.record.name;
        let mut open = open_events(store, service, placement)?;
        // In a narrower scope, only a courier's calls and the steps that a repair keeps stay handled.
        if scope != Scope::Everything {
            open.retain(|_, event| {
                courier_of(event) == Some(name.as_str()) || placement.stays_handled(name.as_str(), event)
            });
        }
        let mut completions = match &mut former.store {
            Some(store) => recorded(*store, name, &open, placement)?,
            None => inferred(&service.record, &open, placement),
        };
        completions.sort_by_key(|completion| completion.position);
        let mut last_row_of_lane = BTreeMap::<Key, Position>::new();
        for completion in completions {
            let earliest = completion.produced.iter().copied().fold(completion.position, Position::max);
            let last_row = last_row_of_lane.entry(completion.key.clone()).or_insert(earliest);
            let at = earliest.max(*last_row);
            *last_row = at;
            if let Some(lane) = service.lanes.get(&completion.key) {
                let unparked = LaneRecord { failures: 0, parked: None, ..lane.clone() };
                rows.extend((unparked != *lane).then_some((at, Row::Lane(LaneChange::Put(unparked)))));
            }
            open.remove(&completion.position);
            rows.push((at, Row::Completion(completion)));
        }
        let is_export = former.store.is_none();
        if is_export {
            for event in
                open.values().filter(|event| takes(&service.record.types, event) && courier_of(event).is_none())
            {
                *in_doubt.entry(event.event_type.clone()).or_default() += 1;
            }
        }
    }
    Ok(in_doubt)
}

fn takes(types: &[Taken], event: &Event) -> bool {
    Taken::find(types, &event.event_type).is_some_and(|taken| event.position > taken.since)
}

/// The events that a service may have handled since the backup. Types that it has given up count, since a move asks for them.
fn open_events(store: &mut dyn Reader, service: &Service, placement: &Placement) -> Result<Open, StoreError> {
    let ServiceRecord { name, types, frontier } = &service.record;
    let given_up = service.types_before.iter().filter(|it| types.iter().all(|kept| kept.event_type != it.event_type));
    let mut types: Vec<Taken> = types.iter().chain(given_up).cloned().collect();
    types.sort();
    // One read covers the log after the service's frontier. Up to there, only its recorded lanes can have open events.
    let mut reads = vec![Read::Undone { service: name.clone(), after: *frontier, types: types.clone(), limit: 0 }];
    reads.extend(service.lanes.values().map(|lane| Read::Lane {
        service: name.clone(),
        key: lane.key.clone(),
        after: Version(lane.next_version.0.saturating_sub(1)),
        through: *frontier,
        types: types.clone(),
        limit: 0,
    }));
    let mut open = Open::new();
    while let Some(mut read) = reads.pop() {
        let Page::Undone { events, through, more } = store.read(&read)? else { unreachable!("open events were read") };
        // Move the read past this page, and repeat it if there is more.
        match (&mut read, events.last()) {
            (Read::Undone { after, .. }, _) => *after = through,
            (Read::Lane { after, .. }, Some(last)) => *after = last.event.version,
            _ => continue,
        }
        reads.extend(more.then_some(read));
        open.extend(events.into_iter().map(|it| (it.event.position, without_payload(it.event))));
    }
    open.extend(placement.missing.iter().map(|event| (event.position, Arc::clone(event))));
    Ok(open)
}

/// Reads a service's completions of the open events from the former store, and maps them to the new positions.
fn recorded(
    former: &mut dyn Reader,
    service: &ServiceName,
    open: &Open,
    placement: &Placement,
) -> Result<Vec<Completion>, StoreError> {
    let shared = open.range(..=placement.common).map(|(position, _)| *position);
    let lost =
        placement.positions.iter().filter(|(_, position)| open.contains_key(position)).map(|(was_at, _)| *was_at);
    let moved = |completion: Completion| {
        let event = open.get(&placement.position_of(completion.position)?).filter(|it| it.key == completion.key)?;
        let produced = completion.produced.iter().filter_map(|it| placement.position_of(*it)).collect();
        Some(Completion { position: event.position, version: event.version, produced, ..completion })
    };
    let mut completions = Vec::new();
    for positions in shared.chain(lost).collect::<Vec<_>>().chunks(PAGE_EVENTS_MAX) {
        let own = former.completions(positions)?.into_iter().filter(|completion| completion.service == *service);
        completions.extend(own.filter_map(moved));
    }
    Ok(completions)
}

/// Infers a service's completions of the open events from an export.
fn inferred(ServiceRecord { name, types, .. }: &ServiceRecord, open: &Open, placement: &Placement) -> Vec<Completion> {
    let mut effects = BTreeMap::<&EventId, Vec<&Event>>::new();
    let mut skipped_at = BTreeMap::new();
    for event in &placement.missing {
        if event.event_type.as_str() == "$Skipped" && service_of(event) == Some(name.as_str()) {
            skipped_at.extend(position_named_by(event).map(|position| (position, event.time)));
        } else if let Some(cause) = &event.causation
            && is_effect(event)
            && event.source.as_str() == name.as_str()
        {
            effects.entry(cause).or_default().push(event);
        }
    }
    // Going backwards, an event that shows no effect itself takes the time of the next handled event of its lane.
    let (mut completions, mut lane_handled_at) = (Vec::new(), BTreeMap::new());
    for event in open.values().rev() {
        let produced = effects.remove(&event.id).unwrap_or_default();
        let skipped = skipped_at.get(&event.position);
        let shown = produced.first().map(|first| first.time).or(skipped.copied());
        let implied = lane_handled_at.get(&event.key).copied().filter(|_| takes(types, event));
        let Some(time) = shown.or(implied) else { continue };
        lane_handled_at.insert(&event.key, time);
        completions.push(Completion {
            service: name.clone(),
            position: event.position,
            key: event.key.clone(),
            version: event.version,
            ended: if skipped.is_some() { Ended::Skipped } else { Ended::Completed },
            instance: skipped.is_none().then(|| InstanceName::of(RESTORED_BY)),
            epoch: 0,
            attempt: 0,
            time,
            produced: produced.iter().map(|event| event.position).collect(),
        });
    }
    completions
}
