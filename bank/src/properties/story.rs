//! Traces written by hand, for the tests of properties.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    CorrelationId, EventId, EventType, Key, NewEvent, NodeName, Position, ServiceName, Source, Timestamp, Version,
    WallTime,
    store::{Commit, LaneChange, LaneRecord},
    trace::{Record, What},
};
use dacapo_properties::{Kinds, Property, Violation};
use serde_json::Value;

/// A builder of a trace. Each method appends one record, and the first has step 1.
#[derive(Default)]
pub(super) struct TraceBuilder {
    records: Vec<Record>,
    heads: BTreeMap<String, u64>,
    position: u64,
    attempts: BTreeMap<u64, u32>,
}

impl TraceBuilder {
    pub(super) fn new() -> Self {
        Self::default()
    }

    fn record(mut self, what: What) -> Self {
        let step = self.records.len() as u64 + 1;
        self.records.push(Record { step, at: Timestamp(step), node: NodeName::of("test"), what });
        self
    }

    /// These events (type, key, payload) became durable in one commit, under one correlation.
    pub(super) fn commit<const N: usize>(self, events: [(&str, &str, Value); N]) -> Self {
        self.commit_of("c", events)
    }

    /// These events became durable in one commit, under this correlation.
    pub(super) fn commit_of<const N: usize>(mut self, correlation: &str, events: [(&str, &str, Value); N]) -> Self {
        let mut commit = Commit::default();
        for (event_type, key, data) in events {
            self.position += 1;
            let head = self.heads.entry(key.to_owned()).or_default();
            *head += 1;
            commit.events.push(Arc::new(
                NewEvent::new(
                    EventId::of(format!("e{}", self.position)),
                    EventType::of(event_type),
                    Key::of(key),
                    &data,
                )
                .with_correlation(CorrelationId::of(correlation))
                .with_source(Source::of("test"))
                .accepted(Position(self.position), Version(*head), WallTime::default()),
            ));
        }
        self.record(What::CommitDurable { commit: Arc::new(commit) })
    }

    /// The accounts service's lane of this key was parked.
    pub(super) fn parked(self, key: &str) -> Self {
        let lane = LaneRecord {
            service: ServiceName::of("accounts"),
            key: Key::of(key),
            next_version: Version(1),
            failures: 8,
            parked: Some("failed too often".into()),
        };
        let commit = Commit { lanes: vec![LaneChange::Put(lane)], ..Commit::default() };
        self.record(What::CommitDurable { commit: Arc::new(commit) })
    }

    /// A customer sent the next attempt at this operation.
    pub(super) fn sent(mut self, operation: u64, method: &str, path: &str, body: &Value) -> Self {
        let attempt = self.attempts.entry(operation).or_default();
        *attempt += 1;
        let what = What::OperationSent {
            operation,
            attempt: *attempt,
            service: ServiceName::of("any"),
            method: method.to_owned(),
            path: path.to_owned(),
            body: if body.is_null() { String::new() } else { body.to_string() },
        };
        self.record(what)
    }

    /// The latest attempt was answered.
    pub(super) fn answered(self, operation: u64, status: u16, body: &Value) -> Self {
        let attempt = self.attempts[&operation];
        self.record(What::OperationAnswered { operation, attempt, status, body: body.to_string() })
    }

    /// All faults have ended.
    pub(super) fn healed(self) -> Self {
        self.record(What::Healed { bound_us: 1 })
    }

    /// Feeds all records to a property, and then finishes it.
    pub(super) fn judge(self, property: &mut dyn Property) -> Result<(), Box<Violation>> {
        for record in &self.records {
            if property.looks_at().holds(Kinds::of(&record.what)) {
                property.observe(record)?;
            }
        }
        property.finish()
    }
}
