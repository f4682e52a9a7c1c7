//! A consumer's move from one type to another: how an instance asks for it, and how the log records it.

use serde::{Deserialize, Serialize};

use crate::{EventType, NameError, Position, ServiceName};

/// The type of the event that records a move, on the service's own key.
pub const MOVED: &str = "$Moved";

/// The name that a completion has as its instance if the service had already ended the event's old-type version.
pub const MOVED_BY: &str = "$move";

const SEPARATOR: &str = " instead of ";

/// A service takes one type instead of another.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Instead {
    /// What it takes.
    pub new: EventType,
    /// What its earlier releases took.
    pub old: EventType,
}

impl Instead {
    /// Fails if the two names do not fit into one entry of the `types` of a `hello`.
    pub fn new(new: EventType, old: EventType) -> Result<Self, NameError> {
        EventType::new(format!("${new}{SEPARATOR}{old}")).map(|_| Self { new, old })
    }

    /// For literals: takes `new` instead of `old`.
    ///
    /// # Panics
    /// When one is no type, or both together have more than 243 bytes.
    #[track_caller]
    pub fn of(new: &str, old: &str) -> Self {
        Self::new(EventType::of(new), EventType::of(old)).unwrap_or_else(|error| panic!("{error}"))
    }

    /// Its form among the types of a `hello`: `$orders.v2.Placed instead of orders.v1.Placed`.
    pub(crate) fn entry(&self) -> EventType {
        EventType::of(format!("${}{SEPARATOR}{}", self.new, self.old))
    }

    /// None for an ordinary type.
    pub(crate) fn from_entry(entry: &EventType) -> Option<Self> {
        let (new, old) = entry.as_str().strip_prefix('$')?.split_once(SEPARATOR)?;
        Some(Self { new: new.parse().ok()?, old: old.parse().ok()? })
    }
}

/// A move that was made.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Move {
    /// What the service takes.
    pub new: EventType,
    /// What it took.
    pub old: EventType,
    /// It took the old type's events after this position.
    pub since: Position,
    /// Where the log ended when it gave the old type up.
    pub until: Position,
}

/// The data of [`MOVED`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Moved {
    /// The service.
    pub service: ServiceName,
    /// All moves that apply from here on. After two moves in a row, the newest type replaces both earlier ones.
    pub moves: Vec<Move>,
}
