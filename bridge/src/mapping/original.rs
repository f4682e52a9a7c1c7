//! The header from which the log's exact event can be rebuilt from a permanent copy. The CloudEvents attributes are not
//! enough for that: they show what a publisher sent, and add defaults.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use dacapo_core::{Data, Event, WallTime};
use serde::{Deserialize, Serialize};

use crate::kafka::Record;

pub(super) const HEADER: &str = "dacapo_event";

#[derive(Serialize, Deserialize)]
pub(crate) struct Original {
    /// The time of the first event in the event's log. It identifies the log, even after a restore.
    pub(crate) log: WallTime,
    /// How the record's value encodes the event's data. If `None`, `event` holds the data.
    value: Option<Encoding>,
    pub(crate) event: Event,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Encoding {
    Json,
    Text,
    Base64,
}

impl Encoding {
    fn decode(self, record: &Record) -> Option<Data> {
        let value = record.value.as_ref()?;
        match self {
            Self::Json => Data::from_text(str::from_utf8(value).ok()?).ok(),
            Self::Text => str::from_utf8(value).ok().map(Data::of),
            Self::Base64 => Some(Data::of(&STANDARD.encode(value))),
        }
    }
}

/// Adds the header to the record of an event.
pub(crate) fn add(record: &mut Record, event: &Event, log: WallTime) {
    let fits = |encoding: &Encoding| encoding.decode(record).is_some_and(|data| data.as_str() == event.data.as_str());
    let value = [Encoding::Json, Encoding::Text, Encoding::Base64].into_iter().find(fits);
    let data = if value.is_some() { Data::null() } else { event.data.clone() };
    record.add_header(HEADER, Data::of(&Original { log, value, event: Event { data, ..event.clone() } }).as_str());
}

/// Rebuilds the event from a record, if the record has the header.
pub(crate) fn read(record: &Record) -> Option<Original> {
    let mut original: Original = serde_json::from_str(record.header(HEADER)?).ok()?;
    if let Some(encoding) = original.value.take() {
        original.event.data = encoding.decode(record)?;
    }
    Some(original)
}
