//! `GET /v1/events`: queries of the log. A *place* is a position with a mark by which its event can be recognised.

use std::sync::Arc;

use axum::{
    Extension,
    body::Body,
    extract::{Path, State, rejection::PathRejection},
    http::{HeaderMap, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use dacapo_core::{
    calendar,
    event::Event,
    names::Position,
    store::{Completion, Query},
    time::WallTime,
};
use serde::Serialize;

use super::{
    HttpError, Permit, cloudevents,
    conditional::Tag,
    event_source,
    fields::{Fields, parse_u64},
    json, path,
    place::{OtherLog, event_at, place_at, place_of},
    role::catch_up,
};
use crate::server::{read_filter::ReadFilter, shared::Shared};

const FIELDS: &[&str] = &[
    "key",
    "type",
    "correlation",
    "causation",
    "source",
    "id",
    "from",
    "until",
    "order",
    "cursor",
    "limit",
    "follow",
    "places",
    "requests",
];

/// A page of the events for which every given condition holds; or, on request, a stream of them.
pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, HttpError> {
    #[derive(Serialize)]
    struct Page {
        events: Vec<Arc<Event>>,
        next_place: Option<String>,
        position_place: String,
        next: Option<Position>,
        position: Position,
        #[serde(skip_serializing_if = "Option::is_none")]
        warning: Option<String>,
    }
    let fields = Fields::of(&uri, FIELDS)?;
    let query = query(&fields)?;
    if fields.flag("follow")? || event_source::is_accepted(&headers) {
        return event_source::stream(&shared, permit, &fields, query, &headers).await;
    }
    // A cursor that the log does not have is from another log. With a mark that is an error, and without one a warning below.
    if let Some(place) = fields.place("cursor")?.filter(|place| place.is_marked())
        && let Some(other) = place.missing_in(&shared).await?
    {
        return Err(other.into());
    }
    let newest_first = query.newest_first;
    let is_one = query.limit == 1;
    let asks_for_requests = fields.flag("requests")? || query.id.is_some() || query.key.is_some();
    let filter = ReadFilter::of(&shared, &permit.speaker).with_requests(asks_for_requests);
    filter.admit(&query.types)?;
    let after = match query.cursor {
        // A standby that cannot catch up does not know whether the log has that position.
        Some(after) if !newest_first && catch_up(&shared, after).await.is_ok() => after,
        _ => Position::ZERO,
    };
    let mut answer = filter.query(&shared, query.clone()).await?;
    let other_log = OtherLog::of_page(after, answer.read_at);
    // The id may be that of a CloudEvent, which the log knows by an id that is derived from it and its source.
    if answer.events.is_empty()
        && let (Some(source), Some(id)) = (fields.text("source")?, fields.text("id")?)
        && let Some(id) = cloudevents::derived_id(source, id)
    {
        answer = filter.query(&shared, Query { id: Some(id), ..query }).await?;
    }
    let mut events = answer.events;
    events.sort_by_key(|event| event.position);
    if newest_first {
        events.reverse();
    }
    let next_place = match answer.next {
        Some(next) => Some(end_of(&shared, &events, next).await?),
        None => None,
    };
    let shown = marked(&shared, &events);
    let next = if fields.flag("places")? { next_place.clone() } else { answer.next.map(|next| next.to_string()) };
    let link = next.and_then(|next| fields.link_to("/v1/events", "cursor", &next));
    let mut response = match (cloudevents::accepted(&headers), &shown[..]) {
        (Some(cloudevents::STRUCTURED), [event]) if is_one => {
            ([(header::CONTENT_TYPE, cloudevents::STRUCTURED)], cloudevents::structured(event)).into_response()
        }
        (Some(_), events) => ([(header::CONTENT_TYPE, cloudevents::BATCH)], cloudevents::batch(events)).into_response(),
        (None, _) => {
            let position_place = end_of(&shared, &events, answer.read_at).await?;
            let warning = other_log.as_ref().map(OtherLog::reason);
            let tag = match &warning {
                Some(warning) => Tag::of(warning),
                None => Tag::of(&(places(&shown), answer.next)),
            };
            let page = Page {
                events: shown,
                next: answer.next,
                next_place,
                position: answer.read_at,
                position_place,
                warning,
            };
            tag.on(json(StatusCode::OK, &page))
        }
    };
    if let Some(other_log) = other_log {
        other_log.warn(&mut response);
    }
    if let Some(link) = link {
        response.headers_mut().insert(header::LINK, link);
    }
    Ok(response)
}

/// Adds the attributes of retired types to the events. A place refers to the event without them.
pub(super) fn marked(shared: &Shared, events: &[Arc<Event>]) -> Vec<Arc<Event>> {
    let retirements = shared.access.retirements();
    events.iter().map(|event| retirements.marked(event)).collect()
}

/// The places of a page's events, which show whether the page has changed.
pub(super) fn places(events: &[Arc<Event>]) -> Vec<(String, usize)> {
    // An event changes only when it loses personal values, or its annex.
    events.iter().map(|event| (place_of(event), dacapo_core::personal::values(event).count())).collect()
}

/// The place of the event at `end`. That event is often in the page, which saves a read.
pub(super) async fn end_of(shared: &Shared, events: &[Arc<Event>], end: Position) -> Result<String, HttpError> {
    match events.iter().find(|event| event.position == end) {
        Some(last) => Ok(place_of(last)),
        None => place_at(shared, end).await,
    }
}

pub(super) fn query(fields: &Fields) -> Result<Query, HttpError> {
    Ok(Query {
        cursor: fields.place("cursor")?.map(|place| place.position),
        key: fields.name("key")?,
        types: fields.names("type")?,
        correlation: fields.name("correlation")?,
        causation: fields.name("causation")?,
        source: fields.name("source")?,
        id: fields.name("id")?,
        from: time(fields, "from")?,
        until: time(fields, "until")?,
        newest_first: match fields.text("order")? {
            None | Some("asc") => false,
            Some("desc") => true,
            Some(other) => return Err(HttpError::bad(format!("order={other:?} is not an order"), "say asc or desc")),
        },
        limit: fields.limit()?,
    })
}

fn time(fields: &Fields, name: &str) -> Result<Option<WallTime>, HttpError> {
    let Some(text) = fields.text(name)? else { return Ok(None) };
    let help = "write 2026-03-01T12:00:00Z, or microseconds since 1970; percent-encode a +";
    calendar::parse(text)
        .map(|it| Some(it.time))
        .ok_or_else(|| HttpError::bad(format!("{name}={text:?} is not a time"), help))
}

/// Returns the event at a position, with its completions.
pub(super) async fn one(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    position: Result<Path<String>, PathRejection>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, HttpError> {
    #[derive(Serialize)]
    struct EventDetails {
        event: Arc<Event>,
        place: String,
        completions: Vec<Completion>,
    }
    let fields = Fields::of(&uri, &["mode"])?;
    let mode = fields.text("mode")?;
    let position = parse_u64("position", &path(position)?)
        .map_err(|_| HttpError::bad("the path names no position", "give a number; ask for an id by /v1/events?id=…"))?;
    let (event, end) = event_at(&shared, Position(position)).await?;
    let event = event.ok_or_else(|| {
        HttpError::not_found(format!("there is no event at position {position}"), format!("the log ends at {end}"))
    })?;
    let filter = ReadFilter::of(&shared, &permit.speaker).with_requests(true);
    filter.admit(&[])?;
    let unlimited = filter.check_unlimited("reading this event");
    let mut shown = vec![Arc::clone(&event)];
    filter.show(&mut shown);
    if shown.is_empty() {
        // The token's limit hides this event, so this is an error.
        unlimited.clone()?;
    }
    let event = shown.pop().unwrap_or(event);
    let (place, event) = (place_of(&event), shared.access.retirements().marked(&event));
    match (mode, cloudevents::accepted(&headers)) {
        (Some("binary"), _) => {
            let (headers, data) = cloudevents::to_binary(&event);
            // Plain bytes would get a default content type, which an event without data must not have.
            return Ok((headers, Body::from(data)).into_response());
        }
        (Some("structured"), _) | (None, Some(_)) => {
            let structured = cloudevents::structured(&event);
            return Ok(([(header::CONTENT_TYPE, cloudevents::STRUCTURED)], structured).into_response());
        }
        (Some(other), _) => {
            return Err(HttpError::bad(
                format!("mode={other:?} is not a mode of CloudEvents"),
                "say binary or structured",
            ));
        }
        (None, None) => {}
    }
    // A limited token gets no completions, since they would reveal other partners.
    let completions = if unlimited.is_ok() { shared.port.completions(vec![event.position]).await? } else { Vec::new() };
    Ok(json(StatusCode::OK, &EventDetails { event, place, completions }))
}
