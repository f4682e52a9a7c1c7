//! One name for all versions of a public event, from which the keys of outside calls derive.
//!
//! A consumer sees one event, and cannot know its place among those of its cause. So the emitter says it, in an
//! attribute. The name depends on the cause, that place, and type and emitter without their versions.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, EventType, NewEvent, ServiceName,
    bookkeeping::CALL_REQUESTED,
    streams::{has_version, without_version},
};

use super::ids::{hex, wide};

/// The attribute. On a requested call it is the default `Idempotency-Key`.
pub(crate) const FACT: &str = "dacapofact";

/// Names the public events and the calls among what the handling of an event has emitted.
pub(super) fn named(service: &ServiceName, handled: &Event, mut events: Vec<NewEvent>) -> Vec<NewEvent> {
    let mut places: BTreeMap<EventType, usize> = BTreeMap::new();
    for NewEvent { event_type, attributes, .. } in &mut events {
        let mut place = || *places.entry(event_type.clone()).and_modify(|place| *place += 1).or_default();
        let fact = if event_type.as_str().starts_with(CALL_REQUESTED) {
            handled.attributes.get(FACT).map(|fact| wide(&("call", &*event_type, fact, place())))
        } else {
            has_version(event_type.as_str()).then(|| {
                let stream = [service.as_str(), event_type.as_str()].map(without_version);
                wide(&("fact", stream, &handled.id, place()))
            })
        };
        if let Some(Ok(more)) = fact.map(|fact| attributes.clone().with(FACT, &hex(fact))) {
            *attributes = more;
        }
    }
    events
}
