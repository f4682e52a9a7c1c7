//! The HTTP server of a service: axum translates requests, and the instance's state machine responds to them.
//!
//! A request becomes one message to the driver's loop, and its response comes back through its own channel. If the response is
//! lost, the caller gets 503, or in a simulation (`falls_silent`) waits for ever, as it would for a dead process.

use std::{
    collections::BTreeMap,
    future::pending,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use axum::{
    Router,
    body::{Body, to_bytes},
    extract::{FromRequestParts as _, RawPathParams},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::Response as HttpResponse,
};
use dacapo_core::{
    Attributes, Position,
    attributes::{TRACEPARENT, TRACESTATE, is_traceparent},
    limits, text_file,
};
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::{
    health::{Health, Probe},
    routing::{Unrouted, find, method_list, nested_name, placeholders},
};
use crate::{
    RequestHeaders,
    service::{Caller, Request, Response, Route},
};

/// Beyond this many requests in flight, requests get 503. The machine has its own limit, which is usually lower.
pub(crate) const HTTP_REQUESTS_MAX: usize = 4_096;

/// Carries a position: in a response, where the request's events end; in a request, what a view must have seen.
pub const POSITION_HEADER: &str = "Dacapo-Position";

const CALLER_HEADER: &str = "Caller";

/// Marks a response that comes from the log.
const REPEAT_HEADER: &str = "Idempotent-Replayed";

/// A longer idempotency key or caller is taken for a mistake.
const HEADER_BYTES_MAX: usize = limits::NAME_BYTES_MAX;

/// The length of trace header that W3C Trace Context asks to be passed on. Each event of the request stores the header.
const TRACE_BYTES_MAX: usize = 512;

/// The messages from axum's tasks to the loop.
#[derive(Debug)]
pub(super) enum FromHttp {
    /// A request for the machine.
    Request { id: u64, request: Request, headers: RequestHeaders, answer: oneshot::Sender<Reply> },
    /// The caller has disconnected.
    Gone { id: u64 },
}

/// The machine's response to a request.
#[derive(Debug)]
pub(super) struct Reply {
    pub(super) response: Response,
    pub(super) is_repeat: bool,
}

/// The channel from axum's tasks to the loop. It is created before the loop, so that routes can be mounted.
#[derive(Debug)]
pub(crate) struct Requests {
    pub(crate) state: Arc<HttpState>,
    pub(super) inbox: mpsc::UnboundedReceiver<FromHttp>,
}

impl Default for Requests {
    fn default() -> Self {
        let (sender, inbox) = mpsc::unbounded_channel();
        let permits = Semaphore::new(HTTP_REQUESTS_MAX);
        let state = HttpState { inbox: sender, permits, last_id: AtomicU64::new(0), health: Mutex::default() };
        Self { state: Arc::new(state), inbox }
    }
}

/// What axum's tasks share.
#[derive(Debug)]
pub(crate) struct HttpState {
    inbox: mpsc::UnboundedSender<FromHttp>,
    /// Also bounds the inbox: each permit adds at most a `Request` and a `Gone` to it.
    permits: Semaphore,
    last_id: AtomicU64,
    health: Mutex<Health>,
}

impl HttpState {
    /// The router of the instance's own port. One fallback takes everything: the machine's routes are data.
    pub(super) fn router(self: &Arc<Self>, routes: Vec<Route>, falls_silent: bool) -> Router {
        let (state, routes) = (Arc::clone(self), Arc::new(routes));
        Router::new().fallback(move |http: axum::http::Request<Body>| async move {
            match probe_of(&routes, http.method().as_str(), http.uri().path()) {
                Some(probe) => state.respond_to_probe(probe),
                None if falls_silent => respond(&state, &routes, http, pending()).await,
                None => respond(&state, &routes, http, async { ended_response() }).await,
            }
        })
    }

    /// Responds on a route in the program's own router, which may outlive the instance.
    pub(crate) async fn respond_mounted(&self, route: Route, mut http: axum::http::Request<Body>) -> HttpResponse {
        // Here only the program's middleware may name the caller.
        http.headers_mut().remove(CALLER_HEADER);
        let (mut parts, body) = http.into_parts();
        let Ok(path_params) = RawPathParams::from_request_parts(&mut parts, &()).await else {
            return to_http(Response::error(400, "the path is not UTF-8 with valid percent-escapes; encode it"));
        };
        let mut outer: Vec<_> = path_params.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        // The route's own parameters come last. Those before them belong to the paths under which it is nested.
        outer.truncate(outer.len().saturating_sub(placeholders(route.path).count()));
        parts.extensions.insert(NestParameters(outer));
        respond(self, &[route], axum::http::Request::from_parts(parts, body), async { ended_response() }).await
    }

    pub(crate) fn respond_to_probe(&self, probe: Probe) -> HttpResponse {
        if self.inbox.is_closed() { ended_response() } else { to_http(self.health().respond(probe)) }
    }

    pub(super) fn health(&self) -> MutexGuard<'_, Health> {
        self.health.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The values of the `{…}` segments of the paths under which a route is nested.
#[derive(Clone)]
struct NestParameters(Vec<(String, String)>);

impl NestParameters {
    /// Adds the values. They override query fields of the same name, but not a `{…}` of the route itself.
    fn add_to(&self, parameters: &mut BTreeMap<String, String>, route: &Route) {
        for (name, value) in &self.0 {
            let is_own = placeholders(route.path).any(|own| own == name);
            if let Some(field) = parameters.get_mut(name).filter(|_| !is_own) {
                field.clone_from(value);
            }
            parameters.insert(nested_name(name), value.clone());
        }
    }
}

/// Tells the loop when the caller disconnects, since axum then drops the handler.
struct DisconnectGuard<'a> {
    http_state: &'a HttpState,
    id: u64,
    answered: bool,
}

impl Drop for DisconnectGuard<'_> {
    fn drop(&mut self) {
        if !self.answered {
            // A loop that has ended does not need to know.
            let _ = self.http_state.inbox.send(FromHttp::Gone { id: self.id });
        }
    }
}

/// Returns the probe at `path`. `/readyz` is not a reserved path, so a route of the service takes precedence there.
fn probe_of(routes: &[Route], method: &str, path: &str) -> Option<Probe> {
    match Probe::ALL.into_iter().find(|probe| probe.path() == path)? {
        Probe::Readyz if find(routes, method, path, "").is_ok() => None,
        probe => Some(probe),
    }
}

fn ended_response() -> HttpResponse {
    to_http(Response::error(503, "the instance has ended; repeat the request"))
}

async fn respond(
    http_state: &HttpState,
    routes: &[Route],
    http: axum::http::Request<Body>,
    if_lost: impl Future<Output = HttpResponse>,
) -> HttpResponse {
    let Ok(_permit) = http_state.permits.try_acquire() else {
        return to_http(Response::error(503, "too many requests are in hand; repeat the request later"));
    };
    let headers = RequestHeaders { trace: trace_of(http.headers()), credentials: credentials_of(http.headers()) };
    let request = match parse_request(routes, http).await {
        Ok(request) => request,
        Err(response) => return *response,
    };
    let id = http_state.last_id.fetch_add(1, Ordering::Relaxed) + 1;
    let mut waiting = DisconnectGuard { http_state, id, answered: false };
    let (answer, answered) = oneshot::channel();
    let is_queued = http_state.inbox.send(FromHttp::Request { id, request, headers, answer }).is_ok();
    if is_queued && let Ok(Reply { response, is_repeat }) = answered.await {
        waiting.answered = true;
        let mut http = to_http(response);
        if is_repeat {
            http.headers_mut().insert(REPEAT_HEADER, HeaderValue::from_static("true"));
        }
        return http;
    }
    if_lost.await
}

async fn parse_request(routes: &[Route], http: axum::http::Request<Body>) -> Result<Request, Box<HttpResponse>> {
    let refuse = |status: u16, sentence: &str| Box::new(to_http(Response::error(status, sentence)));
    let (parts, body) = http.into_parts();
    let query = parts.uri.query().unwrap_or_default();
    let (route, mut parameters) = find(routes, parts.method.as_str(), parts.uri.path(), query).map_err(unrouted)?;
    if let Some(of_nest) = parts.extensions.get::<NestParameters>() {
        of_nest.add_to(&mut parameters, &route);
    }
    let header = |name: &str| header_of(&parts.headers, name).map_err(|sentence| refuse(400, &sentence));
    let at_least = match header(POSITION_HEADER)?.map(|text| text.parse()) {
        None => None,
        Some(Ok(position)) => Some(Position(position)),
        Some(Err(_)) => return Err(refuse(400, "the Dacapo-Position header is not a position; send a whole number")),
    };
    let idempotency_key = header("Idempotency-Key")?;
    let caller = match parts.extensions.get() {
        Some(Caller(name)) if (1..=HEADER_BYTES_MAX).contains(&name.len()) => Some(name.clone()),
        Some(_) => return Err(refuse(400, &format!("the name of the caller must have 1 to {HEADER_BYTES_MAX} bytes"))),
        None => header(CALLER_HEADER)?,
    };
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

/// Returns the request's trace context. A malformed one is ignored, and so is `baggage`, which may hold personal values.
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

/// Returns what identifies the user of a request. Beside a bearer token, cookies are left out, since they change between retries.
fn credentials_of(headers: &HeaderMap) -> Option<String> {
    let line = |name: &str, separator: &str| {
        let values: Vec<_> = headers.get_all(name).iter().map(|it| it.as_bytes().escape_ascii().to_string()).collect();
        (!values.is_empty()).then(|| format!("\n{name}: {}", values.join(separator)))
    };
    let authorization = line("authorization", ", ");
    let is_bearer =
        authorization.as_ref().is_some_and(|it| it.to_ascii_lowercase().starts_with("\nauthorization: bearer "));
    let lines = [authorization, line("x-api-key", ", "), line("cookie", "; ").filter(|_| !is_bearer)];
    lines.iter().any(Option::is_some).then(|| format!("credentials{}", String::from_iter(lines.into_iter().flatten())))
}

fn header_of(headers: &HeaderMap, name: &str) -> Result<Option<String>, String> {
    let Some(value) = headers.get(name) else { return Ok(None) };
    if headers.get_all(name).iter().any(|other| other != value) {
        return Err(format!("the {name} header has several values; send one"));
    }
    match value.to_str() {
        Ok("") => Err(format!("the {name} header is empty; leave it out or give it a value")),
        Ok(text) if text.len() > HEADER_BYTES_MAX => {
            Err(format!("the {name} header has {} bytes, the limit is {HEADER_BYTES_MAX}; shorten it", text.len()))
        }
        Ok(text) => Ok(Some(text.to_owned())),
        Err(_) => Err(format!("the {name} header is not ASCII; encode it")),
    }
}

fn unrouted(Unrouted { response, allowed }: Unrouted) -> HttpResponse {
    let mut response = to_http(response);
    if !allowed.is_empty()
        && let Ok(value) = HeaderValue::from_str(&method_list(&allowed))
    {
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
    fn a_route_of_the_service_keeps_the_path_of_readiness() {
        let probe = |path| probe_of(&[Route { method: crate::Method::Get, path }], "GET", "/readyz");
        assert_eq!(["/orders", "/readyz", "/{id}"].map(probe), [Some(Probe::Readyz), None, None]);
    }

    #[test]
    fn cookies_count_as_credentials_unless_there_is_a_bearer_token() {
        let of = |headers: &[(&'static str, &'static str)]| {
            let pairs = headers
                .iter()
                .map(|(name, value)| (header::HeaderName::from_static(name), HeaderValue::from_static(value)));
            credentials_of(&pairs.collect())
        };
        assert_eq!(of(&[("accept", "*/*")]), None);
        let cookie = ("cookie", "id=7");
        assert_eq!(of(&[cookie, ("authorization", "bearer a")]).unwrap(), "credentials\nauthorization: bearer a");
        assert_eq!(
            of(&[cookie, ("authorization", "Basic a")]).unwrap(),
            "credentials\nauthorization: Basic a\ncookie: id=7"
        );
    }

    #[test]
    fn a_body_is_read_behind_its_byte_order_mark_and_refused_in_other_encodings() {
        let routes = [Route { method: crate::Method::Post, path: "/orders" }];
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        let read = |body: &'static [u8]| {
            let http = axum::http::Request::post("/orders").body(Body::from(body)).expect("a request");
            runtime.block_on(parse_request(&routes, http)).map(|request| request.body)
        };
        for body in [&b"{}"[..], b"\xEF\xBB\xBF{}"] {
            assert_eq!(read(body).expect("is read"), "{}");
        }
        assert_eq!(read(b"\xFF\xFE{\0}\0").expect_err("is UTF-16").status(), StatusCode::BAD_REQUEST);
    }
}
