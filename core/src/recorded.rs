//! Requests on record: the data of a `RequestAnswered` event.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Event, Key, Position, Version, WallTime, bookkeeping::REQUEST_ANSWERED, uri};

/// The answer to a request, and what was asked.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Answered {
    /// The HTTP status.
    pub status: u16,
    /// The answer's body.
    pub body: String,
    /// None in answers that older versions have kept.
    pub request: Option<Recorded>,
}

/// What a request asked, and what its decision read. Headers are not kept, but for the two that are named here.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Recorded {
    /// Such as `POST`.
    pub method: String,
    /// Such as `/accounts/{id}/withdraw`, or `timer NAME`.
    pub route: String,
    /// What stood in the `{…}` of the path, and the query's fields.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: BTreeMap<String, String>,
    /// Null if there was none, or if it is left out.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub body: Value,
    /// The header `Caller`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub caller: Option<String>,
    /// The header `Idempotency-Key`.
    pub key: String,
    /// What is not kept: the names of secret fields, or [`Self::BODY`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// The states that were read.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub read: BTreeMap<Key, Version>,
    /// How far the view had come, if it was read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub viewed: Option<Position>,
    /// How many events the request wrote. They stand just before its answer.
    pub emitted: u64,
    /// The route's events were refused as inconsistent, and the service wrote these in their place.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub replaced: bool,
    /// What the clock showed to the route. Older releases did not record it, and clients do only if they are told.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<WallTime>,
}

impl Answered {
    /// What an event says, if it is a kept answer.
    pub fn of(event: &Event) -> Option<Self> {
        (event.event_type.as_str() == REQUEST_ANSWERED).then(|| event.data.to().ok()).flatten()
    }
}

impl Recorded {
    /// Among what is left out: the whole body.
    pub const BODY: &str = "the body";

    /// Whether it is an interval of a timer, which an instance asks of itself.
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

/// `POST /accounts/1/withdraw 999900`: of a body with one field, the value says all.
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
        let places = [format!("{{{name}}}"), format!("{{*{name}}}")];
        if let Some(place) = places.into_iter().find(|place| path.contains(place)) {
            path = path.replace(&place, &uri::encoded(value));
        } else {
            query.push(format!("{}={}", uri::encoded(name), uri::encoded(value)));
        }
    }
    if query.is_empty() { path } else { format!("{path}?{}", query.join("&")) }
}
