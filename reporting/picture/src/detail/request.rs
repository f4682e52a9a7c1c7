//! The requests of customers and the operations of clients, each with the actions that it caused.

use std::collections::BTreeMap;

use dacapo_core::{
    Timestamp,
    trace::{
        Record, What,
        history::{EntryType, History},
    },
};

use super::{Action, Detail};
use crate::words::clipped;

/// Bodies are cut to this length.
const BODY_CHARS_MAX: usize = 60;

/// A request with all its attempts, or an operation.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Request<'a> {
    /// The step at which it began.
    pub step: u64,
    /// The time at which it began.
    pub at: Timestamp,
    /// Its customer or client.
    pub host: String,
    /// What was asked.
    pub asked: String,
    /// How it ended.
    pub outcome: String,
    /// The step and the time at which it ended.
    pub end: Option<(u64, Timestamp)>,
    /// Whether it has a response that is not a server error.
    pub has_succeeded: bool,
    /// The status of its last response.
    pub status: Option<u16>,
    /// What it caused, in order.
    pub actions: Vec<&'a Action>,
}

impl Detail {
    /// Returns the requests in `records`, by their first steps.
    pub fn requests(&self, records: &[Record]) -> BTreeMap<u64, Request<'_>> {
        let (mut all, mut first_step) = (BTreeMap::<u64, Request<'_>>::new(), BTreeMap::new());
        let with_body =
            |head: String, body: &str| format!("{head} {}", clipped(body.trim(), BODY_CHARS_MAX)).trim().to_owned();
        for &Record { step, at, ref node, ref what } in records {
            let (operation, outcome, status) = match what {
                What::OperationSent { operation, method, path, body, .. } => {
                    let (asked, outcome) = (with_body(format!("{method} {path}"), body), "no response".to_owned());
                    let request = Request { step, at, host: node.to_string(), asked, outcome, ..Request::default() };
                    // A further attempt adds no request: it belongs to the one at its operation's first step.
                    all.entry(*first_step.entry(operation).or_insert(step)).or_insert(request);
                    continue;
                }
                What::OperationAnswered { operation, status, body, .. } => {
                    (operation, with_body(status.to_string(), body), Some(*status))
                }
                What::OperationUnknown { operation, .. } => (operation, "no response".to_owned(), None),
                _ => continue,
            };
            if let Some(request) = first_step.get(operation).and_then(|step| all.get_mut(step)) {
                (request.outcome, request.status, request.end) = (outcome, status, Some((step, at)));
                request.has_succeeded = status.is_some_and(|status| status < 500);
            }
        }
        // The operations of clients are recorded as a history, and are displayed as `asked → outcome`.
        for operation in History::of(records).operations {
            let text = operation.to_string();
            let (asked, outcome) = text.split_once(" → ").unwrap_or_default();
            let request = Request {
                step: operation.began.step,
                at: operation.began.at,
                host: operation.client.to_string(),
                asked: asked.to_owned(),
                outcome: outcome.to_owned(),
                end: operation.ended.as_ref().map(|(_, moment)| (moment.step, moment.at)),
                has_succeeded: operation.outcome() == EntryType::Ok,
                ..Request::default()
            };
            all.insert(request.step, request);
        }
        for action in &self.actions {
            if let Some(request) = action.request.and_then(|step| all.get_mut(&step)) {
                request.actions.push(action);
            }
        }
        all
    }
}

impl Request<'_> {
    /// Whether it begins or ends at one of these steps.
    pub fn is_at(&self, steps: &[u64]) -> bool {
        steps.contains(&self.step) || self.end.is_some_and(|(step, _)| steps.contains(&step))
    }

    /// The letter by which a story and its page name the `nth` of their requests.
    pub const fn letter(nth: usize) -> char {
        (b'A' + (nth % 26) as u8) as char
    }
}
