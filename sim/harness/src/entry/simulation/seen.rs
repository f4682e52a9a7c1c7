//! What the closures of a test see of a run: durable events, and the answers that customers get.
//!
//! For everything else in the trace (frames, deliveries, pending commits), implement
//! [`Property`](dacapo_properties::Property).

use std::{collections::BTreeMap, time::Duration};

use dacapo_core::{
    Event, Key, NodeName, ServiceName,
    call::Called,
    personal::Change,
    trace::{InProgram, Record, What},
};
use serde::de::DeserializeOwned;

use crate::{plans::plan::requests::INSPECTIONS_FROM, runs::engine::asking};

/// How many recent steps of a key a violation names: enough to see what overlapped.
const STEPS_KEPT: usize = 4;

/// An observation for the closures of a test.
#[derive(Debug, Clone, Copy)]
pub enum Seen<'a> {
    /// An event is durable. Events come in the order of the log, including those of the bus itself.
    Event(&'a Event),
    /// A customer has received an answer. Attempts with unknown outcome (a timeout, a 5xx) are repeated;
    /// [`Answer::unanswered`] lists them.
    Answer(&'a Answer),
}

/// An observation of any kind. Some kinds occur in runs of services, and others in runs of programs.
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
    /// Keeps only the observations that runs of services have: events and answers.
    pub(super) fn of(observation: Observation<'a>) -> Option<Self> {
        match observation {
            Observation::Event(event) => Some(Self::Event(event)),
            Observation::Answer(answer) => Some(Self::Answer(answer)),
            Observation::Said(..) | Observation::Message(..) | Observation::Called(_) => None,
        }
    }
}

/// A request of a customer, with the answer. Times are on the clock of [`Operation::at`](dacapo_properties::Operation::at).
#[derive(Debug, Clone)]
#[non_exhaustive]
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
    /// The headers of a program's answer, with names in lower case.
    pub headers: Vec<(String, String)>,
    /// When the request was first sent. It may have taken effect at any time from then on.
    pub began: Duration,
    /// When the answer came.
    pub ended: Duration,
    /// The attempts before the one that was answered.
    pub unanswered: Vec<Attempt>,
}

impl Answer {
    /// Whether the status is a 2xx.
    pub fn succeeded(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// The value of the first header of this name.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    /// The body as a `T`. The error is a sentence that a property can return with `?`.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, String> {
        serde_json::from_str(&self.body)
            .map_err(|error| format!("{} {} was answered with {}: {error}", self.method, self.path, self.body))
    }
}

/// An attempt whose outcome the customer did not learn, so that it asked again.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Attempt {
    /// When it was sent.
    pub began: Duration,
    /// When the customer gave it up.
    pub ended: Duration,
    /// A status that leaves the outcome unknown, such as 503; `None` if no response came.
    pub status: Option<u16>,
    /// What the customer saw, in words.
    pub error: String,
}

/// A request that was sent.
#[derive(Debug)]
struct SentRequest {
    answer: Answer,
    /// The step of its first attempt.
    step: u64,
    /// When its latest attempt was sent.
    latest: Duration,
}

/// Turns records into [`Observation`]s, and remembers which steps belong together.
#[derive(Debug, Default)]
pub(crate) struct Eye {
    requests: BTreeMap<u64, SentRequest>,
    steps: BTreeMap<Key, Vec<u64>>,
    has_seen_forgetting: bool,
}

impl Eye {
    /// Whether a person was forgotten, so that later observations lack values that earlier ones have.
    pub(crate) fn has_seen_forgetting(&self) -> bool {
        self.has_seen_forgetting
    }

    /// Passes each observation in the record to `judge`. If that objects, returns its message and the related earlier steps.
    pub(crate) fn look(
        &mut self,
        record: &Record,
        mut judge: impl FnMut(Observation<'_>) -> Result<(), String>,
    ) -> Result<(), (String, Vec<u64>)> {
        let now = Duration::from_micros(record.at.0);
        match &record.what {
            What::CommitDurable { commit } => commit.events.iter().try_for_each(|event| {
                self.has_seen_forgetting |= Change::of(event).is_some_and(|change| change.is_forgetting());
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
                let answer = || Answer {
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
                    headers: Vec::new(),
                    began: now,
                    ended: now,
                    unanswered: Vec::new(),
                };
                let asked = self.requests.entry(*operation).or_insert_with(|| SentRequest {
                    answer: answer(),
                    step: record.step,
                    latest: now,
                });
                asked.answer.attempts += 1;
                asked.latest = now;
                Ok(())
            }
            What::OperationUnknown { operation, error, .. } => {
                if let Some(SentRequest { answer, latest, .. }) = self.requests.get_mut(operation) {
                    let status = asking::unsettled_status(error);
                    answer.unanswered.push(Attempt { began: *latest, ended: now, status, error: error.clone() });
                }
                Ok(())
            }
            What::Program(InProgram::Headers { operation, headers }) => {
                if let Some(asked) = self.requests.get_mut(operation) {
                    asked.answer.headers.clone_from(headers);
                }
                Ok(())
            }
            What::OperationAnswered { operation, status, body, .. } => {
                let Some(SentRequest { answer, step, .. }) = self.requests.get_mut(operation) else { return Ok(()) };
                (answer.status, answer.ended) = (*status, now);
                answer.body.clone_from(body);
                judge(Observation::Answer(answer)).map_err(|message| (message, vec![*step]))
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
