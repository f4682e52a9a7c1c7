//! An event as a record in binary mode.

use dacapo_backends::server::binding;
use dacapo_core::Event;

use super::{
    CONTENT_TYPE, DATA_CONTENT_TYPE, PREFIX, RECORD, TRACE, VIA,
    seal::{self, Sealed},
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
    let seal = Sealed::of(&record).seal();
    record.add_header(seal::HEADER, seal);
    record
}

/// Whether an event came in from the topic at this address.
pub(crate) fn came_from(event: &Event, address: &str) -> bool {
    let place = binding::extension(event, RECORD);
    place.is_some_and(|place| place.strip_prefix(address).is_some_and(|rest| rest.starts_with('/')))
}
