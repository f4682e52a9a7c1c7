//! Records where a log came from, if it was created by a fork or a join.

use serde::{Deserialize, Serialize};

use crate::{
    Data, Event, EventType, Expectation, Key,
    store::{Query, Reader, StoreError, SystemEvent},
};

const KEY: &str = "$origin";

/// The instance name in the completion of an event that was still open when the log was forked.
pub const FORKED_BY: &str = "$fork";

/// The instance name in the completion of an event that, in its original store, came before the service's beginning.
pub const JOINED_BY: &str = "$join";

/// The message with which a bus refuses what a timer has decided, on a log that [holds timers](Origin::holds_timers).
pub const TIMERS_HELD: &str = "this log is a fork on which timers have no effect; fork with --timers to change that";

/// The words in a refusal by which clients tell that a tick is not wanted, and has not failed.
#[doc(hidden)]
pub const TICKS_HELD: &str = "timers have no effect";

/// The data of `$Forked` and `$Joined`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Origin {
    /// One for a fork, two for a join.
    pub from: Vec<Parent>,
    /// Whether the hashes of the events differ from those in a parent.
    pub new_chain: bool,
    /// How many deliveries were open, and were skipped.
    pub passed_over: u64,
    /// Whether the timers of services are kept from firing.
    pub holds_timers: bool,
    /// Whether its personal values were left out, so that it must not replace the original.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_placeholders: bool,
}

/// A store that another was made from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parent {
    /// Its file or address.
    pub store: String,
    /// The last event that was taken from it, as `position:hash`.
    pub head: String,
}

impl Origin {
    /// Returns the query for the newest event that records an origin.
    pub fn query() -> Query {
        Query { key: Some(Key::of(KEY)), newest_first: true, limit: 1, ..Query::default() }
    }

    /// Reads the origin of a store, if it has one.
    pub fn read(store: &mut (impl Reader + ?Sized)) -> Result<Option<Self>, StoreError> {
        Ok(store.query(&Self::query())?.events.first().and_then(|event| Self::of(event)))
    }

    /// Reads the origin from such an event.
    pub fn of(event: &Event) -> Option<Self> {
        (event.key.as_str() == KEY).then(|| event.data.to().ok())?
    }

    /// Builds the event that records this origin.
    pub fn event(&self) -> SystemEvent {
        let event_type = EventType::of(if self.from.len() > 1 { "$Joined" } else { "$Forked" });
        SystemEvent { key: Key::of(KEY), event_type, expectation: Expectation::Any, data: Data::of(self) }
    }
}
