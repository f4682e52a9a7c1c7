//! Promise 34: a recorded request does not expire before its time. Afterwards a repeat is told the first status and whether that
//! took effect, and gets no success.

use std::collections::BTreeMap;

use dacapo_core::{
    Position, Timestamp,
    digest::StableHasher,
    personal::{self, Change, Expiry, Retention, annex::Lifetime},
    recorded::{Answered, ExpiredRepeat},
    trace::{Record, What},
};

use crate::{
    kinds::Kinds,
    known::Known,
    log::{Entry, Log},
    observer::Observer,
    property::{Promise, Verdict},
};

/// What is promised.
pub const PROMISE: Promise = Promise {
    name: "requests_expire",
    sentence: "a recorded request does not expire before its time, and a later repeat gets 409 with the first status",
    source: "ARCHITECTURE.md, promise 34",
};

/// The body that a repeat gets with its first status, if its request was forgotten with a person.
const FORGOTTEN_BODY: &str = r#"{"forgotten":true}"#;

/// Judges [`PROMISE`].
#[derive(Debug, Clone)]
pub(crate) struct RequestsExpire {
    retention: Retention,
    /// How many events of the log it has seen.
    seen: usize,
    /// The records that have not expired.
    kept: Vec<(Position, Lifetime)>,
    /// The response that each expired request had, by its idempotency key.
    expired: BTreeMap<String, Answered>,
    checks: u64,
}

impl Observer for RequestsExpire {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::COMMIT_DURABLE.and(Kinds::OPERATION_ANSWERED)
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        for entry in known.log().entries().iter().skip(self.seen) {
            self.seen += 1;
            self.kept.extend(Lifetime::of(&entry.event).map(|lifetime| (entry.event.position, lifetime)));
            if let Some(expiry) = Expiry::of(&entry.event) {
                self.expire(known.log(), record, entry, expiry)?;
            }
        }
        match &record.what {
            What::OperationAnswered { operation, status, body, .. } => {
                self.judge_response(known.log(), record, *operation, (*status, body))
            }
            _ => Ok(()),
        }
    }

    fn memory(&self, _known: &Known, _now: Timestamp, _to: &mut StableHasher) {} // In no search does a request expire.

    fn checks(&self) -> u64 {
        self.checks
    }
}

impl RequestsExpire {
    pub(crate) fn new(retention: Retention) -> Self {
        Self { retention, seen: 0, kept: Vec::new(), expired: BTreeMap::new(), checks: 0 }
    }

    fn expire(&mut self, log: &Log, record: &Record, by: &Entry, expiry: Expiry) -> Verdict {
        let is_covered = |(position, lifetime): &mut (Position, Lifetime)| *position <= expiry.through(*lifetime);
        for (position, lifetime) in self.kept.extract_if(.., is_covered) {
            let Some(entry) = log.at(position) else { continue };
            self.checks += 1;
            // A clock may jump, and a commit may be slow. So the record must be young by the bus's clock, and by that of the run.
            let age = by.event.time.since(entry.event.time).max(by.durable.at.since(entry.durable.at));
            if self.retention.of(lifetime).is_none_or(|kept| age < kept / 2) {
                let message = format!("the request at {position} expires after only {} ms", age.as_millis());
                return PROMISE.broken(record, message, &[entry.durable, by.durable]);
            }
            self.expired.extend(Answered::of(&entry.event).and_then(|it| Some((it.request.clone()?.key, it))));
        }
        Ok(())
    }

    fn judge_response(&mut self, log: &Log, record: &Record, operation: u64, (status, body): (u16, &str)) -> Verdict {
        let Some(first) = self.expired.get(&format!("op-{operation}")) else { return Ok(()) };
        self.checks += 1;
        let flaw = match ExpiredRepeat::read(status, body) {
            Some(repeat) if repeat != ExpiredRepeat::of(first) => "is told something else than its first attempt got",
            // Any other response was read before the expiry, or is that of a refusal which was not recorded.
            None if body == FORGOTTEN_BODY && !has_forgetting(log) => "gets a status without the response",
            _ => return Ok(()),
        };
        let message =
            format!("request {operation} has expired, and its repeat is due a 409; it {flaw}: {status} {body}");
        PROMISE.broken(record, message, &[])
    }
}

fn has_forgetting(log: &Log) -> bool {
    let mut changes = log.positions_of(&personal::key()).iter().filter_map(|at| Change::of(&log.at(*at)?.event));
    changes.any(|change| change.is_forgetting())
}
