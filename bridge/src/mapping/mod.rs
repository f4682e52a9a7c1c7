//! Converts events to Kafka records and back, following the Kafka binding of CloudEvents. Attributes and data are mapped
//! as the bus maps them over HTTP.
//!
//! Two rules prevent loops. A record names each bus that has sent it, and does not enter one of them again. An event names
//! the record that it came from, and is not sent to that topic. A record that another program derived from one of the
//! bridge's records counts as a new event that no bus has sent (see `seal`).

pub(crate) mod incoming;
pub(crate) mod original;
pub(crate) mod outgoing;
mod seal;
#[cfg(test)]
mod tests;

use dacapo_core::{
    EventType,
    attributes::{BAGGAGE, TRACEPARENT, TRACESTATE},
    bookkeeping::{CALL_REQUESTED, is_bookkeeping},
};

use self::seal::{Change, SealedFields};
use crate::kafka::Record;

/// The prefix of a header that holds a CloudEvents attribute.
const PREFIX: &str = "ce_";

/// The header for the attribute [`DATA_CONTENT_TYPE`].
const CONTENT_TYPE: &str = "content-type";
const DATA_CONTENT_TYPE: &str = "datacontenttype";

/// Attributes that tracing libraries look for in headers without a prefix.
const TRACE_ATTRIBUTES: [&str; 3] = [TRACEPARENT, TRACESTATE, BAGGAGE];

/// The attribute with the names of the buses that have sent an event, in order, with spaces between them.
const VIA: &str = "dacapovia";

/// The attribute with the record that an event came from: `CLUSTER/TOPIC/PARTITION/OFFSET`.
const RECORD: &str = "kafkarecord";

/// Whether Dacapo writes this type for itself. Such events hold the bodies of requests, and another bus would act on them.
pub(crate) fn is_internal(event_type: &EventType) -> bool {
    is_bookkeeping(event_type) || event_type.as_str().starts_with(CALL_REQUESTED)
}

/// The name of the bus whose bridge has written this record.
pub(crate) fn sender(record: &Record) -> Option<&str> {
    match record.header(seal::HEADER).and_then(|seal| SealedFields::from_record(record).change_since(seal)) {
        Some(Change::Renamed | Change::Rewritten) => None,
        // A record without a valid seal counts as unchanged. The last bus in the list has written it.
        Some(Change::Unchanged) | None => record.header(&[PREFIX, VIA].concat())?.rsplit(' ').next(),
    }
}
