//! Converts an event into a Kafka record, as a CloudEvent in binary mode.

use dacapo_backends::server::binding;
use dacapo_core::Event;

use super::{
    CONTENT_TYPE, DATA_CONTENT_TYPE, PREFIX, RECORD, TRACE_ATTRIBUTES, VIA,
    seal::{self, SealedFields},
};
use crate::kafka::Record;

/// Builds the record that the bus named `bus` sends for `event`.
pub(crate) fn encode(event: &Event, bus: &str) -> Record {
    let (mut attributes, value) = binding::binary(event);
    let via = attributes.remove(VIA).map_or_else(|| bus.to_owned(), |before| format!("{before} {bus}"));
    attributes.insert(VIA.to_owned(), via);
    attributes.remove(seal::ATTRIBUTE);
    let headers = Vec::with_capacity(attributes.len() + 1);
    let mut record = Record { key: Some(event.key.as_str().into()), value, headers };
    for (name, text) in attributes {
        if TRACE_ATTRIBUTES.contains(&name.as_str()) {
            record.add_header(&name, &text);
        }
        let header = if name == DATA_CONTENT_TYPE { CONTENT_TYPE.to_owned() } else { [PREFIX, &name].concat() };
        record.add_header(header, text);
    }
    let seal = SealedFields::from_record(&record).seal();
    record.add_header(seal::HEADER, seal);
    record
}

/// The partition and offset from which an event came in, if that was from the topic at this address.
pub(crate) fn source_offset(event: &Event, address: &str) -> Option<(i32, i64)> {
    let origin = binding::extension(event, RECORD)?;
    let (partition, offset) = origin.strip_prefix(address)?.strip_prefix('/')?.split_once('/')?;
    Some((partition.parse().ok()?, offset.parse().ok()?))
}

/// Whether an event came in from the topic at this address.
pub(crate) fn came_from(event: &Event, address: &str) -> bool {
    source_offset(event, address).is_some()
}
