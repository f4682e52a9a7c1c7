//! The idempotency keys that services set themselves. They are judged from the first restore of a run on.
//!
//! * **One key, two requests.** An external service gets a known key with another method, path or body. It would refuse the
//!   request, or repeat the response to the first. Headers and the formatting of JSON are ignored.
//! * **One intent, two keys.** A step runs again, and requests under a new key what has succeeded under another. An *intent*
//!   is the step's lineage and the request, without any copies of its key.
//!
//! So a handler may ask again under one key, or under a new one after a response: that is another step. A step may also ask for
//! the same thing under several keys. Reads are not judged, and `PUT` and `DELETE` may change their keys, since HTTP lets them be repeated.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Event, Key, ServiceName,
    bookkeeping::CALL_REQUESTED,
    call::{CallRequest, Called, Served},
    digest::digest_of,
    trace::Record,
};
use serde_json::Value;

use super::{Lineage, OutsideView, PLACE, PROMISE};
use crate::property::{Moment, Verdict};

/// A message quotes at most this many characters of a body.
const BODY_CHARS_MAX: usize = 200;

/// The digest of a step's lineage and a request.
type Intent = u64;

#[derive(Debug, Clone, Default)]
pub(super) struct OwnKeys {
    is_restored: bool,
    /// The intent for which a call was first sent, or is about to be.
    intents: BTreeMap<OutsideView, Intent>,
    /// The idempotency keys that each intent has asked for since the last restore.
    requested_keys: BTreeSet<(Intent, String)>,
    /// The first request that each external service has received under each idempotency key.
    first_uses: BTreeMap<(ServiceName, String), KeyUse>,
    /// The call with which an intent has first succeeded.
    successes: BTreeMap<Intent, KeyUse>,
    /// The calls that external services have received.
    seen: BTreeSet<OutsideView>,
    pub(super) checks: u64,
}

/// A request that an external service has received.
#[derive(Debug, Clone)]
struct KeyUse {
    key: Key,
    request: CallRequest,
    when: Moment,
}

impl OwnKeys {
    pub(super) fn record_restore(&mut self) {
        self.is_restored = true;
        self.requested_keys.clear();
    }

    /// Records a committed event. `kind` is a digest of its source, type and key, and of the lineage of its cause.
    pub(super) fn record_event(&mut self, event: &Event, kind: Lineage) {
        let Some(request) = request_with_own_key(event) else { return };
        let without_key = |text: &str| text.replace(&request.idempotency_key, "");
        let intent = digest_of(kind, &(&request.method, without_key(&request.path), without_key(&request.body)));
        let view = OutsideView::of(&event.key, &request);
        // If a restore loses a call before it is sent, the same key may later be used for another intent.
        if !self.seen.contains(&view) {
            self.intents.insert(view, intent);
        }
        self.requested_keys.insert((intent, request.idempotency_key));
    }

    pub(super) fn judge(&mut self, record: &Record, called: &Called) -> Verdict {
        let Called { outside, key, request, served, .. } = called;
        let view = OutsideView::of(key, request);
        let Some(&intent) = self.intents.get(&view) else { return Ok(()) };
        let is_new = self.seen.insert(view);
        let this = KeyUse { key: key.clone(), request: request.clone(), when: record.into() };
        if matches!(served, Served::Answered(200..300, _)) {
            self.successes.entry(intent).or_insert_with(|| this.clone());
        }
        let first =
            self.first_uses.entry((outside.clone(), request.idempotency_key.clone())).or_insert_with(|| this.clone());
        if !self.is_restored {
            return Ok(());
        }
        self.checks += 1;
        let (flaw, when) = if !is_same_request(&first.request, request) {
            (format!("which was that of another request, {}", first.describe()), first.when)
        } else if is_new && let Some(former) = self.success_under_lost_key(intent, request) {
            (format!("and has got the same call under {}", former.request.idempotency_key), former.when)
        } else {
            return Ok(());
        };
        let message = format!(
            "{outside} gets {} under the service's own key {}, {flaw}; a restore must not change key or request, so take \
             neither from a counter, a clock or a random number",
            this.describe(),
            request.idempotency_key
        );
        PROMISE.broken(record, message, &[when])
    }

    /// Returns the earlier success of an intent, if the step has run again and makes `request` in place of that call.
    fn success_under_lost_key(&self, intent: Intent, request: &CallRequest) -> Option<&KeyUse> {
        if matches!(request.method.as_str(), "PUT" | "DELETE") {
            return None;
        }
        let is_asked = |it: &CallRequest| self.requested_keys.contains(&(intent, it.idempotency_key.clone()));
        self.successes.get(&intent).filter(|former| is_asked(request) && !is_asked(&former.request))
    }
}

impl KeyUse {
    fn describe(&self) -> String {
        let CallRequest { method, path, body, .. } = &self.request;
        let body: String = body.chars().take(BODY_CHARS_MAX).collect();
        let request = format!("{method} {path} {body}");
        format!("{} for {}", request.trim_end(), self.key)
    }
}

/// Returns the request of a call, or `None` if the event is no call, only reads, or has a default key.
fn request_with_own_key(event: &Event) -> Option<CallRequest> {
    // A call with a default key has the attribute `PLACE`.
    if !event.event_type.as_str().starts_with(CALL_REQUESTED) || event.attributes.get(PLACE).is_some() {
        return None;
    }
    let data: Value = event.data.to().ok()?;
    let request: CallRequest = serde_json::from_value(data["call"]["request"].clone()).ok()?;
    let only_reads = matches!(request.method.as_str(), "GET" | "HEAD" | "OPTIONS");
    (!only_reads && !request.idempotency_key.is_empty()).then_some(request)
}

fn is_same_request(one: &CallRequest, other: &CallRequest) -> bool {
    if (&one.method, &one.path) != (&other.method, &other.path) {
        return false;
    }
    match (one.json::<Value>(), other.json::<Value>()) {
        (Ok(one), Ok(other)) => one == other,
        _ => one.body == other.body,
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::{Data, EventType, Position, trace::What};
    use serde_json::json;

    use super::*;
    use crate::{
        one_key_per_intent::OneKeyPerIntent,
        testing::{Run, caused, event},
    };

    /// The cause of a call, its idempotency key, and its body.
    type Call = (&'static str, &'static str, &'static str);

    /// Judges calls before and after a restore, which all get this status. Returns the message of the violation.
    fn judge(method: &str, status: u16, logs: [&[Call]; 2]) -> Option<String> {
        let mut run = Run::new();
        for calls in logs {
            for (&(cause, idempotency_key, body), position) in calls.iter().zip(1..) {
                let request =
                    json!({ "method": method, "path": "/", "idempotency_key": idempotency_key, "body": body });
                run.commit_events([Event {
                    event_type: EventType::of("CallRequested.billing.bank"),
                    data: Data::of(&json!({ "call": { "request": request } })),
                    ..caused(event("call", "ann", position, position), cause)
                }]);
                let called = Called {
                    outside: ServiceName::of("bank"),
                    key: Key::of("ann"),
                    request: serde_json::from_value(request).unwrap(),
                    served: Served::Answered(status, String::new()),
                    mishap: None,
                };
                run.push("billing.bank-0", What::Called { called: Box::new(called) });
            }
            run.push("bus", What::LogReplaced { as_of: 0, position: Position::ZERO });
        }
        let mut promise = OneKeyPerIntent::default();
        run.records().iter().try_for_each(|record| promise.follow(record)).err().map(|violation| violation.message)
    }

    #[test]
    fn one_key_is_for_one_request() {
        let first = ("may", "INV-1", r#"{"pence":5}"#);
        let message = judge("POST", 201, [&[first], &[("june", "INV-1", r#"{"pence":7}"#)]]).unwrap();
        assert!(message.contains(r#"another request, POST / {"pence":5} for ann"#), "{message}");
        assert_eq!(judge("POST", 201, [&[first], &[first, ("response", "INV-1", r#"{ "pence": 5 }"#)]]), None);
    }

    #[test]
    fn what_has_taken_effect_is_not_asked_for_under_another_key() {
        let logs: [&[Call]; 2] = [&[("may", "INV-1", "pay INV-1")], &[("may", "INV-2", "pay INV-2")]];
        assert!(judge("POST", 201, logs).unwrap().contains("has got the same call under INV-1"));
        for (method, status) in [("POST", 402), ("DELETE", 200), ("GET", 200)] {
            assert_eq!(judge(method, status, logs), None, "{method} {status}");
        }
    }

    #[test]
    fn another_step_another_request_and_a_further_call_may_have_new_keys() {
        let first = ("may", "K1", "void");
        for later in [&[("response", "K2", "void")][..], &[("may", "K2", "refund")], &[first, ("may", "K2", "void")]] {
            assert_eq!(judge("POST", 201, [&[first], later]), None, "{later:?}");
        }
    }
}
