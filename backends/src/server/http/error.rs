//! Errors as problem details (RFC 9457), with the status that a client can act on and a sentence on what to do.

use axum::{
    http::{HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use dacapo_core::{access::Denied, store::StoreError, wire};
use serde::Serialize;

use super::cloudevents::CloudEventError;
use crate::server::{admission::status_of, rate::TooMany, read_filter::Unreadable, shared::NoAnswer};

/// The media type of problem details.
pub(super) const PROBLEM: &str = "application/problem+json";

/// The body of an error response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Problem {
    /// The kind of problem, as a name that clients can branch on.
    #[serde(rename = "type")]
    kind: String,
    /// The kind in words.
    title: &'static str,
    /// The HTTP status.
    status: u16,
    /// What failed and why.
    detail: String,
    /// What to do.
    help: String,
}

impl Problem {
    /// A problem with an explicit kind.
    pub(super) fn new(kind: &str, title: &'static str, status: StatusCode, detail: &str, help: &str) -> Self {
        Self {
            kind: format!("urn:dacapo:problem:{kind}"),
            title,
            status: status.as_u16(),
            detail: detail.to_owned(),
            help: help.to_owned(),
        }
    }
}

/// An error response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::server) struct HttpError {
    status: StatusCode,
    /// The kind of problem. If `None`, it is derived from the status.
    kind: Option<&'static str>,
    detail: String,
    help: String,
    /// The extra headers that the status requires.
    headers: Vec<(HeaderName, &'static str)>,
}

impl HttpError {
    pub(super) fn new(status: StatusCode, detail: impl Into<String>, help: impl Into<String>) -> Self {
        let headers = match status {
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS => vec![(header::RETRY_AFTER, "1")],
            StatusCode::UNAUTHORIZED => vec![(header::WWW_AUTHENTICATE, "Bearer realm=\"dacapo\"")],
            StatusCode::UPGRADE_REQUIRED => vec![
                (header::UPGRADE, "websocket"),
                (header::CONNECTION, "upgrade"),
                (header::SEC_WEBSOCKET_VERSION, "13"),
            ],
            _ => Vec::new(),
        };
        Self { status, kind: None, detail: detail.into(), help: help.into(), headers }
    }

    /// Adds a header, which replaces any earlier one of that name.
    pub(super) fn with(mut self, name: HeaderName, value: &'static str) -> Self {
        self.headers.push((name, value));
        self
    }

    /// Sets an explicit kind, for clients to branch on.
    pub(super) fn with_kind(self, kind: &'static str) -> Self {
        Self { kind: Some(kind), ..self }
    }

    pub(super) fn bad(detail: impl Into<String>, help: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, detail, help)
    }

    pub(super) fn not_found(detail: impl Into<String>, help: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, detail, help)
    }

    pub(super) fn unavailable(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, detail, "try again in a second; /readyz says when")
    }

    pub(in crate::server) fn too_many_connections(connections_max: usize) -> Self {
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("{connections_max} connections are open, which is the limit"),
            "close some, or try again later",
        )
    }

    /// Whether the same request may be answered in a moment.
    pub(super) fn may_retry(&self) -> bool {
        self.headers.iter().any(|(name, _)| *name == header::RETRY_AFTER)
    }

    /// The body of the response.
    pub(super) fn problem(&self) -> Problem {
        let title = self.status.canonical_reason().unwrap_or("Error");
        let of_status = title.to_ascii_lowercase().replace(' ', "-");
        Problem::new(self.kind.unwrap_or(&of_status), title, self.status, &self.detail, &self.help)
    }

    /// What failed, for tests and for the follower.
    pub(super) fn message(&self) -> &str {
        &self.detail
    }
}

impl From<StoreError> for HttpError {
    fn from(error: StoreError) -> Self {
        Self::unavailable(error.to_string())
    }
}

impl From<CloudEventError> for HttpError {
    fn from(error: CloudEventError) -> Self {
        let help = "see the mapping of CloudEvents in the protocol";
        match &error {
            CloudEventError::NoCloudEvent(_) => Self::bad(error.to_string(), help),
            CloudEventError::Attribute(_) => Self::new(StatusCode::UNPROCESSABLE_ENTITY, error.to_string(), help),
            CloudEventError::Data(_) => Self::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, error.to_string(), help),
        }
    }
}

impl From<Denied> for HttpError {
    fn from(denied: Denied) -> Self {
        let error = Self::from(denied.to_frame(None));
        // The error codes are those of RFC 6750.
        match denied {
            Denied::NoToken => error,
            Denied::UnknownToken | Denied::Expired { .. } => {
                error.with(header::WWW_AUTHENTICATE, "Bearer realm=\"dacapo\", error=\"invalid_token\"")
            }
            Denied::NotAllowed { .. } => {
                error.with(header::WWW_AUTHENTICATE, "Bearer realm=\"dacapo\", error=\"insufficient_scope\"")
            }
        }
    }
}

impl From<Unreadable> for HttpError {
    fn from(why: Unreadable) -> Self {
        match why {
            Unreadable::Denied(denied) => denied.into(),
            Unreadable::Retired(error) => Self::new(StatusCode::GONE, error.message, error.help).with_kind("retired"),
        }
    }
}

impl From<TooMany> for HttpError {
    fn from(error: TooMany) -> Self {
        Self::new(StatusCode::TOO_MANY_REQUESTS, error.to_string(), "close some, or use a token for each program")
    }
}

impl From<NoAnswer> for HttpError {
    fn from(reason: NoAnswer) -> Self {
        let help = "send it again with the same ids: what is in the log already is answered as a duplicate";
        match reason {
            NoAnswer::Closed => Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "the bus stopped before it answered; what became of the request is unknown",
                help,
            ),
            NoAnswer::TimedOut => Self::new(
                StatusCode::GATEWAY_TIMEOUT,
                "the bus did not answer in time; what became of the request is unknown",
                help,
            ),
        }
    }
}

impl From<wire::Error> for HttpError {
    fn from(error: wire::Error) -> Self {
        let status = StatusCode::from_u16(status_of(error.code)).expect("is a status of HTTP");
        Self::new(status, error.message, error.help)
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        let mut response = super::json(self.status, &self.problem());
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(PROBLEM));
        for (name, value) in &self.headers {
            headers.insert(name.clone(), HeaderValue::from_static(value));
        }
        // Lets the outer middleware inspect the error.
        response.extensions_mut().insert(self);
        response
    }
}
