//! The *keyed fact* of a public event names it by its key, while its [fact](super::facts) names it by its index in its step. If a
//! step emits an event for each customer, one customer fewer changes the facts of the others, but none of their keyed facts.
//!
//! But only indices can pair the versions of an event, since their keys may be unrelated. So:
//!
//! * The versions that one step emits at the same index all get the keyed fact of the earliest version.
//! * A service with a version in its name assigns none, since the other versions come from other services. That may also hold
//!   for a service that translates events, so keyed facts begin with the first event that is not on the handled event's key.
//! * The attribute says how many versions share it. If that is one, a consumer that also takes another version ignores it,
//!   since another service may emit that.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, EventType, NewEvent, ServiceName,
    bookkeeping::CALL_REQUESTED,
    streams::{
        has_version,
        subjects::{OWN_VERSION, SEPARATORS, mark_version},
        without_version,
    },
};

use super::{
    ids::{hex, wide},
    lineages,
};
use crate::outside::keys::Cause;

/// The attribute's name. Its value is the keyed fact, `/`, and the number of versions that share it.
const KEYED_FACT: &str = "dacapokeyedfact";

/// Returns the keyed fact of an event, if it counts for a service that takes the types `taken`.
pub(crate) fn of<'a>(event: &'a Event, taken: &[EventType]) -> Option<&'a str> {
    let (name, versions) = event.attributes.get(KEYED_FACT)?.split_once('/')?;
    let stream = without_version(event.event_type.as_str());
    let mut others = taken.iter().filter(|other| **other != event.event_type).map(EventType::as_str);
    let takes_another = others.any(|other| has_version(other) && without_version(other) == stream);
    let is_shared = versions != "1";
    (is_shared || !takes_another).then_some(name)
}

/// Assigns keyed facts to the public events that the handler of `handled` has emitted.
pub(super) fn assign(service: &ServiceName, handled: &Event, events: &mut [NewEvent]) {
    if has_version(service.as_str()) {
        return;
    }
    let parent = lineages::parent(Cause::Event(handled));
    for (stream, facts) in facts_by_stream(events) {
        // A *subject* is a key with its version marked. The index tells apart several facts of one subject.
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for versions in facts.into_iter().skip_while(|it| it.iter().all(|event| is_on_key_of(handled, event))) {
            let earliest = versions.iter().min_by_key(|event| rank(&event.event_type)).expect("a fact has a version");
            let subject = mark_version(earliest.key.as_str(), &earliest.event_type);
            let index = counts.entry(subject.clone()).or_default();
            let name = hex(wide(&("keyed", service.as_str(), &stream, parent, subject, *index)));
            *index += 1;
            let value = format!("{name}/{}", versions.len());
            for event in versions {
                if let Ok(more) = event.attributes.clone().with(KEYED_FACT, &value) {
                    event.attributes = more;
                }
            }
        }
    }
}

/// Groups the public events by their type without its version, and then by their index among the events of their type.
fn facts_by_stream(events: &mut [NewEvent]) -> BTreeMap<String, Vec<Vec<&mut NewEvent>>> {
    let mut streams: BTreeMap<String, Vec<Vec<&mut NewEvent>>> = BTreeMap::new();
    let mut counts: BTreeMap<EventType, usize> = BTreeMap::new();
    for event in events {
        let event_type = event.event_type.as_str();
        if !has_version(event_type) || event_type.starts_with(CALL_REQUESTED) {
            continue;
        }
        let facts = streams.entry(without_version(event_type)).or_default();
        let index = counts.entry(event.event_type.clone()).or_default();
        match facts.get_mut(*index) {
            Some(versions) => versions.push(event),
            None => facts.push(vec![event]),
        }
        *index += 1;
    }
    streams
}

/// Whether the event's key is the handled event's, alone or after a version, as `orders.v1/cart-7` is for `cart-7`.
fn is_on_key_of(handled: &Event, event: &NewEvent) -> bool {
    let marked = mark_version(event.key.as_str(), &event.event_type);
    let behind_version = marked.split_once(OWN_VERSION).and_then(|(_, rest)| rest.strip_prefix(SEPARATORS));
    event.key == handled.key || behind_version == Some(handled.key.as_str())
}

/// Orders the versions of one type, with `v10` after `v9`.
fn rank(event_type: &EventType) -> (usize, &str) {
    (event_type.as_str().len(), event_type.as_str())
}
