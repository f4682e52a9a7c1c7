//! Keeps web pages of other sites from using the bus through a visitor's browser.
//!
//! A browser sends requests for any page it shows, from a machine that the bus may trust: forms and `WebSocket`s need
//! no permission, and only reading the answer does. So every request from a page of another origin is refused, unless
//! the configuration names that origin. Where no token is required, unknown host names are refused too: an attacker
//! could point a name of theirs at this machine, and their page would then be of the same origin. Other programs send
//! no `Origin` and are not affected.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use dacapo_http::names::{Misnamed, host, is_ours, is_own_page, origin};

use super::HttpError;
use crate::server::config::ServerConfig;

/// The methods that an allowed page may use, and the response headers that it may see, beyond the CORS defaults.
const METHODS: &str = "GET, POST, PUT, DELETE";
const EXPOSED: &str = "etag, link, retry-after, dacapo-backup, dacapo-warning";

/// The configured host names and origins, normalised to the form that browsers send.
pub(super) struct AllowedNames {
    hosts: Option<Vec<String>>,
    origins: Vec<String>,
}

impl AllowedNames {
    /// Settings are validated with [`host`] and [`origin`] earlier. Any name that these refuse is left out.
    pub(super) fn of(config: &ServerConfig) -> Self {
        let normalised = |texts: &[String], parse: fn(&str) -> Result<String, Misnamed>| {
            let left_out = |error: &Misnamed| tracing::error!(%error, "a name in the configuration is left out");
            texts.iter().filter_map(|text| parse(text).inspect_err(left_out).ok()).collect::<Vec<_>>()
        };
        Self {
            hosts: config.hosts.as_ref().map(|hosts| normalised(hosts, host)),
            origins: normalised(&config.cors_origins, origin),
        }
    }
}

/// Middleware that refuses unknown host names and foreign origins. It answers CORS preflight requests, and adds the
/// CORS headers for an allowed origin.
pub(super) async fn admit(State(allowed): State<Arc<AllowedNames>>, request: Request, next: Next) -> Response {
    // Every browser sends `Host`. Probes of load balancers, in HTTP/1.0, do not.
    if let Some(hosts) = &allowed.hosts
        && request.headers().contains_key(header::HOST)
        && !is_ours(text(request.headers(), header::HOST).unwrap_or_default(), hosts)
    {
        let error = "the bus does not answer to this host name";
        let help = "use its IP address, or add the name to the bus's configuration (`hosts`, --host)";
        return HttpError::new(StatusCode::MISDIRECTED_REQUEST, error, help).into_response();
    }
    let Some(page) = request.headers().get(header::ORIGIN).cloned() else { return next.run(request).await };
    let claimed = page.to_str().ok().and_then(|claimed| origin(claimed).ok());
    if !claimed.is_some_and(|claimed| allowed.origins.contains(&claimed)) {
        let host = text(request.headers(), header::HOST).unwrap_or_default();
        if text(request.headers(), header::ORIGIN).is_some_and(|origin| is_own_page(origin, host)) {
            return next.run(request).await;
        }
        let help = "add the origin to the bus's configuration (`cors`, --cors)";
        return HttpError::new(StatusCode::FORBIDDEN, "pages of this origin may not use this bus", help)
            .into_response();
    }
    let is_preflight =
        request.method() == Method::OPTIONS && request.headers().contains_key(header::ACCESS_CONTROL_REQUEST_METHOD);
    let wanted = request.headers().get(header::ACCESS_CONTROL_REQUEST_HEADERS).cloned();
    let mut response = if is_preflight { StatusCode::NO_CONTENT.into_response() } else { next.run(request).await };
    let headers = response.headers_mut();
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, page);
    // Allows the cookie that holds the page's token.
    headers.insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    headers.append(header::VARY, HeaderValue::from_static("origin"));
    if is_preflight {
        headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static(METHODS));
        // `CloudEvents` extensions are headers too, and their names are not known in advance.
        headers.extend(wanted.map(|wanted| (header::ACCESS_CONTROL_ALLOW_HEADERS, wanted)));
        headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("600"));
    } else {
        // A CloudEvent in binary mode is in its headers.
        let attributes = headers.keys().map(HeaderName::as_str).filter(|name| name.starts_with("ce-"));
        let exposed = attributes.fold(EXPOSED.to_owned(), |exposed, name| exposed + ", " + name);
        headers.extend(HeaderValue::try_from(exposed).map(|exposed| (header::ACCESS_CONTROL_EXPOSE_HEADERS, exposed)));
    }
    response
}

fn text(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    headers.get(name).and_then(|value| value.to_str().ok())
}
