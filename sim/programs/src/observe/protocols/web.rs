//! Turns HTTP/1 requests and responses into typed messages, and finds their idempotency keys.

use dacapo_picture::detail::Effect;
use serde_json::Value;

use super::{
    conversation::{Reader, as_text, size},
    http::{self, Parser},
    message::{Body, Message, Outcome},
    secrets::is_secret,
};

/// Of a longer compressed body, only the size is reported.
const BODY_BYTES_MAX: usize = 16 << 10;

/// Headers for idempotency keys whose names do not contain "idempoten".
const KEY_HEADERS: [&str; 2] = ["paypal-request-id", "repeatability-request-id"];

pub(super) struct Web(Parser);

impl Default for Web {
    fn default() -> Self {
        Self(Parser::new(BODY_BYTES_MAX))
    }
}

impl Reader for Web {
    fn read(&mut self, way: usize, bytes: &[u8], out: &mut Vec<Message>) -> Option<usize> {
        out.extend(self.0.feed(way, bytes).into_iter().map(message));
        (!self.0.is_foreign()).then_some(bytes.len())
    }

    fn end(&mut self, way: usize, out: &mut Vec<Message>) {
        self.read(way, &[], out);
    }
}

fn message(mut http: http::Message) -> Message {
    http.decompress(BODY_BYTES_MAX);
    let secret_headers = http.headers.iter().filter(|(name, _)| is_secret(name));
    let secrets = secret_headers.map(|(_, value)| value.clone().into()).collect();
    // A request has the status 0. A response of 400 or more counts as having changed nothing.
    if let status @ 1.. = http.status {
        let outcomes = vec![Outcome::of(status >= 400)];
        return Message { secrets, outcomes, ..Message::reply(Body::Http(http), status >= 500) };
    }
    let effect = if is_read(&http.method) { Effect::Read } else { Effect::Write };
    Message { secrets, ..Message::request(Body::Http(http), effect) }
}

pub(crate) fn is_read(method: &str) -> bool {
    matches!(method, "GET" | "HEAD" | "OPTIONS")
}

/// Returns the fields of a form, the text of any other body, or the size of a binary one.
pub(crate) fn body_text(http::Message { body, body_bytes, .. }: &http::Message) -> String {
    super::multipart::describe(body).unwrap_or_else(|| as_text(body).map_or_else(|| size(*body_bytes), str::to_owned))
}

/// Whether a request is not safe to repeat, and has no idempotency key.
pub(crate) fn lacks_key(request: &http::Message) -> bool {
    matches!(request.method.as_str(), "POST" | "PATCH") && idempotency_key(request, &body_text(request)).is_none()
}

/// Returns the idempotency key from a header, or from a field of the body or the query string.
pub(crate) fn idempotency_key(request: &http::Message, body: &str) -> Option<String> {
    let is_key = |name: &str| name.to_ascii_lowercase().contains("idempoten") || KEY_HEADERS.contains(&name);
    if let Some((_, key)) = request.headers.iter().find(|(name, _)| is_key(name)) {
        return Some(key.clone());
    }
    if let Ok(Value::Object(fields)) = serde_json::from_str(body)
        && let Some((_, Value::String(key))) = fields.into_iter().find(|(name, _)| is_key(name))
    {
        return Some(key);
    }
    let mut fields = request.target.split(['?', '&']).chain(body.split('&')).filter_map(|field| field.split_once('='));
    fields.find(|(name, _)| is_key(name) && !name.contains([' ', '"'])).map(|(_, key)| key.to_owned())
}
