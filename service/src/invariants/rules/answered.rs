//! A request with its response and its events, as rules see it, and how it is read from its record in the log.

use std::sync::Arc;

use dacapo_core::{
    Event, Position, WallTime,
    bookkeeping::is_bookkeeping,
    personal::FORGOTTEN,
    recorded::{Answered, Recorded},
};
use serde_json::Value;

use super::{Skip, Window};
use crate::{driver::routing::placeholders, invariants::body_value};

/// All that is known of one request.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct AnsweredRequest {
    pub service: String,
    pub method: String,
    /// The path with its query.
    pub target: String,
    /// The service's route that it has reached, if that is known.
    pub route: Option<String>,
    pub body: Value,
    pub caller: Option<String>,
    pub status: u16,
    pub response: Value,
    pub events: Vec<Arc<Event>>,
    /// Whether some of those events may belong to other requests.
    pub has_foreign_events: bool,
    /// The time that its route saw on the clock.
    pub time: Option<WallTime>,
    pub window: Window,
    /// The event that records it.
    pub record: Option<Arc<Event>>,
    /// Why no rule can run.
    pub unreadable: Option<Skip>,
    /// Why a rule may fail although the service is right.
    pub excuse: Option<Skip>,
}

/// The record of a request in the log, with the request's events.
#[doc(hidden)]
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct RecordedRequest {
    /// The position of its first event, or else of the record.
    pub first: Position,
    /// The position of the record.
    pub last: Position,
    pub idempotency_key: String,
    pub time: Option<WallTime>,
    /// `None` if the request's first events are not available, or if the caller judges the request itself.
    pub request: Option<AnsweredRequest>,
}

impl RecordedRequest {
    /// Finds the records among events that follow each other in the log.
    pub fn all_in(events: &[Arc<Event>]) -> Vec<Self> {
        let mut all = Vec::new();
        for (index, record) in events.iter().enumerate() {
            let Some(Answered { status, body, request: Some(asked), .. }) = Answered::of(record) else { continue };
            let first = Position(record.position.0.saturating_sub(asked.emitted));
            let (idempotency_key, time) = (asked.key.clone(), asked.time);
            // A request's events come directly before its record. `written` is `None` if they begin before this slice.
            let written = index.checked_sub(asked.emitted as usize).map(|start| &events[start..index]);
            // An import may have left some of the events out, or put them into another commit.
            let is_own = |event: &Arc<Event>| (event.time, &event.source) == (record.time, &record.source);
            let request = written.filter(|written| written.iter().all(is_own)).map(|written| AnsweredRequest {
                status,
                response: body_value(&body),
                events: written.iter().filter(|event| !is_bookkeeping(&event.event_type)).cloned().collect(),
                window: Window::before(first),
                ..AnsweredRequest::from_record(record, asked)
            });
            all.push(Self { first, last: record.position, idempotency_key, time, request });
        }
        all
    }
}

impl AnsweredRequest {
    fn from_record(record: &Arc<Event>, asked: Recorded) -> Self {
        let lacks_parameter = placeholders(&asked.route).any(|name| !asked.parameters.contains_key(name));
        let unreadable = if record.attributes.get(FORGOTTEN).is_some() {
            Some(Skip::Forgotten)
        } else {
            lacks_parameter.then_some(Skip::LeftOut)
        };
        Self {
            service: record.source.to_string(),
            target: asked.path(),
            excuse: (!asked.left_out.is_empty()).then_some(Skip::LeftOut),
            unreadable,
            record: Some(Arc::clone(record)),
            method: asked.method,
            route: Some(asked.route),
            body: asked.body,
            caller: asked.caller,
            time: asked.time,
            ..Self::default()
        }
    }

    /// The path without its query.
    pub fn path(&self) -> &str {
        self.target.split_once('?').map_or(&self.target, |(path, _)| path)
    }

    /// Describes the outcome: `POST /orders/7 gets 409 {"error":"it is closed"}`. A long body is left out, as half would mislead.
    pub fn outcome(&self) -> String {
        const BODY_CHARS_MAX: usize = 100;
        let Self { method, target, status, response, .. } = self;
        let body = Some(response.to_string()).filter(|body| !response.is_null() && body.len() <= BODY_CHARS_MAX);
        format!("{method} {target} gets {status} {}", body.unwrap_or_default()).trim_end().to_owned()
    }
}
