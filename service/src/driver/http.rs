//! HTTP of a service: axum translates, the machine answers.
//!
//! A request becomes one message to the driver's loop, its answer comes back through a channel of its own. An answer
//! that was lost (a process that died) leaves the caller waiting, as a dead process would.

use std::{
    future::pending,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use axum::{
    Router,
    body::{Body, to_bytes},
    extract::State,
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::Response as HttpResponse,
};
use dacapo_core::{
    Attributes, Position,
    attributes::{TRACEPARENT, TRACESTATE, is_traceparent},
    limits, text_file,
};
use serde_json::{Value, json};
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::{
    refusal::Obstacle,
    routing::{Refused, list, other_methods, resolve},
};
use crate::service::{Method, Request, Response, Route};

/// HTTP requests in hand at once; beyond it they are answered with 503. The machine has its own, usually lower limit.
pub const HTTP_REQUESTS_MAX: usize = 4_096;

/// Carries a position: in an answer where the request's events end, in a request what a view must have seen.
pub const POSITION_HEADER: &str = "Dacapo-Position";

/// Longer idempotency keys and callers are mistakes.
const HEADER_BYTES_MAX: usize = limits::NAME_BYTES_MAX;

/// What W3C Trace Context asks to be passed on. Each event of the request stores it.
const TRACE_BYTES_MAX: usize = 512;

/// What axum's tasks tell the loop.
#[derive(Debug)]
pub(super) enum FromHttp {
    /// A request for the machine.
    Request { id: u64, request: Request, trace: Attributes, answer: oneshot::Sender<Response> },
    /// Who asked went away.
    Gone { id: u64 },
}

/// What axum's tasks share.
#[derive(Debug)]
pub(super) struct HttpState {
    routes: Vec<Route>,
    inbox: mpsc::UnboundedSender<FromHttp>,
    /// Bounds the inbox, too: a request and its going away are all that one can put there.
    permits: Semaphore,
    last_id: AtomicU64,
    health: Mutex<Health>,
}

/// What `/health_check` is answered from.
#[derive(Debug, Default)]
pub(super) struct Health {
    /// Whether the bus has welcomed this instance.
    pub(super) welcomed: bool,
    /// Why not, if that is known.
    pub(super) obstacle: Option<Obstacle>,
    /// Whoever waits for the instance must not publish yet: personal values would stay in the log for ever.
    pub(super) undeclared: Option<String>,
    /// They change no status, since a restart would not mend them.
    pub(super) failing_timers: Vec<(&'static str, String)>,
    /// Only `/health_check` fails for it, so that a check of `/healthz` restarts no instance that makes progress.
    pub(super) catching_up: Option<crate::CatchingUp>,
}

impl Health {
    fn answer(&self) -> Response {
        let away = "the instance has no connection to the bus; it goes on trying";
        let sentence = match (&self.obstacle, &self.undeclared) {
            (_, None) if self.welcomed && self.failing_timers.is_empty() => return Response::json(200, "connected"),
            (_, None) if self.welcomed => return self.with_timers(200, json!({ "status": "connected" })),
            (Some(Obstacle::Away(why)), _) => format!("{away}: {why}"),
            (Some(refused), _) => refused.to_string(),
            (None, Some(why)) => why.clone(),
            (None, None) => away.to_owned(),
        };
        self.with_timers(503, json!({ "error": sentence }))
    }

    fn readiness(&self) -> Response {
        match (self.answer(), self.catching_up) {
            (Response { status: 200, .. }, Some(progress)) => {
                let body = json!({ "error": progress.to_string(), "position": progress.position, "end": progress.end });
                self.with_timers(503, body)
            }
            (response, _) => response,
        }
    }

    fn with_timers(&self, status: u16, mut body: Value) -> Response {
        for (timer, why) in &self.failing_timers {
            body["failing_timers"][*timer] = why.as_str().into();
        }
        Response::json(status, &body)
    }
}

impl HttpState {
    pub(super) fn new(routes: Vec<Route>, inbox: mpsc::UnboundedSender<FromHttp>) -> Arc<Self> {
        Arc::new(Self {
            routes,
            inbox,
            permits: Semaphore::new(HTTP_REQUESTS_MAX),
            last_id: AtomicU64::new(0),
            health: Mutex::default(),
        })
    }

    /// One fallback takes everything: the machine's routes are data.
    pub(super) fn router(self: &Arc<Self>) -> Router {
        Router::new().fallback(handle).with_state(self.clone())
    }

    pub(super) fn health(&self) -> MutexGuard<'_, Health> {
        self.health.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Tells the loop when the caller goes away: axum drops the handler then.
struct Waiting<'a> {
    http_state: &'a HttpState,
    id: u64,
    answered: bool,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        if !self.answered {
            // A loop that has ended needs not be told.
            let _ = self.http_state.inbox.send(FromHttp::Gone { id: self.id });
        }
    }
}

async fn handle(State(http_state): State<Arc<HttpState>>, http: axum::http::Request<Body>) -> HttpResponse {
    match http.uri().path() {
        "/healthz" => return to_http(http_state.health().answer()),
        "/health_check" => return to_http(http_state.health().readiness()),
        _ => {}
    }
    let Ok(_permit) = http_state.permits.try_acquire() else {
        return to_http(Response::error(503, "too many requests are in hand; repeat the request later"));
    };
    let trace = trace_of(http.headers());
    let request = match translate(&http_state.routes, http).await {
        Ok(request) => request,
        Err(response) => return *response,
    };
    let id = http_state.last_id.fetch_add(1, Ordering::Relaxed) + 1;
    let mut waiting = Waiting { http_state: &http_state, id, answered: false };
    let (answer, answered) = oneshot::channel();
    let told = http_state.inbox.send(FromHttp::Request { id, request, trace, answer });
    if let (Ok(()), Ok(response)) = (told, answered.await) {
        waiting.answered = true;
        to_http(response)
    } else {
        pending().await
    }
}

async fn translate(routes: &[Route], http: axum::http::Request<Body>) -> Result<Request, Box<HttpResponse>> {
    let refuse = |status: u16, sentence: &str| Box::new(to_http(Response::error(status, sentence)));
    let (parts, body) = http.into_parts();
    let method = match parts.method.as_str() {
        "GET" => Some(Method::Get),
        "POST" => Some(Method::Post),
        "PUT" => Some(Method::Put),
        "DELETE" => Some(Method::Delete),
        _ => None,
    };
    let query = parts.uri.query().unwrap_or_default();
    let (route, parameters) = match resolve(routes, method, parts.uri.path(), query) {
        Ok(found) => found,
        Err(Refused::OtherMethods(methods)) => return Err(Box::new(method_not_allowed(&methods))),
        Err(Refused::Answer(response)) => return Err(Box::new(to_http(response))),
    };
    let header = |name: &str| header_of(&parts.headers, name).map_err(|sentence| refuse(400, &sentence));
    let at_least = match header(POSITION_HEADER)?.map(|text| text.parse()) {
        None => None,
        Some(Ok(position)) => Some(Position(position)),
        Some(Err(_)) => return Err(refuse(400, "the Dacapo-Position header is not a position; send a whole number")),
    };
    let idempotency_key = header("Idempotency-Key")?;
    let caller = header("Caller")?;
    let Ok(bytes) = to_bytes(body, limits::DATA_BYTES_MAX).await else {
        let sentence = format!("the body has more than {} bytes; send less", limits::DATA_BYTES_MAX);
        return Err(refuse(413, &sentence));
    };
    let text = text_file::unmarked(&bytes)
        .map_err(|error| refuse(400, &format!("the body {error}; save it as UTF-8 and send it again")))?;
    let Ok(body) = String::from_utf8(text.to_vec()) else {
        return Err(refuse(400, "the body is not UTF-8; send JSON, encoded as UTF-8"));
    };
    Ok(Request { method: route.method, route: route.path, parameters, idempotency_key, caller, at_least, body })
}

/// The trace that a request names. A malformed one is ignored, and so is `baggage`, which may hold personal values.
fn trace_of(headers: &HeaderMap) -> Attributes {
    let mut trace = Attributes::default();
    for name in [TRACEPARENT, TRACESTATE] {
        let values: Vec<&str> = headers.get_all(name).iter().filter_map(|value| value.to_str().ok()).collect();
        let text = values.join(",");
        if (1..=TRACE_BYTES_MAX).contains(&text.len()) {
            trace = trace.clone().with(name, &text).unwrap_or(trace);
        }
    }
    if trace.get(TRACEPARENT).is_some_and(is_traceparent) { trace } else { Attributes::default() }
}

fn header_of(headers: &HeaderMap, name: &str) -> Result<Option<String>, String> {
    let Some(value) = headers.get(name) else { return Ok(None) };
    match value.to_str() {
        Ok("") => Err(format!("the {name} header is empty; leave it out or give it a value")),
        Ok(text) if text.len() > HEADER_BYTES_MAX => {
            Err(format!("the {name} header has {} bytes, the limit is {HEADER_BYTES_MAX}; shorten it", text.len()))
        }
        Ok(text) => Ok(Some(text.to_owned())),
        Err(_) => Err(format!("the {name} header is not ASCII; encode it")),
    }
}

fn method_not_allowed(methods: &[Method]) -> HttpResponse {
    let mut response = to_http(other_methods(methods));
    if let Ok(value) = HeaderValue::from_str(&list(methods)) {
        response.headers_mut().insert(header::ALLOW, value);
    }
    response
}

fn to_http(response: Response) -> HttpResponse {
    let mut http = HttpResponse::new(Body::from(response.body));
    *http.status_mut() = StatusCode::from_u16(response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    http.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    if let Some(position) = response.position {
        http.headers_mut().insert(POSITION_HEADER, HeaderValue::from(position.0));
    }
    http
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_is_read_behind_its_byte_order_mark_and_refused_in_other_encodings() {
        let routes = [Route { method: Method::Post, path: "/orders" }];
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        let read = |body: &'static [u8]| {
            let http = axum::http::Request::post("/orders").body(Body::from(body)).expect("a request");
            runtime.block_on(translate(&routes, http)).map(|request| request.body)
        };
        for body in [&b"{}"[..], b"\xEF\xBB\xBF{}"] {
            assert_eq!(read(body).expect("is read"), "{}");
        }
        assert_eq!(read(b"\xFF\xFE{\0}\0").expect_err("is UTF-16").status(), StatusCode::BAD_REQUEST);
    }
}
