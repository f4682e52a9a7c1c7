//! Old forms of events: help for [`Service::form`](crate::Service::form), and events that no form reads.

use std::fmt;

use dacapo_core::{Data, Event, Key, Position, ServiceName};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// Events of one key that can be skipped for being unreadable. More than these are a form, not an accident.
pub(crate) const UNREADABLE_MAX: usize = 100;

/// A reason may quote data of any size.
const WHY_CHARS_MAX: usize = 200;

/// The event's data as it is, if it can be read as a `T`; else why not, such as "`why` is missing".
pub fn strictly<T: DeserializeOwned>(event: &Event) -> Result<Data, String> {
    event.data.to::<T>().map(|_| event.data.clone()).map_err(|error| in_words(&error))
}

/// Why JSON does not fit a type, without line and column.
pub(crate) fn in_words(error: &serde_json::Error) -> String {
    let error = error.to_string();
    let why = error.rsplit_once(" at line ").map_or(error.as_str(), |(why, _)| why);
    why.strip_prefix("missing field ").map_or_else(|| why.to_owned(), |field| format!("{field} is missing"))
}

/// An event that no form of a service reads. It is shown as a sentence that says what to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unreadable {
    pub(crate) key: Key,
    /// None if it stands for too many to be skipped.
    pub(crate) position: Option<Position>,
    sentence: String,
}

impl Unreadable {
    pub(crate) fn new(service: &ServiceName, event: &Event, why: &str) -> Self {
        Self::advised(service, event, why, "add its older form")
    }

    pub(crate) fn by_panic(service: &ServiceName, event: &Event, panic: &str) -> Self {
        Self::advised(service, event, panic, "deploy a release that mends this")
    }

    pub(crate) fn saying(event: &Event, sentence: String) -> Self {
        Self { key: event.key.clone(), position: Some(event.position), sentence }
    }

    fn advised(service: &ServiceName, event: &Event, why: &str, advice: &str) -> Self {
        let Event { event_type, position, .. } = event;
        let why: String = why.chars().take(WHY_CHARS_MAX).collect();
        let sentence = format!("{event_type} at {position} cannot be read by {service}: {why}; {advice}");
        Self::saying(event, sentence)
    }

    /// Adds it to what stops one state.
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
