//! Reads the events in which the bus records the types that a service takes.

use std::collections::BTreeMap;

use dacapo_core::{Event, EventType, Position, wire::Start};
use serde::Deserialize;

pub(crate) const TYPES_CHANGED: &str = "$TypesChanged";

/// The data of a `$ServiceRegistered` or `$TypesChanged` event.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Change {
    /// The types that the service has given up, by this change or an earlier one.
    pub(super) given_up: Vec<EventType>,
    /// All types that it takes after the change. A registration lists none.
    pub(crate) types: Vec<EventType>,
    pub(crate) start: Start,
    /// Those of `types` that an instance has added when it connected.
    pub(crate) added: Vec<EventType>,
    /// The types that are *rewound* to the log's beginning. If the event has no such list, `start` holds for all new types.
    pub(crate) from_beginning: Option<Vec<EventType>>,
}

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

    pub(crate) fn rewinds(&self, event_type: &EventType) -> bool {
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
