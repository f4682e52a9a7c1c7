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

/// Browsers cannot set a header for a WebSocket; they offer the token as one more sub-protocol, with this before it.
const SUBPROTOCOL_PREFIX: &str = "dacapo.bearer.";

/// How the paths begin that show a limited token only its types. It may read no others.
const FILTERED: [&str; 3] = ["/v1/events", "/v1/keys/", "/v1/cloudevents"];

/// How long a request may be kept waiting.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Passes on requests with enough rights, with the token's name in the [`Permit`].
pub(super) async fn identify(State(shared): State<Arc<Shared>>, mut request: Request, next: Next) -> Response {
    match speaker_of(&shared, &request) {
        Ok(speaker) => {
            let of_token = match shared.access.share(&shared.metrics, &speaker) {
                Ok(of_token) => of_token,
                Err(error) => return HttpError::from(error).into_response(),
            };
            if let Some(of_token) = &of_token
                && let Err(error) = pace(&shared, of_token, request.headers()).await
            {
                return error.into_response();
            }
            if let Some(permit) = request.extensions_mut().get_mut::<Permit>() {
                permit.speaker = speaker;
                permit.of_token = of_token;
            }
            next.run(request).await
        }
        Err(denied) => {
            shared.metrics.denied.add(1);
            HttpError::from(denied).into_response()
        }
    }
}

/// Lets a request wait that comes too soon; one that would have to wait for long is told to come again.
async fn pace(shared: &Shared, of_token: &TokenShare, headers: &HeaderMap) -> Result<(), HttpError> {
    let length = headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    let wait = of_token.pace().take(shared.world.clock.now().monotonic, 1, length.unwrap_or_default());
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
    let shown = token_of(request)?;
    let now = shared.world.clock.now().wall;
    let speaker = shared.access.speaker(shown.as_ref(), now)?;
    match (request.method(), request.uri().path()) {
        // Judged event by event, by the driver.
        (&Method::POST, "/v1/events") => speaker.may_publish(now, &[])?,
        // It counts for reading alone.
        (&Method::PUT, cookie::PATH) => speaker.may_read(now)?,
        // Frames are judged one by one, and the token may still come with the hello; whoever has no cookie may forget
        // one.
        (_, wire::PATH) | (&Method::DELETE, cookie::PATH) => {}
        // Who only publishes by it need not read.
        (_, "/v1/cloudevents") if only_publishes(request.uri().query()) => speaker.may_publish(now, &[])?,
        // It holds everything, what tokens hash to as well.
        (_, "/v1/backup") => speaker.may_administer(now)?,
        (&Method::GET | &Method::HEAD, path) if !path.starts_with("/v1/tokens") => {
            speaker.may_read(now)?;
            if !FILTERED.iter().any(|filtered| path.starts_with(filtered)) {
                ReadFilter::of(shared, &speaker).is_unlimited(&format!("reading {path}"))?;
            }
        }
        _ => speaker.may_administer(now)?,
    }
    Ok(speaker)
}

fn only_publishes(query: Option<&str>) -> bool {
    query.is_some_and(|query| query.split('&').any(|field| field == "follow=false"))
}

/// The token that a request shows, in one of three ways.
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
