//! An HTTP response, as the player of a script receives it and as it is compared between runs.

use std::collections::BTreeSet;

use dacapo_core::digest::digest_of;
use dacapo_harness::plans::plan::FieldPath;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{tree::Node, words};
use crate::observe::protocols::http::Message;

/// A response, in the form in which it is compared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Answer {
    /// 0 if no response came.
    pub(crate) status: u16,
    pub(crate) headers: Vec<(String, String)>,
    /// For a binary body, its length and digest.
    pub(crate) body: String,
}

impl Answer {
    /// The body used when no response came in time, although the host did not refuse the request.
    pub(crate) const TOO_LATE: &str = "no answer in time";

    pub(crate) fn of(message: &Message) -> Self {
        let is_text = message.header("content-type").is_some_and(|kind| kind.starts_with("text/"));
        Self { status: message.status, headers: message.headers.clone(), body: text_of(&message.body, is_text) }
    }

    pub(crate) fn json(&self) -> Option<Value> {
        serde_json::from_str(&self.body).ok()
    }

    /// Returns the path and query of its `Location` header.
    pub(crate) fn location(&self) -> Option<&str> {
        self.headers
            .iter()
            .find(|(name, _)| name == "location")
            .map(|(_, url)| split_url(url).map_or(&**url, |it| it.1))
    }

    /// Whether its status confirms the request.
    pub(crate) const fn is_success(&self) -> bool {
        matches!(self.status, 200..400)
    }

    /// Whether it confirms its request, judging by status and body. GraphQL and JSON-RPC report errors in the body of a 200.
    pub(crate) fn is_good(&self) -> bool {
        let shows_error = |body: Value| {
            let has_errors = body["errors"].as_array().is_some_and(|errors| !errors.is_empty());
            let is_failed_call = body.get("jsonrpc").is_some() && (!body["error"].is_null() || body["result"] == false);
            has_errors || is_failed_call || body["success"] == false || body["ok"] == false
        };
        self.is_success() && !self.json().is_some_and(shows_error)
    }

    /// Whether the request had the same result as in the recording. Replays send no conditional reads, so a recorded 304 matches.
    pub(crate) fn repeats(&self, recorded: &Self) -> bool {
        recorded.status == 304 || (self.status, self.is_good()) == (recorded.status, recorded.is_good())
    }

    pub(crate) fn has_shape_of(&self, other: &Self) -> bool {
        shape(self) == shape(other)
    }

    pub(crate) fn is_page(&self) -> bool {
        self.status == 200 && self.headers.iter().any(|(name, kind)| name == "content-type" && kind.contains("html"))
    }

    /// Whether it confirms its request, and has found something.
    pub(crate) fn has_content(&self) -> bool {
        let body = self.json().map(|body| body.get("result").or(body.get("data")).unwrap_or(&body).to_string());
        self.is_good() && !matches!(body.as_deref(), Some("null" | "[]"))
    }

    /// Whether a status only says that the same request must be sent elsewhere.
    pub(crate) const fn is_detour(status: u16) -> bool {
        matches!(status, 307 | 308)
    }

    /// Whether no response came, or a server error.
    pub(crate) const fn has_failed(&self) -> bool {
        matches!(self.status, 0 | 500..)
    }

    /// Whether it is what an unhandled error leaves: a 500, or no response at all.
    pub(crate) const fn is_unhandled(&self) -> bool {
        matches!(self.status, 0 | 500)
    }

    /// Returns what distinguishes a success from a refusal that also has a good status, such as a form that is shown again.
    pub(crate) fn outline(&self) -> (u16, Vec<String>) {
        let fields = self.json().and_then(|body| Some(body.as_object()?.keys().cloned().collect()));
        let words =
            || self.location().into_iter().flat_map(|it| it.split(['/', '?', '&', '='])).map(str::to_owned).collect();
        let mut names: Vec<String> = fields.unwrap_or_else(words);
        names.retain(|name| !name.contains(char::is_numeric));
        (self.status, names)
    }
}

/// Returns the bytes as text. If they are not UTF-8 and `is_text` is false, returns their length and digest instead.
pub(crate) fn text_of(bytes: &[u8], is_text: bool) -> String {
    if is_text || str::from_utf8(bytes).is_ok() {
        String::from_utf8_lossy(bytes).into_owned()
    } else {
        format!("({} bytes, digest {:016x})", bytes.len(), digest_of(0, bytes))
    }
}

/// Splits a URL into its host with port, and the rest.
pub(crate) fn split_url(url: &str) -> Option<(&str, &str)> {
    let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"))?;
    let (host, path) = rest.find('/').map_or((rest, "/"), |at| rest.split_at(at));
    Some((host.rsplit('@').next()?, path.split('#').next()?))
}

/// The status and the structure of a response, without its values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Shape {
    status: u16,
    /// The paths at which it has a value, each with that value if it is a boolean.
    paths: BTreeSet<(FieldPath, Option<bool>)>,
    /// The plain words of a redirect's target.
    target: Vec<String>,
}

pub(crate) fn shape(answer: &Answer) -> Shape {
    let mut shape = Shape { status: answer.status, paths: BTreeSet::new(), target: Vec::new() };
    match answer.status {
        200..300 => {
            let mut tree = answer.json().map_or_else(|| Node::of_text(&answer.body), |body| Node::of_json(&body));
            for (path, leaves) in tree.leaves() {
                shape.paths.extend(leaves.iter().map(|leaf| (path.clone(), leaf.text.parse().ok())));
            }
        }
        300..400 => {
            let parts = answer.location().unwrap_or_default().split(['/', '?', '&', '=']);
            shape.target = parts.filter(|part| words::form_of(part).is_none()).map(str::to_owned).collect();
        }
        _ => {}
    }
    shape
}
