//! `POST /v1/timers/history`: the events that set and end timers, from which a client computes the waiting timers.
//!
//! `GET /v1/events` would record the administrator as a reader of the timers' types, and may refuse those that are retired.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    http::{StatusCode, Uri},
    response::Response,
};
use dacapo_core::{Event, EventType, Position, store::Query, timer::Change};
use serde::{Deserialize, Serialize};

use super::{HttpError, body, fields::Fields, json, parse, place::OtherLog};
use crate::server::shared::Shared;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with cursor and types")]
struct HistoryQuery {
    cursor: Position,
    types: Vec<EventType>,
}

#[derive(Serialize)]
struct History {
    events: Vec<Arc<Event>>,
    /// The cursor to continue from, even after the log has grown.
    through: Position,
    more: bool,
}

pub(super) async fn history(
    State(shared): State<Arc<Shared>>,
    uri: Uri,
    request: Request,
) -> Result<Response, HttpError> {
    Fields::of(&uri, &[])?;
    let text = body(&shared, request).await?;
    let HistoryQuery { cursor, types } = parse(&text, "send {\"cursor\": a position, \"types\": [types of events]}")?;
    let mut page = shared.port.query(Query { cursor: Some(cursor), types, ..Query::default() }).await?;
    page.events.retain(|event| Change::of(event).is_some());
    let history =
        History { events: page.events, through: page.next.unwrap_or(page.read_at), more: page.next.is_some() };
    let mut response = json(StatusCode::OK, &history);
    if let Some(other_log) = OtherLog::of_page(cursor, page.read_at) {
        other_log.warn(&mut response);
    }
    Ok(response)
}
