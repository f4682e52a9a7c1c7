//! Merges the two records of each customer's request to a program. The trace has both the operation with its response,
//! and the messages that carried them. A reader needs only one of the two.

use std::collections::BTreeMap;

use dacapo_core::{
    NodeName,
    trace::{Record, What},
};

use super::{Fate, Message};

/// An attempt in flight: the steps of its operation, of the request's message and of the response's message.
struct Attempt {
    sent: u64,
    request: Option<u64>,
    response: Option<u64>,
}

/// Moves each message that carries a request or a response to the step at which the customer sends or receives it.
/// Returns a map from each moved message's old step to its new step.
pub(super) fn merge(records: &[Record], messages: &mut [Message]) -> BTreeMap<u64, u64> {
    let mut open: BTreeMap<&NodeName, Attempt> = BTreeMap::new();
    let mut moved: BTreeMap<u64, u64> = BTreeMap::new();
    for record in records {
        let node = &record.node;
        match &record.what {
            What::OperationSent { .. } => {
                open.insert(node, Attempt { sent: record.step, request: None, response: None });
            }
            What::Message { to, .. } => {
                // A customer's first message carries its request, and the last message to it carries the response.
                if let Some(open) = open.get_mut(node).filter(|open| open.request.is_none()) {
                    open.request = Some(record.step);
                    moved.insert(record.step, open.sent);
                } else if let Some(open) = open.get_mut(to) {
                    open.response = Some(record.step);
                }
            }
            What::OperationAnswered { .. } => {
                if let Some(answer) = open.remove(node).and_then(|open| open.response) {
                    moved.insert(answer, record.step);
                }
            }
            // A response that arrived but was not accepted keeps its own row.
            What::OperationUnknown { .. } => drop(open.remove(node)),
            _ => {}
        }
    }
    for message in messages.iter_mut() {
        if let Some(step) = moved.get(&message.sent) {
            message.sent = *step;
            message.fate = Fate::Received { step: *step };
        }
    }
    messages.sort_by_key(|message| message.sent);
    moved
}
