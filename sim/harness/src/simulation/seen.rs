//! What the closures of a test see of a run: durable events, and the answers that customers get.
//!
//! For everything else in the trace (frames, deliveries, pending commits), implement
//! [`Property`](dacapo_properties::Property).

use std::collections::BTreeMap;

use dacapo_core::{
    Event, Key, NodeName, ServiceName,
    call::Called,
    trace::{Record, What},
};
use serde::de::DeserializeOwned;

/// The steps of a key that a violation names: enough to see what met.
const STEPS_KEPT: usize = 4;

/// From here on operations are the test's own look at the end. A workload has fewer.
pub const INSPECTIONS_FROM: u64 = 1_000_000;

/// An observation for the closures of a test.
#[derive(Debug, Clone, Copy)]
pub enum Seen<'a> {
    /// An event is durable. Events come in the order of the log, including those of the bus itself.
    Event(&'a Event),
    /// A customer has received an answer. Attempts with unknown outcome (a timeout, a 5xx) are repeated and not shown
    /// here.
    Answer(&'a Answer),
}

/// An observation of whatever kind: promises over services are made of some, and those over programs of others.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Observation<'a> {
    /// See [`Seen::Event`].
    Event(&'a Event),
    /// See [`Seen::Answer`].
    Answer(&'a Answer),
    /// A program has written a line: host and text.
    Said(&'a NodeName, &'a str),
    /// A program has sent a message to another: from, to, and its first line.
    Message(&'a NodeName, &'a NodeName, &'a str),
    /// A call has reached another system.
    Called(&'a Called),
}

impl<'a> Seen<'a> {
    /// What services show of a run.
    pub(super) fn of(observation: Observation<'a>) -> Option<Self> {
        match observation {
            Observation::Event(event) => Some(Self::Event(event)),
            Observation::Answer(answer) => Some(Self::Answer(answer)),
            Observation::Said(..) | Observation::Message(..) | Observation::Called(_) => None,
        }
    }
}

/// A request of a customer, with the answer.
#[derive(Debug, Clone)]
pub struct Answer {
    /// The operation's id in the plan; `op-<id>` was its idempotency key.
    pub operation: u64,
    /// The customer's host, such as `customer-2`.
    pub customer: NodeName,
    /// The service that was asked.
    pub service: ServiceName,
    /// `GET`, `POST`, …
    pub method: String,
    /// The path, with its query.
    pub path: String,
    /// The request body: JSON, or empty.
    pub sent: String,
    /// The number of attempts.
    pub attempts: u32,
    /// The HTTP status.
    pub status: u16,
    /// The response body: JSON.
    pub body: String,
    /// Whether it was asked at the end, when everything was completed.
    pub at_the_end: bool,
}

impl Answer {
    /// Whether the status is a 2xx.
    pub fn succeeded(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// The body as a `T`. The error is a sentence that a property can return with `?`.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, String> {
        serde_json::from_str(&self.body)
            .map_err(|error| format!("{} {} was answered with {}: {error}", self.method, self.path, self.body))
    }
}

/// Makes [`Observation`]s out of records, and remembers which steps belong together.
#[derive(Debug, Default)]
pub struct Eye {
    asked: BTreeMap<u64, (Answer, u64)>,
    steps: BTreeMap<Key, Vec<u64>>,
}

impl Eye {
    /// Shows what the record holds, each with the earlier steps that belong to it, until `judge` objects.
    pub fn look(
        &mut self,
        record: &Record,
        mut judge: impl FnMut(Observation<'_>) -> Result<(), String>,
    ) -> Result<(), (String, Vec<u64>)> {
        match &record.what {
            What::CommitDurable { commit } => commit.events.iter().try_for_each(|event| {
                let steps = self.steps.entry(event.key.clone()).or_default();
                judge(Observation::Event(event)).map_err(|message| (message, steps.clone()))?;
                if steps.last() != Some(&record.step) {
                    steps.push(record.step);
                }
                if steps.len() > STEPS_KEPT {
                    steps.remove(0);
                }
                Ok(())
            }),
            What::OperationSent { operation, service, method, path, body, .. } => {
                let asked = || Answer {
                    operation: *operation,
                    customer: record.node.clone(),
                    service: service.clone(),
                    method: method.clone(),
                    path: path.clone(),
                    sent: body.clone(),
                    attempts: 0,
                    status: 0,
                    body: String::new(),
                    at_the_end: *operation >= INSPECTIONS_FROM,
                };
                let (answer, _) = self.asked.entry(*operation).or_insert_with(|| (asked(), record.step));
                answer.attempts += 1;
                Ok(())
            }
            What::OperationAnswered { operation, status, body, .. } => {
                let Some((answer, sent)) = self.asked.get_mut(operation) else { return Ok(()) };
                answer.status = *status;
                answer.body.clone_from(body);
                judge(Observation::Answer(answer)).map_err(|message| (message, vec![*sent]))
            }
            What::Called { called } => judge(Observation::Called(called)).map_err(|message| (message, Vec::new())),
            What::Said { text } => {
                judge(Observation::Said(&record.node, text)).map_err(|message| (message, Vec::new()))
            }
            What::Message { to, text } => {
                judge(Observation::Message(&record.node, to, text)).map_err(|message| (message, Vec::new()))
            }
            _ => Ok(()),
        }
    }
}
