//! How an instance reports to the bus that a tick, which is one run of a periodic job, has failed.

use serde::{Deserialize, Serialize};

use crate::{
    event::{Data, NewEvent},
    limits::NAME_BYTES_MAX,
    names::{EventId, EventType, Key, ServiceName},
};

/// The type of that event. Its data is a [`TickFailed`].
pub const FAILED: &str = "$TickFailed";

const KEY_PREFIX: &str = "$ticks/";

/// Returns the key that holds the failed ticks of a service.
pub fn key(service: &ServiceName) -> Key {
    Key::of(format!("{KEY_PREFIX}{service}"))
}

/// A tick has failed. The error's text stays with the instance, since it may hold personal values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct TickFailed {
    /// The timer's name.
    pub timer: String,
    /// Why the tick has failed.
    pub cause: Cause,
}

/// Why a tick has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Cause {
    /// Its handler failed, or took too long.
    Error,
    /// The bus refused what it decided, as with too many events.
    Refused,
    /// It keeps starting again, since the keys that it reads keep changing.
    Conflicts,
}

impl Cause {
    /// Describes the cause in words that can follow "the tick".
    pub const fn words(self) -> &'static str {
        match self {
            Self::Error => "failed in its handler",
            Self::Refused => "was refused by the bus",
            Self::Conflicts => "keeps starting again, since the keys that it reads keep changing",
        }
    }
}

impl TickFailed {
    /// Builds the event that an instance of this service publishes.
    pub fn event(id: EventId, service: &ServiceName, timer: &str, cause: Cause) -> NewEvent {
        NewEvent::new(id, EventType::of(FAILED), key(service), Data::of(&Self { timer: timer.to_owned(), cause }))
    }

    /// If `event` is a valid report, returns the only service that may publish it.
    pub(crate) fn reporter(event: &NewEvent) -> Option<ServiceName> {
        let service = event.key.as_str().strip_prefix(KEY_PREFIX).filter(|_| event.event_type.as_str() == FAILED)?;
        let is_valid = event.data.to::<Self>().is_ok_and(|failed| failed.timer.len() <= NAME_BYTES_MAX);
        ServiceName::new(service).ok().filter(|_| is_valid && !event.id.is_reserved())
    }
}
