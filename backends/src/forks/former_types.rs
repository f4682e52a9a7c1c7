//! Finds the event types that a service subscribed to at an earlier position. A store has only the current ones, so
//! their changes are replayed from the log.

use std::collections::BTreeMap;

use dacapo_core::{
    EventType, Position,
    store::{ServiceRecord, StoreError, Taken},
};

use super::Source;
use crate::types_changed::{Change, TYPES_CHANGED};

/// The types that the service took at position `at`. `None` if it was not registered yet.
pub(super) fn types_at(
    source: &mut Source,
    current: &ServiceRecord,
    at: Position,
) -> Result<Option<Vec<Taken>>, StoreError> {
    let registered = source.service_events(&current.name, "$ServiceRegistered")?.into_iter().next();
    if registered.as_ref().is_some_and(|event| event.position > at) {
        return Ok(None);
    }
    let changes = source.service_events(&current.name, TYPES_CHANGED)?;
    if changes.last().is_none_or(|last| last.position <= at) {
        return Ok(Some(current.types.clone()));
    }
    // A registration does not list its types, so they are derived by undoing the first change.
    let since = registered.map_or(Position::ZERO, |event| Change::parse(&event).since(event.position));
    let first = Change::parse(&changes[0]);
    let is_from_first_change = |event_type: &EventType| {
        let starts_at_change = |it: &Taken| it.since.next() == changes[0].position;
        let began_there = || Taken::find(&current.types, event_type).is_some_and(starts_at_change);
        first.added.contains(event_type) || first.rewinds(event_type) || began_there()
    };
    let kept = first.types.iter().filter(|it| !is_from_first_change(it));
    let mut types: BTreeMap<EventType, Position> = kept.chain(&first.given_up).map(|it| (it.clone(), since)).collect();
    for event in changes.iter().take_while(|event| event.position <= at) {
        types = Change::parse(event).applied_to(&types, event.position);
    }
    Ok(Some(types.into_iter().map(|(event_type, since)| Taken { event_type, since }).collect()))
}
