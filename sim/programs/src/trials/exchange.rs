//! A request with its answer.

use dacapo_core::{ServiceName, digest::digest_of};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{compare::shape, context::Context};
use crate::protocols::http::Message;

/// The most requests of a recording, the largest body, and the most bytes of all bodies.
pub(super) const REQUESTS_MAX: usize = 5_000;
pub(super) const BODY_BYTES_MAX: usize = 8 << 20;
pub(super) const BYTES_MAX: usize = 256 << 20;

/// One of a recording. Bodies are not compressed.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Exchange {
    pub(super) service: ServiceName,
    pub(super) port: u16,
    pub(super) request: Message,
    pub(super) answer: Message,
    /// Since the recording began.
    pub(super) sent_us: u64,
    pub(super) answered_us: u64,
    pub(super) context: Context,
}

/// An answer as it is compared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Answer {
    /// 0 if none came.
    pub(crate) status: u16,
    pub(crate) headers: Vec<(String, String)>,
    /// Of bytes that are no text, their number and digest.
    pub(crate) body: String,
}

impl Answer {
    /// The body of one that has not come, although the host has not refused the request.
    pub(crate) const TOO_LATE: &str = "no answer in time";

    pub(crate) fn of(message: &Message) -> Self {
        let is_text = message.header("content-type").is_some_and(|kind| kind.starts_with("text/"));
        Self { status: message.status, headers: message.headers.clone(), body: text_of(&message.body, is_text) }
    }

    pub(super) fn json(&self) -> Option<Value> {
        serde_json::from_str(&self.body).ok()
    }

    /// The path and query to which it leads.
    pub(super) fn location(&self) -> Option<&str> {
        self.headers
            .iter()
            .find(|(name, _)| name == "location")
            .map(|(_, url)| split_url(url).map_or(&**url, |it| it.1))
    }

    /// Whether its status is one with which a request is confirmed.
    pub(crate) const fn is_success(&self) -> bool {
        matches!(self.status, 200..400)
    }

    /// Whether it confirms its request, as far as its words say. GraphQL and JSON-RPC tell their errors in the body of a 200.
    pub(crate) fn is_good(&self) -> bool {
        let tells_error = |body: Value| {
            body["errors"].as_array().is_some_and(|errors| !errors.is_empty())
                || body.get("jsonrpc").is_some() && (!body["error"].is_null() || body["result"] == false)
                || body["success"] == false
                || body["ok"] == false
        };
        self.is_success() && !self.json().is_some_and(tells_error)
    }

    /// Whether its request has fared as it did when it got the recorded response. Replays send no conditional reads.
    pub(super) fn repeats(&self, recorded: &Self) -> bool {
        recorded.status == 304 || (self.status, self.is_good()) == (recorded.status, recorded.is_good())
    }

    pub(crate) fn has_shape_of(&self, other: &Self) -> bool {
        shape(self) == shape(other)
    }

    pub(crate) fn is_page(&self) -> bool {
        self.status == 200 && self.headers.iter().any(|(name, kind)| name == "content-type" && kind.contains("html"))
    }

    /// Whether it is good, and has found something.
    pub(super) fn has_content(&self) -> bool {
        let body = self.json().map(|body| body.get("result").or(body.get("data")).unwrap_or(&body).to_string());
        self.is_good() && !matches!(body.as_deref(), Some("null" | "[]"))
    }

    /// Whether it only says that the same request is to be sent elsewhere.
    pub(super) const fn is_detour(status: u16) -> bool {
        matches!(status, 307 | 308)
    }

    /// Whether none came, or an error of the server.
    pub(crate) const fn has_failed(&self) -> bool {
        matches!(self.status, 0 | 500..)
    }

    /// Whether it is what an unhandled error leaves: a 500, or no response at all.
    pub(crate) const fn is_unhandled(&self) -> bool {
        matches!(self.status, 0 | 500)
    }

    /// What tells a success from a refusal that has a good status too, as with a form that is shown again.
    pub(super) fn outline(&self) -> (u16, Vec<String>) {
        let fields = self.json().and_then(|body| Some(body.as_object()?.keys().cloned().collect()));
        let words =
            || self.location().into_iter().flat_map(|it| it.split(['/', '?', '&', '='])).map(str::to_owned).collect();
        let mut names: Vec<String> = fields.unwrap_or_else(words);
        names.retain(|name| !name.contains(char::is_numeric));
        (self.status, names)
    }
}

/// The bytes as text; unless they are said to be one, their number and digest where they are no UTF-8.
pub(crate) fn text_of(bytes: &[u8], is_text: bool) -> String {
    if is_text || str::from_utf8(bytes).is_ok() {
        String::from_utf8_lossy(bytes).into_owned()
    } else {
        format!("({} bytes, digest {:016x})", bytes.len(), digest_of(0, bytes))
    }
}

/// The host of a URL with its port, and the rest.
pub(super) fn split_url(url: &str) -> Option<(&str, &str)> {
    let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"))?;
    let (host, path) = rest.find('/').map_or((rest, "/"), |at| rest.split_at(at));
    Some((host.rsplit('@').next()?, path.split('#').next()?))
}

/// Refuses a recording that has grown to so many requests and bytes with this message.
pub(super) fn check_size(requests: usize, bytes: usize, message: &Message) -> Result<(), String> {
    let limit = if requests > REQUESTS_MAX {
        format!("more than {REQUESTS_MAX} requests")
    } else if message.body_bytes > BODY_BYTES_MAX as u64 {
        format!("a body of more than {} MiB", BODY_BYTES_MAX >> 20)
    } else if bytes > BYTES_MAX {
        format!("more than {} MiB of bodies", BYTES_MAX >> 20)
    } else {
        return Ok(());
    };
    Err(format!("the test has {limit}, which is the limit; name a part of it, such as one file of the suite"))
}
