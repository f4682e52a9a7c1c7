//! `GET /v1/services/{service}/backlog/{type}`: counts a service's unhandled events of a type. Giving the type up skips them.
//!
//! Such an event is after the service's frontier, or in a lane that lags behind it. Counting has a time limit, so the
//! figures may be lower bounds, which `capped` indicates.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use axum::{
    Extension,
    extract::State,
    http::{StatusCode, Uri},
    response::Response,
};
use dacapo_core::{
    bus::{Admin, AdminAnswer, LaneStatus, ServiceStatus},
    limits::PAGE_EVENTS_MAX,
    names::{EventType, Key, Position, ServiceName, Version},
    store::{Page, Read, Taken, UnhandledEvent},
};
use serde::Serialize;
use tokio::time::timeout;

use super::{HttpError, Permit, fields::Fields, json, keys::wrong_page, name, path, services::Parts};
use crate::server::shared::Shared;

/// Well below the time that clients wait for a response.
const COUNTING_MAX: Duration = Duration::from_secs(2);

#[derive(Serialize)]
struct Backlog {
    events: u64,
    keys: usize,
    capped: bool,
}

struct Counter<'a> {
    shared: &'a Arc<Shared>,
    permit: Permit,
    service: ServiceName,
    types: Vec<Taken>,
    frontier: Position,
    events: u64,
    keys: BTreeSet<Key>,
}

pub(super) async fn of_type(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    parts: Parts<(String, String)>,
    uri: Uri,
) -> Result<Response, HttpError> {
    Fields::of(&uri, &[])?;
    let (service, event_type) = path(parts)?;
    let (service, event_type): (ServiceName, EventType) = (name(service)?, name(event_type)?);
    let AdminAnswer::Services(all) = shared.admin(permit.clone(), Admin::Services).await? else {
        return Err(wrong_page());
    };
    let Some(ServiceStatus { mut types, frontier, .. }) = all.into_iter().find(|it| it.name == service) else {
        return Err(HttpError::not_found(
            format!("there is no service {service}"),
            "GET /v1/services lists the services",
        ));
    };
    types.retain(|taken| taken.event_type == event_type);
    let mut counter = Counter { shared: &shared, permit, service, types, frontier, events: 0, keys: BTreeSet::new() };
    let is_complete = timeout(COUNTING_MAX, counter.count()).await.ok().transpose()?.is_some();
    let backlog = Backlog { events: counter.events, keys: counter.keys.len(), capped: !is_complete };
    Ok(json(StatusCode::OK, &backlog))
}

impl Counter<'_> {
    async fn count(&mut self) -> Result<(), HttpError> {
        if self.types.is_empty() {
            return Ok(());
        }
        self.count_after_frontier().await?;
        let mut after = None;
        loop {
            let admin = Admin::Lanes { service: self.service.clone(), parked: false, after, limit: PAGE_EVENTS_MAX };
            let AdminAnswer::Lanes(lanes) = self.shared.admin(self.permit.clone(), admin).await? else {
                return Err(wrong_page());
            };
            for lane in &lanes {
                self.count_in_lane(lane).await?;
            }
            let Some(last) = lanes.last().filter(|_| lanes.len() == PAGE_EVENTS_MAX) else { return Ok(()) };
            after = Some(last.key.clone());
        }
    }

    async fn count_after_frontier(&mut self) -> Result<(), HttpError> {
        let mut next = Some(self.frontier);
        while let Some(after) = next {
            let (service, types) = (self.service.clone(), self.types.clone());
            let last = self.add(Read::Undone { service, after, types, limit: PAGE_EVENTS_MAX }).await?;
            next = last.map(|last| last.event.position);
        }
        Ok(())
    }

    async fn count_in_lane(&mut self, lane: &LaneStatus) -> Result<(), HttpError> {
        let mut next = Some(Version(lane.next_version.0.saturating_sub(1)));
        while let Some(after) = next {
            let (service, key, types) = (self.service.clone(), lane.key.clone(), self.types.clone());
            let read = Read::Lane { service, key, after, through: self.frontier, types, limit: PAGE_EVENTS_MAX };
            next = self.add(read).await?.map(|last| last.event.version);
        }
        Ok(())
    }

    /// Counts a page. Returns its last event if more follow.
    async fn add(&mut self, read: Read) -> Result<Option<UnhandledEvent>, HttpError> {
        let Page::Undone { mut events, more, .. } = self.shared.port.read(Arc::new(read)).await? else {
            return Err(wrong_page());
        };
        self.events += events.len() as u64;
        self.keys.extend(events.iter().map(|undone| undone.event.key.clone()));
        Ok(events.pop().filter(|_| more))
    }
}
