//! Derives ids. None is random, so doing the same thing again, after a crash or at another instance, gives the same id.

use std::{borrow::Cow, collections::BTreeMap, hash::Hash};

pub(crate) use dacapo_core::derived::{Wide, hex, wide};
use dacapo_core::{
    CorrelationId, Data, EventId, Key, ServiceName,
    derived::{derived, tick_id},
};

use super::context::EmittedEvent;
use crate::service::{Method, Request, Response};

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

    /// Derives `count` ids for a request's batch from the whole batch and the response. So a run that decides differently, on
    /// newer states or at another instance, shares no id with this one: a batch is wholly known or wholly new. Only one of the
    /// batches takes effect, because the response is recorded on [`key`](Self::key), and must be that key's first event.
    pub(super) fn batch_ids(
        &self,
        service: &ServiceName,
        emitted: &[EmittedEvent],
        response: &Response,
        count: usize,
    ) -> Vec<EventId> {
        self.ids_from(service, &(emitted, response), count)
    }

    /// Derives the ids of a batch from `own`, which can be anything that no other batch of the request has.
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
