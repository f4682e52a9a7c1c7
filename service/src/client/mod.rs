//! A client for programs that are not services: publish, read, query and follow events.
//!
//! ```no_run
//! use dacapo_service::{
//!     Client, EventType, Key,
//!     client::{Followed, NewEvent, Query, Source, event_id},
//! };
//!
//! # async fn run() -> Result<(), dacapo_service::ClientError> {
//! let bus = Client::connect("http://127.0.0.1:7171").await?;
//!
//! let deposit = NewEvent::new(event_id(), EventType::of("Deposited"), Key::of("acc-3"), &500);
//! let published = bus.publish(deposit.with_source(Source::of("teller"))).await?;
//! println!("it is version {} of its key", published.version);
//!
//! let mut log = bus.follow(Query { types: vec![EventType::of("Deposited")], ..Query::default() }).await?;
//! while let Some(followed) = log.next().await {
//!     match followed? {
//!         Followed::Event(event) => println!("{}: {:?}", event.key, event.data),
//!         Followed::LogReplaced => println!("a backup was restored; what follows is the whole log"),
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! [`ServiceClient`] calls the HTTP routes of a service.

mod answers;
mod error;
mod event_stream;
mod follow;
pub(crate) mod http;
mod pool;
mod services;
mod status_line;
mod targets;

use std::{fmt, io, sync::Arc, time::Duration};

use dacapo_core::{
    Data, Key, Position, Receipt, Term, Version,
    hooks::{Clock as _, Entropy as _},
    store::BackedUp,
    system::{SystemClock, SystemEntropy},
};
use hyper::{
    StatusCode,
    header::{CONTENT_TYPE, HeaderName, HeaderValue},
};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use self::http::{Ask, Deadlines, Http, Reply, problem};
use crate::{driver::ANY_ROLE, reach::ConnectOptions, service::Method};

pub use dacapo_core::{EventId, Guard, NewEvent, Source, store::Query};

pub use answers::{Batch, KeyPage, KeysPage, Page, Place, Published};
pub use error::ClientError;
pub use follow::{Follow, Followed};
pub use services::{Call, ServiceClient};

/// The timeout of one attempt. It is longer than the bus itself waits before it responds with 504.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(15);

/// The default deadline for one call with all its retries. It is long enough to restart a bus.
const DEFAULT_DEADLINE: Duration = Duration::from_secs(30);

/// A client of a bus. Clones share their connections.
///
/// It reconnects, and retries a call until its deadline, which is 30 seconds if [`ClientBuilder::deadline`] sets no
/// other. Retrying is safe: events keep their ids, so that each enters the log once. Only the first connection fails at
/// once, since the address is probably wrong.
///
/// The address may name several buses of one log, with commas between them. The client finds the one that leads, and
/// the next after a takeover. Whichever bus answers, a read includes what this client has published or read before.
#[derive(Clone)]
pub struct Client {
    http: Arc<Http>,
    asks_for_requests: bool,
}

/// Settings of a [`Client`]; made by [`Client::builder`].
#[derive(Clone)]
pub struct ClientBuilder {
    options: ConnectOptions,
    deadline: Duration,
}

impl ClientBuilder {
    /// The token for the bus. The default is the environment variable `DACAPO_TOKEN`, if it is set.
    #[must_use]
    pub fn token(mut self, secret: impl Into<String>) -> Self {
        self.options.token = Some(secret.into());
        self
    }

    /// Trusts only certificates in this PEM file, and those that they have signed. The default is the system's
    /// certificates.
    #[cfg(feature = "tls")]
    #[must_use]
    pub fn tls_ca(mut self, path: impl Into<std::path::PathBuf>) -> Self {
        self.options.roots = crate::driver::TlsRoots::File(path.into());
        self
    }

    /// How long a call may take, including retries.
    #[must_use]
    pub fn deadline(mut self, deadline: Duration) -> Self {
        self.deadline = deadline;
        self
    }

    /// Connects to the bus.
    pub async fn connect(self) -> Result<Client, ClientError> {
        let client = self.build()?;
        client.check_is_bus().await?;
        Ok(client)
    }

    /// Makes a client that connects with its first call.
    pub fn build(self) -> Result<Client, ClientError> {
        let deadlines = Deadlines { attempt: ATTEMPT_TIMEOUT, total: self.deadline };
        let http = Http::of_buses(self.options.buses()?, self.options.secret()?.as_ref(), deadlines);
        Ok(Client { http: Arc::new(http), asks_for_requests: false })
    }
}

/// A new unique id. It begins with the time, which makes it cheaper to store than a random one.
pub fn event_id() -> EventId {
    let (wall, drawn) = (SystemClock::new().now().wall.0, SystemEntropy::new().next_u64());
    EventId::of(format!("{wall:014x}-{drawn:016x}"))
}

impl Client {
    /// Connects to the bus at this address, such as `http://127.0.0.1:7171`, and waits while it is recovering.
    pub async fn connect(url: &str) -> Result<Self, ClientError> {
        Self::builder(url).connect().await
    }

    /// Returns a builder for settings, such as a token or a certificate.
    pub fn builder(url: &str) -> ClientBuilder {
        ClientBuilder { options: ConnectOptions::new(url), deadline: DEFAULT_DEADLINE }
    }

    /// Lists and streams of events then have the contents of recorded requests, as far as the token may read those.
    #[must_use]
    pub fn with_requests(self) -> Self {
        Self { asks_for_requests: true, ..self }
    }

    /// Checks that the server is a bus, and waits while it is recovering.
    async fn check_is_bus(&self) -> Result<(), ClientError> {
        #[derive(Deserialize)]
        struct Ready {
            #[serde(rename = "term")]
            _term: Term,
        }
        // As the request is not marked idempotent, a 503 is retried only while the bus is recovering.
        let ask = Ask { is_idempotent: false, ..Ask::get(ANY_ROLE.to_owned()) };
        let reply = self.http.call(&ask).await?;
        match reply.status {
            StatusCode::OK => {
                let ready = serde_json::from_slice(&reply.body).map_err(|error| self.not_a_bus(&error));
                ready.map(|Ready { .. }| ())
            }
            // The bus is not ready, for instance because its disk is full. It can still be read.
            StatusCode::SERVICE_UNAVAILABLE => Ok(()),
            status => Err(self.not_a_bus(&format!("it responded to /readyz with {}", status.as_u16()))),
        }
    }

    /// Waits until the bus is ready to accept events.
    pub async fn ready(&self) -> Result<(), ClientError> {
        let reply = self.http.call(&Ask::get(targets::path(&["readyz"]))).await?;
        if reply.status == StatusCode::OK { Ok(()) } else { Err(self.status_error(reply.status, &reply.body)) }
    }

    /// Publishes an event, which must have a source. When this returns, the event is durably in the log.
    ///
    /// After [`ClientError::Unanswered`] the outcome is unknown. Publish the same event with the same id again: it
    /// enters the log once.
    pub async fn publish(&self, event: NewEvent) -> Result<Published, ClientError> {
        let published = self.publish_all(event).await?;
        published.first().copied().ok_or_else(|| self.not_a_bus(&"the response has no receipt"))
    }

    /// Publishes several events, all or none.
    pub async fn publish_all(&self, batch: impl Into<Batch>) -> Result<Vec<Published>, ClientError> {
        let body = Data::of(&batch.into()).as_str().to_owned();
        let ask = Ask { method: hyper::Method::POST, ..Ask::get(targets::path(&["v1", "events"])) }.with_body(body);
        self.parse_receipts(&self.http.call(&ask).await?)
    }

    /// Makes one attempt to publish a body in any format of `POST /v1/events`. It is for callers that must check the log
    /// before they try again.
    #[doc(hidden)]
    pub async fn try_publish(&self, content_type: &'static str, body: String) -> Result<Vec<Published>, ClientError> {
        let mut ask = Ask { method: hyper::Method::POST, ..Ask::get(targets::path(&["v1", "events"])) }.with_body(body);
        ask.headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        let reply = self.http.attempt(&ask).await.map_err(|failure| self.http.error(&ask, failure))?;
        if reply.status == StatusCode::TOO_MANY_REQUESTS {
            return Err(self.status_error(reply.status, &reply.body));
        }
        self.parse_receipts(&reply)
    }

    fn parse_receipts(&self, reply: &Reply) -> Result<Vec<Published>, ClientError> {
        #[derive(Deserialize)]
        struct Receipts {
            receipts: Vec<Receipt>,
        }
        match serde_json::from_slice(&reply.body) {
            Ok(Receipts { receipts }) => receipts.into_iter().map(|receipt| self.check_receipt(receipt)).collect(),
            Err(error) if reply.status == StatusCode::OK => Err(self.not_a_bus(&error)),
            Err(_) => Err(self.status_error(reply.status, &reply.body)),
        }
    }

    fn check_receipt(&self, receipt: Receipt) -> Result<Published, ClientError> {
        if let Receipt::Accepted { position, .. } | Receipt::Duplicate { position, .. } = receipt {
            self.http.record_seen(position);
        }
        match receipt {
            Receipt::Accepted { position, version, time } => {
                Ok(Published { position, version, time, is_duplicate: false })
            }
            Receipt::Duplicate { position, version, time } => {
                Ok(Published { position, version, time, is_duplicate: true })
            }
            Receipt::Inconsistent { key, head, id } => Err(ClientError::Inconsistent { key, head, id }),
            Receipt::Refused { reason, message } => Err(ClientError::Refused { reason, message }),
            // This receipt should come only with the status 429, which is retried before this point.
            Receipt::Throttled => Err(self.not_a_bus(&"it throttles without the status 429")),
        }
    }

    /// A page of the events that match the query. For the next page, set its `cursor` to [`Page::next`].
    ///
    /// After a cursor beyond the end of the log, the page is empty, and a warning is logged.
    pub async fn query(&self, query: &Query) -> Result<Page, ClientError> {
        let page = self.read_page(targets::events(query, self.asks_for_requests), |page: &Page| page.position).await?;
        if let Some(cursor) = query.cursor
            && !query.newest_first
            && page.position < cursor
        {
            tracing::warn!(%cursor, end = %page.position, "the log ends before the cursor; it may have been restored or replaced");
        }
        Ok(page)
    }

    /// A page of the events of one key after this version, oldest first.
    ///
    /// To publish something that depends on them, read to the end, and let the new event [expect](NewEvent::expecting)
    /// [`KeyPage::version`].
    pub async fn read(&self, key: &Key, after: Version) -> Result<KeyPage, ClientError> {
        match self.read_page(targets::key(key, after), |page: &KeyPage| page.position).await {
            Err(ClientError::Answered { status: 404, .. }) => {
                // The key has no event. The answer does not say where the log ends.
                let position = self.query(&Query { limit: 1, newest_first: true, ..Query::default() }).await?.position;
                Ok(KeyPage { version: Version::ZERO, events: Vec::new(), next: None, position })
            }
            page => page,
        }
    }

    /// A page of all keys in order, after this one.
    pub async fn keys(&self, after: Option<&Key>) -> Result<KeysPage, ClientError> {
        self.read_page(targets::keys(after), |page: &KeysPage| page.position).await
    }

    /// Follows the events that match the query, in order, without gap or repetition, also when the connection is lost.
    ///
    /// It begins after the query's `cursor`. Without a cursor it begins now: events that are accepted after this
    /// returns are included.
    pub async fn follow(&self, mut query: Query) -> Result<Follow, ClientError> {
        let place = query.cursor.take().map(Place::from);
        Follow::start(self.clone(), query, place).await
    }

    /// Follows the events after a [`Place`] that an earlier run saved. If the log was replaced since then,
    /// this begins with [`Followed::LogReplaced`].
    pub async fn follow_after(&self, place: Place, query: Query) -> Result<Follow, ClientError> {
        Follow::start(self.clone(), Query { cursor: None, ..query }, Some(place)).await
    }

    /// Downloads a backup: a store that a bus can be started on. `rate` limits how many bytes the bus copies in a
    /// second. There is no deadline.
    pub async fn back_up(&self, rate: Option<u64>, to: &mut impl io::Write) -> Result<BackedUp, ClientError> {
        let rate = rate.map_or_default(|rate| format!("?rate={rate}"));
        let ask = Ask::get(format!("{}{rate}", targets::path(&["v1", "backup"])));
        self.check_is_bus().await?;
        let sent = self.http.send(&ask, Duration::MAX).await;
        let mut streaming = sent.map_err(|failure| self.http.error(&ask, failure))?;
        let status = streaming.response.status();
        let summary = streaming.response.headers().get(BACKUP_HEADER).cloned();
        if status != StatusCode::OK {
            return Err(self.status_error(status, &streaming.rest().await));
        }
        let summary = summary.ok_or_else(|| self.not_a_bus(&"the response does not describe the backup"))?;
        let summary = serde_json::from_slice(summary.as_bytes()).map_err(|error| self.not_a_bus(&error))?;
        let broke_off = |why| ClientError::BrokeOff { server: self.http.server().to_owned(), why };
        while let Some(piece) = streaming.chunk().await.map_err(broke_off)? {
            to.write_all(&piece).map_err(ClientError::Write)?;
        }
        Ok(summary)
    }

    /// Sends a backup follower's request for changes, without retries, and returns the reply.
    #[doc(hidden)]
    pub async fn backup_changes(&self, request: String) -> Result<Vec<u8>, ClientError> {
        let ask = Ask { method: hyper::Method::POST, ..Ask::get(targets::path(&["v1", "backup", "changes"])) };
        let unreachable = |why| ClientError::Unreachable { server: self.http.server().to_owned(), why };
        let deadline = self.http.deadlines.total;
        let reply = match tokio::time::timeout(deadline, self.http.attempt(&ask.with_body(request))).await {
            Ok(replied) => replied.map_err(|failure| unreachable(failure.why))?,
            Err(_) => return Err(unreachable(format!("no complete response within {} s", deadline.as_secs()))),
        };
        if reply.status != StatusCode::OK {
            return Err(self.status_error(reply.status, &reply.body));
        }
        Ok(reply.body.into())
    }

    /// Calls any other route of the bus. The path is given as segments, which are percent-encoded here; a body of
    /// `null` is not sent.
    ///
    /// Only `GET` is retried when its outcome is unknown.
    ///
    /// ```no_run
    /// # async fn run(bus: dacapo_service::Client) -> Result<(), dacapo_service::ClientError> {
    /// use dacapo_service::Method;
    /// use serde_json::Value;
    ///
    /// let path = ["v1", "services", "accounts", "lanes", "acc-3", "retry"];
    /// let audited: Value = bus.call(Method::Post, &path, &Value::Null).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &[&str],
        body: &Value,
    ) -> Result<T, ClientError> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let is_idempotent = method == Method::Get;
        let ask = Ask { method: http::method(method), is_idempotent, ..Ask::get(targets::path(path)) };
        self.fetch_json(&ask.with_body(body)).await
    }

    /// A `POST` like one of [`call`](Self::call) that may take long, such as a search over the log. It has no deadline,
    /// and goes to the bus that answered last.
    pub async fn post_and_wait<T: DeserializeOwned>(&self, path: &[&str], body: &Value) -> Result<T, ClientError> {
        let ask = Ask { method: hyper::Method::POST, is_idempotent: false, ..Ask::get(targets::path(path)) };
        let ask = ask.with_body(body.to_string());
        let streaming = self.http.send(&ask, Duration::MAX).await.map_err(|failure| self.http.error(&ask, failure))?;
        match (streaming.response.status(), streaming.rest().await) {
            (StatusCode::OK, body) => serde_json::from_slice(&body).map_err(|error| self.not_a_bus(&error)),
            (status, body) => Err(self.status_error(status, &body)),
        }
    }

    /// The keys of a service that are parked, in order.
    pub async fn parked(&self, service: &dacapo_core::ServiceName) -> Result<Vec<Key>, ClientError> {
        Ok(self.parked_with_reasons(service).await?.into_iter().map(|(key, _)| key).collect())
    }

    /// The same, each with why it is parked.
    #[doc(hidden)]
    pub async fn parked_with_reasons(
        &self,
        service: &dacapo_core::ServiceName,
    ) -> Result<Vec<(Key, String)>, ClientError> {
        #[derive(serde::Deserialize)]
        struct Lane {
            key: Key,
            parked: String,
        }
        #[derive(serde::Deserialize)]
        struct Lanes {
            lanes: Vec<Lane>,
            next: Option<Key>,
        }
        let mut keys: Vec<(Key, String)> = Vec::new();
        loop {
            let Lanes { lanes, next } =
                self.get_json(targets::parked(service, keys.last().map(|(key, _)| key))).await?;
            keys.extend(lanes.into_iter().map(|lane| (lane.key, lane.parked)));
            if next.is_none() {
                return Ok(keys);
            }
        }
    }

    /// Reads a page, and records where the log ended, so that later reads include at least that much.
    async fn read_page<T: DeserializeOwned>(&self, target: String, end: fn(&T) -> Position) -> Result<T, ClientError> {
        let demanded = self.http.seen();
        let page = self.get_json(target).await?;
        // Only a leader responds with less than was demanded, and only if its log was replaced.
        if end(&page) < demanded {
            self.http.forget_seen();
        }
        self.http.record_seen(end(&page));
        Ok(page)
    }

    async fn get_json<T: DeserializeOwned>(&self, target: String) -> Result<T, ClientError> {
        self.fetch_json(&Ask::get(target)).await
    }

    async fn fetch_json<T: DeserializeOwned>(&self, ask: &Ask) -> Result<T, ClientError> {
        let reply = self.http.call(ask).await?;
        if reply.status != StatusCode::OK {
            return Err(self.status_error(reply.status, &reply.body));
        }
        serde_json::from_slice(&reply.body).map_err(|error| self.not_a_bus(&error))
    }

    fn status_error(&self, status: StatusCode, body: &[u8]) -> ClientError {
        let (detail, help) = problem(body);
        ClientError::Answered { server: self.http.server().to_owned(), status: status.as_u16(), detail, help }
    }

    fn not_a_bus(&self, why: &(impl ToString + ?Sized)) -> ClientError {
        ClientError::NotABus { server: self.http.server().to_owned(), why: why.to_string() }
    }
}

/// The response header that describes the backup in the body.
const BACKUP_HEADER: HeaderName = HeaderName::from_static("dacapo-backup");

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("bus", &self.http.server()).finish_non_exhaustive()
    }
}
