//! `GET /v1/keys`: keys, their heads and their events.

use std::sync::Arc;

use axum::{
    Extension,
    extract::{Path, State, rejection::PathRejection},
    http::{StatusCode, Uri, header},
    response::Response,
};
use dacapo_core::{
    event::Event,
    names::{Key, Position, Version},
    store::{Page, Read},
    wire::Head,
};
use serde::Serialize;

use super::{
    HttpError, Permit,
    conditional::Tag,
    events::{end_of, marked, places},
    fields::Fields,
    json, name, path,
    place::place_at,
};
use crate::server::{read_filter::ReadFilter, shared::Shared};

/// All keys with their heads, in order.
pub(super) async fn list(State(shared): State<Arc<Shared>>, uri: Uri) -> Result<Response, HttpError> {
    #[derive(Serialize)]
    struct Heads {
        keys: Vec<Head>,
        next: Option<Key>,
        position: Position,
        position_place: String,
    }
    let fields = Fields::of(&uri, &["after", "limit"])?;
    let read = Read::Keys { after: fields.name("after")?, limit: fields.limit()? };
    let Page::Keys { heads, read_at, more } = shared.port.read(Arc::new(read)).await? else {
        return Err(wrong_page());
    };
    let next = heads.last().filter(|_| more).map(|(key, _)| key.clone());
    let tag = Tag::of(&(&heads, &next));
    let keys = heads.into_iter().map(|(key, version)| Head { key, version }).collect();
    let link = next.as_ref().and_then(|next| fields.link_to("/v1/keys", "after", next.as_str()));
    let position_place = place_at(&shared, read_at).await?;
    let mut response = tag.on(json(StatusCode::OK, &Heads { keys, next, position: read_at, position_place }));
    if let Some(link) = link {
        response.headers_mut().insert(header::LINK, link);
    }
    Ok(response)
}

/// One key: its head, and a page of its events.
pub(super) async fn one(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    key: Result<Path<String>, PathRejection>,
    uri: Uri,
) -> Result<Response, HttpError> {
    #[derive(Serialize)]
    struct OneKey {
        key: Key,
        version: Version,
        events: Vec<Arc<Event>>,
        next: Option<Version>,
        position: Position,
        position_place: String,
    }
    let key: Key = name(path(key)?)?;
    let fields = Fields::of(&uri, &["after", "type", "limit"])?;
    let after = Version(fields.number("after")?.unwrap_or_default());
    let (filter, types) = (ReadFilter::of(&shared, &permit.speaker).with_requests(true), fields.names("type")?);
    filter.admit(&types)?;
    let read = Read::Key { key: key.clone(), after, types, limit: fields.limit()? };
    let Page::Key { mut events, head, read_at, more } = shared.port.read(Arc::new(read)).await? else {
        return Err(wrong_page());
    };
    if head == Version::ZERO {
        return Err(HttpError::not_found(
            format!("the key {key} has no event"),
            "a key begins with its first event; publish it with the expectation 0",
        ));
    }
    let next = events.last().filter(|_| more).map(|event| event.version);
    let position_place = end_of(&shared, &events, read_at).await?;
    filter.show(&mut events);
    let events = marked(&shared, &events);
    let tag = Tag::of(&(head, places(&events), next));
    Ok(tag.on(json(StatusCode::OK, &OneKey { key, version: head, events, next, position: read_at, position_place })))
}

/// The error for a store that returns the wrong kind of page. Such a store is broken, but the server keeps running.
pub(super) fn wrong_page() -> HttpError {
    HttpError::new(
        StatusCode::INTERNAL_SERVER_ERROR,
        "the store answered with something else than was asked",
        "report this: the store's adapter has a bug",
    )
}
