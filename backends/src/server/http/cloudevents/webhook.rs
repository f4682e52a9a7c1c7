//! The handshake of CloudEvents' webhooks: a sender asks whether it may deliver here, before it does.
//!
//! Only senders that the configuration names get consent (`cors`, as for pages). Otherwise a service that delivers for
//! its users could be made to flood a bus that never subscribed. The bus calls nobody back; a refused sender may ask
//! again.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse as _, Response},
};

use crate::server::{http::HttpError, shared::Shared};

/// Who asks.
const ORIGIN: HeaderName = HeaderName::from_static("webhook-request-origin");
/// How many events a minute it would like to send.
const RATE: HeaderName = HeaderName::from_static("webhook-request-rate");
const ALLOWED_ORIGIN: HeaderName = HeaderName::from_static("webhook-allowed-origin");
const ALLOWED_RATE: HeaderName = HeaderName::from_static("webhook-allowed-rate");

/// What `/v1/events` takes.
const METHODS: HeaderValue = HeaderValue::from_static("GET, HEAD, POST, OPTIONS");

/// Answers `OPTIONS /v1/events`.
pub(in crate::server::http) async fn consent(
    State(shared): State<Arc<Shared>>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    let Some(origin) = headers.get(&ORIGIN) else {
        return Ok((StatusCode::NO_CONTENT, [(header::ALLOW, METHODS)]).into_response());
    };
    let asks = origin.to_str().unwrap_or_default();
    if !shared.config.cors_origins.iter().any(|named| is_from(asks, named)) {
        let detail = format!("{asks:?} may not deliver events to this bus");
        let help = "name its origin in the bus's configuration (`cors`, --cors), such as https://eventgrid.azure.net";
        return Err(HttpError::new(StatusCode::FORBIDDEN, detail, help));
    }
    let mut response = (StatusCode::OK, [(header::ALLOW, METHODS), (ALLOWED_ORIGIN, origin.clone())]).into_response();
    if headers.contains_key(&RATE) {
        // A bus that is full says so with 429, which is all that a sender need heed.
        response.headers_mut().insert(ALLOWED_RATE, HeaderValue::from_static("*"));
    }
    Ok(response)
}

/// Whether a sender is the one that is named. It says the name of its host alone; an origin has a scheme before it.
fn is_from(asks: &str, named: &str) -> bool {
    let host = |origin: &str| {
        let host = origin.split_once("://").map_or(origin, |(_, host)| host);
        dacapo_http::names::origin(&format!("https://{}", host.trim())).ok()
    };
    host(asks).is_some() && host(asks) == host(named)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sender_is_known_by_its_host() {
        assert!(is_from("xn--zo-ija.example", "https://zoë.example"));
        for named in ["https://eventgrid.azure.net", "eventgrid.azure.net", "https://EventGrid.azure.net/"] {
            assert!(is_from("eventgrid.azure.net", named), "{named}");
            assert!(!is_from("eventgrid.azure.net.evil.example", named) && !is_from("", named), "{named}");
        }
    }
}
