//! A *fact* is one name for all versions of a public event. The keys of the calls that the event causes derive from it, unless
//! it has a [keyed fact](keyed_facts). Only an index can pair versions on unrelated keys, or with those of an earlier release.
//!
//! A consumer sees one event, and cannot know its index among the events of its cause. So the emitter puts the name in an
//! attribute. The name depends on the cause, that index, and the type and the emitter without their versions.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, EventType, NewEvent, ServiceName,
    bookkeeping::CALL_REQUESTED,
    call::{FACT, KEY_LIFETIME},
    planted::{Bug, Planted},
    streams::{has_version, without_version},
};

use super::{
    AnyInstance,
    ids::{hex, wide},
    keyed_facts, lineages,
};
use crate::outside::{
    KEY_HEADER,
    keys::{self, Cause, Slot},
};

impl AnyInstance {
    /// Assigns facts, default idempotency keys and lineages to the events that a step has emitted.
    pub(super) fn name_emitted(&self, cause: Cause<'_>, events: &mut [NewEvent]) {
        if let Cause::Event(handled) = cause {
            name_facts(&self.name, handled, events, self.config.planted);
        }
        // Where the names are stored: in an attribute, or within a call's request once personal fields are declared.
        let slot = if self.personal.book.is_empty() { Slot::Attribute } else { Slot::Request };
        if !self.config.planted.is(Bug::CallKeyByPlace) {
            keys::assign(cause, &self.types, slot, events);
        }
        if !self.config.planted.is(Bug::CauseByPlace) {
            lineages::assign(&self.name, cause, slot, events);
            if let Cause::Event(handled) = cause {
                keyed_facts::assign(&self.name, handled, events);
            }
        }
        for event in events {
            self.annotate_call(event);
        }
    }

    /// Adds a call's key lifetime and key header to its event's attributes, for the simulator and `dacapo why`.
    fn annotate_call(&self, event: &mut NewEvent) {
        let Some(courier) = event.event_type.as_str().strip_prefix(CALL_REQUESTED) else { return };
        let called = courier.strip_prefix(self.name.as_str()).and_then(|rest| rest.strip_prefix('.'));
        let Some(outside) = self.outsides.iter().find(|outside| Some(outside.as_str()) == called) else { return };
        let mut annotate = |attribute: &str, value: String| {
            if let Ok(more) = event.attributes.clone().with(attribute, &value) {
                event.attributes = more;
            }
        };
        if let Some(lifetime) = super::Machine::key_lifetime(self, outside) {
            annotate(KEY_LIFETIME, u64::try_from(lifetime.as_millis()).unwrap_or(u64::MAX).to_string());
        }
        if let Some(name) = self.service.key_header(outside) {
            annotate(KEY_HEADER, name.to_ascii_lowercase());
        }
    }
}

/// Assigns facts to the public events that the handler of `handled` has emitted.
fn name_facts(service: &ServiceName, handled: &Event, events: &mut [NewEvent], planted: Planted) {
    let mut indices: BTreeMap<EventType, usize> = BTreeMap::new();
    for NewEvent { event_type, attributes, .. } in events {
        // Returns the event's index among those of its type, and counts it.
        let mut place = || *indices.entry(event_type.clone()).and_modify(|place| *place += 1).or_default();
        let fact = if event_type.as_str().starts_with(CALL_REQUESTED) {
            // A call gets a fact only with this planted bug.
            let inherited = handled.attributes.get(FACT).filter(|_| planted.is(Bug::CallKeyByPlace));
            inherited.map(|fact| wide(&("call", &*event_type, fact, place())))
        } else {
            has_version(event_type.as_str()).then(|| {
                let stream = [service.as_str(), event_type.as_str()].map(without_version);
                wide(&("fact", stream, lineages::parent(Cause::Event(handled)), place()))
            })
        };
        if let Some(Ok(more)) = fact.map(|fact| attributes.clone().with(FACT, &hex(fact))) {
            *attributes = more;
        }
    }
}
