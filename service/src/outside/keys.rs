//! Derives the default `Idempotency-Key` of a call. It identifies the call, whatever else the same step emits.
//!
//! * The key is a hash of the service, the external service, the [`Cause`], and the call's key, method and path. The body is left
//!   out, since it may differ when the step runs again after a restore.
//! * A handled event is identified by its [`lineage`], so what earlier steps have emitted beside it makes no difference either.
//!   A public event is identified by its [keyed fact](keyed_facts), or else by its fact.
//! * Calls of a step that agree in all of this, and have no idempotency keys of their own, are told apart by their order.
//! * The versions of a public event are on different keys, but their calls must share idempotency keys. So there, the handled
//!   event's key and version are ignored within the call's key. Its key is recognised as a part only if it has no version.
//! * The result is stored in an attribute, so the data stays as the handler gave it. But the hash would confirm a guess at a
//!   personal value in the path. So a log with personal fields stores it in the request, and forgets it with the request.

use std::collections::BTreeMap;

use dacapo_core::{
    Attributes, CorrelationId, Data, Event, EventType, Key, NewEvent,
    bookkeeping::CALL_REQUESTED,
    call::{CallRequest, FACT, PLACE},
    lineage,
    streams::subjects::in_any_version,
};

use super::call::RequestedCall;
use crate::instance::{
    ids::{hex, wide},
    keyed_facts,
};

/// What has triggered a step.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Cause<'a> {
    Event(&'a Event),
    Request(&'a CorrelationId),
    Tick(&'a CorrelationId),
}

/// Where in a call's event its default key is written.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Slot {
    Attribute,
    Request,
}

impl<'a> Cause<'a> {
    /// What identifies the cause in the hash. An event with the attribute `FACT` is a public one.
    fn name(self, handled_types: &[EventType]) -> &'a str {
        match self {
            Self::Event(event) => match event.attributes.get(FACT) {
                Some(fact) => keyed_facts::of(event, handled_types).unwrap_or(fact),
                None => lineage::of(event).unwrap_or(event.id.as_str()),
            },
            Self::Request(correlation) | Self::Tick(correlation) => correlation.as_str(),
        }
    }

    /// The form in which a call's key enters the hash.
    fn normalised_key(self, key: &Key) -> String {
        match self {
            Self::Event(public) if public.attributes.get(FACT).is_some() => in_any_version(key.as_str(), public),
            _ => key.to_string(),
        }
    }
}

/// Gives an idempotency key to each call of a step that has none. `handled_types` are the event types of the step's service.
pub(crate) fn assign(cause: Cause<'_>, handled_types: &[EventType], slot: Slot, events: &mut [NewEvent]) {
    let mut counts = BTreeMap::new();
    for event in events {
        let Some(requested) = decode_call(event) else { continue };
        let CallRequest { method, path, idempotency_key, .. } = &requested.call.request;
        if !idempotency_key.is_empty() {
            continue;
        }
        let identity =
            ("call", &event.event_type, cause.name(handled_types), cause.normalised_key(&event.key), method, path);
        let index: &mut usize = counts.entry(wide(&identity)).or_default();
        let key = hex(wide(&(identity, *index)));
        store_key(event, requested, key, *index, slot);
        *index += 1;
    }
}

/// Returns the data of a call as its handler gave it, or `None` if the event has no default key.
pub(crate) fn without_default(event: &Event) -> Option<Data> {
    event.attributes.get(PLACE)?;
    let mut requested: RequestedCall = event.data.to().ok()?;
    requested.call.request.idempotency_key.clear();
    Some(Data::of(&requested))
}

/// Marks the deadline of a recorded call as stated if that of the emitted one is. Records up to 0.9.0 do not tell.
pub(crate) fn adopt_stated_deadline(recorded: &mut Data, event_type: &EventType, emitted: &Data) {
    let decode = |data: &Data| data.to::<RequestedCall>().ok();
    if event_type.as_str().starts_with(CALL_REQUESTED)
        && decode(emitted).is_some_and(|it| it.call.deadline_stated)
        && let Some(mut requested) = decode(recorded)
    {
        requested.call.deadline_stated = true;
        *recorded = Data::of(&requested);
    }
}

/// Returns the parts of a call that enter its lineage, or nothing if the event is not a call.
pub(crate) fn details(event: &NewEvent, slot: Slot) -> Vec<String> {
    let Some(requested) = decode_call(event) else { return Vec::new() };
    let answer = requested.answer.as_str().to_owned();
    let CallRequest { method, path, idempotency_key, .. } = requested.call.request;
    match slot {
        Slot::Attribute => vec![answer, method, path, idempotency_key],
        Slot::Request => vec![answer, method],
    }
}

fn decode_call(event: &NewEvent) -> Option<RequestedCall> {
    if event.event_type.as_str().starts_with(CALL_REQUESTED) { event.data.to().ok() } else { None }
}

/// Writes a default key into `slot`. The attribute `PLACE` gets `index`, the number of like calls before this one.
fn store_key(event: &mut NewEvent, mut requested: RequestedCall, key: String, index: usize, slot: Slot) {
    let mut attributes = BTreeMap::from([(PLACE.to_owned(), index.to_string())]);
    match slot {
        Slot::Attribute => _ = attributes.insert(FACT.to_owned(), key),
        Slot::Request => {
            requested.call.request.idempotency_key = key;
            event.data = Data::of(&requested);
        }
    }
    event.attributes = Attributes::of(attributes).expect("the names are valid, and the values are a few digits");
}

#[cfg(test)]
mod tests {
    use dacapo_core::{EventId, Position, Version, WallTime};

    use super::*;

    fn subject(handled: &str, called: &str) -> String {
        let public =
            NewEvent::new(EventId::of("e"), EventType::of(format!("{}.Placed", &handled[..2])), Key::of(handled), &());
        let public = public.with_source(dacapo_core::Source::of("orders")).with_correlation(CorrelationId::of("c"));
        let attributes = Attributes::of(BTreeMap::from([(FACT.to_owned(), "fact".to_owned())])).unwrap();
        Cause::Event(&Event { attributes, ..public.accepted(Position(1), Version(1), WallTime(1)) })
            .normalised_key(&Key::of(called))
    }

    #[test]
    fn versions_share_their_calls_and_customers_never_do() {
        for (first, second) in [
            ("v1/order-7", "v2/user-3"),
            ("order-7", "order-7"),
            ("mail-v1/7", "mail-v2/7"),
            ("mail/v1/order-7", "mail/v2/user-3"),
        ] {
            assert_eq!(subject("v1/order-7", first), subject("v2/user-3", second));
        }
        for (one, other) in [
            ("vendor-v17", "vendor-v23"),
            ("vendor-v1", "vendor-v2"),
            ("ann.lee", "ann_lee"),
            ("v1/order-7", "order-7"),
        ] {
            assert_ne!(subject("v1/order-7", one), subject("v1/order-7", other));
        }
    }
}
