//! Joins the response of a call with its request. In the log they are two events.

use dacapo_core::{Event, EventType, bookkeeping::CALL_REQUESTED, call::FACT};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::forgotten;
use crate::outside::Effect;

/// A call to an external service, with the response that the caller received.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Answered {
    /// The external service.
    pub to: String,
    /// `GET`, `POST`, …
    pub method: String,
    /// The path, with its query.
    pub path: String,
    /// Calls with the same key ask for the same effect.
    pub idempotency_key: String,
    /// The body of the request: its JSON, or else its text.
    pub sent: Value,
    /// None if no response came.
    pub status: Option<u16>,
    /// The body of the response: its JSON, or else its text.
    pub body: Value,
    /// Whether it was done or refused, as far as the caller knows.
    pub effect: Effect,
}

/// A call that waits for its response.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenCall {
    /// The type of the event that will carry the response.
    pub(super) answer: EventType,
    /// The forgotten fields of its event.
    pub(super) forgotten: Vec<String>,
    to: String,
    method: String,
    path: String,
    idempotency_key: String,
    body: String,
}

impl OpenCall {
    /// Parses an event that requests a call. Any part of the request may have been forgotten.
    pub(super) fn from_event(event: &Event) -> Option<Self> {
        // Only events whose types have this prefix request a call.
        event.event_type.as_str().strip_prefix(CALL_REQUESTED)?;
        let data: Value = event.data.to().ok()?;
        let request = &data["call"]["request"];
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let key = request["idempotency_key"].as_str().or(event.attributes.get(FACT));
        Some(Self {
            answer: EventType::new(text(&data["answer"])).ok()?,
            forgotten: forgotten::fields_of(event),
            to: text(&data["call"]["to"]),
            method: text(&request["method"]),
            path: text(&request["path"]),
            idempotency_key: key.unwrap_or(event.id.as_str()).to_owned(),
            body: text(&request["body"]),
        })
    }

    pub(super) fn with_outcome(self, outcome: &Value) -> Answered {
        let Self { to, method, path, idempotency_key, body: sent, .. } = self;
        let status = outcome["status"].as_u64().and_then(|status| status.try_into().ok());
        let effect = Effect::of(status, outcome["in_doubt"] == true);
        let body = body_value(outcome["body"].as_str().unwrap_or_default());
        Answered { to, method, path, idempotency_key, sent: body_value(&sent), status, body, effect }
    }
}

/// Reads a body as JSON, or else as a text. An empty one is null.
#[doc(hidden)]
pub fn body_value(body: &str) -> Value {
    if body.is_empty() { Value::Null } else { serde_json::from_str(body).unwrap_or_else(|_| body.into()) }
}
