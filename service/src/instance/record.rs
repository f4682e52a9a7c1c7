//! What is put on record of a request, beside its answer: what it asked, without secrets, and what its route read.

use dacapo_core::{
    Data, json,
    limits::{DATA_BYTES_MAX, DATA_DEPTH_MAX},
    recorded::Recorded,
    trace::What,
};
use serde_json::Value;

use super::{AnyInstance, context::HandlerRun, former_numbers, ids};
use crate::service::{Request, Response};

/// A larger body is left out: the log keeps it for ever, also of a request that was refused.
const BODY_BYTES_MAX: usize = 16 << 10;

/// A field is secret if its name contains one of these, whatever its case and punctuation.
const SECRET_PARTS: [&str; 13] = [
    "password",
    "passwd",
    "passphrase",
    "passcode",
    "secret",
    "token",
    "cookie",
    "authorization",
    "credential",
    "apikey",
    "accesskey",
    "privatekey",
    "sessionid",
];

/// A field is secret if a whole word of its name is one of these: `card_pin`, but not `shipping`.
const SECRET_WORDS: [&str; 11] = ["pass", "pw", "pwd", "pin", "otp", "totp", "cvv", "cvc", "jwt", "auth", "bearer"];

/// What stands in the place of a secret.
const STAND_IN: &str = "(secret)";

impl AnyInstance {
    /// The digest of what a request asks, without its secrets: who reads the log could try them against it.
    pub(super) fn digest_without_secrets(&self, request: &Request) -> String {
        self.digest_with(request, former_numbers::parse)
    }

    /// Whether a kept digest is of this request. A program that has enabled `float_roundtrip` by itself has always read numbers exactly.
    pub(super) fn is_digest_of(&self, request: &Request, digest: &str) -> bool {
        digest == self.digest_without_secrets(request) || digest == self.digest_with(request, |_| None)
    }

    /// A body with secrets is read again by `reread`. If that returns none, its numbers are exact.
    fn digest_with(&self, request: &Request, reread: fn(&str) -> Option<Value>) -> String {
        let (mut secrets, mut request) =
            (Secrets { declared: self.service.secrets(), found: Vec::new() }, request.clone());
        secrets.remove_from_parameters(&mut request.parameters);
        secrets.found.clear();
        match serde_json::from_str(&request.body) {
            Ok(mut body) => {
                secrets.remove_from(&mut body);
                if !secrets.found.is_empty() {
                    let mut body = reread(&request.body).unwrap_or(body);
                    secrets.remove_from(&mut body);
                    request.body = body.to_string();
                }
            }
            // Its secrets cannot be told from the rest.
            Err(_)
                if request
                    .body
                    .split(|it: char| !it.is_alphanumeric() && !"_-".contains(it))
                    .any(|it| secrets.takes(it)) =>
            {
                STAND_IN.clone_into(&mut request.body);
            }
            Err(_) => {}
        }
        ids::content(&request)
    }

    /// Tells the trace what a record would tell the log.
    pub(super) fn trace_unrecorded(&mut self, id: u64) {
        let request = self.request_of(id).filter(|_| self.records_times && self.config.record);
        if let Some(request) = request
            && let Some(idempotency_key) = &request.idempotency_key
        {
            let (idempotency_key, route) = (idempotency_key.clone(), request.routed().template().to_owned());
            self.record(What::RouteRan { idempotency_key, route, time: self.now.wall });
        }
    }

    /// None if the answer leaves no room for it in an event.
    pub(super) fn on_record(
        &self,
        request: &Request,
        ran: &HandlerRun,
        response: &Response,
        replaced: bool,
    ) -> Option<Recorded> {
        let mut secrets = Secrets { declared: self.service.secrets(), found: Vec::new() };
        let mut record = Recorded::default();
        record.method = request.routed().method_name().into();
        record.route = request.routed().template().into();
        record.parameters.clone_from(&request.parameters);
        secrets.remove_from_parameters(&mut record.parameters);
        match body_of(&request.body) {
            Some(body) => record.body = body,
            None => secrets.found.push(Recorded::BODY.to_owned()),
        }
        secrets.remove_from(&mut record.body);
        record.left_out = secrets.found;
        record.caller.clone_from(&request.caller);
        record.key = request.idempotency_key.clone().unwrap_or_default();
        record.read = ran.listed.clone().into_iter().chain(ran.reads.clone()).collect();
        record.viewed = (ran.viewed && !self.view_types.is_empty()).then_some(self.view.position);
        record.emitted = ran.emitted.len() as u64;
        record.replaced = replaced;
        // A tick has the time of its interval, and must write the same after a restore.
        record.time = (self.records_times && !record.is_timer()).then_some(self.now.wall);
        // The margin is for the other fields of the event.
        (Data::of(&(&record, &response.body)).as_str().len() + 1_024 <= DATA_BYTES_MAX).then_some(record)
    }
}

/// None if it cannot be kept as it is. In what is not JSON, secrets could not be found.
fn body_of(text: &str) -> Option<Value> {
    if text.trim().is_empty() {
        return Some(Value::Null);
    }
    let body: Value = (text.len() <= BODY_BYTES_MAX).then(|| serde_json::from_str(text).ok())??;
    let kept = Data::of(&body);
    // It will stand two levels down.
    (json::same(kept.as_str(), text) && !kept.is_deeper_than(DATA_DEPTH_MAX - 2)).then_some(body)
}

struct Secrets {
    declared: Vec<String>,
    found: Vec<String>,
}

impl Secrets {
    /// Whether a field is secret; then it is noted.
    fn takes(&mut self, name: &str) -> bool {
        let words = words_of(name);
        let joined = words.replace(' ', "");
        let is_secret = self.declared.iter().any(|declared| declared.eq_ignore_ascii_case(name))
            || SECRET_PARTS.iter().any(|part| joined.contains(part))
            || words.split(' ').any(|word| SECRET_WORDS.contains(&word));
        if is_secret && !self.found.iter().any(|found| found == name) {
            self.found.push(name.to_owned());
        }
        is_secret
    }

    fn remove_from_parameters(&mut self, parameters: &mut std::collections::BTreeMap<String, String>) {
        for (_, value) in parameters.iter_mut().filter(|(name, _)| self.takes(name)) {
            *value = STAND_IN.into();
        }
    }

    fn remove_from(&mut self, value: &mut Value) {
        match value {
            Value::Object(fields) => {
                for (name, value) in fields {
                    if self.takes(name) {
                        *value = STAND_IN.into();
                    } else {
                        self.remove_from(value);
                    }
                }
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.remove_from(item)),
            _ => {}
        }
    }
}

/// `cardPin` and `CARD_PIN` are `card pin`.
fn words_of(name: &str) -> String {
    let (mut words, mut after_lower) = (String::new(), false);
    for letter in name.chars() {
        if after_lower && letter.is_uppercase() {
            words.push(' ');
        }
        words.push(if letter.is_alphabetic() { letter.to_ascii_lowercase() } else { ' ' });
        after_lower = letter.is_lowercase();
    }
    words
}
