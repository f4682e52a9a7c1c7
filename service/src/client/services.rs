//! A client for the HTTP routes of services.

use std::{fmt, sync::Arc, time::Duration};

use dacapo_core::Position;
use hyper::{Method, Uri, header::HeaderName};
use serde::Serialize;

use super::{
    ClientError,
    http::{Ask, Deadlines, Http},
};
use crate::{driver::POSITION_HEADER, reach::ConnectOptions, service::Response};

/// The timeout of one attempt. A service either responds within milliseconds, or has just crashed.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// The deadline of one call with all its retries: enough to restart a service, and short enough for a person who waits.
const DEADLINE: Duration = Duration::from_secs(8);

/// A request to a service.
///
/// ```
/// use dacapo_service::client::Call;
/// use serde_json::json;
///
/// let deposit = Call::post("/accounts/acc-3/deposit", &json!({"pence": 500})).idempotency_key("d-9").caller("ann");
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    method: Method,
    target: String,
    body: String,
    headers: Vec<(&'static str, String)>,
}

impl Call {
    /// A `GET`. The path may have a query; both must be percent-encoded.
    pub fn get(target: impl Into<String>) -> Self {
        Self { method: Method::GET, target: target.into(), body: String::new(), headers: Vec::new() }
    }

    /// A `POST` with a JSON body.
    ///
    /// # Panics
    /// When the body cannot be JSON (a map with keys that are no strings).
    #[track_caller]
    pub fn post<T: Serialize + ?Sized>(target: impl Into<String>, body: &T) -> Self {
        let body = dacapo_core::Data::of(body).as_str().to_owned();
        Self { method: Method::POST, body, ..Self::get(target) }
    }

    /// A `PUT` with a JSON body.
    #[track_caller]
    pub fn put<T: Serialize + ?Sized>(target: impl Into<String>, body: &T) -> Self {
        Self { method: Method::PUT, ..Self::post(target, body) }
    }

    /// A `PATCH` with a JSON body.
    #[track_caller]
    pub fn patch<T: Serialize + ?Sized>(target: impl Into<String>, body: &T) -> Self {
        Self { method: Method::PATCH, ..Self::post(target, body) }
    }

    /// A `DELETE`.
    pub fn delete(target: impl Into<String>) -> Self {
        Self { method: Method::DELETE, ..Self::get(target) }
    }

    /// Makes the request idempotent: repeated with the same key, it takes effect once. Without it, only a `GET` is
    /// retried.
    #[must_use]
    pub fn idempotency_key(self, key: impl Into<String>) -> Self {
        self.with_header(IDEMPOTENCY_KEY, key.into())
    }

    /// The name of the caller. Each caller has idempotency keys of its own.
    #[must_use]
    pub fn caller(self, caller: impl Into<String>) -> Self {
        self.with_header("caller", caller.into())
    }

    /// The answer must include everything up to this position of the log, for instance that of an earlier answer.
    #[must_use]
    pub fn at_least(self, position: Position) -> Self {
        self.with_header("dacapo-position", position.to_string())
    }

    fn with_header(mut self, name: &'static str, value: String) -> Self {
        self.headers.push((name, value));
        self
    }
}

const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// A client of a service's HTTP routes. Clones share their connections.
#[derive(Clone)]
pub struct ServiceClient {
    http: Arc<Http>,
}

impl ServiceClient {
    /// For the service at this address, such as `http://127.0.0.1:8080`. It may be started later.
    pub fn new(url: &str) -> Result<Self, ClientError> {
        let deadlines = Deadlines { attempt: ATTEMPT_TIMEOUT, total: DEADLINE };
        let http = Http::new(ConnectOptions::new(url).connector()?, deadlines).retry_first_connect();
        Ok(Self { http: Arc::new(http) })
    }

    /// Sends a request, and returns the answer with any status. A `GET`, and a request with an idempotency key, is
    /// retried for up to 8 seconds while the service is down or cannot reach the bus.
    pub async fn send(&self, call: &Call) -> Result<Response, ClientError> {
        let unsendable = |why| ClientError::Unsendable { server: self.http.server().to_owned(), why };
        // Check the path here, or the request would be retried, and reported as a service that does not respond.
        if let Err(error) = call.target.parse::<Uri>() {
            return Err(unsendable(format!("{:?} is not a valid path: {error}", call.target)));
        }
        let is_idempotent = call.method == Method::GET || call.headers.iter().any(|(name, _)| *name == IDEMPOTENCY_KEY);
        let mut ask = Ask { method: call.method.clone(), is_idempotent, ..Ask::get(call.target.clone()) }
            .with_body(call.body.clone());
        for (name, value) in &call.headers {
            ask = ask.with_header(HeaderName::from_static(name), value).map_err(unsendable)?;
        }
        let reply = self.http.call(&ask).await?;
        let position = reply.headers.get(POSITION_HEADER).and_then(|text| text.to_str().ok()?.parse().ok());
        let body = String::from_utf8_lossy(&reply.body).into_owned();
        Ok(Response { status: reply.status.as_u16(), body, position: position.map(Position) })
    }
}

impl fmt::Debug for ServiceClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServiceClient").field("service", &self.http.server()).finish_non_exhaustive()
    }
}
