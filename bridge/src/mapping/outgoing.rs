//! An event as a record in binary mode.

use dacapo_backends::server::binding;
use dacapo_core::Event;

use super::{
    CONTENT_TYPE, DATA_CONTENT_TYPE, PREFIX, RECORD, TRACE, VIA,
    seal::{self, SealedFields},
};
use crate::kafka::Record;

/// The record that the bus of this name sends.
pub(crate) fn record(event: &Event, bus: &str) -> Record {
    let (mut attributes, value) = binding::binary(event);
    let via = attributes.remove(VIA).map_or_else(|| bus.to_owned(), |before| format!("{before} {bus}"));
    attributes.insert(VIA.to_owned(), via);
    attributes.remove(seal::ATTRIBUTE);
    let headers = Vec::with_capacity(attributes.len() + 1);
    let mut record = Record { key: Some(event.key.as_str().into()), value, headers };
    for (name, text) in attributes {
        if TRACE.contains(&name.as_str()) {
            record.add_header(&name, &text);
        }
        let header = if name == DATA_CONTENT_TYPE { CONTENT_TYPE.to_owned() } else { [PREFIX, &name].concat() };
        record.add_header(header, text);
    }
    let seal = SealedFields::of(&record).seal();
    record.add_header(seal::HEADER, seal);
    record
}

/// The partition and offset from which an event came in, if that was from the topic at this address.
pub(crate) fn place_in(event: &Event, address: &str) -> Option<(i32, i64)> {
    let place = binding::extension(event, RECORD)?;
    let (partition, offset) = place.strip_prefix(address)?.strip_prefix('/')?.split_once('/')?;
    Some((partition.parse().ok()?, offset.parse().ok()?))
}

/// Whether an event came in from the topic at this address.
pub(crate) fn came_from(event: &Event, address: &str) -> bool {
    place_in(event, address).is_some()
}
