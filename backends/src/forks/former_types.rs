//! Finds the event types that a service subscribed to at an earlier position. A store has only the current ones, so
//! their changes are replayed from the log.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, EventType, Position,
    store::{ServiceRecord, StoreError, Taken},
    wire::Start,
};

use super::Source;
use crate::types_changed::{Change, TYPES_CHANGED};

impl Change {
    pub(crate) fn parse(event: &Event) -> Self {
        event.data.to().unwrap_or_default()
    }

    /// Applies this change, which is at position `at`. Both maps give the position after which the service takes each type.
    pub(crate) fn applied_to(
        &self,
        before: &BTreeMap<EventType, Position>,
        at: Position,
    ) -> BTreeMap<EventType, Position> {
        let since = |it| before.get(it).copied().unwrap_or_else(|| self.since(at));
        self.types.iter().map(|it| (it.clone(), if self.rewinds(it) { Position::ZERO } else { since(it) })).collect()
    }

    /// The types that the service takes after this change, and those that it has given up.
    pub(crate) fn into_named_types(self) -> impl Iterator<Item = EventType> {
        self.types.into_iter().chain(self.given_up)
    }

    fn rewinds(&self, event_type: &EventType) -> bool {
        self.from_beginning.iter().flatten().any(|it| it == event_type)
    }

    /// The position after which the added types are delivered, if this change is at `position`.
    pub(crate) fn since(&self, position: Position) -> Position {
        if self.start == Start::Beginning && self.from_beginning.is_none() {
            Position::ZERO
        } else {
            // The position just before the change.
            Position(position.0 - 1)
        }
    }
}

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
