//! Reads the events in which the bus records the types that a service takes.

use dacapo_core::{EventType, wire::Start};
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
