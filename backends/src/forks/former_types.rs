//! What a service took at an earlier position. A store keeps today's types; the log has their changes.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, EventType, Position,
    store::{ServiceRecord, StoreError, Taken},
    wire::Start,
};
use serde::Deserialize;

use super::Source;

pub(crate) const TYPES_CHANGED: &str = "$TypesChanged";

/// What `$ServiceRegistered` and `$TypesChanged` say.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Change {
    pub(super) given_up: Vec<EventType>,
    types: Vec<EventType>,
    start: Start,
    added: Vec<EventType>,
    from_beginning: Option<Vec<EventType>>,
}

impl Change {
    pub(crate) fn of(event: &Event) -> Self {
        event.data.to().unwrap_or_default()
    }

    /// Since when a service takes each type after this change, which stands at this position.
    pub(crate) fn applied_to(
        &self,
        before: &BTreeMap<EventType, Position>,
        at: Position,
    ) -> BTreeMap<EventType, Position> {
        let kept = |it| before.get(it).copied().unwrap_or_else(|| self.since(at));
        self.types.iter().map(|it| (it.clone(), if self.rewinds(it) { Position::ZERO } else { kept(it) })).collect()
    }

    /// The types that the service takes now, and those that it has given up.
    pub(crate) fn into_named_types(self) -> impl Iterator<Item = EventType> {
        self.types.into_iter().chain(self.given_up)
    }

    fn rewinds(&self, event_type: &EventType) -> bool {
        self.from_beginning.iter().flatten().any(|it| it == event_type)
    }

    /// After which position the types begin that it adds, if it stands at this one.
    pub(crate) fn since(&self, position: Position) -> Position {
        if self.start == Start::Beginning && self.from_beginning.is_none() {
            Position::ZERO
        } else {
            Position(position.0 - 1)
        }
    }
}

/// None if the service was not registered yet.
pub(super) fn types_at(
    source: &mut Source,
    today: &ServiceRecord,
    at: Position,
) -> Result<Option<Vec<Taken>>, StoreError> {
    let registered = source.about(&today.name, "$ServiceRegistered")?.into_iter().next();
    if registered.as_ref().is_some_and(|event| event.position > at) {
        return Ok(None);
    }
    let changes = source.about(&today.name, TYPES_CHANGED)?;
    if changes.last().is_none_or(|last| last.position <= at) {
        return Ok(Some(today.types.clone()));
    }
    // A registration does not list its types: they are those that the first change has found.
    let since = registered.map_or(Position::ZERO, |event| Change::of(&event).since(event.position));
    let first = Change::of(&changes[0]);
    let began_there = |it| Taken::find(&today.types, it).is_some_and(|it| it.since.next() == changes[0].position);
    let found = first.types.iter().filter(|it| !first.added.contains(it) && !first.rewinds(it) && !began_there(it));
    let mut types: BTreeMap<EventType, Position> = found.chain(&first.given_up).map(|it| (it.clone(), since)).collect();
    for event in changes.iter().take_while(|event| event.position <= at) {
        types = Change::of(event).applied_to(&types, event.position);
    }
    Ok(Some(types.into_iter().map(|(event_type, since)| Taken { event_type, since }).collect()))
}
