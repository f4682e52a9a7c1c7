//! The *lineage* of an event is a name that it gets again if the steps that led to it run again, whatever else they emit then.
//! Default idempotency keys derive from it. An id cannot serve for that, since it depends on all events of its step.
//!
//! * The instance that emits an event derives its lineage, and writes it into an attribute.
//! * A timer's event and the response to a call get a lineage that is derived from that of their request.
//! * The attribute includes the end of its event's id, and is ignored on any other event. This is because publishers copy
//!   attributes to pass a trace on, and two events with one lineage would lose a call.
//! * An event without a lineage is known by its id.

use sha2::{Digest as _, Sha256};

use crate::{
    access::hex,
    event::{Event, NewEvent},
};

/// The attribute whose value is the lineage, `@`, and the end of the event's id.
pub const ATTRIBUTE: &str = "dacapolineage";

/// How many characters of the id are in the attribute. They suffice to detect a copy, and keep events small.
const ID_CHARS: usize = 8;

/// The lineage of an event, if it has one of its own.
pub fn of(event: &Event) -> Option<&str> {
    let (lineage, end_of_id) = event.attributes.get(ATTRIBUTE)?.split_once('@')?;
    (!lineage.is_empty() && event.id.as_str().ends_with(end_of_id)).then_some(lineage)
}

/// Derives a lineage from a description of an event.
pub fn derive(description: &str) -> String {
    hex(&Sha256::digest(description)[..16])
}

/// Gives a lineage to an event that has its final id.
pub fn set(event: &mut NewEvent, lineage: &str) {
    let id = event.id.as_str();
    let start = id.char_indices().nth_back(ID_CHARS - 1).map_or(0, |(at, _)| at);
    event.attributes = event.attributes.set(ATTRIBUTE, Some(&[lineage, "@", &id[start..]].concat()));
}

/// Continues the lineage of a timer's or call's request in the one event that results from it.
pub fn follow(request: &Event, result: &mut NewEvent) {
    if let Some(lineage) = of(request) {
        set(result, &derive(lineage));
    }
}
