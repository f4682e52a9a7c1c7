//! Builds the request targets (path and query) of a bus's routes.

use dacapo_core::{CorrelationId, EventId, Key, ServiceName, Source, Version, store::Query, uri::encoded};

/// A path of these segments.
pub(super) fn path(segments: &[&str]) -> String {
    segments.iter().flat_map(|segment| ["/".to_owned(), encoded(segment)]).collect()
}

/// `GET /v1/events` with the parameters of `query`.
pub(super) fn events(query: &Query, asks_for_requests: bool) -> String {
    let mut target = Target(path(&["v1", "events"]));
    let texts = [
        ("key", query.key.as_ref().map(Key::as_str)),
        ("correlation", query.correlation.as_ref().map(CorrelationId::as_str)),
        ("causation", query.causation.as_ref().map(EventId::as_str)),
        ("source", query.source.as_ref().map(Source::as_str)),
        ("id", query.id.as_ref().map(EventId::as_str)),
    ];
    for (name, value) in texts {
        target.add_param(name, value);
    }
    for event_type in &query.types {
        target.add_param("type", Some(event_type.as_str()));
    }
    let numbers = [
        ("cursor", query.cursor.map(|position| position.0)),
        ("from", query.from.map(|time| time.0)),
        ("until", query.until.map(|time| time.0)),
        ("limit", Some(query.limit as u64).filter(|limit| *limit > 0)),
    ];
    for (name, value) in numbers {
        target.add_param(name, value.map(|value| value.to_string()).as_deref());
    }
    target.add_param("order", query.newest_first.then_some("desc"));
    target.add_param("requests", asks_for_requests.then_some("true"));
    target.0
}

/// `GET /v1/events` as a stream, whose ids are places.
pub(super) fn follow(query: &Query, asks_for_requests: bool) -> String {
    let mut target = Target(events(query, asks_for_requests));
    target.add_param("follow", Some("true"));
    target.add_param("places", Some("true"));
    target.0
}

/// A page of one key's events.
pub(super) fn key(key: &Key, after: Version) -> String {
    let mut target = Target(path(&["v1", "keys", key.as_str()]));
    target.add_param("after", Some(&after.to_string()));
    target.add_param("limit", Some(PAGE_LIMIT));
    target.0
}

/// A page of the keys.
pub(super) fn keys(after: Option<&Key>) -> String {
    let mut target = Target(path(&["v1", "keys"]));
    target.add_param("after", after.map(Key::as_str));
    target.add_param("limit", Some(PAGE_LIMIT));
    target.0
}

/// A page of a service's parked lanes.
pub(super) fn parked(service: &ServiceName, after: Option<&Key>) -> String {
    let mut target = Target(path(&["v1", "services", service.as_str(), "lanes"]));
    target.add_param("parked", Some("true"));
    target.add_param("after", after.map(Key::as_str));
    target.add_param("limit", Some(PAGE_LIMIT));
    target.0
}

/// The largest page that a bus returns.
const PAGE_LIMIT: &str = "1000";

struct Target(String);

impl Target {
    fn add_param(&mut self, name: &str, value: Option<&str>) {
        let Some(value) = value else { return };
        self.0.push(if self.0.contains('?') { '&' } else { '?' });
        self.0.push_str(name);
        self.0.push('=');
        self.0.push_str(&encoded(value));
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::{EventType, Position};

    use super::*;

    #[test]
    fn a_query_becomes_a_path() {
        assert_eq!(events(&Query::default(), false), "/v1/events");
        let query = Query {
            key: Some(Key::of("acc 7/ä")),
            types: vec![EventType::of("A"), EventType::of("B")],
            cursor: Some(Position(12)),
            newest_first: true,
            ..Query::default()
        };
        assert_eq!(events(&query, false), "/v1/events?key=acc%207%2F%C3%A4&type=A&type=B&cursor=12&order=desc");
        assert_eq!(follow(&Query::default(), false), "/v1/events?follow=true&places=true");
        assert_eq!(key(&Key::of("$service/a"), Version(3)), "/v1/keys/%24service%2Fa?after=3&limit=1000");
    }
}
