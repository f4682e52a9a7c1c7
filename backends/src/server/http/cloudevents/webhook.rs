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

/// The header that names the sender.
const ORIGIN: HeaderName = HeaderName::from_static("webhook-request-origin");
/// The header with the number of events per minute that the sender would like to send.
const RATE: HeaderName = HeaderName::from_static("webhook-request-rate");
const ALLOWED_ORIGIN: HeaderName = HeaderName::from_static("webhook-allowed-origin");
const ALLOWED_RATE: HeaderName = HeaderName::from_static("webhook-allowed-rate");

/// The methods that `/v1/events` accepts.
const METHODS: HeaderValue = HeaderValue::from_static("GET, HEAD, POST, OPTIONS");

/// Answers `OPTIONS /v1/events`.
pub(in crate::server::http) async fn consent(
    State(shared): State<Arc<Shared>>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    let Some(origin) = headers.get(&ORIGIN) else {
        return Ok((StatusCode::NO_CONTENT, [(header::ALLOW, METHODS)]).into_response());
    };
    let sender = origin.to_str().unwrap_or_default();
    if !shared.config.cors_origins.iter().any(|named| is_from(sender, named)) {
        let detail = format!("{sender:?} may not deliver events to this bus");
        let help = "name its origin in the bus's configuration (`cors`, --cors), such as https://eventgrid.azure.net";
        return Err(HttpError::new(StatusCode::FORBIDDEN, detail, help));
    }
    let mut response = (StatusCode::OK, [(header::ALLOW, METHODS), (ALLOWED_ORIGIN, origin.clone())]).into_response();
    if headers.contains_key(&RATE) {
        // No rate is imposed. A bus that is full answers 429, which is all that a sender must heed.
        response.headers_mut().insert(ALLOWED_RATE, HeaderValue::from_static("*"));
    }
    Ok(response)
}

/// Whether `sender` is the configured origin `named`. A sender gives only its host name, while an origin has a scheme.
fn is_from(sender: &str, named: &str) -> bool {
    let host = |origin: &str| {
        let host = origin.split_once("://").map_or(origin, |(_, host)| host);
        dacapo_http::names::origin(&format!("https://{}", host.trim())).ok()
    };
    host(sender).is_some() && host(sender) == host(named)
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
