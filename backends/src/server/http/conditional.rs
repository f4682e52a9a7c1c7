//! Conditional requests: adds an `ETag` to responses, and answers 304 if the client already has that version.
//!
//! The tag is a digest of the body. If the body also has a part that changes independently, such as the end of the
//! log, the tag is a digest of the rest ([`Tag`]). So a full page of the log has the same tag for ever.

use std::hash::Hash;

use axum::{
    body::{Body, to_bytes},
    extract::Request,
    http::{HeaderMap, HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use dacapo_core::digest::digest_of;

use super::HttpError;

/// A digest of a response's stable content, which is used in place of a digest of the whole body.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tag(u64);

impl Tag {
    pub(super) fn of(what: &impl Hash) -> Self {
        Self(digest_of(0, what))
    }

    pub(super) fn on(self, mut response: Response) -> Response {
        response.extensions_mut().insert(self);
        response
    }
}

/// Middleware that tags JSON responses to reads. Streams, backups and responses to writes pass unchanged.
pub(super) async fn tag(request: Request, next: Next) -> Response {
    let reads = matches!(*request.method(), Method::GET | Method::HEAD);
    let known = request.headers().get(header::IF_NONE_MATCH).cloned();
    let response = next.run(request).await;
    if !reads || response.status() != StatusCode::OK || !is_json(response.headers()) {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    // The whole body is in memory already.
    let Ok(body) = to_bytes(body, usize::MAX).await else {
        return HttpError::unavailable("the answer was cut off").into_response();
    };
    // Bodies with the same `Tag` are equivalent, but may differ in their bytes. So that tag is weak.
    let (weak, digest) = match parts.extensions.get::<Tag>() {
        Some(Tag(digest)) => ("W/", *digest),
        None => ("", digest_of(0, &body[..])),
    };
    let tag = format!("\"{digest:016x}\"");
    let is_cached = known.as_ref().and_then(|known| known.to_str().ok()).is_some_and(|known| {
        // `ends_with` also matches a weak tag, which begins with `W/`.
        known.split(',').map(str::trim).any(|known| known == "*" || known.ends_with(&tag))
    });
    if let Ok(tag) = HeaderValue::try_from(format!("{weak}{tag}")) {
        parts.headers.insert(header::ETAG, tag);
    }
    // The response may be cached, but must be revalidated before it is used.
    parts.headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    if is_cached {
        parts.status = StatusCode::NOT_MODIFIED;
        parts.headers.remove(header::CONTENT_TYPE);
        return Response::from_parts(parts, Body::empty());
    }
    Response::from_parts(parts, Body::from(body))
}

fn is_json(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE).map_or_default(HeaderValue::as_bytes);
    content_type.starts_with(b"application/json") || content_type.starts_with(b"application/cloudevents")
}
