//! Restores services that have registered since the backup, or have changed their event types.
//!
//! A registration does not list its types, and an instance that adds one gets only its later events. So with an export, a new
//! courier gets the type of its calls. Any other new service gets the types that had an effect, and the operator is warned.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Event, EventType, Key, Position, ServiceName, Version,
    bookkeeping::CALL_REQUESTED,
    store::{LaneChange, LaneRecord, Reader, Recovered, ServiceRecord, StoreError, Taken},
};

use super::{
    Former, Row, Rows,
    events::{self, Placement},
};
use crate::types_changed::{Change, TYPES_CHANGED};

pub(super) const REGISTERED: &str = "$ServiceRegistered";

/// A service's state once all events are restored.
pub(super) struct Service {
    pub(super) record: ServiceRecord,
    /// The types that it takes in the backup.
    pub(super) types_before: Vec<Taken>,
    pub(super) lanes: BTreeMap<Key, LaneRecord>,
    /// Whether it may have taken further types, which an export does not show.
    pub(super) may_lack_types: bool,
}

/// The service that an event of the bus is about.
pub(super) fn service_of(event: &Event) -> Option<&str> {
    event.key.as_str().strip_prefix("$service/")
}

/// Returns all services, and adds a row for each change.
pub(super) fn replay(
    store: &mut dyn Reader,
    recovered: &Recovered,
    former: &Former<'_>,
    placement: &Placement,
    rows: &mut Rows,
) -> Result<Vec<Service>, StoreError> {
    let mut services = BTreeMap::new();
    for record in &recovered.services {
        let lanes = recovered.lanes.iter().filter(|lane| lane.service == record.name);
        let lanes = lanes.map(|lane| (lane.key.clone(), lane.clone())).collect();
        services.insert(
            record.name.clone(),
            Service { record: record.clone(), types_before: record.types.clone(), lanes, may_lack_types: false },
        );
    }
    for event in placement.missing.iter().filter(|it| matches!(it.event_type.as_str(), REGISTERED | TYPES_CHANGED)) {
        let Some(name) = service_of(event).and_then(|name| ServiceName::new(name).ok()) else { continue };
        let service = services.entry(name.clone()).or_insert_with(|| Service {
            record: ServiceRecord { name: name.clone(), types: Vec::new(), frontier: recovered.position },
            types_before: Vec::new(),
            lanes: BTreeMap::new(),
            may_lack_types: false,
        });
        let change = Change::parse(event);
        // A former store has the final types. With an export they are inferred for a registration, and replayed for a change.
        let types = if let Some(last) = former.services.iter().find(|service| service.name == name) {
            last.types.iter().map(|it| (it.event_type.clone(), placement.end_at(it.since))).collect()
        } else if event.event_type.as_str() == REGISTERED {
            let mut handled = types_handled_by(&name, store, former)?;
            // It counts as a courier only if it has handled nothing but its calls.
            let calls = type_of_calls(&name, recovered, former).filter(|calls| handled.iter().all(|it| it == calls));
            service.may_lack_types = calls.is_none();
            handled.extend(calls);
            handled.into_iter().map(|event_type| (event_type, change.since(event.position))).collect()
        } else {
            let before = service.record.types.iter().map(|it| (it.event_type.clone(), it.since)).collect();
            change.applied_to(&before, event.position)
        };
        service.set_types(types, event.position, rows);
    }
    Ok(services.into_values().collect())
}

impl Service {
    /// Replaces the types. If a new one starts before the frontier, the frontier moves back and all lanes start over.
    fn set_types(&mut self, types: BTreeMap<EventType, Position>, at: Position, rows: &mut Rows) {
        let types: Vec<_> = types.into_iter().map(|(event_type, since)| Taken { event_type, since }).collect();
        let earliest = types.iter().filter(|it| !self.record.types.contains(it)).map(|it| it.since).min();
        if let Some(since) = earliest.filter(|since| *since < self.record.frontier) {
            self.record.frontier = since;
            for lane in self.lanes.values_mut() {
                (lane.next_version, lane.failures, lane.parked) = (Version(1), 0, None);
                rows.push((at, Row::Lane(LaneChange::Put(lane.clone()))));
            }
        }
        self.record.types = types;
        rows.push((at, Row::Service(self.record.clone())));
    }
}

/// The event type of a courier's calls. `None` unless its name is `CALLER.NAME` for a known service `CALLER`.
fn type_of_calls(courier: &ServiceName, recovered: &Recovered, former: &Former<'_>) -> Option<EventType> {
    let in_backup = recovered.services.iter().map(|service| service.name.as_str());
    let mut callers = in_backup.chain(former.events.iter().filter_map(|event| service_of(event)));
    let has_caller =
        callers.any(|caller| courier.as_str().strip_prefix(caller).is_some_and(|rest| rest.starts_with('.')));
    EventType::new(format!("{CALL_REQUESTED}{courier}")).ok().filter(|_| has_caller)
}

/// The types of the events whose handling had an effect.
fn types_handled_by(
    service: &ServiceName,
    store: &mut dyn Reader,
    former: &Former<'_>,
) -> Result<BTreeSet<EventType>, StoreError> {
    let produced = former.events.iter().filter(|it| events::is_effect(it) && it.source.as_str() == service.as_str());
    let produced: Vec<_> = produced.cloned().collect();
    let causes: BTreeSet<_> = produced.iter().filter_map(|event| event.causation.as_ref()).collect();
    let (stored, _) = events::look_up(store, &produced)?;
    let handled = stored.values().chain(&former.events).filter(|event| causes.contains(&event.id));
    Ok(handled.map(|event| event.event_type.clone()).collect())
}
