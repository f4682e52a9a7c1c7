//! Serves the API descriptions (OpenAPI for the routes, AsyncAPI for the frames) and two pages for people: one to
//! try the routes, and one to manage parked lanes.
//!
//! All are written by hand and compiled in. `backends/tests/suite/documents.rs` checks them against the router,
//! against real responses and against the frames that the wire encodes.

use axum::{
    http::header,
    response::{IntoResponse, Response},
};

const OPENAPI: &str = include_str!("openapi.json");
const ASYNCAPI: &str = include_str!("asyncapi.json");
const PAGE: &str = include_str!("try.html");
const STYLE: &str = include_str!("try.css");
const SCRIPT: &str = include_str!("try.js");
const PARKED_PAGE: &str = include_str!("parked.html");
const PARKED_SCRIPT: &str = include_str!("parked.js");

/// The pages' content security policy. It allows only their own scripts and styles, and requests to this bus.
const CSP: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; base-uri 'none'; \
                        form-action 'none'; frame-ancestors 'none'";

pub(super) async fn openapi() -> Response {
    ([(header::CONTENT_TYPE, "application/json")], OPENAPI).into_response()
}

pub(super) async fn asyncapi() -> Response {
    ([(header::CONTENT_TYPE, "application/json")], ASYNCAPI).into_response()
}

pub(super) async fn page() -> Response {
    page_of(PAGE)
}

pub(super) async fn parked_page() -> Response {
    page_of(PARKED_PAGE)
}

fn page_of(text: &'static str) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CONTENT_SECURITY_POLICY, CSP),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, text).into_response()
}

pub(super) async fn style() -> Response {
    ([(header::CONTENT_TYPE, "text/css; charset=utf-8")], STYLE).into_response()
}

pub(super) async fn script() -> Response {
    ([(header::CONTENT_TYPE, "text/javascript; charset=utf-8")], SCRIPT).into_response()
}

pub(super) async fn parked_script() -> Response {
    ([(header::CONTENT_TYPE, "text/javascript; charset=utf-8")], PARKED_SCRIPT).into_response()
}
