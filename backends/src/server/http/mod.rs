//! The routes. Each answers in JSON; errors are problem details (RFC 9457) with a `help` that says what to do.
//! `documents/openapi.json` describes them all, and a test checks it against this router.
//!
//! A route only translates. A request that changes the log or a lane goes to the bus as a connection of its own
//! ([`Shared::publish`], [`Shared::admin`]). A read goes straight to the store, so that a flood of reads does not slow the bus.

mod accept;
mod backlog;
mod backup;
mod browsers;
mod cloudevents;
mod conditional;
mod content;
mod cookie;
mod documents;
pub(super) mod error;
pub(super) mod event_source;
mod events;
mod fields;
mod follow;
mod identify;
mod keys;
#[cfg(feature = "old-clients")]
pub(super) mod old_clients;
mod personal;
mod place;
mod publish;
mod readers;
mod retirements;
mod role;
mod services;
mod skip;
mod timers;
mod tokens;
mod why;

use std::sync::Arc;

use axum::{
    Extension, Router,
    body::Bytes,
    extract::{
        DefaultBodyLimit, FromRequest, Request, State, WebSocketUpgrade, path::Path, rejection::PathRejection,
        ws::rejection::WebSocketUpgradeRejection,
    },
    http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header},
    middleware,
    response::{IntoResponse, Response},
    routing::{delete, get, options, post, put},
};
use dacapo_core::{limits, names::NameError, wire};
use serde::Serialize;
use tokio::time::timeout;

use self::error::HttpError;
pub use self::{
    cloudevents::{binding, structured},
    publish::understood,
};
use super::{metrics, permit::Permit, shared::Shared, socket};

/// The read buffer of a WebSocket. Tungstenite's own default of 128 KiB costs 2 GiB at the limit of connections.
const SOCKET_BUFFER_BYTES: usize = 4 << 10;

/// Every route, as listed in the response to an unknown one.
const ROUTES: &[&str] = &[
    "GET /healthz",
    "GET /readyz",
    "GET /metrics",
    "GET /openapi.json",
    "GET /asyncapi.json",
    "GET /try",
    "GET /try.css",
    "GET /try.js",
    "GET /parked",
    "GET /parked.js",
    "GET /v1/bus (WebSocket)",
    "GET /v1/cloudevents (WebSocket)",
    "POST /v1/events",
    "OPTIONS /v1/events",
    "GET /v1/events",
    "GET /v1/events/{position}",
    "GET /v1/backup",
    "POST /v1/backup/changes",
    "GET /v1/keys",
    "GET /v1/keys/{key}",
    "GET /v1/why",
    "GET /v1/services",
    "POST /v1/services/{service}/pause",
    "POST /v1/services/{service}/resume",
    "GET /v1/services/{service}/backlog/{type}",
    "GET /v1/services/{service}/lanes",
    "GET /v1/services/{service}/lanes/{key}/why",
    "POST /v1/services/{service}/lanes/{key}/retry",
    "POST /v1/services/{service}/lanes/{key}/skip",
    "POST /v1/services/{service}/lanes/{key}/skip/{position}",
    "POST /v1/services/{service}/lanes/{key}/calls/{position}/skip",
    "GET /v1/services/{service}/types",
    "POST /v1/services/{service}/types",
    "PUT /v1/services/{service}/types",
    "POST /v1/timers/history",
    "GET /v1/readers/{types}",
    "PUT /v1/retirements/{types}",
    "DELETE /v1/retirements/{types}",
    "GET /v1/tokens",
    "POST /v1/tokens",
    "DELETE /v1/tokens/{name}",
    "GET /v1/personal",
    "POST /v1/personal",
    "POST /v1/forgotten",
    "DELETE /v1/forgotten/{person}",
    "PUT /v1/cookie",
    "DELETE /v1/cookie",
];

/// All routes.
pub(super) fn router(shared: Arc<Shared>) -> Router {
    let bus = Router::new()
        .route(wire::PATH, get(open_socket))
        .route("/v1/cloudevents", get(cloudevents::socket::open))
        .route("/v1/events", get(events::list).post(publish::publish))
        .route("/v1/events/{position}", get(events::one))
        .route("/v1/backup", get(backup::send))
        .route("/v1/backup/changes", post(backup::changes))
        .route("/v1/keys", get(keys::list))
        .route("/v1/keys/{key}", get(keys::one))
        .route("/v1/why", get(why::overview))
        .route("/v1/services", get(services::list))
        .route("/v1/services/{service}/pause", post(services::pause))
        .route("/v1/services/{service}/resume", post(services::resume))
        .route("/v1/services/{service}/backlog/{type}", get(backlog::of_type))
        .route("/v1/services/{service}/lanes", get(services::lanes))
        .route("/v1/services/{service}/lanes/{key}/why", get(why::why))
        .route("/v1/services/{service}/lanes/{key}/retry", post(services::retry))
        .route("/v1/services/{service}/lanes/{key}/skip", post(skip::first))
        .route("/v1/services/{service}/lanes/{key}/calls/{position}/skip", post(skip::named))
        .route("/v1/services/{service}/lanes/{key}/skip/{position}", post(services::skip_unreadable))
        .route(
            "/v1/services/{service}/types",
            get(services::types).post(services::edit_types).put(services::change_types),
        )
        .route("/v1/timers/history", post(timers::history))
        .route("/v1/readers/{types}", get(readers::list))
        .route("/v1/retirements/{types}", put(retirements::retire).delete(retirements::cancel))
        .route("/v1/tokens", get(tokens::list).post(tokens::create))
        .route("/v1/tokens/{name}", delete(tokens::revoke))
        .route("/v1/personal", get(personal::list).post(personal::declare))
        .route("/v1/forgotten", post(personal::forget))
        .route("/v1/forgotten/{person}", delete(personal::lift))
        .route("/v1/cookie", put(cookie::set).delete(cookie::clear))
        .route_layer(middleware::from_fn_with_state(Arc::clone(&shared), content::read))
        .route_layer(middleware::from_fn(conditional::tag))
        .route_layer(middleware::from_fn_with_state(Arc::clone(&shared), identify::identify))
        .route_layer(middleware::from_fn_with_state(Arc::clone(&shared), role::gate));
    let ungated = Router::new()
        .route("/metrics", get(metrics))
        .route_layer(middleware::from_fn_with_state(Arc::clone(&shared), identify::identify));
    Router::new()
        .route("/healthz", get(async || json(StatusCode::OK, &Health { status: "ok" })))
        .route("/readyz", get(role::ready))
        .route("/openapi.json", get(documents::openapi))
        .route("/asyncapi.json", get(documents::asyncapi))
        .route("/try", get(documents::page))
        .route("/try.css", get(documents::style))
        .route("/try.js", get(documents::script))
        .route("/parked", get(documents::parked_page))
        .route("/parked.js", get(documents::parked_script))
        // A webhook sender makes this request before it has a token to present.
        .route("/v1/events", options(cloudevents::webhook::consent))
        .merge(ungated)
        .merge(bus)
        .fallback(unknown_route)
        .method_not_allowed_fallback(unknown_method)
        .layer(DefaultBodyLimit::max(limits::FRAME_BYTES_MAX))
        .layer(middleware::from_fn(event_source::retry_layer))
        .layer(middleware::from_fn_with_state(Arc::new(browsers::AllowedNames::of(&shared.config)), browsers::admit))
        .with_state(shared)
}

/// A 503 with this reason.
pub(super) fn unavailable(reason: &str) -> Response {
    HttpError::unavailable(reason).into_response()
}

#[derive(Serialize)]
struct Health {
    status: &'static str,
}

async fn metrics(State(shared): State<Arc<Shared>>, Extension(permit): Extension<Permit>) -> Response {
    let text = metrics::text(&shared, permit).await;
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response()
}

async fn open_socket(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    headers: HeaderMap,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response, HttpError> {
    let upgrade = upgrade
        .map_err(|rejection| {
            HttpError::new(StatusCode::UPGRADE_REQUIRED, rejection.body_text(), "open this path as a WebSocket")
        })?
        .protocols([wire::SUBPROTOCOL]);
    if headers.contains_key(header::SEC_WEBSOCKET_PROTOCOL) && upgrade.selected_protocol().is_none() {
        return Err(HttpError::bad(
            "the bus supports none of the sub-protocols that were offered",
            "offer dacapo.v1+json",
        ));
    }
    Ok(upgrade
        .read_buffer_size(SOCKET_BUFFER_BYTES)
        .write_buffer_size(0)
        .max_message_size(limits::FRAME_BYTES_MAX)
        .max_frame_size(limits::FRAME_BYTES_MAX)
        .on_upgrade(move |socket| socket::run(socket, shared, permit)))
}

/// Whether an old client may have sent this request.
fn is_old_client(request: &Request) -> bool {
    let wants_socket =
        request.headers().get("upgrade").is_some_and(|it| it.as_bytes().eq_ignore_ascii_case(b"websocket"));
    request.method() == "GET" && wants_socket && !request.uri().path().starts_with("/v1/")
}

async fn unknown_route(uri: Uri, request: Request) -> HttpError {
    if is_old_client(&request) {
        let help = "open /v1/bus; for clients of the old protocol, start the bus with --old-clients";
        return HttpError::not_found("there is no WebSocket on this path", help);
    }
    let help = format!("the routes are: {}", ROUTES.join(", "));
    HttpError::new(StatusCode::NOT_FOUND, format!("there is no route {}", uri.path()), help)
}

async fn unknown_method(method: Method, uri: Uri) -> HttpError {
    let help = format!("the routes are: {}", ROUTES.join(", "));
    HttpError::new(StatusCode::METHOD_NOT_ALLOWED, format!("{} does not take {method}", uri.path()), help)
}

/// A JSON response.
fn json<T: Serialize + ?Sized>(status: StatusCode, body: &T) -> Response {
    match serde_json::to_vec(body) {
        Ok(body) => {
            (status, [(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))], body).into_response()
        }
        // All bodies are plain data with text keys.
        Err(error) => unreachable!("an answer that is no JSON: {error}"),
    }
}

/// Reads the whole body, within the size limit and the deadline.
async fn body(shared: &Shared, request: Request) -> Result<Bytes, HttpError> {
    match timeout(shared.config.request_deadline, Bytes::from_request(request, &())).await {
        Ok(Ok(body)) => Ok(body),
        Ok(Err(rejection)) if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE => Err(HttpError::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("the body has more than {} bytes", limits::FRAME_BYTES_MAX),
            "split the batch",
        )),
        Ok(Err(rejection)) => Err(HttpError::bad(rejection.body_text(), "send the whole body")),
        Err(_) => Err(HttpError::new(
            StatusCode::REQUEST_TIMEOUT,
            format!("the body did not arrive within {:?}", shared.config.request_deadline),
            "send it faster, or in smaller batches",
        )),
    }
}

/// Reads JSON; the error names line and column.
fn parse<'a, T: serde::Deserialize<'a>>(body: &'a [u8], help: &str) -> Result<T, HttpError> {
    serde_json::from_slice(body).map_err(|error| HttpError::bad(format!("the body cannot be read: {error}"), help))
}

/// A name from the path, percent-decoded.
fn name<T: TryFrom<String, Error = NameError>>(text: String) -> Result<T, HttpError> {
    T::try_from(text).map_err(|error| HttpError::bad(error.to_string(), "see the path"))
}

/// Unwraps the path's parameters, or fails with 400.
fn path<T>(path: Result<Path<T>, PathRejection>) -> Result<T, HttpError> {
    path.map(|Path(parts)| parts)
        .map_err(|rejection| HttpError::bad(rejection.body_text(), "percent-encode keys as UTF-8"))
}
