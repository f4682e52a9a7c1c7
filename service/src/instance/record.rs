//! What the log records of a request, beside its response: its content without secrets, and what its route has read.

use dacapo_core::{
    Data, json,
    limits::{DATA_BYTES_MAX, DATA_DEPTH_MAX},
    recorded::Recorded,
    secrets::{PLACEHOLDER, is_secret_name, possible_names},
    trace::What,
};
use serde_json::Value;

use super::{
    AnyInstance,
    context::HandlerRun,
    former_numbers,
    ids::{self, RequestIdentity},
};
use crate::service::{Request, Response};

/// A larger body is left out, since the log would keep it even for a request that was refused.
const BODY_BYTES_MAX: usize = 16 << 10;

/// The room that is kept for the other fields of the event that holds a record.
const EVENT_MARGIN_BYTES: usize = 1_024;

impl AnyInstance {
    /// Returns the digest of a request without its secrets, since a reader of the log could otherwise test guesses against it.
    pub(super) fn digest_without_secrets(&self, request: &Request) -> String {
        self.digest_with(request, former_numbers::parse)
    }

    /// Returns a digest that covers the secrets too, if there are any, and if the bus lets it expire. `without_secrets` is the
    /// request's other digest. The bus finds secrets in a response by itself, but for those that the service has named.
    pub(super) fn secret_hash(
        &self,
        request: &Request,
        identity: &RequestIdentity,
        without_secrets: &str,
        response: &Response,
    ) -> Option<String> {
        let has_secret = without_secrets != identity.hash || !self.secret_fields(response).is_empty();
        let expires = self.connection.session().is_some_and(|session| session.welcome.annexes);
        (has_secret && expires).then(|| identity.secret_hash(request))
    }

    /// The names in a response that the service has declared secret.
    fn secret_fields(&self, response: &Response) -> Vec<String> {
        let mut declared = self.service.secrets();
        declared.retain(|name| possible_names(&response.body).any(|word| name.eq_ignore_ascii_case(word)));
        declared
    }

    /// Whether a stored digest is that of `request`. Exact numbers are tried too: a program that enables `float_roundtrip`
    /// itself has always parsed them exactly.
    pub(super) fn is_digest_of(&self, request: &Request, digest: &str) -> bool {
        digest == self.digest_without_secrets(request) || digest == self.digest_with(request, |_| None)
    }

    /// Returns the digest of a request whose secrets are replaced. A JSON body with secrets is written anew, from what `reread`
    /// makes of it: that decides how its numbers are rounded. If `reread` returns `None`, they are taken exactly.
    fn digest_with(&self, request: &Request, reread: fn(&str) -> Option<Value>) -> String {
        let mut secrets = Secrets { declared: self.service.secrets(), found: Vec::new() };
        let mut request = request.clone();
        secrets.remove_from_parameters(&mut request.parameters);
        // From here on, `found` tells whether the body has secrets.
        secrets.found.clear();
        if let Ok(mut body) = serde_json::from_str(&request.body) {
            secrets.remove_from(&mut body);
            if !secrets.found.is_empty() {
                let mut body = reread(&request.body).unwrap_or(body);
                secrets.remove_from(&mut body);
                request.body = body.to_string();
            }
        } else {
            // In a body that is not JSON, secrets cannot be separated from the rest, so all of it is replaced.
            if possible_names(&request.body).any(|word| secrets.detect(word)) {
                PLACEHOLDER.clone_into(&mut request.body);
            }
        }
        ids::content(&request)
    }

    /// For a request that leaves no record in the log, adds its route and time to the trace.
    pub(super) fn trace_unrecorded(&mut self, id: u64) {
        let request = self.request_of(id).filter(|_| self.records_times && self.config.record);
        if let Some(request) = request
            && let Some(idempotency_key) = &request.idempotency_key
        {
            let (idempotency_key, route) = (idempotency_key.clone(), request.route.to_owned());
            self.record(What::RouteRan { idempotency_key, route, time: self.now.wall });
        }
    }

    /// Builds the record of a request. Returns `None` if the response leaves no room for it in an event.
    /// `replaced` means that the bus refused the route's events as inconsistent, and `ran` has emitted others instead.
    pub(super) fn build_record(
        &self,
        request: &Request,
        ran: &HandlerRun,
        response: &Response,
        replaced: bool,
    ) -> Option<Recorded> {
        let mut secrets = Secrets { declared: self.service.secrets(), found: Vec::new() };
        let mut record = Recorded::default();
        record.method = request.method.as_str().into();
        record.route = request.route.into();
        record.parameters.clone_from(&request.parameters);
        secrets.remove_from_parameters(&mut record.parameters);
        match parse_body(&request.body) {
            Some(body) => record.body = body,
            None => secrets.found.push(Recorded::BODY.to_owned()),
        }
        secrets.remove_from(&mut record.body);
        record.left_out = secrets.found;
        record.secret_fields = self.secret_fields(response);
        record.caller.clone_from(&request.caller);
        record.key = request.idempotency_key.clone().unwrap_or_default();
        // The last version seen of each key whose events (`listed`) or state (`reads`) the route has read.
        record.read = ran.listed.clone().into_iter().chain(ran.reads.clone()).collect();
        record.viewed = (ran.viewed && !self.view_types.is_empty()).then_some(self.view.position);
        record.emitted = ran.emitted.len() as u64;
        record.replaced = replaced;
        // A tick has the time of its interval, and must write the same after a restore.
        record.time = (self.records_times && !record.is_timer()).then_some(self.now.wall);
        let bytes = Data::of(&(&record, &response.body)).as_str().len();
        (bytes + EVENT_MARGIN_BYTES <= DATA_BYTES_MAX).then_some(record)
    }
}

/// Parses a body. Returns `None` if it cannot be stored unchanged, or is not JSON, in which secrets could not be found.
fn parse_body(text: &str) -> Option<Value> {
    if text.trim().is_empty() {
        return Some(Value::Null);
    }
    if text.len() > BODY_BYTES_MAX {
        return None;
    }
    let body: Value = serde_json::from_str(text).ok()?;
    let encoded = Data::of(&body);
    // In the event, the body is nested two levels deep.
    (json::same(encoded.as_str(), text) && !encoded.is_deeper_than(DATA_DEPTH_MAX - 2)).then_some(body)
}

struct Secrets {
    /// The names of the fields that the service has declared secret.
    declared: Vec<String>,
    /// The names of the fields that were left out so far.
    found: Vec<String>,
}

impl Secrets {
    /// Returns whether a field is secret, and if so adds it to `found`.
    fn detect(&mut self, name: &str) -> bool {
        let is_secret =
            self.declared.iter().any(|declared| declared.eq_ignore_ascii_case(name)) || is_secret_name(name);
        if is_secret && !self.found.iter().any(|found| found == name) {
            self.found.push(name.to_owned());
        }
        is_secret
    }

    fn remove_from_parameters(&mut self, parameters: &mut std::collections::BTreeMap<String, String>) {
        for (_, value) in parameters.iter_mut().filter(|(name, _)| self.detect(name)) {
            *value = PLACEHOLDER.into();
        }
    }

    fn remove_from(&mut self, value: &mut Value) {
        match value {
            Value::Object(fields) => {
                for (name, value) in fields {
                    if self.detect(name) {
                        *value = PLACEHOLDER.into();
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
