//! Where a log came from, if a fork or a join has made it.

use serde::{Deserialize, Serialize};

use crate::{
    Data, Event, EventType, Expectation, Key,
    store::{Query, SystemEvent},
};

const KEY: &str = "$origin";

/// Stands in a completion in the place of an instance: the event was open when the log was forked.
pub const FORKED_BY: &str = "$fork";

/// Stands in a completion for an instance: the event was before the service's beginning in the store that it came from.
pub const JOINED_BY: &str = "$join";

/// How a bus refuses what a timer has decided, on a log that [holds them](Origin::holds_timers).
pub const TIMERS_HELD: &str = "this log is a fork on which timers have no effect; fork with --timers to change that";

/// The data of `$Forked` and `$Joined`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Origin {
    /// One for a fork, two for a join.
    pub from: Vec<Parent>,
    /// The hashes of the events are not those of a parent.
    pub new_chain: bool,
    /// Deliveries that were open, and were passed over.
    pub passed_over: u64,
    /// Timers of services do not fire.
    pub holds_timers: bool,
}

/// A store that another was made from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parent {
    /// Its file or address.
    pub store: String,
    /// Up to where it was taken, as `position:hash`.
    pub head: String,
}

impl Origin {
    /// Asks for the newest event that tells one.
    pub fn query() -> Query {
        Query { key: Some(Key::of(KEY)), newest_first: true, limit: 1, ..Query::default() }
    }

    /// What such an event says.
    pub fn of(event: &Event) -> Option<Self> {
        (event.key.as_str() == KEY).then(|| event.data.to().ok())?
    }

    /// The event that says it.
    pub fn event(&self) -> SystemEvent {
        let event_type = EventType::of(if self.from.len() > 1 { "$Joined" } else { "$Forked" });
        SystemEvent { key: Key::of(KEY), event_type, expectation: Expectation::Any, data: Data::of(self) }
    }
}
