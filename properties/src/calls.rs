//! The property `calls_are_answered`, for calls to external services.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Event, EventId, Key, Position,
    bookkeeping::CALL_REQUESTED,
    call::{CallRequest, Served},
    digest::digest_of,
    trace::{Record, What},
};
use serde_json::Value;

use crate::{
    kinds::Kinds,
    property::{Promise, Property, Verdict},
};

const ANSWERED: Promise = Promise {
    name: "calls_are_answered",
    sentence: "a call is made only after its commit, its outside does not object to it, and it gets one response on its key",
    source: "docs/guides/calls.md",
};

/// The external service that an event asks to call, and the request with its idempotency key.
pub fn requested_by(event: &Event) -> Option<(String, CallRequest)> {
    event.event_type.as_str().strip_prefix(CALL_REQUESTED)?;
    let data: Value = event.data.to().ok()?;
    let mut request: CallRequest = serde_json::from_value(data["call"]["request"].clone()).ok()?;
    // A default key is in an attribute, or else derives from the event's id, as a courier derives it.
    if request.idempotency_key.is_empty() {
        let key_from_id = || format!("{:016x}{:016x}", digest_of(1, &event.id), digest_of(2, &event.id));
        request.idempotency_key = event.attributes.get("dacapofact").map_or_else(key_from_id, str::to_owned);
    }
    Some((data["call"]["to"].as_str()?.to_owned(), request))
}

/// Checks that a call is made only after its commit, is not objected to, and gets one response on its key.
#[derive(Debug, Default)]
pub struct CallsAreAnswered {
    seen_through: Position,
    /// The calls without a response, with their keys.
    open: BTreeMap<EventId, Key>,
    /// The couriers that calls were committed for, with their keys.
    requested: BTreeSet<(String, Key)>,
    /// Whether the log was replaced. A courier may then continue a call of the previous log, until it notices.
    was_replaced: bool,
    checks: u64,
}

impl Property for CallsAreAnswered {
    fn name(&self) -> &'static str {
        ANSWERED.name
    }

    fn sentence(&self) -> &'static str {
        ANSWERED.sentence
    }

    fn source(&self) -> &'static str {
        ANSWERED.source
    }

    fn looks_at(&self) -> Kinds {
        Kinds::COMMIT_DURABLE.and(Kinds::CALLED).and(Kinds::LOG_REPLACED)
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        match &record.what {
            What::LogReplaced { .. } => self.was_replaced = true,
            What::Called { called } => {
                self.checks += 1;
                let (outside, key) = (&called.outside, &called.key);
                if let Served::Objected(why) = &called.served {
                    return ANSWERED.broken(record, format!("{outside} objects to a call for {key}: {why}"), &[]);
                }
                // A node is named after its service, with a dash and a number.
                let courier = record.node.as_str().rsplit_once('-').unwrap_or_default().0;
                if !self.was_replaced && !self.requested.contains(&(courier.to_owned(), key.clone())) {
                    return ANSWERED.broken(
                        record,
                        format!("{outside} is called for {key} before any commit asks for it"),
                        &[],
                    );
                }
            }
            What::CommitDurable { commit } => {
                // A commit that is proved durable later is recorded again, so events that were seen are skipped.
                let known = self.seen_through;
                for event in commit.events.iter().filter(|event| event.position > known) {
                    self.seen_through = event.position;
                    if let Some(courier) = event.event_type.as_str().strip_prefix(CALL_REQUESTED) {
                        self.requested.insert((courier.to_owned(), event.key.clone()));
                        self.open.insert(event.id.clone(), event.key.clone());
                    } else if self.requested.contains(&(event.source.to_string(), event.key.clone())) {
                        // A courier has written this, so it must be the response to an open call on the same key.
                        let key_of_call = event.causation.as_ref().and_then(|call| self.open.remove(call));
                        if key_of_call.as_ref() != Some(&event.key) {
                            let message = format!("{}@{} answers no open call", event.key, event.version);
                            return ANSWERED.broken(record, message, &[]);
                        }
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self) -> Verdict {
        let open = self.open.values().next();
        open.map_or(Ok(()), |key| ANSWERED.broken_at_end(format!("a call for {key} has no answer"), &[]))
    }

    fn checks(&self) -> u64 {
        self.checks
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::{EventType, ServiceName, Source, call::Called};

    use super::*;
    use crate::testing::{Run, caused, event};

    /// Judges a run with one attempt, and so many answers.
    fn judge(is_committed: bool, answers: u64) -> Result<(), String> {
        let mut run = Run::new();
        let event_type = EventType::of("CallRequested.shop.mail");
        run.commit_events(is_committed.then(|| Event { event_type, ..event("call", "k", 1, 1) }));
        let (outside, key, request) = (ServiceName::of("mail"), Key::of("k"), CallRequest::default());
        let called = Box::new(Called { outside, key, request, served: Served::Not, mishap: None });
        run.push("shop.mail-0", What::Called { called });
        let answer = |n| Event { source: Source::of("shop.mail"), ..caused(event("answer", "k", n, n), "call") };
        run.commit_events((2..2 + answers).map(answer));
        let mut property = CallsAreAnswered::default();
        let observed = run.records().iter().try_for_each(|record| property.observe(record));
        observed.and_then(|()| property.finish()).map_err(|violation| violation.message)
    }

    #[test]
    fn a_call_needs_its_commit_and_one_answer() {
        assert_eq!(judge(true, 1), Ok(()));
        assert_eq!(judge(false, 0).unwrap_err(), "mail is called for k before any commit asks for it");
        assert_eq!(judge(true, 0).unwrap_err(), "a call for k has no answer");
        assert_eq!(judge(true, 2).unwrap_err(), "k@3 answers no open call");
    }
}
