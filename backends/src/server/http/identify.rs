//! Authentication: a layer around every route except those that say whether the bus is alive.
//!
//! The method decides which right a request needs, so that new routes are guarded by default: reading needs the right
//! to read, changing something the right to administer.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::{Request, State},
    http::{HeaderMap, Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use dacapo_core::{
    access::{Denied, Secret, Speaker},
    wire,
};

use tokio::time::sleep;

use super::{HttpError, cookie};
use crate::server::{permit::Permit, rate::TokenShare, read_filter::ReadFilter, shared::Shared};

/// Browsers cannot set a header for a WebSocket, so they offer the token as one more sub-protocol with this prefix.
const SUBPROTOCOL_PREFIX: &str = "dacapo.bearer.";

/// The path prefixes whose responses are filtered by type. A token that is limited to types may read no other paths.
const FILTERED: [&str; 3] = ["/v1/events", "/v1/keys/", "/v1/cloudevents"];

/// How long a request may be kept waiting.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Passes on requests with enough rights, with the token's name in the [`Permit`].
pub(super) async fn identify(State(shared): State<Arc<Shared>>, mut request: Request, next: Next) -> Response {
    match speaker_of(&shared, &request) {
        Ok(speaker) => {
            let share = match shared.access.share(&shared.metrics, &speaker) {
                Ok(share) => share,
                Err(error) => return HttpError::from(error).into_response(),
            };
            if let Some(share) = &share
                && let Err(error) = throttle(&shared, share, request.headers()).await
            {
                return error.into_response();
            }
            if let Some(permit) = request.extensions_mut().get_mut::<Permit>() {
                permit.speaker = speaker;
                permit.token_share = share;
            }
            next.run(request).await
        }
        Err(denied) => {
            shared.metrics.denied.add(1);
            HttpError::from(denied).into_response()
        }
    }
}

/// Delays a request that exceeds its token's rate. If the delay would be too long, it fails with 429.
async fn throttle(shared: &Shared, share: &TokenShare, headers: &HeaderMap) -> Result<(), HttpError> {
    let length = headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    let wait = share.rates().take(shared.world.clock.now().monotonic, 1, length.unwrap_or_default());
    if wait.is_zero() {
        return Ok(());
    }
    shared.metrics.paced.add(1);
    if wait > WAIT_MAX {
        let error = "this token has reached its limit of requests or bytes a second";
        return Err(HttpError::new(StatusCode::TOO_MANY_REQUESTS, error, "send fewer requests, or larger batches"));
    }
    sleep(wait).await;
    Ok(())
}

fn speaker_of(shared: &Shared, request: &Request) -> Result<Speaker, Denied> {
    let secret = token_of(request)?;
    let now = shared.world.clock.now().wall;
    let speaker = shared.access.speaker(secret.as_ref(), now)?;
    match (request.method(), request.uri().path()) {
        // Judged event by event, by the driver.
        (&Method::POST, "/v1/events") => speaker.may_publish(now, &[])?,
        // The cookie only allows reading.
        (&Method::PUT, cookie::PATH) => speaker.may_read(now)?,
        // Frames are judged one by one, and the token may still come with the hello. Anyone may delete their cookie.
        (_, wire::PATH) | (&Method::DELETE, cookie::PATH) => {}
        // A client that only publishes needs no right to read.
        (_, "/v1/cloudevents") if only_publishes(request.uri().query()) => speaker.may_publish(now, &[])?,
        // A backup holds everything, including the hashes of tokens.
        (_, "/v1/backup") => speaker.may_administer(now)?,
        (&Method::GET | &Method::HEAD, path) if !path.starts_with("/v1/tokens") => {
            speaker.may_read(now)?;
            if !FILTERED.iter().any(|filtered| path.starts_with(filtered)) {
                ReadFilter::of(shared, &speaker).check_unlimited(&format!("reading {path}"))?;
            }
        }
        _ => speaker.may_administer(now)?,
    }
    Ok(speaker)
}

fn only_publishes(query: Option<&str>) -> bool {
    query.is_some_and(|query| query.split('&').any(|field| field == "follow=false"))
}

/// The token that a request presents: in `Authorization`, as a sub-protocol, or in the cookie.
pub(super) fn token_of(request: &Request) -> Result<Option<Secret>, Denied> {
    let headers = request.headers();
    let text = if let Some(value) = headers.get(header::AUTHORIZATION) {
        value.to_str().ok().and_then(|value| {
            let (scheme, token) = value.split_once(' ')?;
            scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
        })
    } else {
        match offered(headers).or_else(|| cookie::token_of(request)) {
            None => return Ok(None),
            some => some,
        }
    };
    let secret = text.and_then(|text| text.parse().ok()).ok_or(Denied::UnknownToken)?;
    Ok(Some(secret))
}

/// The token among the sub-protocols of a WebSocket.
fn offered(headers: &HeaderMap) -> Option<&str> {
    let offered = headers.get_all(header::SEC_WEBSOCKET_PROTOCOL).iter();
    let mut names = offered.filter_map(|value| value.to_str().ok()).flat_map(|value| value.split(','));
    names.find_map(|name| name.trim().strip_prefix(SUBPROTOCOL_PREFIX))
}
