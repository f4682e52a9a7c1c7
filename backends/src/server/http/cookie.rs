//! `/v1/cookie`: a token for requests that a page cannot give headers to, such as those of an `EventSource`.
//!
//! The page sends its token once in a header, and the browser then sends the cookie by itself. The token never appears
//! in a URL, where logs would keep it, and scripts cannot read it again. The cookie only allows reading, because a
//! request that a browser authorises by itself must not change anything.

use axum::{
    extract::Request,
    http::{HeaderMap, HeaderValue, Method, StatusCode, header},
    response::{IntoResponse, Response},
};

pub(super) const PATH: &str = "/v1/cookie";
const NAME: &str = "dacapo_token";

/// Stores this request's token in a session cookie. Without a token, as on a bus that demands none, it stores nothing.
pub(super) async fn set(headers: HeaderMap) -> Response {
    let bearer = headers.get(header::AUTHORIZATION).and_then(|bearer| bearer.to_str().ok()?.split_once(' '));
    match bearer {
        Some((_, token)) => with_cookie(&headers, token.trim(), ""),
        None => StatusCode::NO_CONTENT.into_response(),
    }
}

/// Deletes the cookie.
pub(super) async fn clear(headers: HeaderMap) -> Response {
    with_cookie(&headers, "", "; Max-Age=0")
}

fn with_cookie(headers: &HeaderMap, token: &str, more: &str) -> Response {
    // Only the page knows whether a proxy does TLS for this bus.
    let is_secure = headers.get(header::ORIGIN).is_some_and(|origin| origin.as_bytes().starts_with(b"https://"));
    let secure = if is_secure { "; Secure" } else { "" };
    let cookie = format!("{NAME}={token}; Path=/v1; HttpOnly; SameSite=Strict{secure}{more}");
    let mut response = StatusCode::NO_CONTENT.into_response();
    response.headers_mut().extend(HeaderValue::try_from(cookie).map(|cookie| (header::SET_COOKIE, cookie)));
    response
}

/// The token in the request's cookie. It counts only for plain reads, not for writes or upgrades.
pub(super) fn token_of(request: &Request) -> Option<&str> {
    let reads = matches!(*request.method(), Method::GET | Method::HEAD);
    if !reads || request.headers().contains_key(header::UPGRADE) {
        return None;
    }
    let cookies = request.headers().get_all(header::COOKIE).iter().filter_map(|cookies| cookies.to_str().ok());
    cookies.flat_map(|cookies| cookies.split(';')).find_map(|cookie| {
        let (name, token) = cookie.split_once('=')?;
        (name.trim() == NAME).then(|| token.trim())
    })
}
