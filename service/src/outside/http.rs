//! Real outsides: where they are, and attempts over HTTP.

use std::{
    collections::VecDeque,
    fmt,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use dacapo_core::{Now, call::CallRequest};
use hyper::{
    HeaderMap, Uri,
    header::{CONTENT_LENGTH, HeaderValue, RETRY_AFTER, USER_AGENT},
};
use tokio::{sync::Notify, time::timeout};

use super::{Attempt, Heard, Reply, Transport, call::header};
use crate::{
    client::http::{Ask, Deadlines, Http},
    reach::Reach,
};

/// Where an outside is, and what every request to it carries. Nothing of it enters the log of the bus.
#[derive(Clone)]
#[must_use]
pub struct Address {
    reach: Reach,
    headers: Vec<(String, String)>,
}

impl Address {
    /// What stands before the paths of calls, such as `https://pay.example/v1`. `https` needs the feature `tls`.
    pub fn new(url: &str) -> Self {
        Self { reach: Reach::new(url.trim()), headers: Vec::new() }
    }

    /// A header for every request, such as `Authorization`. A call cannot replace it.
    pub fn header(mut self, name: &str, value: impl Into<String>) -> Self {
        self.headers.push((name.to_owned(), value.into()));
        self
    }

    /// Trusts only certificates in this PEM file, and those that they have signed.
    #[cfg(feature = "tls")]
    pub fn tls_ca(mut self, path: impl Into<std::path::PathBuf>) -> Self {
        self.reach.roots = crate::driver::TlsRoots::File(path.into());
        self
    }
}

/// Paths and headers may hold secrets.
impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Address").finish_non_exhaustive()
    }
}

/// Each attempt is a task, which wakes the courier's driver when it has ended.
#[derive(Clone)]
pub(crate) struct OverHttp(Arc<Shared>);

struct Shared {
    http: Http,
    /// The path of the address.
    base: String,
    headers: HeaderMap,
    heard: Mutex<VecDeque<Heard>>,
    wake: Arc<Notify>,
}

impl OverHttp {
    pub(crate) fn new(Address { mut reach, headers }: Address, wake: Arc<Notify>) -> Result<Self, String> {
        let invalid = "its address is not valid; write one like https://pay.example/v1, without a query or a password";
        let url: Uri = reach.url.parse().map_err(|_| invalid)?;
        reach.url = match (url.scheme_str(), url.authority(), url.query()) {
            (Some(scheme @ ("http" | "https")), Some(at), None) if !at.as_str().contains('@') => {
                format!("{scheme}://{at}")
            }
            _ => return Err(invalid.to_owned()),
        };
        let connector = reach.connector().map_err(|error| error.to_string())?;
        // Each attempt has its own.
        let unlimited = Deadlines { attempt: Duration::MAX, altogether: Duration::MAX };
        Ok(Self(Arc::new(Shared {
            http: Http::new(connector, unlimited),
            base: url.path().to_owned(),
            headers: headers.iter().map(|(name, value)| header(name, value)).collect::<Result<_, _>>()?,
            heard: Mutex::default(),
            wake,
        })))
    }
}

impl Shared {
    async fn ask(&self, request: CallRequest) -> Result<Reply, String> {
        let own = request.headers.iter().map(|(name, value)| header(name, value));
        let mut headers: HeaderMap = own.collect::<Result<_, _>>()?;
        headers.extend(self.headers.clone());
        headers.entry(USER_AGENT).or_insert(HeaderValue::from_static(concat!("dacapo/", env!("CARGO_PKG_VERSION"))));
        headers.insert("idempotency-key", request.idempotency_key.parse().map_err(|_| "invalid idempotency key")?);
        // Some servers demand the length of an empty body, too.
        if matches!(request.method.as_str(), "POST" | "PUT" | "PATCH") {
            headers.insert(CONTENT_LENGTH, request.body.len().into());
        }
        // The path `/` is the address itself, such as that of a webhook.
        let target = match request.path.strip_prefix('/') {
            Some(rest) if rest.is_empty() || rest.starts_with('?') => format!("{}{rest}", self.base),
            _ => format!("{}{}", self.base.trim_end_matches('/'), request.path),
        };
        let method = request.method.parse().map_err(|_| "invalid method")?;
        let ask = Ask { method, target, headers, body: request.body.into(), is_idempotent: true };
        // The advice behind the cause is about buses.
        let reply = self.http.reply(&ask).await.map_err(|it| it.why.split("; ").take(1).collect::<String>())?;
        let seconds = reply.headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
        Ok(Reply {
            status: reply.status.as_u16(),
            body: String::from_utf8_lossy(&reply.body).into_owned(),
            retry_after: seconds.map_or(Duration::ZERO, Duration::from_secs),
        })
    }
}

impl Transport for OverHttp {
    fn send(&mut self, _: Now, attempt: Attempt) {
        let shared = Arc::clone(&self.0);
        tokio::spawn(async move {
            // The courier notices by itself that the time is over.
            let Ok(result) = timeout(attempt.timeout, shared.ask(attempt.request)).await else { return };
            shared.heard.lock().unwrap_or_else(PoisonError::into_inner).push_back(Heard::Ended(attempt.id, result));
            shared.wake.notify_one();
        });
    }

    fn poll(&mut self, _: Now) -> Option<Heard> {
        self.0.heard.lock().unwrap_or_else(PoisonError::into_inner).pop_front()
    }
}
