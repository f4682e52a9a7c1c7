//! The log as server-sent events, for a browser's `EventSource` and compatible clients.
//!
//! An `EventSource` reconnects by itself, with the last id that it received, but gives up for ever on any status other
//! than 200. So a stream begins with an id, before there is an event. A transient error, such as during a recovery,
//! is sent as a stream that reports it and ends.

use std::{convert::Infallible, future::ready, sync::Arc, time::Duration};

use axum::{
    http::{HeaderMap, HeaderName, HeaderValue, Method, Request},
    middleware::Next,
    response::{
        IntoResponse, Response,
        sse::{Event, KeepAlive, Sse},
    },
};
use dacapo_core::{json::one_line, names::Position, store::Query};
use futures_util::{
    Stream,
    stream::{self, StreamExt as _},
};

use super::{
    HttpError,
    accept::Accept,
    fields::Fields,
    follow::{FollowItem, Follower},
    place::{place_at, place_of},
};
use crate::server::{permit::Permit, shared::Shared};

/// How long a browser waits before it reconnects.
const RETRY: Duration = Duration::from_secs(1);

/// Tells nginx, and proxies that copy its convention, to pass on each event without buffering.
const UNBUFFERED: (HeaderName, HeaderValue) =
    (HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no"));

/// Whether these headers ask for a stream.
pub(super) fn is_accepted(headers: &HeaderMap) -> bool {
    Accept::of(headers).prefers("text/event-stream")
}

/// Whether the request may come from an `EventSource`.
pub(in crate::server) fn is_requested<B>(request: &Request<B>) -> bool {
    *request.method() == Method::GET && is_accepted(request.headers())
}

/// Streams the events of `query`. Ids are positions, or *places* (positions with a mark of their event) if `places=true`.
pub(super) async fn stream(
    shared: &Arc<Shared>,
    permit: Permit,
    fields: &Fields,
    query: Query,
    headers: &HeaderMap,
) -> Result<Response, HttpError> {
    let ids = Ids { shared: Arc::clone(shared), places: fields.flag("places")? };
    let (follower, other_log) = Follower::start(shared, permit, fields, query, headers).await?;
    let first = Event::default().id(ids.at(follower.after()).await?).retry(RETRY);
    // The log does not have the place that the client named, so the stream starts at its beginning.
    let first = match other_log.map(HttpError::from) {
        Some(error) => first.event("reset").data(serde_json::to_string(&error.problem()).unwrap_or_default()),
        // Some clients, such as `eventsource` for Node, drop an id without data. They would resume from a later end of the log.
        // A bare `?follow=true` may come from a reader that takes each `data:` line for an event of the log.
        None if follower.starts_at_end && is_accepted(headers) => {
            first.event("start").data(format!(r#"{{"position":{}}}"#, follower.after()))
        }
        None => first,
    };
    let events = stream::unfold((follower, ids), |(mut follower, ids)| async {
        let event = match follower.next().await? {
            FollowItem::Event(event) => {
                let id = if ids.places { place_of(&event) } else { event.position.to_string() };
                let event = ids.shared.access.retirements().marked(&event);
                Event::default().id(id).data(one_line(serde_json::to_string(&event).unwrap_or_default()))
            }
            // Send the id alone, so that a client that reconnects need not scan these events again.
            FollowItem::Nothing(position) => match ids.at(position).await {
                Ok(id) => Event::default().id(id),
                Err(_) => Event::DEFAULT_KEEP_ALIVE,
            },
            FollowItem::Failed(error) => failed(&error),
        };
        Some((event, (follower, ids)))
    });
    let interval = shared.config.limits.heartbeat_deadline / 3;
    Ok(to_sse(stream::once(ready(first)).chain(events), KeepAlive::new().interval(interval)))
}

/// Formats the ids of a stream's events, as positions or as places.
struct Ids {
    shared: Arc<Shared>,
    places: bool,
}

impl Ids {
    async fn at(&self, position: Position) -> Result<String, HttpError> {
        if self.places { place_at(&self.shared, position).await } else { Ok(position.to_string()) }
    }
}

/// Middleware that makes an `EventSource` retry after a transient error.
pub(super) async fn retry_layer(request: axum::extract::Request, next: Next) -> Response {
    if is_requested(&request) { as_retry(next.run(request).await) } else { next.run(request).await }
}

/// Turns a transient error into a stream with status 200, after which an `EventSource` reconnects.
pub(in crate::server) fn as_retry(response: Response) -> Response {
    match response.extensions().get::<HttpError>() {
        Some(error) if error.may_retry() => to_sse(stream::once(ready(failed(error).retry(RETRY))), KeepAlive::new()),
        _ => response,
    }
}

fn to_sse(events: impl Stream<Item = Event> + Send + 'static, keep_alive: KeepAlive) -> Response {
    ([UNBUFFERED], Sse::new(events.map(Ok::<_, Infallible>)).keep_alive(keep_alive)).into_response()
}

fn failed(error: &HttpError) -> Event {
    Event::default().event("error").data(one_line(error.message().to_owned()))
}
