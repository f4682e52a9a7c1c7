//! Promise 29: no handler is told of a certain failure for a call that took effect.
//!
//! A response is a *certain failure* if its status is not a success, and it is not `in_doubt`. A call that is not read-only
//! *takes effect* when a mock responds with success, even if that response is lost or comes after the handler got a failure.
//!
//! An external service cannot tell apart calls that share an idempotency key. So an effect counts for the call that is
//! open at that time, or else for the last one.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, EventId, Key, Position,
    call::{CallRequest, Called, Served},
    details::is_safe,
    trace::{Record, What},
};
use serde_json::Value;

use crate::{
    calls::requested_by,
    kinds::Kinds,
    property::{Moment, Promise, Property, Verdict},
};

/// What is promised.
pub(crate) const PROMISE: Promise = Promise {
    name: "refusal_is_certain",
    sentence: "no handler is told of a certain failure for a call that took effect",
    source: "ARCHITECTURE.md, promise 29",
};

/// Judges `PROMISE`.
#[derive(Debug, Default)]
pub struct RefusalIsCertain {
    seen_through: Position,
    /// The calls without a response.
    open: BTreeMap<EventId, Intent>,
    intents: BTreeMap<Intent, Progress>,
    checks: u64,
}

/// A call as its external service sees it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Intent {
    outside: String,
    key: Key,
    target: String,
    idempotency_key: String,
}

#[derive(Debug, Default)]
struct Progress {
    open_calls: u32,
    /// When the open call took effect.
    effect: Option<Moment>,
    /// The status of the last call, if that was a certain failure.
    refusal: Option<(u64, Moment)>,
}

impl RefusalIsCertain {
    fn on_committed(&mut self, record: &Record, event: &Event) -> Verdict {
        if let Some(intent) = Intent::from_event(event) {
            let progress = self.intents.entry(intent.clone()).or_default();
            progress.open_calls += 1;
            progress.refusal = None;
            self.open.insert(event.id.clone(), intent);
            return Ok(());
        }
        let Some(intent) = event.causation.as_ref().and_then(|call| self.open.remove(call)) else { return Ok(()) };
        self.checks += 1;
        let progress = self.intents.entry(intent.clone()).or_default();
        progress.open_calls -= 1;
        let effect = progress.effect.take();
        // The next call may be made before this response is durable, so the effect may be its own.
        if progress.open_calls > 0 {
            return Ok(());
        }
        let Some(status) = certain_failure(event) else { return Ok(()) };
        progress.refusal = Some((status, record.into()));
        effect.map_or(Ok(()), |effect| intent.broken(record, status, effect))
    }

    fn on_called(&mut self, record: &Record, called: &Called) -> Verdict {
        if !matches!(called.served, Served::Answered(200..300, _)) || is_safe(&called.request.method) {
            return Ok(());
        }
        let intent = Intent::of(called.outside.as_str(), &called.key, &called.request);
        let Some(progress) = self.intents.get_mut(&intent) else { return Ok(()) };
        if progress.open_calls > 0 {
            progress.effect.get_or_insert(record.into());
        }
        progress.refusal.map_or(Ok(()), |(status, reported)| intent.broken(record, status, reported))
    }
}

impl Property for RefusalIsCertain {
    fn name(&self) -> &'static str {
        PROMISE.name
    }

    fn sentence(&self) -> &'static str {
        PROMISE.sentence
    }

    fn source(&self) -> &'static str {
        PROMISE.source
    }

    fn looks_at(&self) -> Kinds {
        Kinds::COMMIT_DURABLE.and(Kinds::CALLED)
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        match &record.what {
            What::Called { called } => self.on_called(record, called)?,
            What::CommitDurable { commit } => {
                // A commit that is proved durable later is recorded again, so events that were seen are skipped.
                let known = self.seen_through;
                for event in commit.events.iter().filter(|event| event.position > known) {
                    self.seen_through = event.position;
                    self.on_committed(record, event)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn checks(&self) -> u64 {
        self.checks
    }
}

impl Intent {
    fn of(outside: &str, key: &Key, CallRequest { method, path, idempotency_key, .. }: &CallRequest) -> Self {
        let (outside, target) = (outside.to_owned(), format!("{method} {path}"));
        Self { outside, key: key.clone(), target, idempotency_key: idempotency_key.clone() }
    }

    fn from_event(event: &Event) -> Option<Self> {
        let (outside, request) = requested_by(event)?;
        Some(Self::of(&outside, &event.key, &request))
    }

    fn broken(&self, record: &Record, status: u64, earlier: Moment) -> Verdict {
        let Self { outside, key, target, .. } = self;
        let message = format!("{outside} has carried out {target} for {key}, but the handler gets a certain {status}");
        PROMISE.broken(record, message, &[earlier])
    }
}

/// The status of a response that says that nothing has happened.
fn certain_failure(response: &Event) -> Option<u64> {
    let data: Value = response.data.to().ok()?;
    let status = data["status"].as_u64()?;
    (status >= 300 && data["in_doubt"] != true).then_some(status)
}

#[cfg(test)]
mod tests {
    use dacapo_core::{Data, EventType, ServiceName};
    use serde_json::json;

    use self::Step::{Ask, Doubt, Mock, Report};
    use super::*;
    use crate::testing::{Run, caused, event};

    enum Step {
        Ask,
        Mock(u16),
        Report(u16),
        Doubt(u16),
    }

    /// Judges calls that all have one idempotency key.
    fn holds(method: &str, steps: &[Step]) -> bool {
        let request = CallRequest { method: method.into(), idempotency_key: "a".into(), ..CallRequest::default() };
        let mut run = Run::new();
        for (step, n) in steps.iter().zip(1..) {
            match step {
                Ask => {
                    let event_type = EventType::of("CallRequested.shop.bank");
                    let data = Data::of(&json!({ "call": { "to": "bank", "request": request } }));
                    run.commit_events([Event { event_type, data, ..event("call", "k", n, n) }]);
                }
                Mock(status) => {
                    let (outside, served) = (ServiceName::of("bank"), Served::Answered(*status, String::new()));
                    let called = Called { outside, key: Key::of("k"), request: request.clone(), served, mishap: None };
                    run.push("shop.bank-0", What::Called { called: Box::new(called) });
                }
                Report(status) | Doubt(status) => {
                    let data = Data::of(&json!({ "status": status, "in_doubt": matches!(step, Doubt(_)) }));
                    run.commit_events([Event { data, ..caused(event("answer", "k", n, n), "call") }]);
                }
            }
        }
        let mut promise = RefusalIsCertain::default();
        run.records().iter().all(|record| promise.observe(record).is_ok())
    }

    #[test]
    fn an_effect_before_or_after_a_certain_failure_breaks_it() {
        assert!(!holds("POST", &[Ask, Mock(201), Report(401)]));
        assert!(!holds("POST", &[Ask, Report(409), Mock(201)]));
        assert!(!holds("POST", &[Ask, Doubt(409), Ask, Report(409), Mock(201)]));
    }

    #[test]
    fn a_doubt_a_true_refusal_a_read_and_the_effect_of_another_call_keep_it() {
        assert!(holds("POST", &[Ask, Mock(201), Doubt(409), Mock(201)]));
        assert!(holds(
            "POST",
            &[Ask, Mock(402), Report(402), Ask, Mock(201), Report(201), Ask, Mock(422), Report(422)]
        ));
        assert!(holds("GET", &[Ask, Mock(200), Report(404)]));
    }
}
