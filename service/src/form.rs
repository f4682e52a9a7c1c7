//! A *form* is one version of an event's data. This has helpers for [`Service::form`](crate::Service::form), and the
//! error for an event that no form of a service can read.

use std::fmt;

use dacapo_core::{Data, Event, Key, Position, ServiceName};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// At most this many unreadable events of one key can be skipped. More than that suggest a missing form, not an accident.
pub(crate) const UNREADABLE_MAX: usize = 100;

/// Reasons are cut to this length, since they may quote data of any size.
const REASON_CHARS_MAX: usize = 200;

/// Returns the event's data unchanged if it can be read as a `T`, or else the reason, such as "`why` is missing".
pub fn strictly<T: DeserializeOwned>(event: &Event) -> Result<Data, String> {
    event.data.to::<T>().map(|_| event.data.clone()).map_err(|error| describe_error(&error))
}

/// Says why JSON does not fit a type, without line and column.
pub(crate) fn describe_error(error: &serde_json::Error) -> String {
    let error = error.to_string();
    let why = error.rsplit_once(" at line ").map_or(error.as_str(), |(why, _)| why);
    why.strip_prefix("missing field ").map_or_else(|| why.to_owned(), |field| format!("{field} is missing"))
}

/// An event that no form of a service reads. It is shown as a sentence that says what to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unreadable {
    pub(crate) key: Key,
    /// `None` if this entry means that there are too many unreadable events to skip.
    pub(crate) position: Option<Position>,
    sentence: String,
    /// Its type is one that another release folds.
    #[serde(skip)]
    pub(crate) is_dropped: bool,
}

impl Unreadable {
    pub(crate) fn new(service: &ServiceName, event: &Event, why: &str) -> Self {
        Self::with_advice(service, event, why, "add its older form")
    }

    pub(crate) fn by_panic(service: &ServiceName, event: &Event, panic: &str) -> Self {
        Self::with_advice(service, event, panic, "deploy a release that mends this")
    }

    pub(crate) fn by_dropped_type(event: &Event, sentence: String) -> Self {
        Self { is_dropped: true, ..Self::with_message(event, sentence) }
    }

    fn with_message(event: &Event, sentence: String) -> Self {
        Self { key: event.key.clone(), position: Some(event.position), sentence, is_dropped: false }
    }

    fn with_advice(service: &ServiceName, event: &Event, why: &str, advice: &str) -> Self {
        let Event { event_type, position, .. } = event;
        let why: String = why.chars().take(REASON_CHARS_MAX).collect();
        let sentence = format!("{event_type} at {position} cannot be read by {service}: {why}; {advice}");
        Self::with_message(event, sentence)
    }

    /// Adds this to the list of events that block one state. Beyond `UNREADABLE_MAX`, one last entry says that there are too many.
    pub(crate) fn add_to(mut self, list: &mut Vec<Self>) {
        if list.len() == UNREADABLE_MAX {
            self.position = None;
            self.sentence = format!("{}, since at most {UNREADABLE_MAX} events can be skipped", self.sentence);
        }
        if list.len() <= UNREADABLE_MAX {
            list.push(self);
        }
    }
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.sentence)
    }
}
