//! How long [annexes](super::annex) are kept, and the event that says which have expired.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::annex::{self, Lifetime};
use crate::{
    event::{Data, Event, Expectation},
    names::{EventType, Key, Position},
    store::{Query, SystemEvent},
    time::WallTime,
};

const KEY: &str = "$requests";
const EXPIRED: &str = "$Expired";
const DAY: Duration = Duration::from_hours(24);

/// How long a bus keeps the contents of recorded requests. The default is 30 days.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Retention {
    /// `None` is for ever.
    pub requests: Option<Duration>,
}

impl Default for Retention {
    fn default() -> Self {
        Self { requests: Some(30 * DAY) }
    }
}

impl Retention {
    /// How long such an annex is kept. One with a secret lasts a day at most.
    pub fn of(self, lifetime: Lifetime) -> Option<Duration> {
        match lifetime {
            Lifetime::Secret => Some(self.requests.map_or(DAY, |requests| requests.min(DAY))),
            Lifetime::Request => self.requests,
        }
    }
}

/// How far annexes have expired: the data of an `$Expired`. A store erases them in the commit of that event.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Expiry {
    /// All have expired up to this position.
    pub requests: Position,
    /// The time of the record there.
    pub time: WallTime,
    /// Those with a secret have expired up to this position.
    pub secrets: Position,
}

impl Expiry {
    /// The key of these events.
    pub fn key() -> Key {
        Key::of(KEY)
    }

    /// The query for the latest one.
    pub fn query() -> Query {
        Query { key: Some(Self::key()), newest_first: true, limit: 1, ..Query::default() }
    }

    /// What this event says, if it is an `$Expired`.
    pub fn of(event: &Event) -> Option<Self> {
        let expiry: Self = (event.event_type.as_str() == EXPIRED).then(|| event.data.to().ok()).flatten()?;
        // A restore that leaves events out moves this one forward. It never reaches what follows it.
        Some(Self {
            requests: expiry.requests.min(event.position),
            secrets: expiry.secrets.min(event.position),
            ..expiry
        })
    }

    /// The last position at which such an annex has expired.
    pub fn through(self, lifetime: Lifetime) -> Position {
        match lifetime {
            Lifetime::Secret => self.secrets.max(self.requests),
            Lifetime::Request => self.requests,
        }
    }

    /// The record without its annex. `None` if this expiry does not change the event.
    pub fn applied_to(self, event: &Event) -> Option<Event> {
        Lifetime::of(event).filter(|lifetime| event.position <= self.through(*lifetime))?;
        annex::expired(event)
    }

    /// The event that records it.
    pub fn event(self) -> SystemEvent {
        let (event_type, data) = (EventType::of(EXPIRED), Data::of(&self));
        SystemEvent { key: Self::key(), event_type, expectation: Expectation::Any, data }
    }
}
