//! `/v1/services`: services, their lanes, and what an administrator may do to them. All requests go to the bus.

use std::sync::Arc;

use axum::{
    Extension,
    extract::{Path, Request, State, rejection::PathRejection},
    http::{StatusCode, Uri},
    response::Response,
};
use dacapo_core::{
    bookkeeping::CALL_REQUESTED,
    bus::{Admin, AdminAnswer, LaneStatus, ServiceStatus},
    names::{EventType, Key, Position, ServiceName},
    store::{Page, Read},
    wire::{Error, ErrorCode, Start},
};
use serde::{Deserialize, Serialize};

use super::{
    HttpError, Permit, body,
    fields::{Fields, parse_u64},
    json,
    keys::wrong_page,
    name, parse, path,
};
use crate::server::shared::Shared;

pub(super) type Parts<T> = Result<Path<T>, PathRejection>;

/// All services with their instances.
pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    uri: Uri,
) -> Result<Response, HttpError> {
    Fields::of(&uri, &[])?;
    ask(&shared, permit, Admin::Services, 0).await
}

/// A service's lanes that are in memory or lag behind.
pub(super) async fn lanes(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    service: Parts<String>,
    uri: Uri,
) -> Result<Response, HttpError> {
    let service = name(path(service)?)?;
    let fields = Fields::of(&uri, &["parked", "after", "limit"])?;
    let limit = fields.limit()?;
    let admin = Admin::Lanes { service, parked: fields.flag("parked")?, after: fields.name("after")?, limit };
    ask(&shared, permit, admin, limit).await
}

/// Delivers a parked lane's first event again.
pub(super) async fn retry(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    lane: Parts<(String, String)>,
    uri: Uri,
) -> Result<Response, HttpError> {
    let (service, key) = lane_of(lane, &uri)?;
    ask(&shared, permit, Admin::Retry { service, key }, 0).await
}

/// Delivers nothing to a service until it is resumed.
pub(super) async fn pause(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    service: Parts<String>,
    uri: Uri,
) -> Result<Response, HttpError> {
    Fields::of(&uri, &[])?;
    ask(&shared, permit, Admin::Pause { service: name(path(service)?)? }, 0).await
}

pub(super) async fn resume(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    service: Parts<String>,
    uri: Uri,
) -> Result<Response, HttpError> {
    Fields::of(&uri, &[])?;
    let service: ServiceName = name(path(service)?)?;
    let resumed = ask(&shared, permit.clone(), Admin::Resume { service: service.clone() }, 0).await?;
    // By resuming a courier, the operator accepts a log that may have been restored.
    if let Some(node) = shared.node()
        && node.may_be_restored().await.unwrap_or(true)
        && is_courier(&shared, permit, &service).await?
    {
        node.confirm_log().await;
    }
    Ok(resumed)
}

async fn is_courier(shared: &Arc<Shared>, permit: Permit, name: &ServiceName) -> Result<bool, HttpError> {
    let AdminAnswer::Services(services) = shared.admin(permit, Admin::Services).await? else {
        return Err(wrong_page());
    };
    let calls = format!("{CALL_REQUESTED}{name}");
    let mut types = services.iter().filter(|service| service.name == *name).flat_map(|service| &service.types);
    Ok(types.any(|taken| taken.event_type.as_str() == calls))
}

/// Lets a service do without an event of a key that it cannot read.
pub(super) async fn skip_unreadable(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    event: Parts<(String, String, String)>,
    uri: Uri,
) -> Result<Response, HttpError> {
    let (service, key, position) = event_of(event, &uri)?;
    let read = Read::Log { after: Position(position.0.saturating_sub(1)), types: Vec::new(), limit: 1 };
    let Page::Log { events, .. } = shared.port.read(Arc::new(read)).await? else { return Err(wrong_page()) };
    if !events.iter().any(|event| event.position == position && event.key == key) {
        let message = format!("{key} has no event at position {position}");
        let help = "take the position from the service's error".to_owned();
        return Err(Error::new(ErrorCode::NotFound, message, help).into());
    }
    ask(&shared, permit, Admin::SkipUnreadable { service, key, position }, 0).await
}

/// The types that a service takes, each with its instances.
pub(super) async fn types(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    service: Parts<String>,
    uri: Uri,
) -> Result<Response, HttpError> {
    Fields::of(&uri, &[])?;
    ask(&shared, permit, Admin::Types { service: name(path(service)?)? }, 0).await
}

/// Adds or gives up individual types of a service.
pub(super) async fn edit_types(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    service: Parts<String>,
    uri: Uri,
    request: Request,
) -> Result<Response, HttpError> {
    Fields::of(&uri, &[])?;
    let service = name(path(service)?)?;
    let text = body(&shared, request).await?;
    let edit = parse(&text, "send lists of types as \"add\", \"give_up\" or \"from_beginning\"")?;
    ask(&shared, permit, Admin::EditTypes { service, edit }, 0).await
}

/// Replaces the types that a service takes.
pub(super) async fn change_types(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    service: Parts<String>,
    uri: Uri,
    request: Request,
) -> Result<Response, HttpError> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields, expecting = "an object with types and start")]
    struct Types {
        types: Vec<EventType>,
        start: Start,
    }
    Fields::of(&uri, &[])?;
    let service = name(path(service)?)?;
    let text = body(&shared, request).await?;
    let Types { types, start } =
        parse(&text, "send {\"types\": [all types from now on], \"start\": \"now\" or \"beginning\"}")?;
    ask(&shared, permit, Admin::ChangeTypes { service, types, start }, 0).await
}

/// The lane that a path names. The request may have no query.
pub(super) fn lane_of(parts: Parts<(String, String)>, uri: &Uri) -> Result<(ServiceName, Key), HttpError> {
    Fields::of(uri, &[])?;
    let (service, key) = path(parts)?;
    Ok((name(service)?, name(key)?))
}

/// The event of a lane that a path names. The request may have no query.
pub(super) fn event_of(
    parts: Parts<(String, String, String)>,
    uri: &Uri,
) -> Result<(ServiceName, Key, Position), HttpError> {
    Fields::of(uri, &[])?;
    let (service, key, position) = path(parts)?;
    Ok((name(service)?, name(key)?, Position(parse_u64("position", &position)?)))
}

/// Sends a request to the bus, and converts its answer to a response. `limit` is the page size for lanes, and otherwise 0.
pub(super) async fn ask(
    shared: &Arc<Shared>,
    permit: Permit,
    admin: Admin,
    limit: usize,
) -> Result<Response, HttpError> {
    #[derive(Serialize)]
    struct Services {
        services: Vec<ServiceStatus>,
    }
    #[derive(Serialize)]
    struct Lanes {
        lanes: Vec<LaneStatus>,
        next: Option<Key>,
    }
    #[derive(Serialize)]
    struct Done {
        position: Position,
    }
    match shared.admin(permit, admin).await? {
        AdminAnswer::Services(services) => Ok(json(StatusCode::OK, &Services { services })),
        AdminAnswer::Lanes(lanes) => {
            let next = lanes.last().filter(|_| lanes.len() == limit).map(|lane| lane.key.clone());
            Ok(json(StatusCode::OK, &Lanes { lanes, next }))
        }
        AdminAnswer::Done(position) => Ok(json(StatusCode::OK, &Done { position })),
        AdminAnswer::SkippedWithoutResponse { position, reason } => {
            Ok(json(StatusCode::OK, &serde_json::json!({ "position": position, "no_response_because": reason })))
        }
        AdminAnswer::Types(types) => Ok(json(StatusCode::OK, &types)),
        AdminAnswer::Lane(_) | AdminAnswer::Waiting(_) | AdminAnswer::Call(_) | AdminAnswer::Outlook(_) => {
            Err(wrong_page())
        }
        AdminAnswer::Error(error) => Err(error.into()),
    }
}
