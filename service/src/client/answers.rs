//! What is sent to a bus, and what it answers.

use std::{fmt, str::FromStr};

use dacapo_core::{
    Event, Guard, Key, NewEvent, Position, Version, WallTime,
    wire::{Head, Only},
};
use serde::{Deserialize, Serialize};

/// Events that are accepted together or not at all.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Batch {
    /// In order; at least one.
    pub events: Vec<NewEvent>,
    /// Keys that were only read, with the versions that they must still have.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub guards: Vec<Guard>,
    /// Limits the expectations and guards on some keys to some types.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only: Option<Only>,
}

impl Batch {
    /// Accepts the events only if this key is still at this version.
    #[must_use]
    pub fn guarded_by(mut self, key: Key, version: Version) -> Self {
        self.guards.push(Guard { key, version });
        self
    }
}

impl From<NewEvent> for Batch {
    fn from(event: NewEvent) -> Self {
        vec![event].into()
    }
}

impl From<Vec<NewEvent>> for Batch {
    fn from(events: Vec<NewEvent>) -> Self {
        Self { events, ..Self::default() }
    }
}

/// The receipt of a published event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Published {
    /// Its place in the whole log.
    pub position: Position,
    /// Its number within its key.
    pub version: Version,
    /// When the bus accepted it.
    pub time: WallTime,
    /// The event was in the log before this call, because it was published earlier with the same id.
    pub is_duplicate: bool,
}

/// A position in one particular log. Unlike a plain [`Position`], it is recognised as invalid after the log was
/// replaced, for instance by a restored backup. Save it as text to continue [following](super::Client::follow_after)
/// after a restart.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Place(String);

impl Place {
    /// The beginning of every log.
    pub fn beginning() -> Self {
        Self("0".to_owned())
    }

    pub(super) fn new(text: String) -> Self {
        Self(text)
    }

    pub(super) fn position(&self) -> Option<Position> {
        self.0.split('-').next()?.parse().ok().map(Position)
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl From<Position> for Place {
    /// A replaced log is then noticed only if it ends before this position.
    fn from(position: Position) -> Self {
        Self(position.to_string())
    }
}

impl FromStr for Place {
    type Err = std::convert::Infallible;

    /// Accepts any text; the bus checks it.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(Self::new(text.to_owned()))
    }
}

/// A page of events.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub struct Page {
    /// In the order that the query asks for.
    pub events: Vec<Event>,
    /// The cursor of the next page; none if this is the last one.
    pub next: Option<Position>,
    /// Where the log ended when the page was read.
    pub position: Position,
    /// The log's end as a place, to [follow](super::Client::follow_after) what comes later.
    #[serde(rename = "position_place")]
    pub place: Place,
}

/// A page of the events of one key.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub struct KeyPage {
    /// The version of the key's latest event; 0 if it has none.
    pub version: Version,
    /// Oldest first.
    pub events: Vec<Event>,
    /// The version after which the next page begins; none if this is the last one.
    pub next: Option<Version>,
    /// Where the log ended when the page was read.
    pub position: Position,
}

/// A page of keys.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub struct KeysPage {
    /// In order, each with its version.
    pub keys: Vec<Head>,
    /// The key after which the next page begins; none if this is the last one.
    pub next: Option<Key>,
    /// Where the log ended when the page was read.
    pub position: Position,
}
