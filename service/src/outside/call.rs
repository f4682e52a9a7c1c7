//! The request to an external service (an *outside*) and its outcome: the data of the two events of a call.

use std::{collections::BTreeMap, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use dacapo_core::{
    Data, EventType, ServiceName,
    bookkeeping::CALL_REQUESTED,
    call::{CallRequest, DEFAULT_DEADLINE_MS, WAIT_MS_MAX},
    uri::encoded,
};
use http::{
    Method,
    header::{HeaderName, HeaderValue},
    uri::PathAndQuery,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{Body, form};

/// The most bytes of an answer's body, and of what a call is [about](Call::about). Both fit into one event, however
/// much has to be escaped.
pub const BODY_BYTES_MAX: usize = 128 << 10;

/// The headers that frame the request, or that are set by a method of their own.
const RESERVED_HEADERS: [&str; 5] = ["host", "content-length", "transfer-encoding", "connection", "idempotency-key"];

/// An HTTP request that is to be made. All of it is in the log, so secrets belong into the [`Address`](super::Address).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[must_use = "nothing is called before `Context::call`"]
pub struct Call {
    pub(super) to: String,
    pub(super) request: CallRequest,
    pub(super) deadline_ms: u64,
    /// Tells a stated deadline from the default of the same length.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) deadline_stated: bool,
    pub(super) timeout_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) expiry_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    retry_on: Vec<u16>,
    #[serde(default)]
    pub(super) about: Data,
}

/// The data of the event that asks for a call.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(expecting = "struct Requested")]
pub(crate) struct RequestedCall {
    pub(super) call: Call,
    pub(super) answer: EventType,
}

impl RequestedCall {
    /// The name of the outside, and what is sent to it.
    pub(crate) fn into_request(self) -> (String, CallRequest) {
        (self.call.to, self.call.request)
    }

    /// Returns the event that a courier would write after this status and body, or after no response.
    pub(crate) fn answered(self, response: Option<(u16, Data)>) -> Result<(EventType, Outcome), String> {
        let Self { call, answer } = self;
        let Some((status, body)) = response else { return Ok((answer, Outcome::unanswered(call.about))) };
        if !call.is_final(status) {
            return Err(format!("a call is repeated after {status}, so no handler sees that; use `when_unanswered`"));
        }
        let in_doubt = status >= 300 && call.may_have_acted(status);
        Ok((
            answer,
            Outcome { in_doubt, ..Outcome::new(Some(status), Body::Text(body.as_str().to_owned()), call.about) },
        ))
    }
}

impl Call {
    /// A request with any method. Add what users have typed by [`segment`](Self::segment) and [`query`](Self::query).
    pub fn new(outside: &str, method: &str, path: impl Into<String>) -> Self {
        Self {
            to: outside.to_owned(),
            request: CallRequest { method: method.to_ascii_uppercase(), path: path.into(), ..CallRequest::default() },
            deadline_ms: DEFAULT_DEADLINE_MS,
            deadline_stated: false,
            timeout_ms: 10_000,
            expiry_ms: None,
            retry_on: Vec::new(),
            about: Data::null(),
        }
    }

    /// A GET.
    pub fn get(outside: &str, path: impl Into<String>) -> Self {
        Self::new(outside, "GET", path)
    }

    /// A POST.
    pub fn post(outside: &str, path: impl Into<String>) -> Self {
        Self::new(outside, "POST", path)
    }

    /// A PUT.
    pub fn put(outside: &str, path: impl Into<String>) -> Self {
        Self::new(outside, "PUT", path)
    }

    /// A PATCH.
    pub fn patch(outside: &str, path: impl Into<String>) -> Self {
        Self::new(outside, "PATCH", path)
    }

    /// A DELETE.
    pub fn delete(outside: &str, path: impl Into<String>) -> Self {
        Self::new(outside, "DELETE", path)
    }

    /// Adds any text to the path, as one segment.
    pub fn segment(mut self, text: &str) -> Self {
        let path = &self.request.path;
        let (path, query) = path.split_at(path.find('?').unwrap_or(path.len()));
        self.request.path = format!("{}/{}{query}", path.strip_suffix('/').unwrap_or(path), encoded(text));
        self
    }

    /// Adds a field to the query.
    pub fn query(mut self, name: &str, value: &str) -> Self {
        let path = &mut self.request.path;
        path.push(if path.contains('?') { '&' } else { '?' });
        path.push_str(&field_text((name, value)));
        self
    }

    /// Sets a header.
    pub fn header(mut self, name: &str, value: impl Into<String>) -> Self {
        self.request.headers.insert(name.to_ascii_lowercase(), value.into());
        self
    }

    /// Sends this text.
    pub fn body(mut self, content_type: &str, body: impl Into<String>) -> Self {
        self.request.body = body.into();
        self.header("content-type", content_type)
    }

    /// Sends this as JSON.
    pub fn json<T: Serialize + ?Sized>(self, body: &T) -> Self {
        self.body("application/json", Data::of(body).as_str())
    }

    /// Sends these fields as a form.
    pub fn form<'a>(self, fields: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        self.body("application/x-www-form-urlencoded", fields.into_iter().map(field_text).collect::<Vec<_>>().join("&"))
    }

    /// Sends a struct or a map as a form whose fields nest in brackets: `metadata[order]=7`, `items[0][price]=p`.
    /// A list of plain values at the top repeats its name, and `None` is left out.
    ///
    /// # Panics
    /// If `fields` is no object in JSON.
    #[track_caller]
    pub fn nested_form<T: Serialize + ?Sized>(self, fields: &T) -> Self {
        let Ok(object) = Data::of(fields).to() else { panic!("a form needs named fields; give a struct or a map") };
        let fields = form::flatten(&object);
        self.form(fields.iter().map(|(name, text)| (name.as_str(), text.as_str())))
    }

    /// The `Idempotency-Key`. By default it derives from the step's cause, and the call's outside, key, method and path.
    /// Give the same to calls that ask for the same effect, and different ones to calls that differ only in their bodies.
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        self.request.idempotency_key = key.into();
        self
    }

    /// For how long the call is repeated; the default is 10 minutes. Time in which no attempt can be made does not count,
    /// such as a stop of the service or a backlog. The default begins anew after an attempt that cannot have acted, for up to
    /// 30 days. To bound the call's age, give it an [`expiry`](Self::expiry).
    pub fn deadline(self, deadline: Duration) -> Self {
        let deadline_ms = u64::try_from(deadline.as_millis()).unwrap_or(u64::MAX);
        Self { deadline_ms, deadline_stated: deadline_ms == DEFAULT_DEADLINE_MS, ..self }
    }

    /// No attempt begins later than this after the commit, not even the first. The outcome then has no status, and its
    /// `error` begins with "expired". By default a call does not expire.
    pub fn expiry(self, expiry: Duration) -> Self {
        Self { expiry_ms: Some(u64::try_from(expiry.as_millis()).unwrap_or(u64::MAX)), ..self }
    }

    /// How long one attempt waits for its answer; the default is 10 seconds.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX), ..self }
    }

    /// Repeats the call after this status, too. It is repeated after 408, 425, 429 and from 500 on anyway, and
    /// for a while after 409, or after a 422 to a repeat.
    pub fn retry_on(mut self, status: u16) -> Self {
        self.retry_on.push(status);
        self
    }

    /// Data that is not sent, and comes back in [`Outcome::about`].
    pub fn about<T: Serialize + ?Sized>(self, about: &T) -> Self {
        Self { about: Data::of(about), ..self }
    }

    /// Whether this status ends the call. 408 (Request Timeout), 425 (Too Early), 429 (Too Many Requests) and 5xx do not.
    pub(super) fn is_final(&self, status: u16) -> bool {
        !matches!(status, 408 | 425 | 429 | 500..) && !self.retry_on.contains(&status)
    }

    /// Whether an attempt with this status may have taken effect. 302 and 303 often lead to the result of a POST.
    /// 424 says that a system behind the outside has failed, as 502 does.
    pub(super) fn may_have_acted(&self, status: u16) -> bool {
        match status {
            // It was turned away unprocessed: unauthorised, forbidden, too early, or one of too many.
            401 | 403 | 425 | 429 => false,
            ..300 | 302 | 303 | 424 => true,
            _ => !self.is_final(status),
        }
    }

    /// Returns the type and data of the event by which a service with these outsides requests the call.
    pub(crate) fn into_event(
        self,
        service: &ServiceName,
        outsides: &[ServiceName],
        answer: EventType,
    ) -> Result<(EventType, Data), String> {
        let to = &self.to;
        let Some(outside) = outsides.iter().find(|outside| outside.as_str() == to) else {
            return Err(format!(
                "{service} calls {to:?}, which is none of its outsides; name it in `outsides`, or by bus:outside in Lua"
            ));
        };
        if answer.is_reserved() {
            return Err(format!("the type {answer} is reserved for the bus; choose another one for the answer"));
        }
        // A courier does not check this, so that calls which are in the log are still sent.
        if self.request.headers.keys().any(|name| name.eq_ignore_ascii_case("authorization")) {
            return Err(format!(
                "the call to {to} has the header Authorization, which would enter the log; give it with the address, by \
                 `--outside-headers` or `Address::headers_for`"
            ));
        }
        self.check().map_err(|why| format!("the call to {to} cannot be made: {why}"))?;
        Ok((request_type(service, outside), Data::of(&RequestedCall { call: self, answer })))
    }

    /// Whether it can be sent as it is, and stays below the address of its outside.
    pub(super) fn check(&self) -> Result<(), String> {
        let CallRequest { method, path, headers, idempotency_key, .. } = &self.request;
        if method.parse::<Method>().is_err() || method == "CONNECT" {
            return Err(format!("{method:?} is not a method; use one such as POST"));
        }
        let is_plain = path.bytes().all(|byte| byte.is_ascii_graphic() && !matches!(byte, b'#' | b'\\'));
        let mut segments = path.split('?').take(1).flat_map(|path| path.split('/'));
        let has_dots = segments.any(|it| matches!(it.to_ascii_lowercase().replace("%2e", ".").as_str(), "." | ".."));
        if !path.starts_with('/') || !is_plain || has_dots || path.parse::<PathAndQuery>().is_err() {
            return Err(format!(
                "{path:?} is not a path; begin with a slash, and add other text as segments or a query"
            ));
        }
        headers.iter().try_for_each(|(name, value)| parse_header(name, value).map(drop))?;
        if HeaderValue::from_bytes(idempotency_key.as_bytes()).is_err() {
            return Err("its idempotency key has a control character; remove it".to_owned());
        }
        if self.timeout_ms == 0 || self.timeout_ms.max(self.deadline_ms) > WAIT_MS_MAX {
            return Err("its timeout or deadline is out of range; choose between 1 ms and 30 days".to_owned());
        }
        if self.expiry_ms.is_some_and(|expiry_ms| !(1..=WAIT_MS_MAX).contains(&expiry_ms)) {
            return Err("its expiry is out of range; choose between 1 ms and 30 days".to_owned());
        }
        match self.about.as_str().len() {
            0..=BODY_BYTES_MAX => Ok(()),
            bytes => Err(format!("it keeps {bytes} bytes for its answer, the limit is {BODY_BYTES_MAX}; keep less")),
        }
    }
}

/// The result of a call: the data of the event that carries its response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Outcome {
    /// The status of the final answer. None if there was none before the deadline or the expiry, or the call was given
    /// up: it may have taken effect all the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// The body of that answer: its text, or in Base64 if it is none. It is empty if it broke off, was late or is too large.
    pub body: String,
    /// Whether the body is in Base64; see [`bytes`](Self::bytes).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub base64: bool,
    /// Why there is no status, or no body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// What [`Call::about`] was given.
    #[serde(default, skip_serializing_if = "is_null")]
    pub about: Data,
    /// An attempt may have taken effect, although the status is no 2xx. Decide by [`effect`](Self::effect).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_doubt: bool,
    /// The headers of that answer which the service [has named](crate::Service::response_headers), in lower case.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
}

/// What a call has done at its outside. In a `match`, treat `_` as [`Unknown`](Self::Unknown).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Effect {
    /// The status is a 2xx. That need not mean paid or sent: a provider may decline in the body.
    Done,
    /// The outside has refused it, and no earlier attempt is in doubt: nothing has happened.
    Refused,
    /// It may have taken effect, or may still do so.
    Unknown,
}

impl Effect {
    pub(crate) fn of(status: Option<u16>, in_doubt: bool) -> Self {
        match status {
            Some(200..300) => Self::Done,
            Some(_) if !in_doubt => Self::Refused,
            _ => Self::Unknown,
        }
    }

    /// `done`, `refused` or `unknown`, as in the other languages.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Refused => "refused",
            Self::Unknown => "unknown",
        }
    }
}

impl Outcome {
    pub(super) fn new(status: Option<u16>, body: Body, about: Data) -> Self {
        let (body, base64, error) = match body {
            Body::Text(text) if text.len() > BODY_BYTES_MAX => (
                String::new(),
                false,
                Some(format!("the body has {} bytes, the limit is {BODY_BYTES_MAX}", text.len())),
            ),
            Body::Text(text) => (text, false, None),
            Body::Bytes(bytes, why) => (STANDARD.encode(bytes), true, why),
            Body::Missing(why) | Body::BrokenOff(why) => (String::new(), false, Some(why)),
        };
        Self { status, body, base64, error, about, in_doubt: false, headers: BTreeMap::new() }
    }

    pub(crate) fn unanswered(about: Data) -> Self {
        Self::new(None, Body::Missing("no final answer before the deadline".to_owned()), about)
    }

    /// Whether the call is done or refused, or whether that is unknown.
    pub fn effect(&self) -> Effect {
        Effect::of(self.status, self.in_doubt)
    }

    /// The bytes of the body: those that came if it is no text, else the text in UTF-8.
    pub fn bytes(&self) -> Vec<u8> {
        if self.base64 { STANDARD.decode(&self.body).unwrap_or_default() } else { self.body.clone().into_bytes() }
    }

    /// Whether the status is a 2xx. If not, the call may still have had an [`effect`](Self::effect).
    pub fn succeeded(&self) -> bool {
        matches!(self.status, Some(200..300))
    }

    /// The body as a `T`.
    pub fn json<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        serde_json::from_str(&self.body)
    }
}

pub(super) fn request_type(service: &ServiceName, outside: &ServiceName) -> EventType {
    EventType::of(format!("{CALL_REQUESTED}{service}.{outside}"))
}

/// Parses a header that may be set. The error never shows its value, which may be a secret.
pub(super) fn parse_header(name: &str, value: &str) -> Result<(HeaderName, HeaderValue), String> {
    let name: HeaderName = name.parse().map_err(|_| "a header has an invalid name; use letters, digits and dashes")?;
    if RESERVED_HEADERS.contains(&name.as_str()) {
        return Err(format!("the header {name} is set when the call is made; leave it out"));
    }
    let value = HeaderValue::from_bytes(value.as_bytes())
        .map_err(|_| format!("the header {name} has a control character; remove it"))?;
    Ok((name, value))
}

fn field_text((name, value): (&str, &str)) -> String {
    format!("{}={}", encoded(name), encoded(value))
}

fn is_null(data: &Data) -> bool {
    data.as_str() == "null"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_users_type_stays_text() {
        let call = Call::get("mail", "/to").query("a&b", "c=d #").segment("../é?x").form([("k", "1&2")]);
        assert_eq!(call.request.path, "/to/..%2F%C3%A9%3Fx?a%26b=c%3Dd%20%23");
        assert_eq!((call.request.body.as_str(), call.check()), ("k=1%262", Ok(())));
    }

    #[test]
    fn a_header_and_an_idempotency_key_may_have_any_letters() {
        assert_eq!(Call::post("mail", "/").header("X-Name", "Zoë").idempotency_key("für-Zoë").check(), Ok(()));
        assert_eq!(parse_header("X-Name", "Zoë").unwrap().1.as_bytes(), "Zoë".as_bytes());
    }

    #[test]
    fn a_call_that_cannot_be_made_fails_its_handler() {
        let to = |path: &str| Call::post("mail", path);
        for (call, words) in [
            (Call::post("male", "/"), "none of its outsides"),
            (Call::new("mail", "PO ST", "/"), "not a method"),
            (to("http://elsewhere/"), "not a path"),
            (to("/a b"), "not a path"),
            (to("/a/%2E%2e/b"), "not a path"),
            (to("/a").segment(".."), "not a path"),
            (to("/").header("X-Name", "a\r\nX-Other: b"), "control character"),
            (to("/").header("Host", "elsewhere"), "leave it out"),
            (to("/").idempotency_key("a\n"), "control character"),
            (to("/").deadline(Duration::MAX), "out of range"),
            (to("/").expiry(Duration::ZERO), "out of range"),
            (to("/").about(&"x".repeat(BODY_BYTES_MAX)), "keep less"),
        ] {
            let requested =
                call.into_event(&ServiceName::of("shop"), &[ServiceName::of("mail")], EventType::of("Sent"));
            let error = requested.expect_err(words);
            assert!(error.contains(words), "{error}");
        }
    }
}
