//! The `skip` routes, which skip a parked lane's first event, or give up a call.
//!
//! A call that is given up is never made, so a request that comes twice must not reach the next call:
//!
//! * A skip that names its call gives up that call or none.
//! * A skip that names only the key means the key's first call. If the call before that was given up, the skip could be a
//!   repeat, and is refused. The store decides this, so it holds after any delay, and on another bus.

use std::sync::Arc;

use axum::{
    Extension,
    extract::State,
    http::{StatusCode, Uri},
    response::Response,
};
use dacapo_core::{
    bookkeeping::CALL_REQUESTED,
    bus::{Admin, AdminAnswer},
    names::{EventType, Key, Position, ServiceName, Version},
    store::{Ended, Page, Read, Taken, UnhandledEvent},
};

use super::{
    HttpError, Permit,
    keys::wrong_page,
    services::{Parts, ask, event_of, lane_of},
};
use crate::server::shared::Shared;

/// The last position that a store can hold.
const END_OF_LOG: Position = Position(u64::MAX >> 1);

/// Skips a parked lane's first event for ever, or gives up the first call of a courier's lane.
pub(super) async fn first(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    lane: Parts<(String, String)>,
    uri: Uri,
) -> Result<Response, HttpError> {
    let (service, key) = lane_of(lane, &uri)?;
    let Some(types) = types_of_courier(&shared, &permit, &service, &key).await? else {
        return ask(&shared, permit, Admin::Skip { service, key }, 0).await;
    };
    let call = first_call(&shared, &service, &key, types).await?;
    let position = call.event.position;
    if let Some(given_up) = given_up_before(&shared, &service, &call).await? {
        let detail = format!(
            "nothing was given up: the call of {key} at position {given_up} is given up already, so this may be a repeat"
        );
        let help = format!(
            "to give up the next call too, name it: `dacapo skip` with `--call {position}`, or POST …/calls/{position}/skip"
        );
        return Err(HttpError::new(StatusCode::CONFLICT, detail, help));
    }
    ask(&shared, permit, Admin::SkipCall { service, key, position }, 0).await
}

/// Gives up the call at a position, if it is the first of its lane.
pub(super) async fn named(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    call: Parts<(String, String, String)>,
    uri: Uri,
) -> Result<Response, HttpError> {
    let (service, key, position) = event_of(call, &uri)?;
    ask(&shared, permit, Admin::SkipCall { service, key, position }, 0).await
}

/// The types that the service takes. `None` if it is not a courier.
async fn types_of_courier(
    shared: &Arc<Shared>,
    permit: &Permit,
    service: &ServiceName,
    key: &Key,
) -> Result<Option<Vec<Taken>>, HttpError> {
    if !service.as_str().contains('.') {
        return Ok(None);
    }
    let types = match shared.admin(permit.clone(), Admin::Lane { service: service.clone(), key: key.clone() }).await? {
        AdminAnswer::Lane(facts) => facts.types,
        AdminAnswer::Error(error) => return Err(error.into()),
        _ => return Err(wrong_page()),
    };
    let calls = EventType::of(format!("{CALL_REQUESTED}{service}"));
    let is_courier = types.iter().any(|taken| taken.event_type == calls);
    Ok(is_courier.then_some(types))
}

async fn first_call(
    shared: &Shared,
    courier: &ServiceName,
    key: &Key,
    types: Vec<Taken>,
) -> Result<UnhandledEvent, HttpError> {
    let service = courier.clone();
    let read = Read::Lane { service, key: key.clone(), after: Version::ZERO, through: END_OF_LOG, types, limit: 1 };
    let Page::Undone { mut events, .. } = shared.port.read(Arc::new(read)).await? else { return Err(wrong_page()) };
    events.pop().ok_or_else(|| {
        HttpError::not_found(
            format!("{courier} has no call of {key} to give up"),
            "`dacapo why` shows the calls that wait",
        )
    })
}

/// The position of the lane's previous call, if an administrator has given that up.
async fn given_up_before(
    shared: &Shared,
    courier: &ServiceName,
    call: &UnhandledEvent,
) -> Result<Option<Position>, HttpError> {
    // `previous` is the version of the call before this one, or 0 if there is none.
    let Some(after) = call.previous.0.checked_sub(1) else { return Ok(None) };
    let read = Read::Key { key: call.event.key.clone(), after: Version(after), types: Vec::new(), limit: 1 };
    let Page::Key { events, .. } = shared.port.read(Arc::new(read)).await? else { return Err(wrong_page()) };
    for completion in shared.port.completions(events.iter().map(|event| event.position).collect()).await? {
        // A completion that a fork or a join has skipped has an instance, and does not count.
        if completion.service == *courier && completion.ended == Ended::Skipped && completion.instance.is_none() {
            return Ok(Some(completion.position));
        }
    }
    Ok(None)
}
