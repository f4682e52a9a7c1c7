//! Prepares request bodies for handlers: read completely, decompressed, and without a byte-order mark.
//!
//! This is a layer around all routes, so that no handler has to do it, and all routes refuse the same encodings with
//! the same errors.

use std::{
    io::{self, Read as _},
    sync::Arc,
};

use axum::{
    body::{Body, Bytes},
    extract::{Request, State},
    http::{HeaderMap, HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use dacapo_core::{limits::FRAME_BYTES_MAX, text_file};
use flate2::read::MultiGzDecoder;

use super::{HttpError, body, cloudevents::is_json};
use crate::server::shared::Shared;

/// Middleware that reads and decodes the body of every request except `GET` and `HEAD`.
pub(super) async fn read(State(shared): State<Arc<Shared>>, request: Request, next: Next) -> Response {
    if matches!(*request.method(), Method::GET | Method::HEAD) {
        return next.run(request).await;
    }
    match decode(&shared, request).await {
        Ok(request) => next.run(request).await,
        Err(error) => error.into_response(),
    }
}

async fn decode(shared: &Shared, request: Request) -> Result<Request, HttpError> {
    let gzipped = is_gzip(request.headers())?;
    let (mut parts, raw) = request.into_parts();
    let sent = body(shared, Request::from_parts(parts.clone(), raw)).await?;
    let mut content = if gzipped { decompress(&sent)? } else { sent };
    if !is_opaque(&parts.headers) {
        let text = text_file::unmarked(&content)
            .map_err(|error| HttpError::bad(format!("the body {error}"), "save it as UTF-8 and send it again"))?;
        content = content.slice_ref(text);
    }
    parts.headers.remove(header::CONTENT_ENCODING);
    parts.headers.remove(header::TRANSFER_ENCODING);
    parts.headers.insert(header::CONTENT_LENGTH, HeaderValue::from(content.len()));
    Ok(Request::from_parts(parts, Body::from(content)))
}

/// Whether the body is compressed with gzip. Any other encoding is an error.
fn is_gzip(headers: &HeaderMap) -> Result<bool, HttpError> {
    let all = headers.get_all(header::CONTENT_ENCODING).iter();
    let named = all.map(|value| String::from_utf8_lossy(value.as_bytes()).to_ascii_lowercase());
    let named: Vec<String> =
        named.flat_map(|value| value.split(',').map(|it| it.trim().to_owned()).collect::<Vec<_>>()).collect();
    let encodings: Vec<&str> = named.iter().map(String::as_str).filter(|it| !matches!(*it, "" | "identity")).collect();
    match encodings[..] {
        [] => Ok(false),
        ["gzip" | "x-gzip"] => Ok(true),
        _ => {
            let error = format!("the content encoding {} is not read here", encodings.join(", "));
            Err(HttpError::new(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                error,
                "send the body compressed with gzip, or uncompressed",
            )
            .with(header::ACCEPT_ENCODING, "gzip"))
        }
    }
}

/// Decompresses a body. The result has the same size limit as an uncompressed body.
fn decompress(packed: &[u8]) -> Result<Bytes, HttpError> {
    let mut content = Vec::new();
    let read = MultiGzDecoder::new(packed).take(FRAME_BYTES_MAX as u64 + 1).read_to_end(&mut content);
    match read {
        Ok(bytes) if bytes > FRAME_BYTES_MAX => Err(HttpError::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("the body has more than {FRAME_BYTES_MAX} bytes when it is decompressed"),
            "split the batch",
        )),
        Ok(_) => Ok(content.into()),
        Err(error) => Err(gzip_error(&error)),
    }
}

fn gzip_error(error: &io::Error) -> HttpError {
    HttpError::bad(
        format!("the body is declared as gzip and cannot be decompressed: {error}"),
        "send the whole body, or leave out Content-Encoding if it is not compressed",
    )
}

/// Whether the body must be left untouched: it is the non-JSON data of a CloudEvent in binary mode.
fn is_opaque(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    headers.contains_key("ce-specversion") && !content_type.is_empty() && !is_json(content_type)
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderName;

    use super::*;

    #[test]
    fn of_cloud_events_in_binary_mode_only_json_is_read_as_a_text() {
        let is_opaque = |content_type: &'static str| {
            let version = (HeaderName::from_static("ce-specversion"), HeaderValue::from_static("1.0"));
            is_opaque(&HeaderMap::from_iter([version, (header::CONTENT_TYPE, HeaderValue::from_static(content_type))]))
        };
        for json in ["", "application/json; charset=utf-8", "Text/JSON", "application/geo+json"] {
            assert!(!is_opaque(json), "{json}");
        }
        for other in ["text/plain", "application/x-ndjson", "application/ubjson"] {
            assert!(is_opaque(other), "{other}");
        }
    }
}
