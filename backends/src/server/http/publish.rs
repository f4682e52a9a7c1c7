//! `POST /v1/events`: publishing without a WebSocket.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Extension,
    extract::{Request, State},
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse as _, Response},
};
use dacapo_core::{
    attributes::{Attributes, BAGGAGE, TRACEPARENT, TRACESTATE, is_traceparent},
    digest::digest_of,
    event::{Guard, NewEvent, Receipt, Refusal},
    names::{EventType, Key},
    wire::{Only, Publish, Receipts},
};
use serde::{Deserialize, Serialize, de::IgnoredAny};

use super::{
    HttpError, Permit, body,
    cloudevents::{self, CloudEventError, Draft, Incoming},
    error::{PROBLEM, Problem},
    json, parse,
};
use crate::server::shared::{PublishAnswer, Shared};

const HELP: &str = "send one event, an array of events, or {\"events\": […], \"guards\": […], \"only\": {\"keys\": […], \"types\": […]}}; \
                    an event has id, type, key, source, and may have expectation, correlation, causation, data, \
                    attributes";

/// The fields of a published event. The wire protocol ignores unknown fields, so that it can grow. Here they are
/// refused, because a misspelt `expectation` would publish over someone else's change.
const EVENT_FIELDS: &[&str] =
    &["id", "type", "key", "expectation", "correlation", "causation", "source", "data", "attributes"];

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch {
    events: Vec<Strict>,
    #[serde(default)]
    guards: Vec<Guard>,
    only: Option<StrictOnly>,
}

/// [`Only`] without unknown or missing fields.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with keys and types")]
struct StrictOnly {
    keys: Vec<Key>,
    types: Vec<EventType>,
}

/// An event without unknown fields.
#[derive(Debug)]
struct Strict(NewEvent);

impl<'de> Deserialize<'de> for Strict {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        use serde::de::Error as _;
        let text = Box::<serde_json::value::RawValue>::deserialize(deserializer)?;
        let event: NewEvent = serde_json::from_str(text.get()).map_err(D::Error::custom)?;
        let fields: BTreeMap<String, IgnoredAny> = serde_json::from_str(text.get()).map_err(D::Error::custom)?;
        match fields.into_keys().find(|field| !EVENT_FIELDS.contains(&&**field)) {
            Some(unknown) => Err(D::Error::custom(format!("an event has no field {unknown:?}"))),
            None => Ok(Self(event)),
        }
    }
}

impl Batch {
    /// The batch's events. Those that name no trace of their own join the request's trace.
    fn events(self, headers: &HeaderMap) -> Vec<NewEvent> {
        let trace = trace_of(headers);
        let in_trace = |Strict(event): Strict| NewEvent { attributes: event.attributes.caused_by(&trace), ..event };
        self.events.into_iter().map(in_trace).collect()
    }
}

fn decode(text: &[u8]) -> Result<Batch, HttpError> {
    #[derive(Deserialize)]
    #[serde(expecting = "an event, an array of events, or a batch")]
    struct Shape {
        events: Option<IgnoredAny>,
    }
    if text.trim_ascii_start().starts_with(b"[") {
        return Ok(Batch { events: parse(text, HELP)?, ..Batch::default() });
    }
    match parse::<Shape>(text, HELP)? {
        Shape { events: Some(_) } => parse(text, HELP),
        Shape { events: None } => Ok(Batch { events: vec![parse(text, HELP)?], ..Batch::default() }),
    }
}

/// Parses a request as `POST /v1/events` would, without a bus. Returns the events, or the reason for refusing them.
pub fn understood(headers: &[(&str, &str)], body: &[u8]) -> Result<Vec<NewEvent>, String> {
    let named = |(name, value): &(&str, &str)| {
        Some((HeaderName::try_from(*name).ok()?, HeaderValue::from_bytes(value.as_bytes()).ok()?))
    };
    let headers = headers.iter().filter_map(named).collect();
    let incoming = Incoming::of(&headers).map_err(|error| error.to_string())?;
    let events = match incoming {
        Some(mode) => drafts(mode, &headers, body).and_then(|drafts| drafts.iter().map(Draft::alone).collect()),
        None => return decode(body).map(|batch| batch.events(&headers)).map_err(|error| error.message().to_owned()),
    };
    events.map_err(|error| error.to_string())
}

fn drafts(mode: Incoming, headers: &HeaderMap, body: &[u8]) -> Result<Vec<Draft>, CloudEventError> {
    let mut drafts = mode.read(headers, body)?;
    let trace = trace_of(headers);
    for draft in &mut drafts {
        draft.in_trace(&trace);
    }
    Ok(drafts)
}

/// Publishes a batch, and responds with one receipt for each event. All receipts, and the response, have the same status.
pub(super) async fn publish(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    request: Request,
) -> Result<Response, HttpError> {
    #[derive(Serialize)]
    struct Body<'a> {
        receipts: &'a [Receipt],
        #[serde(flatten)]
        problem: Option<Problem>,
    }
    let headers = request.headers().clone();
    let incoming = Incoming::of(&headers)?;
    let text = body(&shared, request).await?;
    // A digest, not a counter, so that the simulator's random choices for this request do not depend on other requests.
    let request_of = |events: &[NewEvent]| digest_of(0, &events.first().map(|event| &event.id));
    let answer = if let Some(mode) = incoming {
        let drafts = drafts(mode, &headers, &text)?;
        drop(text);
        if drafts.is_empty() {
            // The format says that a batch may have no events.
            PublishAnswer::Receipts(Receipts { request: 0, receipts: Vec::new() })
        } else {
            let batch = |events: Vec<NewEvent>| Publish::new(request_of(&events), events);
            cloudevents::publish(&shared, &permit, &drafts, batch).await?
        }
    } else {
        let mut batch = decode(&text)?;
        drop(text);
        let guards = std::mem::take(&mut batch.guards);
        let only = batch.only.take().and_then(|StrictOnly { keys, types }| Only::new(keys, types));
        let events = batch.events(&headers);
        shared.publish(permit, Publish { request: request_of(&events), events, guards, only }).await?
    };
    let receipts = match answer {
        PublishAnswer::Receipts(receipts) => receipts.receipts,
        PublishAnswer::Error(error) => return Err(error.into()),
    };
    let (status, problem) = verdict(&receipts);
    let failed = problem.is_some();
    if !failed && let Some(applied) = wants_no_receipts(&headers) {
        let applied = applied.then_some((PREFERENCE_APPLIED, HeaderValue::from_static("return=minimal")));
        return Ok((StatusCode::NO_CONTENT, HeaderMap::from_iter(applied)).into_response());
    }
    let mut response = json(status, &Body { receipts: &receipts, problem });
    if failed {
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(PROBLEM));
    }
    if status == StatusCode::TOO_MANY_REQUESTS {
        response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
    }
    Ok(response)
}

const PREFERENCE_APPLIED: HeaderName = HeaderName::from_static("preference-applied");

/// `Some` if the sender wants only the status. The flag says whether to send `Preference-Applied`. Knative's brokers
/// prefer `reply`: they treat a body as a reply event, and a body that is no event as a failure.
fn wants_no_receipts(headers: &HeaderMap) -> Option<bool> {
    let values = headers.get_all("prefer").iter().filter_map(|value| value.to_str().ok());
    let preferences: Vec<String> = values
        .flat_map(|value| value.split(','))
        .filter_map(|one| Some(one.split(';').next()?.replace(['"', ' ', '\t'], "").to_ascii_lowercase()))
        .collect();
    let wants = |preference: &str| preferences.iter().any(|one| one == preference);
    if wants("return=minimal") { Some(true) } else { wants("reply").then_some(false) }
}

/// The trace that the headers of a request name.
fn trace_of(headers: &HeaderMap) -> Attributes {
    let text = |name: &str| {
        // Lists may be spread over several headers.
        let values: Vec<&str> = headers.get_all(name).iter().filter_map(|value| value.to_str().ok()).collect();
        (!values.is_empty()).then(|| values.join(","))
    };
    let mut trace = Attributes::default();
    if let Some(parent) = text(TRACEPARENT).filter(|parent| is_traceparent(parent)) {
        trace = with(trace, TRACEPARENT, Some(parent));
        trace = with(trace, TRACESTATE, text(TRACESTATE));
    }
    with(trace, BAGGAGE, text(BAGGAGE))
}

/// Adds an attribute. An invalid value is ignored, since a bad header is no reason to refuse an event.
fn with(attributes: Attributes, name: &str, value: Option<String>) -> Attributes {
    let more = value.and_then(|value| attributes.clone().with(name, &value).ok());
    more.unwrap_or(attributes)
}

fn verdict(receipts: &[Receipt]) -> (StatusCode, Option<Problem>) {
    let first_failed =
        receipts.iter().find(|receipt| !matches!(receipt, Receipt::Accepted { .. } | Receipt::Duplicate { .. }));
    let (status, kind, title, detail, help) = match first_failed {
        None => return (StatusCode::OK, None),
        Some(Receipt::Inconsistent { .. }) => (
            StatusCode::CONFLICT,
            "inconsistent",
            "Inconsistent",
            "an expectation or a guard did not hold; nothing was accepted",
            "read the key up to its head, decide again, and publish with the new version",
        ),
        Some(Receipt::Refused { reason: Refusal::Forbidden, .. }) => (
            StatusCode::FORBIDDEN,
            "forbidden",
            "Forbidden",
            "the token does not allow these events; nothing was accepted",
            "use a token with that right, or have an administrator make one",
        ),
        Some(Receipt::Throttled) => (
            StatusCode::TOO_MANY_REQUESTS,
            "throttled",
            "Throttled",
            "the bus is full, or its disk; nothing was accepted",
            "send the same events again after a pause",
        ),
        Some(_) => (
            StatusCode::UNPROCESSABLE_ENTITY,
            "refused",
            "Refused",
            "the events can never be accepted as they are",
            "the receipts say which rule they break",
        ),
    };
    (status, Some(Problem::new(kind, title, status, detail, help)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_event_an_array_and_a_batch_are_understood() {
        let event = r#"{"id":"e-1","type":"Opened","key":"acc-1","source":"me","data":{"a":1}}"#;
        assert_eq!(decode(event.as_bytes()).expect("one").events.len(), 1);
        assert_eq!(decode(format!(" [{event},{event}]").as_bytes()).expect("an array").events.len(), 2);
        let batch = format!(r#"{{"events":[{event}],"guards":[{{"key":"acc-2","version":4}}]}}"#);
        assert_eq!(decode(batch.as_bytes()).expect("a batch").guards.len(), 1);
    }

    #[test]
    fn the_help_names_every_field_of_an_event() {
        for field in EVENT_FIELDS {
            assert!(HELP.contains(*field), "{field}");
        }
    }

    #[test]
    fn what_is_wrong_is_named() {
        let message = |text: &str| decode(text.as_bytes()).expect_err("is wrong").message().to_owned();
        assert!(message("{\n  \"events\": [}").contains("line 2 column"), "{}", message("{\n  \"events\": [}"));
        assert!(message("").contains("EOF"), "{}", message(""));
        assert!(message("null").contains("expected an event, an array of events, or a batch"), "{}", message("null"));
        assert!(message("[7]").contains("expected an event at"), "{}", message("[7]"));
        assert!(message(r#"{"id":"e-1","type":"T"}"#).contains("missing field `key`"));
        let misspelt = r#"{"id":"e-1","type":"T","key":"k","expection":3}"#;
        assert!(message(misspelt).contains("expection"), "{}", message(misspelt));
        assert!(message(r#"{"events":[],"only":{"keys":["k"],"type":["T"]}}"#).contains("unknown field `type`"));
        let negative = r#"{"id":"e-1","type":"T","key":"k","expectation":-3}"#;
        assert!(message(negative).contains("any"), "{}", message(negative));
    }
}
