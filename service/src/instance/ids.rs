//! Derives ids. None is random, so doing the same thing again, after a crash or at another instance, gives the same id.

use std::{borrow::Cow, collections::BTreeMap, hash::Hash};

pub(crate) use dacapo_core::derived::{Wide, hex, wide};
use dacapo_core::{
    CorrelationId, Data, EventId, Key, ServiceName,
    derived::{derived, tick_id},
};

use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::context::EmittedEvent;
use crate::service::{Method, Request};

/// Returns the id of the event that the handler of `handled` emitted at index `ordinal`. It does not depend on the content:
/// a handling takes effect once, so the same id can never stand for two contents in the log.
pub(super) fn produced(service: &ServiceName, handled: &EventId, ordinal: usize) -> EventId {
    EventId::of(derived(service, wide(&("produced", service, handled, ordinal))))
}

/// The id under which a service declares personal fields.
pub(super) fn declared(service: &ServiceName, rule: &Data) -> EventId {
    EventId::of(derived(service, wide(&("declared", service, rule))))
}

/// The id of the report of a failed tick. No other report has the same `occasion`.
pub(super) fn reported(service: &ServiceName, occasion: &impl Hash) -> EventId {
    EventId::of(derived(service, wide(&("reported", service, occasion))))
}

/// Returns a request's method and route as they are hashed. Logs hold the ids and digests of each `PATCH` in the form of a
/// `POST` of `PATCH /path`. With any other form, a retry of such a request would take effect again.
fn hashed_route(request: &Request) -> (Method, Cow<'static, str>) {
    match request.method {
        Method::Patch => (Method::Post, format!("PATCH {}", request.route).into()),
        method => (method, request.route.into()),
    }
}

/// Returns the digest of a request's content.
pub(super) fn content(request: &Request) -> String {
    hex(wide(&("content", hashed_route(request), &request.parameters, &request.body)))
}

/// What makes two requests the same: the idempotency key within its scope (service, method and route, caller).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct RequestIdentity {
    /// The digest of the idempotency key and its scope.
    wide: Wide,
    /// The key on which the response is recorded.
    pub(super) key: Key,
    /// The correlation of all events that result from the request.
    pub(crate) correlation: CorrelationId,
    /// The digest of the request's content: the same idempotency key with other content is a mistake. It covers secrets, so it
    /// is never written, but responses that earlier versions have stored contain it.
    pub(super) hash: String,
}

impl RequestIdentity {
    /// Returns `None` if the request has no idempotency key.
    pub(crate) fn of(service: &ServiceName, request: &Request) -> Option<Self> {
        let idempotency_key = request.idempotency_key.as_ref()?;
        let wide_scope = wide(&("request", service, hashed_route(request), &request.caller, idempotency_key));
        let correlation = derived(service, wide_scope);
        Some(Self {
            wide: wide_scope,
            key: Key::of(["request-", &correlation].concat()),
            correlation: CorrelationId::of(correlation),
            hash: content(request),
        })
    }

    /// A digest of the whole request, with its secrets. The scope is its salt. The order of a body's members does not count.
    pub(super) fn secret_hash(&self, request: &Request) -> String {
        let body = serde_json::from_str::<Value>(&request.body).map(|mut body| {
            body.sort_all_objects();
            body
        });
        let content =
            Data::of(&(&self.correlation, &request.parameters, body.unwrap_or_else(|_| request.body.as_str().into())));
        dacapo_core::access::hex(&Sha256::digest(content.as_str())[..16])
    }

    /// A digest of a text that cannot be compared with those of other requests.
    pub(super) fn salted_hash(&self, text: &str) -> String {
        dacapo_core::access::hex(&Sha256::digest(format!("{}\n{text}", self.key))[..16])
    }

    /// Derives `count` ids for a request's batch from `own`, which no batch with other events has. So a batch is wholly known or
    /// wholly new. Only one takes effect, because the response is recorded on [`key`](Self::key), and must be that key's first event.
    pub(super) fn ids_from(&self, service: &ServiceName, own: &impl Hash, count: usize) -> Vec<EventId> {
        let content = wide(own);
        (0..count).map(|ordinal| EventId::of(derived(service, wide(&("batch", self.wide, content, ordinal))))).collect()
    }

    /// Derives the ids of a tick's batch. They depend neither on data nor on what else is due, so after a restore each event
    /// gets the same id again.
    pub(super) fn tick_ids(&self, service: &ServiceName, emitted: &[EmittedEvent]) -> Vec<EventId> {
        let (mut counts, mut ids) = (BTreeMap::new(), Vec::new());
        for EmittedEvent { event_type, key, .. } in emitted {
            let index: &mut usize = counts.entry((event_type, key)).or_default();
            ids.push(tick_id(service, self.correlation.as_str(), event_type, key, *index));
            *index += 1;
        }
        ids
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derived_ids_do_not_grow_and_do_not_meet() {
        let service = ServiceName::of("s".repeat(ServiceName::BYTES_MAX));
        let mut id = EventId::of("x".repeat(EventId::BYTES_MAX));
        let mut seen = std::collections::BTreeSet::new();
        for ordinal in 0..1_000 {
            id = produced(&service, &id, ordinal % 3);
            assert_eq!(id.as_str().len(), 97);
            assert!(seen.insert(id.clone()), "met again: {id}");
        }
    }
}
