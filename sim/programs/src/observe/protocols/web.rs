//! Requests and answers of HTTP/1 in words.

use dacapo_picture::detail::Effect;
use serde_json::Value;

use super::{
    command::Outcome,
    conversation::{Reader, Said, as_text, size},
    http::{Message, Parser},
    secrets::{MASK, is_secret},
};

/// A compressed body that is longer is told by its size.
const BODY_BYTES_MAX: usize = 16 << 10;

/// The headers for idempotency keys that do not have that word in their names.
const KEY_HEADERS: [&str; 2] = ["paypal-request-id", "repeatability-request-id"];

pub(super) struct Web(Parser);

impl Default for Web {
    fn default() -> Self {
        Self(Parser::new(BODY_BYTES_MAX))
    }
}

impl Reader for Web {
    fn read(&mut self, way: usize, bytes: &[u8], said: &mut Vec<Said>) -> Option<usize> {
        said.extend(self.0.feed(way, bytes).into_iter().map(words));
        (!self.0.is_foreign()).then_some(bytes.len())
    }

    fn end(&mut self, way: usize, said: &mut Vec<Said>) {
        self.read(way, &[], said);
    }
}

fn words(mut message: Message) -> Said {
    message.decompress(BODY_BYTES_MAX);
    let Message { method, target, status, headers, body, body_bytes } = &message;
    let body = super::multipart::describe(body)
        .unwrap_or_else(|| as_text(body).map_or_else(|| size(*body_bytes), str::to_owned));
    let secrets = headers.iter().filter(|(name, _)| is_secret(name)).map(|(_, value)| value.clone().into()).collect();
    if *status > 0 {
        let location = message.header("location").map(|to| format!(" to {to}")).unwrap_or_default();
        let outcomes = vec![Outcome::of(*status >= 400)];
        return Said { secrets, outcomes, ..Said::reply(format!("{status}{location} {body}"), *status >= 500) };
    }
    let effect = if matches!(method.as_str(), "GET" | "HEAD" | "OPTIONS") { Effect::Read } else { Effect::Write };
    let access = message.header("authorization").map(|_| format!(" (Authorization: {MASK})")).unwrap_or_default();
    let object = target.split('?').next().unwrap_or_default().to_owned();
    let lacks_key = matches!(method.as_str(), "POST" | "PATCH") && idempotency_key(&message, &body).is_none();
    Said { object, secrets, lacks_key, ..Said::request(format!("{method} {target} {body}{access}"), effect) }
}

/// The key in a header, or in a field of the body or the query.
pub(crate) fn idempotency_key(request: &Message, body: &str) -> Option<String> {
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
