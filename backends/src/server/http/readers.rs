//! `GET /v1/readers/{types}`: lists who takes, reads and emits the event types that match a pattern.

use std::{collections::BTreeSet, sync::Arc};

use axum::{
    Extension,
    extract::State,
    http::{StatusCode, Uri},
    response::Response,
};
use dacapo_core::{
    EventType, Position, ServiceName, Source, TokenName, WallTime,
    access::Glob,
    bus::{Admin, AdminAnswer, ServiceStatus},
    store::{EVERY_TYPE, Ended, Page, Query, QueryPage, Read, Taken},
    streams::{Reading, Retirement},
};
use serde::Serialize;

use super::{HttpError, Permit, fields::Fields, json, keys::wrong_page, name, path, services::Parts};
use crate::server::shared::Shared;

/// At most this many pages are read to count one lag, or to find the types that match a pattern.
const PAGES_MAX: usize = 10;

#[derive(Serialize)]
struct Readers {
    types: BTreeSet<EventType>,
    takers: Vec<Taker>,
    reads: Vec<Reader>,
    /// The limited tokens that may read these types, but never have.
    unused_tokens: Vec<TokenName>,
    emitters: BTreeSet<Source>,
    retirements: Vec<Retirement>,
    /// Older events were not searched for types and emitters.
    capped: bool,
}

#[derive(Serialize)]
struct Taker {
    service: ServiceName,
    #[serde(rename = "type")]
    event_type: EventType,
    #[serde(flatten)]
    lag: Lag,
    /// The time of its last completion.
    time: Option<WallTime>,
}

#[derive(Serialize)]
struct Reader {
    #[serde(flatten)]
    reading: Reading,
    #[serde(flatten)]
    lag: Lag,
}

#[derive(Default, Serialize)]
struct Lag {
    #[serde(rename = "lag")]
    events: usize,
    /// Whether counting stopped at its limit.
    more: bool,
    #[serde(skip)]
    first: Option<Position>,
}

pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    pattern: Parts<String>,
    uri: Uri,
) -> Result<Response, HttpError> {
    Fields::of(&uri, &[])?;
    let pattern: Glob = name(path(pattern)?)?;
    let services = services(&shared, permit).await?;
    let readings: Vec<Reading> =
        shared.access.readings().all().filter(|it| fits(&pattern, &it.event_type)).cloned().collect();
    let taken = services.iter().flat_map(|it| &it.types).map(|it| &it.event_type);
    let known = taken.chain(readings.iter().map(|it| &it.event_type)).filter(|it| fits(&pattern, it));
    let mut types: BTreeSet<EventType> = known.cloned().collect();
    let (recent, mut capped) = recent_types(&shared, &pattern).await?;
    types.extend(recent);

    let (mut takers, mut emitters, mut reads) = (Vec::new(), BTreeSet::new(), Vec::new());
    for event_type in &types {
        let page = newest(&shared, event_type, None).await?;
        capped |= page.next.is_some();
        emitters.extend(page.events.iter().map(|event| event.source.clone()));
        for service in &services {
            takers.extend(taker(&shared, service, event_type).await?);
        }
    }
    for reading in readings {
        let read = |after| Read::Log { after, types: vec![reading.event_type.clone()], limit: 0 };
        let lag = lag(&shared, reading.position, read).await?;
        reads.push(Reader { reading, lag });
    }

    let overlaps = |other: &Glob| {
        other.matches(&pattern.to_string())
            || pattern.matches(&other.to_string())
            || types.iter().any(|it| fits(other, it))
    };
    let retirements = shared.access.retirements().all().filter(|it| overlaps(&it.types)).cloned().collect();
    let (book, now) = (shared.access.book(), shared.world.clock.now().wall);
    let unused = book.tokens().filter(|token| {
        let is_valid = !token.revoked && token.expires.is_none_or(|expires| expires > now);
        let is_for_services = !token.rights.services.is_empty();
        let may_read = || book.limited(&token.name).is_some_and(|grant| grant.read_types.iter().any(overlaps));
        let has_read = || reads.iter().any(|it| it.reading.reader.strip_prefix("token ") == Some(token.name.as_str()));
        is_valid && !is_for_services && may_read() && !has_read()
    });
    let unused_tokens = unused.map(|token| token.name.clone()).collect();
    Ok(json(StatusCode::OK, &Readers { types, takers, reads, unused_tokens, emitters, retirements, capped }))
}

/// The services that take one of these types.
pub(super) async fn takers(shared: &Arc<Shared>, permit: Permit, pattern: &Glob) -> Result<Vec<String>, HttpError> {
    let is_match = |it: &Taken| fits(pattern, &it.event_type) || it.event_type.as_str() == EVERY_TYPE;
    let services = services(shared, permit).await?;
    Ok(services.iter().filter(|it| it.types.iter().any(is_match)).map(|it| it.name.to_string()).collect())
}

fn fits(pattern: &Glob, event_type: &EventType) -> bool {
    !event_type.is_reserved() && pattern.matches(event_type.as_str())
}

async fn services(shared: &Arc<Shared>, permit: Permit) -> Result<Vec<ServiceStatus>, HttpError> {
    match shared.admin(permit, Admin::Services).await? {
        AdminAnswer::Services(services) => Ok(services),
        AdminAnswer::Error(error) => Err(error.into()),
        _ => Err(wrong_page()),
    }
}

/// The types of a pattern among the newest events, and whether there may be older events.
async fn recent_types(shared: &Shared, pattern: &Glob) -> Result<(BTreeSet<EventType>, bool), HttpError> {
    let only = Some(pattern.to_string()).filter(|it| !it.contains('*')).map(EventType::of);
    let mut query = Query { newest_first: true, types: only.into_iter().collect(), ..Query::default() };
    let mut types = BTreeSet::new();
    for _ in 0..PAGES_MAX {
        let page = shared.port.query(query.clone()).await?;
        types.extend(page.events.iter().map(|it| &it.event_type).filter(|it| fits(pattern, it)).cloned());
        let Some(next) = page.next else { return Ok((types, false)) };
        query.cursor = Some(next);
    }
    Ok((types, true))
}

async fn newest(shared: &Shared, event_type: &EventType, before: Option<Position>) -> Result<QueryPage, HttpError> {
    let query = Query { cursor: before, types: vec![event_type.clone()], newest_first: true, ..Query::default() };
    Ok(shared.port.query(query).await?)
}

async fn taker(shared: &Shared, service: &ServiceStatus, event_type: &EventType) -> Result<Option<Taker>, HttpError> {
    let Some(&Taken { since, .. }) = Taken::find(&service.types, event_type) else { return Ok(None) };
    let types = vec![Taken { event_type: event_type.clone(), since }];
    let read = |after| Read::Undone { service: service.name.clone(), after, types: types.clone(), limit: 0 };
    // Up to the frontier everything is handled, unless lanes lag behind it.
    let start = if service.lanes_behind == 0 { service.frontier } else { since };
    let lag = lag(shared, start, read).await?;
    // Its last completion is among the newest events, or just before where its lag begins.
    let mut events = newest(shared, event_type, None).await?.events;
    if lag.first.is_some() {
        events.extend(newest(shared, event_type, lag.first).await?.events);
    }
    let completions = shared.port.completions(events.iter().map(|event| event.position).collect()).await?;
    let own = completions.iter().filter(|it| it.service == service.name && it.ended == Ended::Completed);
    let time = own.map(|it| it.time).max();
    Ok(Some(Taker { service: service.name.clone(), event_type: event_type.clone(), lag, time }))
}

async fn lag(shared: &Shared, mut after: Position, read: impl Fn(Position) -> Read) -> Result<Lag, HttpError> {
    let mut lag = Lag::default();
    for _ in 0..PAGES_MAX {
        let (count, first, through, more) = match shared.port.read(Arc::new(read(after))).await? {
            Page::Undone { events, through, more } => {
                (events.len(), events.first().map(|it| it.event.position), through, more)
            }
            Page::Log { events, through, more } => (events.len(), None, through, more),
            _ => return Err(wrong_page()),
        };
        lag = Lag { events: lag.events + count, more, first: lag.first.or(first) };
        after = through;
        if !more {
            break;
        }
    }
    Ok(lag)
}
