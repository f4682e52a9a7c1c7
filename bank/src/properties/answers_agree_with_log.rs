//! The answers to customers agree with the log.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    Event,
    recorded::ExpiredRepeat,
    trace::{Record, What},
};
use dacapo_properties::{Kinds, Property, Verdict};
use serde_json::Value;

use super::reading::{broken, durable_commit, label, operation_of, payload};

/// An operation that got a 2xx has its effect in the log exactly once, however often it was sent. One whose only attempt
/// got a 4xx never has an effect. One that took effect is not refused when it is sent again.
///
/// A refusal is judged only if no other attempt of the operation may be in flight: an earlier attempt, whose outcome is
/// unknown, may take effect after a later one was refused.
#[derive(Debug, Default)]
pub(crate) struct AnswersAgreeWithLog {
    operations: BTreeMap<u64, Operation>,
    checks: u64,
    repeated: u64,
    refused: u64,
}

#[derive(Debug, Default)]
struct Operation {
    request: Option<Request>,
    /// How many attempts were sent. They are counted here, since a restarted customer may count from zero again.
    attempts: u32,
    /// The event that it has caused.
    effect: Option<Effect>,
    /// Whether the effect was in the log when the latest attempt was sent.
    was_in_log: bool,
    /// The step at which its only attempt was refused.
    refused_at: Option<u64>,
}

/// The request of an operation, from its first attempt.
#[derive(Debug, Clone)]
struct Request {
    path: String,
    body: Arc<str>,
    is_post: bool,
    step: u64,
}

#[derive(Debug, Clone)]
struct Effect {
    event: Arc<Event>,
    step: u64,
}

/// Whether a status is a final refusal. After 408, 425 and 429, HTTP allows a retry.
fn is_refusal(status: u16) -> bool {
    (400..500).contains(&status) && !matches!(status, 408 | 425 | 429)
}

/// The event that must be in the log after a successful POST.
struct ExpectedEvent {
    event_type: &'static str,
    key: String,
    /// The fields that the payload shares with the body or the path.
    fields: Vec<(&'static str, Value)>,
}

impl ExpectedEvent {
    /// Returns `None` for a route that this property does not know.
    fn new(request: &Request) -> Option<Self> {
        let body: Value = serde_json::from_str(&request.body).unwrap_or(Value::Null);
        let text = |field: &str| body[field].as_str().unwrap_or_default();
        let from_body =
            |fields: &[&'static str]| -> Vec<_> { fields.iter().map(|field| (*field, body[*field].clone())).collect() };
        let payment = |why: &str| vec![("pence", body["pence"].clone()), ("why", Value::from(why))];
        let path = request.path.split('?').next().unwrap_or_default();
        let segments: Vec<&str> = path.trim_matches('/').split('/').collect();
        let (event_type, key, fields) = match segments[..] {
            ["users"] => ("UserCreated", format!("user-{}", text("id")), from_body(&["name"])),
            ["users", user, "accounts"] => {
                let mut fields = from_body(&["account"]);
                fields.push(("user", Value::from(user)));
                ("AccountCreationRequest", format!("creation-{}", text("account")), fields)
            }
            ["accounts", id, "deposit"] => ("ConfirmedCredit", format!("acc-{id}"), payment("deposit")),
            ["accounts", id, "withdraw"] => ("ConfirmedDebit", format!("acc-{id}"), payment("withdrawal")),
            ["transactions"] => {
                let fields = from_body(&["from", "to", "pence", "reference"]);
                ("PendingTransaction", format!("trans-{}", text("id")), fields)
            }
            _ => return None,
        };
        Some(Self { event_type, key, fields })
    }
}

impl AnswersAgreeWithLog {
    fn judge_effect(&mut self, event: &Arc<Event>, step: u64) -> Verdict {
        let Some(id) = operation_of(&payload(event)) else { return Ok(()) };
        let operation = self.operations.entry(id).or_default();
        if let Some(first) = operation.effect.replace(Effect { event: Arc::clone(event), step }) {
            let (before, now) = (label(&first.event), label(event));
            let message = format!("operation {id} took effect twice: first {before}, then {now}");
            return broken(self, step, message, vec![first.step]);
        }
        if let Some(refused_at) = operation.refused_at {
            let message = format!("operation {id} was refused, and took effect afterwards: {}", label(event));
            return broken(self, step, message, vec![refused_at]);
        }
        Ok(())
    }

    fn judge_response(&mut self, id: u64, status: u16, body: &str, step: u64) -> Verdict {
        let operation = self.operations.entry(id).or_default();
        let Some(request) = operation.request.clone().filter(|request| request.is_post) else { return Ok(()) };
        let effect = operation.effect.clone();
        let (attempts, was_in_log) = (operation.attempts, operation.was_in_log);
        if is_refusal(status) {
            self.checks += 1;
            self.refused += 1;
            if attempts == 1 {
                operation.refused_at = Some(step);
            }
            // An effect contradicts the refusal only if it cannot come from another attempt that was still in flight.
            return match effect {
                Some(effect) if was_in_log || attempts == 1 => {
                    let message =
                        format!("operation {id} was refused with {status} {body}, but {}", label(&effect.event));
                    broken(self, step, message, vec![request.step, effect.step])
                }
                _ => Ok(()),
            };
        }
        if !(200..300).contains(&status) {
            return Ok(());
        }
        let Some(ExpectedEvent { event_type, key, fields }) = ExpectedEvent::new(&request) else { return Ok(()) };
        self.checks += 1;
        self.repeated += u64::from(attempts > 1);
        let Some(effect) = effect else {
            let message =
                format!("operation {id} was answered with {status}, but the log has no {event_type} on {key} of it");
            return broken(self, step, message, vec![request.step]);
        };
        let event = &effect.event;
        let data: Value = event.data.to().unwrap_or(Value::Null);
        // A field that the request has left out is not compared.
        let mismatch = fields.iter().find(|(field, value)| !value.is_null() && data[*field] != *value);
        if event.event_type.as_str() != event_type || event.key.as_str() != key || mismatch.is_some() {
            let message = format!(
                "operation {id} ({} {}) was answered with {status}, but its effect is {}: {}",
                request.path,
                request.body,
                label(event),
                event.data.as_str()
            );
            return broken(self, step, message, vec![request.step, effect.step]);
        }
        Ok(())
    }
}

impl Property for AnswersAgreeWithLog {
    fn name(&self) -> &'static str {
        "answers_agree_with_log"
    }

    fn sentence(&self) -> &'static str {
        "a request that was granted has its effect in the log once, however often it was sent; one that was refused has \
         none"
    }

    fn source(&self) -> &'static str {
        "promises 1 and 4, as a customer sees them"
    }

    fn looks_at(&self) -> Kinds {
        Kinds::OPERATION_SENT.and(Kinds::OPERATION_ANSWERED).and(Kinds::COMMIT_DURABLE)
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        match &record.what {
            What::OperationSent { operation, method, path, body, .. } => {
                let operation = self.operations.entry(*operation).or_default();
                operation.attempts += 1;
                operation.was_in_log = operation.effect.is_some();
                operation.refused_at = None;
                operation.request.get_or_insert_with(|| Request {
                    path: path.clone(),
                    body: body.as_str().into(),
                    is_post: method == "POST",
                    step: record.step,
                });
                Ok(())
            }
            What::OperationAnswered { operation, status, body, .. } => {
                // A repeat that comes too late is told what became of its first attempt.
                let status = ExpiredRepeat::read(*status, body).map_or(*status, |repeat| repeat.first_status);
                self.judge_response(*operation, status, body, record.step)
            }
            What::CommitDurable { .. } => durable_commit(record).map_or(Ok(()), |commit| {
                commit.events.iter().try_for_each(|event| self.judge_effect(event, record.step))
            }),
            _ => Ok(()),
        }
    }

    fn checks(&self) -> u64 {
        self.checks
    }

    /// A campaign should reach these. If idempotent requests are never repeated, they prove nothing.
    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        vec![
            ("a request was granted after it had been repeated", self.repeated),
            ("a request was refused", self.refused),
        ]
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::properties::story::TraceBuilder;

    const PATH: &str = "/accounts/a/deposit";

    fn sent() -> TraceBuilder {
        TraceBuilder::new().sent(7, "POST", PATH, &json!({"pence": 5}))
    }

    fn credit(pence: u64) -> (&'static str, &'static str, Value) {
        ("ConfirmedCredit", "acc-a", json!({"why": "deposit", "pence": pence, "request": "op-7"}))
    }

    #[track_caller]
    fn breaks(story: TraceBuilder, words: &str) {
        let violation = story.judge(&mut AnswersAgreeWithLog::default()).expect_err("the promise is broken");
        assert!(violation.message.contains(words), "{}", violation.message);
    }

    #[test]
    fn a_deposit_that_was_granted_is_in_the_log_however_often_it_was_asked() {
        let mut property = AnswersAgreeWithLog::default();
        sent()
            .commit([credit(5)])
            .sent(7, "POST", PATH, &json!({"pence": 5}))
            .answered(7, 200, &json!({}))
            .judge(&mut property)
            .unwrap();
        assert_eq!((property.checks(), property.sometimes()[0].1), (1, 1));
    }

    #[test]
    fn a_deposit_that_is_not_in_the_log_was_not_granted() {
        breaks(sent().answered(7, 200, &json!({})).commit([credit(5)]), "the log has no ConfirmedCredit on acc-a");
        breaks(sent().commit([credit(6)]).answered(7, 200, &json!({})), "but its effect is ConfirmedCredit on acc-a@1");
    }

    #[test]
    fn a_deposit_that_took_effect_twice_is_seen() {
        breaks(sent().commit([credit(5)]).commit([credit(5)]), "operation 7 took effect twice");
        breaks(sent().commit([credit(5), credit(5)]), "operation 7 took effect twice");
    }

    #[test]
    fn a_refusal_leaves_no_event() {
        breaks(sent().commit([credit(5)]).answered(7, 409, &json!({})), "was refused with 409");
        breaks(sent().answered(7, 409, &json!({})).commit([credit(5)]), "took effect afterwards");
        let again = sent().commit([credit(5)]).sent(7, "POST", PATH, &json!({"pence": 5}));
        breaks(again.answered(7, 409, &json!({})), "was refused with 409");
        let mut property = AnswersAgreeWithLog::default();
        sent().answered(7, 422, &json!({})).judge(&mut property).unwrap();
        assert_eq!(property.checks(), 1);
    }

    #[test]
    fn what_an_unknown_attempt_may_still_do_is_not_judged() {
        let refused_later = sent().sent(7, "POST", PATH, &json!({"pence": 5})).answered(7, 409, &json!({}));
        refused_later.commit([credit(5)]).judge(&mut AnswersAgreeWithLog::default()).unwrap();
        sent().answered(7, 503, &json!({})).commit([credit(5)]).judge(&mut AnswersAgreeWithLog::default()).unwrap();
    }

    #[test]
    fn every_route_that_changes_something_is_known() {
        for (path, body, event) in [
            ("/users", json!({"id": "al", "name": "Al"}), ("UserCreated", "user-al", json!({"name": "Al"}))),
            (
                "/users/al/accounts",
                json!({"account": "a"}),
                ("AccountCreationRequest", "creation-a", json!({"user": "al", "account": "a", "name": "a"})),
            ),
            (
                "/accounts/a/withdraw",
                json!({"pence": 5}),
                ("ConfirmedDebit", "acc-a", json!({"why": "withdrawal", "pence": 5})),
            ),
            (
                "/transactions",
                json!({"id": "t", "from": "a", "to": "b", "pence": 5, "reference": "rent"}),
                ("PendingTransaction", "trans-t", json!({"from": "a", "to": "b", "pence": 5, "reference": "rent"})),
            ),
        ] {
            let (event_type, key, mut data) = event;
            data["request"] = json!("op-7");
            let mut property = AnswersAgreeWithLog::default();
            let story = || TraceBuilder::new().sent(7, "POST", path, &body);
            let granted = |story: TraceBuilder| story.answered(7, 200, &json!({}));
            granted(story().commit([(event_type, key, data)])).judge(&mut property).unwrap();
            assert_eq!(property.checks(), 1, "{path}");
            breaks(granted(story()), "the log has no");
        }
    }
}
