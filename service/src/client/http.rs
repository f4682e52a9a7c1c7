//! HTTP/1.1 requests, with a pool of connections, and with retries where they are safe.

use std::{
    future::Future,
    io,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use dacapo_core::{access::Secret, hooks::Entropy as _, system::SystemEntropy, wire::RECOVERING};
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

use super::ClientError;
use crate::{
    driver::{CONNECT_DEADLINE, Connect as _, NO_HTTP},
    reach::Connector,
    service,
};

/// Larger than a page of the largest events.
const BODY_BYTES_MAX: usize = 64 << 20;

/// Unused connections that are kept open.
const IDLE_MAX: usize = 8;

/// The first and the longest pause between two attempts.
const PAUSE_FIRST: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// A request.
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

    /// With a body of JSON, if there is one.
    pub(crate) fn with_body(mut self, json: String) -> Self {
        if !json.is_empty() {
            self.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        }
        self.body = json.into();
        self
    }

    /// With a header; the error says why the text is not valid in it.
    pub(crate) fn with(mut self, name: HeaderName, text: &str) -> Result<Self, String> {
        let value = text.parse().map_err(|_| format!("{text:?} is not valid in the header {name}"))?;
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
    }
}

/// A complete answer.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

/// An answer whose body is read piece by piece.
pub(crate) struct Streaming {
    pub(crate) response: Response<Incoming>,
    connection: Connection,
}

/// Why an attempt got no answer.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) why: String,
    /// Whether the server may have received the request.
    may_have_arrived: bool,
    /// The server is there, but the two sides do not agree on TLS or HTTP.
    is_protocol_error: bool,
}

impl Failure {
    fn before(error: &io::Error) -> Self {
        let is_protocol_error = error.kind() == io::ErrorKind::InvalidData;
        Self { why: error.to_string(), may_have_arrived: false, is_protocol_error }
    }

    /// hyper reports a request as cancelled if the connection was closed before anything was sent on it.
    fn during(error: &hyper::Error) -> Self {
        let is_protocol_error = error.is_parse() && !error.is_parse_too_large();
        let why = if is_protocol_error { format!("{error}; {NO_HTTP}") } else { error.to_string() };
        Self { why, may_have_arrived: !error.is_canceled(), is_protocol_error }
    }

    fn late(within: Duration, may_have_arrived: bool) -> Self {
        let why = format!("no answer within {} s", within.as_secs());
        Self { why, may_have_arrived, is_protocol_error: false }
    }
}

/// An open connection, and the task that drives it.
struct Connection {
    sender: SendRequest<Full<Bytes>>,
    _task: JoinSet<()>,
}

/// Deadlines of a call.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadlines {
    /// For one attempt, up to the head of the answer.
    pub(crate) attempt: Duration,
    /// For all attempts together.
    pub(crate) altogether: Duration,
}

/// A client of one HTTP server.
pub(crate) struct Http {
    connector: Connector,
    bearer: Option<HeaderValue>,
    pub(crate) deadlines: Deadlines,
    idle: Mutex<Vec<Connection>>,
    /// Whether the server has ever answered. Before that, a failed connection is reported at once, because the address
    /// is probably wrong.
    reached: AtomicBool,
}

impl Http {
    pub(crate) fn new(connector: Connector, secret: Option<&Secret>, deadlines: Deadlines) -> Self {
        let bearer = secret.map(|secret| {
            let mut value = HeaderValue::from_str(&format!("Bearer {}", secret.reveal())).expect("tokens are ASCII");
            value.set_sensitive(true);
            value
        });
        Self { connector, bearer, deadlines, idle: Mutex::default(), reached: AtomicBool::new(false) }
    }

    /// For a server that may be started later: a failed connection is retried from the beginning.
    pub(crate) fn that_may_start_later(self) -> Self {
        Self { reached: AtomicBool::new(true), ..self }
    }

    /// The server, as `host:port`.
    pub(crate) fn server(&self) -> &str {
        self.connector.host()
    }

    /// Sends a request and reads the answer; retries until the deadline, as far as this is safe.
    pub(crate) async fn ask(&self, ask: &Ask) -> Result<Reply, ClientError> {
        let mut why = "the deadline has passed".to_owned();
        let attempts = async {
            let mut back_off = BackOff::default();
            loop {
                match self.reply(ask).await {
                    Ok(reply) if !is_temporary(ask, &reply) => return Ok(reply),
                    Ok(reply) => why = format!("it answered {}: {}", reply.status.as_u16(), said(&reply.body).0),
                    Err(failure) if !self.may_retry(ask, &failure) => return Err(self.error(ask, failure)),
                    Err(failure) => why = failure.why,
                }
                tracing::debug!(server = self.server(), target = ask.target, why, "retrying a request");
                back_off.wait().await;
            }
        };
        let ended = timeout(self.deadlines.altogether, attempts).await;
        ended.unwrap_or_else(|_| Err(self.unanswered(ask, why)))
    }

    /// Whether a retry is safe and may help.
    pub(crate) fn may_retry(&self, ask: &Ask, failure: &Failure) -> bool {
        self.reached.load(Ordering::Relaxed) && (ask.is_idempotent || !failure.may_have_arrived)
    }

    pub(crate) fn error(&self, ask: &Ask, failure: Failure) -> ClientError {
        let help = match failure {
            // What has never answered in HTTP has not taken the request either.
            Failure { is_protocol_error: true, .. } if !self.reached.load(Ordering::Relaxed) => "",
            Failure { may_have_arrived: true, .. } if ask.method != Method::GET => {
                return self.unanswered(ask, failure.why);
            }
            // These errors say what to do.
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

    /// One attempt.
    pub(crate) async fn reply(&self, ask: &Ask) -> Result<Reply, Failure> {
        let Streaming { response, connection } = self.send(ask, self.deadlines.attempt).await?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, BODY_BYTES_MAX).collect().await.map_err(|error| Failure {
            why: format!("the answer broke off: {error}"),
            may_have_arrived: true,
            is_protocol_error: false,
        })?;
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        if idle.len() < IDLE_MAX {
            idle.push(connection);
        }
        Ok(Reply { status: head.status, headers: head.headers, body: body.to_bytes() })
    }

    /// One attempt, up to the head of the answer, for which it waits this long.
    pub(crate) async fn send(&self, ask: &Ask, within: Duration) -> Result<Streaming, Failure> {
        let mut connection = self.connection(ask).await?;
        let mut request = Request::new(Full::new(ask.body.clone()));
        *request.method_mut() = ask.method.clone();
        *request.uri_mut() = ask.target.parse().map_err(|error| Failure {
            why: format!("{:?} is not a valid path: {error}", ask.target),
            may_have_arrived: false,
            is_protocol_error: true,
        })?;
        *request.headers_mut() = ask.headers.clone();
        let host = HeaderValue::from_str(self.server()).expect("an address that was read is a header");
        request.headers_mut().insert(HOST, host);
        if let Some(bearer) = &self.bearer {
            request.headers_mut().insert(AUTHORIZATION, bearer.clone());
        }
        let response = match timeout(within, connection.sender.send_request(request)).await {
            Ok(answered) => answered.map_err(|error| Failure::during(&error))?,
            Err(_) => return Err(Failure::late(within, true)),
        };
        self.reached.store(true, Ordering::Relaxed);
        Ok(Streaming { response, connection })
    }

    /// An idle connection from the pool.
    fn kept(&self) -> Option<Connection> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop()
    }

    /// A connection from the pool, or a new one. The server may close an idle connection at any moment, so a request
    /// that cannot be retried gets a new one.
    async fn connection(&self, ask: &Ask) -> Result<Connection, Failure> {
        if ask.is_idempotent {
            while let Some(mut connection) = self.kept() {
                if connection.sender.ready().await.is_ok() {
                    return Ok(connection);
                }
            }
        }
        let open = async {
            let stream = self.connector.connect().await.map_err(|error| Failure::before(&error))?;
            http1::handshake(TokioIo::new(stream)).await.map_err(|error| Failure::during(&error))
        };
        let opened = timeout(CONNECT_DEADLINE, open).await;
        let (sender, connection) = opened.unwrap_or_else(|_| Err(Failure::late(CONNECT_DEADLINE, false)))?;
        let mut task = JoinSet::new();
        task.spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, "a connection ended with an error");
            }
        });
        Ok(Connection { sender, _task: task })
    }
}

impl Streaming {
    /// The next piece of the body; none at the end.
    pub(crate) async fn piece(&mut self) -> Result<Option<Bytes>, String> {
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
        body.map(http_body_util::Collected::to_bytes).unwrap_or_default()
    }
}

/// Whether the answer is an error that passes, and a retry is safe.
fn is_temporary(ask: &Ask, reply: &Reply) -> bool {
    match reply.status {
        StatusCode::TOO_MANY_REQUESTS => true,
        // A recovering bus has not processed the request. With any other 503 it may have.
        StatusCode::SERVICE_UNAVAILABLE if said(&reply.body).0 == RECOVERING => true,
        StatusCode::BAD_GATEWAY | StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT => ask.is_idempotent,
        _ => false,
    }
}

/// What an error answer says, and what to do; the whole body if it has no problem details.
pub(crate) fn said(body: &[u8]) -> (String, String) {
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
    entropy: SystemEntropy,
}

impl Default for BackOff {
    fn default() -> Self {
        Self { next: PAUSE_FIRST, entropy: SystemEntropy::new() }
    }
}

impl BackOff {
    pub(crate) fn wait(&mut self) -> impl Future<Output = ()> + use<> {
        let half = self.next / 2;
        let drawn = self.entropy.next_u64() % (half.as_micros() as u64 + 1);
        self.next = (self.next * 2).min(PAUSE_MAX);
        sleep(half + Duration::from_micros(drawn))
    }
}
