//! The `Address` of a real external service, and the transport that makes a call's attempts over HTTP.

use std::{
    collections::VecDeque,
    fmt,
    future::ready,
    io,
    panic::AssertUnwindSafe,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, SystemTime},
};

use dacapo_core::{Event, Now, call::CallRequest};
use futures_util::{FutureExt as _, future::BoxFuture};
use hyper::{
    HeaderMap, Uri,
    body::Body as _,
    header::{CONTENT_LENGTH, DATE, HeaderName, HeaderValue, RETRY_AFTER, USER_AGENT},
};
use tokio::{sync::Notify, time::timeout};

use super::{
    Attempt, BODY_BYTES_MAX, Body, Transport, TransportEvent, body,
    call::parse_header,
    header_file::{HeaderFile, Headers},
};
use crate::{
    client::http::{Ask, Deadlines, Http, Streaming},
    reach::ConnectOptions,
};

type HeaderFunction = Box<dyn Fn(&Event) -> BoxFuture<'static, Result<Headers, String>> + Send + Sync>;

/// The wrapper keeps [`Address`] unwind safe.
type HeaderSource = Arc<AssertUnwindSafe<HeaderFunction>>;

/// Where an external service is, and what every request to it carries. None of this enters the log of the bus.
#[derive(Clone)]
#[must_use]
pub struct Address {
    reach: ConnectOptions,
    headers: Headers,
    sources: Vec<HeaderSource>,
    pub(crate) holds_forbidden: bool,
    pub(crate) rate: Option<f64>,
    pub(crate) at_once: Option<u32>,
}

impl Address {
    /// Takes the URL before the paths of calls, such as `https://pay.example/v1`. `https` needs the feature `tls`.
    pub fn new(url: &str) -> Self {
        Self {
            reach: ConnectOptions::new(url.trim()),
            headers: Vec::new(),
            sources: Vec::new(),
            holds_forbidden: false,
            rate: None,
            at_once: None,
        }
    }

    /// A header for every request, such as `Authorization`. A call cannot replace it.
    pub fn header(mut self, name: &str, value: impl Into<String>) -> Self {
        self.headers.push((name.to_owned(), value.into()));
        self
    }

    /// Headers that change, such as an access token. The function runs before each attempt, within its timeout, so let it
    /// cache what is costly. If it fails, nothing is sent, and the call is retried.
    pub fn headers_from<F, E>(self, function: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<Vec<(String, String)>, E>> + Send + 'static,
        E: fmt::Display + 'static,
    {
        self.headers_for(move |_| function())
    }

    /// The same for headers that depend on the call, such as the token of one customer. The function gets the call's event,
    /// and so its key.
    pub fn headers_for<F, E>(mut self, function: impl Fn(&Event) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<Vec<(String, String)>, E>> + Send + 'static,
        E: fmt::Display + 'static,
    {
        let function: HeaderFunction =
            Box::new(move |call| function(call).map(|headers| headers.map_err(|error| error.to_string())).boxed());
        self.sources.push(Arc::new(AssertUnwindSafe(function)));
        self
    }

    /// Headers from a file with lines such as `Authorization: Bearer …`. It is read now, and again before each attempt.
    /// While it is missing, empty or invalid, its last headers hold.
    pub fn headers_file(self, path: impl Into<PathBuf>) -> io::Result<Self> {
        let file = Mutex::new(HeaderFile::open(path.into())?);
        Ok(self
            .headers_from(move || ready(io::Result::Ok(file.lock().unwrap_or_else(PoisonError::into_inner).current()))))
    }

    /// Retries calls after 401 and 403 until the credentials work, whatever their deadlines. An expiry still ends them.
    /// By default, [only a 401](crate::Service::holds_unauthorized) holds a call.
    pub fn hold_unauthorized(self) -> Self {
        Self { holds_forbidden: true, ..self }
    }

    /// The most attempts that this instance begins in a second, evenly spaced. By default there is no limit.
    pub fn rate(self, per_second: f64) -> Self {
        Self { rate: Some(per_second), ..self }
    }

    /// The most attempts that this instance has in flight, from 1 to 1,024. The default is its credit.
    pub fn at_once(self, attempts: u32) -> Self {
        Self { at_once: Some(attempts), ..self }
    }

    /// Trusts only certificates in this PEM file, and those that they have signed.
    #[cfg(feature = "tls")]
    pub fn tls_ca(mut self, path: impl Into<PathBuf>) -> Self {
        self.reach.roots = crate::driver::TlsRoots::File(path.into());
        self
    }
}

/// Prints no fields, since paths and headers may hold secrets.
impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Address").finish_non_exhaustive()
    }
}

/// The HTTP transport. Each attempt is a task, which wakes the courier's driver when it has ended.
#[derive(Clone)]
pub(crate) struct OverHttp(Arc<Shared>);

struct Shared {
    http: Http,
    base_path: String,
    headers: HeaderMap,
    sources: Vec<HeaderSource>,
    /// What the attempts have reported, until the courier polls it.
    reports: Mutex<VecDeque<TransportEvent>>,
    wake: Arc<Notify>,
}

impl OverHttp {
    pub(crate) fn new(
        Address { mut reach, headers, sources: header_sources, .. }: Address,
        wake: Arc<Notify>,
    ) -> Result<Self, String> {
        let invalid = "its address is not valid; write one like https://pay.example/v1, without a query or a password";
        let url: Uri = reach.url.parse().map_err(|_| invalid)?;
        reach.url = match (url.scheme_str(), url.authority(), url.query()) {
            (Some(scheme @ ("http" | "https")), Some(authority), None) if !authority.as_str().contains('@') => {
                format!("{scheme}://{authority}")
            }
            _ => return Err(invalid.to_owned()),
        };
        let connector = reach.connector().map_err(|error| error.to_string())?;
        // The client needs no deadlines, since each attempt has its own timeout.
        let unlimited = Deadlines { attempt: Duration::MAX, total: Duration::MAX };
        Ok(Self(Arc::new(Shared {
            http: Http::of_outside(connector, unlimited),
            base_path: url.path().to_owned(),
            headers: header_map(&headers)?,
            sources: header_sources,
            reports: Mutex::default(),
            wake,
        })))
    }
}

impl Shared {
    fn report(&self, heard: TransportEvent) {
        self.reports.lock().unwrap_or_else(PoisonError::into_inner).push_back(heard);
        self.wake.notify_one();
    }

    /// Returns the address's fixed headers, together with the current ones from its header sources.
    async fn current_headers(&self, call: &Event) -> Result<HeaderMap, String> {
        let mut headers = self.headers.clone();
        for source in &self.sources {
            let given = (source.0)(call).await?;
            headers.extend(header_map(&given)?);
        }
        Ok(headers)
    }

    /// Makes one attempt. Reports the status as soon as it arrives, and returns how the attempt has ended.
    async fn run_attempt(
        &self,
        now: Now,
        Attempt { id, event, request, timeout, header_names, .. }: Attempt,
    ) -> TransportEvent {
        // Times out a little before the courier does, so that a hanging header function or response head is reported as such.
        let timeout = timeout.saturating_sub(timeout / 50);
        let headers = tokio::time::timeout(timeout, self.current_headers(&event)).await;
        let headers = headers.unwrap_or_else(|_| Err("it took longer than the call's timeout".to_owned()));
        // The outer error is that of the header function. The inner one means that the request is invalid.
        let ask = match headers.map(|headers| self.to_http(request, headers, header_names.key_header())) {
            Ok(Ok(ask)) => ask,
            Ok(Err(why)) => return TransportEvent::Unsent(id, why),
            Err(why) => {
                // The error may contain a secret, so it stays out of the log of the bus.
                tracing::error!("the function for the headers of a call failed: {why}");
                return TransportEvent::NoHeaders(id);
            }
        };
        let answer = match self.http.send(&ask, timeout).await {
            Ok(answer) => answer,
            Err(failure) => {
                // Only the cause is used: the advice after the semicolon is about buses.
                let why: String = failure.why.split("; ").take(1).collect();
                let Some(status) = failure.status else {
                    return if failure.may_have_arrived {
                        TransportEvent::Ended(id, Err(why))
                    } else {
                        TransportEvent::Unsent(id, why)
                    };
                };
                // A status has arrived, though the rest of the head is broken. So there is no `Retry-After`.
                self.report(TransportEvent::Status(id, status, Duration::ZERO));
                return TransportEvent::Body(
                    id,
                    Body::Missing(format!("the head of the answer cannot be read: {why}")),
                );
            }
        };
        let headers = answer.response.headers();
        let stored_headers = header_names.kept(headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes())));
        if !stored_headers.is_empty() {
            self.report(TransportEvent::Headers(id, stored_headers));
        }
        self.report(TransportEvent::Status(id, answer.response.status().as_u16(), retry_after(headers, now)));
        TransportEvent::Body(id, self.read_body(answer).await)
    }

    async fn read_body(&self, mut answer: Streaming) -> Body {
        let announced = answer.response.body().size_hint().lower();
        if announced > BODY_BYTES_MAX as u64 {
            return Body::Missing(format!("the body has {announced} bytes, the limit is {BODY_BYTES_MAX}"));
        }
        let mut bytes = Vec::new();
        loop {
            match answer.chunk().await {
                Ok(Some(piece)) if bytes.len() + piece.len() > BODY_BYTES_MAX => return body::too_large(),
                Ok(Some(piece)) => bytes.extend(piece),
                Ok(None) => break,
                Err(why) => return Body::BrokenOff(format!("the body broke off: {why}")),
            }
        }
        let body = body::decode(answer.response.headers(), bytes);
        self.http.release(answer);
        body
    }

    fn to_http(&self, request: CallRequest, address_headers: HeaderMap, key_header: &str) -> Result<Ask, String> {
        let call_headers = request.headers.iter().map(|(name, value)| parse_header(name, value));
        let mut headers: HeaderMap = call_headers.collect::<Result<_, _>>()?;
        headers.extend(address_headers);
        let agent = HeaderValue::try_from(format!("dacapo/{}", dacapo_core::RELEASE));
        headers.entry(USER_AGENT).or_insert(agent.expect("a version is ASCII"));
        let key_header: HeaderName = key_header.parse().map_err(|_| "invalid header for the idempotency key")?;
        let key = HeaderValue::from_bytes(request.idempotency_key.as_bytes());
        headers.insert(key_header, key.map_err(|_| "invalid idempotency key")?);
        // Some servers demand the length of an empty body, too.
        if matches!(request.method.as_str(), "POST" | "PUT" | "PATCH") {
            headers.insert(CONTENT_LENGTH, request.body.len().into());
        }
        // The path `/` is the address itself, such as that of a webhook.
        let target = match request.path.strip_prefix('/') {
            Some(rest) if rest.is_empty() || rest.starts_with('?') => format!("{}{rest}", self.base_path),
            _ => format!("{}{}", self.base_path.trim_end_matches('/'), request.path),
        };
        let method = request.method.parse().map_err(|_| "invalid method")?;
        Ok(Ask { method, target, headers, body: request.body.into(), is_idempotent: true })
    }
}

fn header_map(headers: &[(String, String)]) -> Result<HeaderMap, String> {
    headers.iter().map(|(name, value)| parse_header(name, value)).collect()
}

/// Parses `Retry-After`, which holds seconds or a date. A date is compared with the response's `Date`, if there is one.
fn retry_after(headers: &HeaderMap, now: Now) -> Duration {
    let text = |name| headers.get(name).and_then(|value: &HeaderValue| value.to_str().ok());
    let date = |name| httpdate::parse_http_date(text(name)?).ok();
    let now = date(DATE).unwrap_or(SystemTime::UNIX_EPOCH + Duration::from_micros(now.wall.0));
    let seconds = text(RETRY_AFTER).and_then(|seconds| seconds.parse().ok()).map(Duration::from_secs);
    seconds.or_else(|| date(RETRY_AFTER)?.duration_since(now).ok()).unwrap_or_default()
}

impl Transport for OverHttp {
    fn send(&mut self, now: Now, attempt: Attempt) {
        let shared = Arc::clone(&self.0);
        tokio::spawn(async move {
            // A timeout is not reported, since the courier notices it by itself.
            if let Ok(ended) = timeout(attempt.timeout, shared.run_attempt(now, attempt)).await {
                shared.report(ended);
            }
        });
    }

    fn poll(&mut self, _: Now) -> Option<TransportEvent> {
        self.0.reports.lock().unwrap_or_else(PoisonError::into_inner).pop_front()
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::WallTime;

    use super::*;

    #[test]
    fn a_pause_is_asked_for_in_seconds_or_by_a_date() {
        let now = Now { wall: WallTime(1_000_000), monotonic: dacapo_core::Timestamp(0) };
        let at = |second: u32| format!("Thu, 01 Jan 1970 00:00:{second:02} GMT");
        let pause = |headers: &[(_, &str)]| {
            let headers = headers.iter().cloned().map(|(name, value): (_, &str)| (name, value.parse().unwrap()));
            retry_after(&headers.collect(), now).as_secs()
        };
        assert_eq!(pause(&[(RETRY_AFTER, "7")]), 7);
        assert_eq!(pause(&[(RETRY_AFTER, &at(31))]), 30);
        assert_eq!(pause(&[(RETRY_AFTER, &at(31)), (DATE, &at(21))]), 10);
        assert_eq!(pause(&[(RETRY_AFTER, &at(0))]) + pause(&[(RETRY_AFTER, "soon")]), 0);
    }
}
