//! `GET /v1/why` shows what is waiting. `GET /v1/services/{service}/lanes/{key}/why` explains why a lane is not advancing.
//!
//! The bus is queried first and the store after it, so that the store's answer is at least as new. If something changes
//! in between, the response describes the slightly later state.

use std::sync::Arc;

use axum::{
    Extension,
    extract::{Path, State, rejection::PathRejection},
    http::{StatusCode, Uri},
    response::Response,
};
use dacapo_core::{
    bus::{Admin, AdminAnswer},
    names::{Key, ServiceName},
    store::{KeyHead, LookUp, Page},
    why::{self, Ground},
};

use super::{HttpError, Permit, fields::Fields, json, keys::wrong_page, name, path};
use crate::{
    overview::{KeyOverview, Log, Overview, timers_of_key},
    server::shared::Shared,
};

/// An overview explains the oldest event of at most this many services. Each takes four bus requests and two store reads.
const EXPLAINED_MAX: usize = 64;

pub(super) async fn overview(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    uri: Uri,
) -> Result<Response, HttpError> {
    Fields::of(&uri, &[])?;
    let AdminAnswer::Waiting(facts) = ask(&shared, &permit, Admin::Waiting).await? else { return Err(wrong_page()) };
    let (end, now) = (shared.position.get(), shared.world.clock.now().wall);
    let log = &mut Log::Port(&*shared.port);
    let overview = Overview::read(log, &facts, &shared.sightings.get(), end, now).await?;
    let mut overview = overview.with_next_timers(log, &facts).await?;
    overview.clock_skew = shared.clock_skew();
    overview.clock_jumps = shared.clock_jumps();
    let mut explained = 0;
    for service in &mut overview.services {
        if explained < EXPLAINED_MAX
            && let Some(oldest) = &service.oldest
        {
            let (key, _) = explain(&shared, &permit, service.name.clone(), &oldest.key).await?;
            // On a busy bus the event is often done by now.
            service.why = (key.lane.waiting > 0).then_some(key.lane);
            explained += 1;
        }
    }
    Ok(json(StatusCode::OK, &overview))
}

pub(super) async fn why(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    lane: Result<Path<(String, String)>, PathRejection>,
    uri: Uri,
) -> Result<Response, HttpError> {
    Fields::of(&uri, &[])?;
    let (service, key) = path(lane)?;
    let key: Key = name(key)?;
    let (mut overview, head) = explain(&shared, &permit, name(service)?, &key).await?;
    (overview.timers, overview.timers_capped) = timers_of_key(&mut Log::Port(&*shared.port), &key, &head).await?;
    Ok(json(StatusCode::OK, &overview))
}

/// The explanation without the key's timers, and the key's head.
async fn explain(
    shared: &Arc<Shared>,
    permit: &Permit,
    service: ServiceName,
    key: &Key,
) -> Result<(KeyOverview, KeyHead), HttpError> {
    let answers = (
        ask(shared, permit, Admin::Lane { service: service.clone(), key: key.clone() }).await?,
        ask(shared, permit, Admin::Call { service: service.clone(), key: key.clone() }).await?,
        ask(shared, permit, Admin::Outlook { service: service.clone(), key: key.clone() }).await?,
        ask(shared, permit, Admin::Types { service }).await?,
    );
    let (AdminAnswer::Lane(facts), AdminAnswer::Call(call), AdminAnswer::Outlook(outlook), AdminAnswer::Types(types)) =
        answers
    else {
        return Err(wrong_page());
    };
    let look_up = LookUp { heads: vec![key.clone()], ..LookUp::default() };
    let mut found = shared.port.look_up(Arc::new(look_up)).await?;
    let head = found.heads.remove(key).unwrap_or_default();
    // Read the lane's unhandled events, further back for as long as the facts ask for it.
    let mut read = Arc::new(facts.read(&head));
    let mut page = shared.port.read(Arc::clone(&read)).await?;
    while let Some(earlier) = facts.read_earlier(&read, &page) {
        read = Arc::new(earlier);
        page = shared.port.read(Arc::clone(&read)).await?;
    }
    if !matches!(page, Page::Undone { .. }) {
        return Err(wrong_page());
    }
    let ground = Ground::of(head, found.read_at, page);
    let mut lane = why::explain_with_types(&facts, &ground, &types);
    if let Some(call) = &call {
        lane = why::explain_call(lane, &facts, &ground, call);
    }
    let lane = why::explain_outlook(lane, &facts, &ground, outlook);
    let last_status = call.and_then(|call| call.last_status);
    Ok((
        KeyOverview {
            lane,
            last_status,
            timers: Vec::new(),
            timers_capped: false,
            clock_skew: shared.clock_skew(),
            clock_jumps: shared.clock_jumps(),
        },
        ground.head,
    ))
}

async fn ask(shared: &Arc<Shared>, permit: &Permit, admin: Admin) -> Result<AdminAnswer, HttpError> {
    match shared.admin(permit.clone(), admin).await? {
        AdminAnswer::Error(error) => Err(error.into()),
        answer => Ok(answer),
    }
}
