//! Recorded requests: the data of a `RequestAnswered` event.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Event, Key, Position, Version, WallTime, bookkeeping::REQUEST_ANSWERED, uri};

/// The response to a request, and the request itself.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Answered {
    /// The HTTP status.
    pub status: u16,
    /// The response's body.
    pub body: String,
    /// This is `None` in events that older versions have written.
    pub request: Option<Recorded>,
}

/// A request, and what its decision read. Headers are not recorded, except for the two that are named here.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Recorded {
    /// Such as `POST`.
    pub method: String,
    /// Such as `/accounts/{id}/withdraw`, or `timer NAME`.
    pub route: String,
    /// The values of the `{…}` in the path, and the query's fields.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: BTreeMap<String, String>,
    /// The body. It is null if there was none, or if it is left out.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub body: Value,
    /// The header `Caller`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub caller: Option<String>,
    /// The header `Idempotency-Key`.
    pub key: String,
    /// What was not recorded: the names of secret fields, or [`Self::BODY`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// The fields of the response that the service has declared secret.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub secret_fields: Vec<String>,
    /// The states that were read.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub read: BTreeMap<Key, Version>,
    /// The position that the view had reached, if it was read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub viewed: Option<Position>,
    /// How many events the request wrote. They come directly before its `RequestAnswered` in the log.
    pub emitted: u64,
    /// Whether the route's events were refused as inconsistent, and the service wrote these instead.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub replaced: bool,
    /// The time that the route saw. Older releases did not record it, and clients do so only if they are configured to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<WallTime>,
}

impl Answered {
    /// Reads the data of `event`, if it is a `RequestAnswered`.
    pub fn of(event: &Event) -> Option<Self> {
        (event.event_type.as_str() == REQUEST_ANSWERED).then(|| event.data.to().ok()).flatten()
    }
}

/// The body of the 409 that any request gets under the idempotency key of one that has expired.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ExpiredRepeat {
    /// A sentence for people.
    pub error: String,
    /// The status that the first request got.
    pub first_status: u16,
    /// Whether the first request has written events.
    pub took_effect: bool,
}

impl ExpiredRepeat {
    /// The status of the response.
    pub const STATUS: u16 = 409;

    /// The body for this record.
    pub fn of(record: &Answered) -> Self {
        // A record has no `request` if its response has left no room for that.
        let took_effect = record.request.as_ref().map_or(record.status < 400, |request| request.emitted > 0);
        let (first_status, effect) = (record.status, if took_effect { "took effect" } else { "had no effect" });
        let error = format!(
            "this Idempotency-Key belongs to a request that has expired; that got {first_status} and {effect}, and this \
             one has none; use a new key for a new request"
        );
        Self { error, first_status, took_effect }
    }

    /// Reads a response, if it is such a one.
    pub fn read(status: u16, body: &str) -> Option<Self> {
        (status == Self::STATUS).then(|| serde_json::from_str(body).ok()).flatten()
    }
}

impl Recorded {
    /// The entry in `left_out` that stands for the whole body.
    pub const BODY: &str = "the body";

    /// Whether this is the tick of a timer, which an instance requests from itself.
    pub fn is_timer(&self) -> bool {
        self.route.starts_with("timer ")
    }

    /// The path with its query.
    pub fn path(&self) -> String {
        path_of(&self.route, &self.parameters)
    }

    /// The body, to be sent again.
    pub fn body_text(&self) -> String {
        if self.body.is_null() { String::new() } else { self.body.to_string() }
    }
}

/// Formats like `POST /accounts/1/withdraw 999900`. Of a body with one field, only the value is shown.
impl fmt::Display for Recorded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_timer() {
            return f.write_str(&self.route);
        }
        write!(f, "{} {}", self.method, self.path())?;
        match &self.body {
            Value::Null => Ok(()),
            Value::Object(fields) if fields.len() <= 1 => fields.values().try_for_each(|value| write!(f, " {value}")),
            body => write!(f, " {body}"),
        }
    }
}

/// The path and the query that lead to a route with these parameters.
pub fn path_of(route: &str, parameters: &BTreeMap<String, String>) -> String {
    let (mut path, mut query) = (route.to_owned(), Vec::new());
    for (name, value) in parameters {
        let placeholders = [format!("{{{name}}}"), format!("{{*{name}}}")];
        if let Some(placeholder) = placeholders.into_iter().find(|placeholder| path.contains(placeholder)) {
            path = path.replace(&placeholder, &uri::encoded(value));
        } else {
            query.push(format!("{}={}", uri::encoded(name), uri::encoded(value)));
        }
    }
    if query.is_empty() { path } else { format!("{path}?{}", query.join("&")) }
}
