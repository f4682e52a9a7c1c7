//! HTTP/1.1 requests, with a pool of connections, and with retries where they are safe.

use std::{
    future::Future,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use dacapo_core::{Position, access::Secret, hooks::Entropy as _, system::SystemEntropy, wire::RECOVERING};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::{
    HeaderMap, Method, Request, Response, StatusCode,
    body::Incoming,
    client::conn::http1::{self, SendRequest},
    header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderName, HeaderValue},
};
use hyper_util::rt::TokioIo;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    ClientError,
    pool::{Pool, ResponseWait},
    status_line::{FirstBytes, Recording},
};
use crate::{
    driver::{
        CONNECT_DEADLINE, Connect as _, NO_HTTP,
        buses::{Buses, Choice, Miss, NoBus, SAME_SCHEME, pause_after, redirect_of},
    },
    reach::Connector,
    service,
};

/// The limit on a response's body. It is larger than a page of the largest events.
const BODY_BYTES_MAX: usize = 64 << 20;

/// The limit on header fields in a response from a server that is not a bus.
const HEADERS_MAX: usize = 1_000;

/// The first and the longest pause between two attempts.
const PAUSE_FIRST: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// With this header, a standby responds only once it has the log up to the given position.
pub(super) const MIN_POSITION: HeaderName = HeaderName::from_static("dacapo-min-position");

/// How long a request that cannot be repeated waits for a leader before it is sent. It is longer than a takeover.
const LEADER_DEADLINE: Duration = Duration::from_secs(3);

/// The reason given when a response is no longer awaited.
pub(super) const TAKEN_OVER: &str = "another bus has taken over";

/// An HTTP request that can be sent several times.
#[derive(Debug, Clone)]
pub(crate) struct Ask {
    pub(crate) method: Method,
    /// Path and query, encoded.
    pub(crate) target: String,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    /// Whether it is idempotent: then it is retried when its outcome is unknown.
    pub(crate) is_idempotent: bool,
}

impl Ask {
    pub(crate) fn get(target: String) -> Self {
        let (headers, body) = (HeaderMap::new(), Bytes::new());
        Self { method: Method::GET, target, headers, body, is_idempotent: true }
    }

    /// Sets a JSON body, unless `json` is empty.
    pub(crate) fn with_body(mut self, json: String) -> Self {
        if !json.is_empty() {
            self.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        }
        self.body = json.into();
        self
    }

    /// Adds a header. The error says why `text` is not valid in it.
    pub(crate) fn with_header(mut self, name: HeaderName, text: &str) -> Result<Self, String> {
        let value = HeaderValue::from_bytes(text.as_bytes())
            .map_err(|_| format!("{text:?} is not valid in the header {name}"))?;
        self.headers.insert(name, value);
        Ok(self)
    }
}

pub(crate) fn method(method: service::Method) -> Method {
    match method {
        service::Method::Get => Method::GET,
        service::Method::Post => Method::POST,
        service::Method::Put => Method::PUT,
        service::Method::Delete => Method::DELETE,
        service::Method::Patch => Method::PATCH,
    }
}

/// A complete response.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

/// A response whose body is read chunk by chunk.
pub(crate) struct Streaming {
    pub(crate) response: Response<Incoming>,
    connection: Connection,
    /// The bus that has sent the response.
    pub(super) from: Arc<Choice<Connector>>,
}

/// Why an attempt got no response.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) why: String,
    /// The status, if the status line arrived but the rest of the head did not, or cannot be read.
    pub(crate) status: Option<u16>,
    /// Whether the server may have received the request.
    pub(crate) may_have_arrived: bool,
    /// The server is there, but the two sides do not agree on TLS or HTTP.
    is_protocol_error: bool,
    /// A retry cannot help: a person has to fix the cause.
    is_final: bool,
}

impl Failure {
    fn new(why: String, may_have_arrived: bool) -> Self {
        Self { why, status: None, may_have_arrived, is_protocol_error: false, is_final: false }
    }

    fn on_connect(error: &io::Error) -> Self {
        let is_protocol_error = error.kind() == io::ErrorKind::InvalidData;
        Self { is_protocol_error, ..Self::new(error.to_string(), false) }
    }

    /// hyper reports a request as cancelled if the connection was closed before anything was sent on it.
    fn from_hyper(error: &hyper::Error) -> Self {
        let is_protocol_error = error.is_parse() && !error.is_parse_too_large();
        let why = if is_protocol_error { format!("{error}; {NO_HTTP}") } else { error.to_string() };
        Self { is_protocol_error, ..Self::new(why, !error.is_canceled()) }
    }

    fn timed_out(within: Duration, may_have_arrived: bool) -> Self {
        let why = format!("no response within {} s", within.as_secs());
        Self::new(why, may_have_arrived)
    }
}

/// An open connection, and the task that drives it.
struct Connection {
    to: Arc<Connector>,
    sender: SendRequest<Full<Bytes>>,
    first_bytes: FirstBytes,
    /// Held until the connection's first response, so that the pool can tell whether it is held up.
    unanswered: Option<Arc<ResponseWait>>,
    _task: JoinSet<()>,
}

/// Deadlines of a call.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadlines {
    /// The deadline for one attempt, up to the head of the response.
    pub(crate) attempt: Duration,
    /// The deadline for all attempts together.
    pub(crate) total: Duration,
}

/// A client of one HTTP server, or of the buses of one log.
pub(crate) struct Http {
    pub(super) buses: Buses<Connector>,
    /// Whether the servers are buses. Only the redirects of buses are followed.
    is_of_buses: bool,
    /// The highest position that a response has shown.
    seen: AtomicU64,
    bearer: Option<HeaderValue>,
    pub(crate) deadlines: Deadlines,
    pool: Pool<Connection>,
    /// Whether the server has ever answered. Before that, a failed connection is reported at once, because the address
    /// is probably wrong.
    reached: AtomicBool,
}

impl Http {
    pub(crate) fn new(connector: Connector, deadlines: Deadlines) -> Self {
        Self { is_of_buses: false, ..Self::of_buses(Buses::new(vec![connector]), None, deadlines) }
    }

    pub(crate) fn of_outside(connector: Connector, deadlines: Deadlines) -> Self {
        Self { pool: Pool::of_outside(), ..Self::new(connector, deadlines) }
    }

    pub(super) fn of_buses(buses: Buses<Connector>, secret: Option<&Secret>, deadlines: Deadlines) -> Self {
        let bearer = secret.map(|secret| {
            let mut value = HeaderValue::from_str(&format!("Bearer {}", secret.reveal())).expect("tokens are ASCII");
            value.set_sensitive(true);
            value
        });
        Self {
            buses,
            is_of_buses: true,
            seen: AtomicU64::new(0),
            bearer,
            deadlines,
            pool: Pool::new(),
            reached: AtomicBool::new(false),
        }
    }

    /// For a server that may be started later: even the first failed connection is retried.
    pub(crate) fn retry_first_connect(self) -> Self {
        Self { reached: AtomicBool::new(true), ..self }
    }

    /// The server, as `host:port`; several with commas.
    pub(crate) fn server(&self) -> &str {
        self.buses.names()
    }

    pub(super) fn seen(&self) -> Position {
        Position(self.seen.load(Ordering::Relaxed))
    }

    /// Records a position that later reads must include.
    pub(super) fn record_seen(&self, position: Position) {
        self.seen.fetch_max(position.0, Ordering::Relaxed);
    }

    /// The log was replaced, so what was seen of it cannot be demanded.
    pub(super) fn forget_seen(&self) {
        self.seen.store(0, Ordering::Relaxed);
    }

    /// Switches away from a bus whose response says that it cannot serve now.
    pub(super) async fn fail_over(&self, from: &Choice<Connector>, status: StatusCode, body: &[u8]) {
        if !self.is_of_buses || !status.is_server_error() {
            return;
        }
        // A bus that is unavailable but not recovering may be a standby, which knows the leader.
        if status == StatusCode::SERVICE_UNAVAILABLE && problem(body).0 != RECOVERING {
            self.buses.ask_for_leader(from).await;
        }
        self.buses.leave(from);
    }

    /// Sends a request and reads the response. Retries until the deadline, as far as that is safe.
    pub(crate) async fn call(&self, ask: &Ask) -> Result<Reply, ClientError> {
        let mut why = "the deadline has passed".to_owned();
        let attempts = async {
            let mut back_off = BackOff::default();
            loop {
                let replied = self.attempt(ask).await;
                let is_throttled = replied.as_ref().is_ok_and(|reply| reply.status == StatusCode::TOO_MANY_REQUESTS);
                match replied {
                    Ok(reply) if !is_temporary(ask, &reply) => return Ok(reply),
                    Ok(reply) => {
                        why = format!("it responded with {}: {}", reply.status.as_u16(), problem(&reply.body).0);
                    }
                    Err(failure) if !self.may_retry(ask, &failure) => return Err(self.error(ask, failure)),
                    Err(failure) => why = failure.why,
                }
                tracing::debug!(server = self.server(), target = ask.target, why, "retrying a request");
                back_off.wait(self.buses.are_several() && !is_throttled).await;
            }
        };
        let ended = timeout(self.deadlines.total, attempts).await;
        ended.unwrap_or_else(|_| Err(self.unanswered(ask, why)))
    }

    /// Whether a retry is safe and may help.
    pub(crate) fn may_retry(&self, ask: &Ask, failure: &Failure) -> bool {
        let is_safe = ask.is_idempotent || !failure.may_have_arrived;
        self.reached.load(Ordering::Relaxed) && !failure.is_final && is_safe
    }

    /// Turns a failure into `Unanswered` if the request may have changed something, or else into `Unreachable`, with advice.
    pub(crate) fn error(&self, ask: &Ask, failure: Failure) -> ClientError {
        let help = match failure {
            // A server that has never responded in HTTP has not processed the request either.
            Failure { is_protocol_error: true, .. } if !self.reached.load(Ordering::Relaxed) => "",
            Failure { may_have_arrived: true, .. } if ask.method != Method::GET => {
                return self.unanswered(ask, failure.why);
            }
            // These errors already say what to do.
            Failure { is_protocol_error: true, .. } => "",
            Failure { may_have_arrived: true, .. } => "; check the address, and whether the bus uses TLS",
            Failure { .. } => "; is the bus running there?",
        };
        ClientError::Unreachable { server: self.server().to_owned(), why: format!("{}{help}", failure.why) }
    }

    pub(crate) fn unanswered(&self, ask: &Ask, why: String) -> ClientError {
        let help = match ask.method {
            Method::GET => "try again later",
            _ if ask.is_idempotent => "the outcome is unknown: repeat it with the same ids, and it takes effect once",
            _ => "the outcome is unknown: check it before you repeat the request",
        };
        ClientError::Unanswered { server: self.server().to_owned(), why, help }
    }

    /// Makes one attempt, and reads the whole response.
    pub(crate) async fn attempt(&self, ask: &Ask) -> Result<Reply, Failure> {
        let Streaming { response, connection, from } = self.send(ask, self.deadlines.attempt).await?;
        let (head, body) = response.into_parts();
        let body = tokio::select! {
            biased;
            body = Limited::new(body, BODY_BYTES_MAX).collect() => body.map_err(|error| error.to_string()),
            () = self.buses.takeover(&from) => Err(TAKEN_OVER.to_owned()),
        };
        let body = body.map_err(|why| Failure::new(format!("the response broke off: {why}"), true))?.to_bytes();
        self.pool.offer(connection);
        self.fail_over(&from, head.status, &body).await;
        Ok(Reply { status: head.status, headers: head.headers, body })
    }

    /// Makes one attempt, and waits up to `within` for the head of the response.
    pub(crate) async fn send(&self, ask: &Ask, within: Duration) -> Result<Streaming, Failure> {
        let may_repeat = ask.is_idempotent || ask.method == Method::GET;
        if !may_repeat && self.buses.are_several() {
            // If it were sent to a frozen bus, its outcome would be unknown. If no bus leads, the attempt reports why.
            let _ = timeout(LEADER_DEADLINE, self.buses.find_leader()).await;
        }
        // `try_each` makes this attempt at one bus after another, and each `Miss` tells it how to go on.
        let attempt = |bus| async move {
            match self.send_to(bus, ask, within).await {
                Ok((response, connection)) => match redirect_of(response.status(), response.headers()) {
                    Some(leader) if self.is_of_buses => Err(Miss::Redirect(leader)),
                    _ => Ok((response, connection)),
                },
                Err(failure) if may_repeat || !failure.may_have_arrived => Err(Miss::TryNext(failure)),
                Err(failure) => Err(Miss::Final(failure)),
            }
        };
        // If another bus takes over during an attempt, the request is sent again only if it may be repeated.
        let overtaken = || if may_repeat { Ok(()) } else { Err(Failure::new(TAKEN_OVER.to_owned(), true)) };
        match Box::pin(self.buses.try_each(attempt, overtaken)).await {
            Ok(((response, connection), from)) => Ok(Streaming { response, connection, from: Arc::new(from) }),
            Err(NoBus::Failed(failure)) => Err(failure),
            Err(NoBus::Unsettled(why)) => Err(Failure::new(why, false)),
            Err(NoBus::Misdirected(why)) => {
                let why = format!("{why}; {SAME_SCHEME}");
                Err(Failure { is_protocol_error: true, is_final: true, ..Failure::new(why, false) })
            }
        }
    }

    async fn send_to(
        &self,
        bus: Arc<Connector>,
        ask: &Ask,
        within: Duration,
    ) -> Result<(Response<Incoming>, Connection), Failure> {
        let mut connection = self.connection(&bus, ask).await?;
        let mut request = Request::new(Full::new(ask.body.clone()));
        *request.method_mut() = ask.method.clone();
        *request.uri_mut() = ask.target.parse().map_err(|error| Failure {
            is_protocol_error: true,
            ..Failure::new(format!("{:?} is not a valid path: {error}", ask.target), false)
        })?;
        *request.headers_mut() = ask.headers.clone();
        let host = HeaderValue::from_bytes(bus.host().as_bytes()).expect("an address that was read is a header");
        request.headers_mut().insert(HOST, host);
        if ask.method == Method::GET && self.seen() > Position::ZERO {
            request.headers_mut().entry(MIN_POSITION).or_insert(self.seen().0.into());
        }
        if let Some(bearer) = &self.bearer {
            request.headers_mut().insert(AUTHORIZATION, bearer.clone());
        }
        connection.first_bytes.clear();
        let response = match timeout(within, connection.sender.send_request(request)).await {
            Ok(answered) => answered.map_err(|error| Failure::from_hyper(&error)),
            Err(_) => Err(Failure::timed_out(within, true)),
        };
        let response = response.map_err(|failure| Failure { status: connection.first_bytes.status(), ..failure })?;
        connection.unanswered = None;
        self.reached.store(true, Ordering::Relaxed);
        Ok((response, connection))
    }

    /// Returns to the pool the connection of a response that was read to its end.
    pub(crate) fn release(&self, answer: Streaming) {
        self.pool.offer(answer.connection);
    }

    /// A connection from the pool, or a new one. The server may close an idle connection at any moment, so a request
    /// that cannot be retried gets a new one.
    async fn connection(&self, bus: &Arc<Connector>, ask: &Ask) -> Result<Connection, Failure> {
        if ask.is_idempotent {
            while let Some(mut connection) = self.pool.take(|kept| kept.to.host() == bus.host()) {
                if connection.sender.ready().await.is_ok() {
                    return Ok(connection);
                }
            }
        }
        let mut builder = http1::Builder::new();
        let head_start = FirstBytes::default();
        if !self.is_of_buses {
            builder
                .allow_obsolete_multiline_headers_in_responses(true)
                .allow_spaces_after_header_name_in_responses(true)
                .ignore_invalid_headers_in_responses(true)
                .max_headers(HEADERS_MAX);
        }
        let open = async {
            let stream = bus.connect().await.map_err(|error| Failure::on_connect(&error))?;
            builder
                .handshake(TokioIo::new(Recording(stream, head_start.clone())))
                .await
                .map_err(|error| Failure::from_hyper(&error))
        };
        let unanswered = Some(self.pool.track_new());
        let opened = timeout(CONNECT_DEADLINE, open).await;
        let (sender, connection) = opened.unwrap_or_else(|_| Err(Failure::timed_out(CONNECT_DEADLINE, false)))?;
        let mut task = JoinSet::new();
        task.spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, "a connection ended with an error");
            }
        });
        Ok(Connection { to: Arc::clone(bus), sender, first_bytes: head_start, unanswered, _task: task })
    }
}

impl Streaming {
    /// Returns the next chunk of the body, or `None` at its end.
    pub(crate) async fn chunk(&mut self) -> Result<Option<Bytes>, String> {
        while let Some(frame) = self.response.body_mut().frame().await {
            if let Ok(piece) = frame.map_err(|error| error.to_string())?.into_data() {
                return Ok(Some(piece));
            }
        }
        Ok(None)
    }

    /// The rest of the body.
    pub(crate) async fn rest(self) -> Bytes {
        let body = Limited::new(self.response.into_body(), BODY_BYTES_MAX).collect().await;
        body.map_or_default(http_body_util::Collected::to_bytes)
    }
}

/// Whether the response is a temporary error, and a retry is safe.
fn is_temporary(ask: &Ask, reply: &Reply) -> bool {
    match reply.status {
        StatusCode::TOO_MANY_REQUESTS => true,
        // A recovering bus has not processed the request. With any other 503 it may have.
        StatusCode::SERVICE_UNAVAILABLE if problem(&reply.body).0 == RECOVERING => true,
        StatusCode::BAD_GATEWAY | StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT => ask.is_idempotent,
        _ => false,
    }
}

/// Returns the `detail` and `help` of an error response. Without problem details, the whole body is the detail.
pub(crate) fn problem(body: &[u8]) -> (String, String) {
    #[derive(serde::Deserialize)]
    struct Problem {
        detail: String,
        help: String,
    }
    match serde_json::from_slice(body) {
        Ok(Problem { detail, help }) => (detail, help),
        Err(_) => (String::from_utf8_lossy(body).into_owned(), "check the address".to_owned()),
    }
}

/// Exponential back-off with jitter.
pub(crate) struct BackOff {
    next: Duration,
    rounds: u32,
    entropy: SystemEntropy,
}

impl Default for BackOff {
    fn default() -> Self {
        Self { next: PAUSE_FIRST, rounds: 0, entropy: SystemEntropy::new() }
    }
}

impl BackOff {
    /// Sleeps for the next pause. The pause stays short while another bus `may_take_over`.
    pub(crate) fn wait(&mut self, may_take_over: bool) -> impl Future<Output = ()> + use<> {
        self.rounds = self.rounds.saturating_add(1);
        let half = if may_take_over { pause_after(self.rounds) } else { self.next } / 2;
        let jitter = self.entropy.next_u64() % (half.as_micros() as u64 + 1);
        self.next = (self.next * 2).min(PAUSE_MAX);
        sleep(half + Duration::from_micros(jitter))
    }
}
