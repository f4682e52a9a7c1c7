//! Requests of customers to programs. The trace tells of each twice: what the customer asked and was answered, and the
//! messages that carried it. A reader needs one of them.

use std::collections::BTreeMap;

use dacapo_core::{
    NodeName,
    trace::{Record, What},
};

use super::{Fate, Message};

/// An attempt that is under way.
struct Open {
    asked: u64,
    request: Option<u64>,
    answer: Option<u64>,
}

/// Moves messages that carry a request or its answer to the step at which the customer asks or is answered. Returns where
/// each was, and where it is now.
pub(super) fn join(records: &[Record], messages: &mut [Message]) -> BTreeMap<u64, u64> {
    let mut open: BTreeMap<&NodeName, Open> = BTreeMap::new();
    let mut moved: BTreeMap<u64, u64> = BTreeMap::new();
    for record in records {
        let node = &record.node;
        match &record.what {
            What::OperationSent { .. } => {
                open.insert(node, Open { asked: record.step, request: None, answer: None });
            }
            What::Message { to, .. } => {
                if let Some(open) = open.get_mut(node).filter(|open| open.request.is_none()) {
                    open.request = Some(record.step);
                    moved.insert(record.step, open.asked);
                } else if let Some(open) = open.get_mut(to) {
                    open.answer = Some(record.step);
                }
            }
            What::OperationAnswered { .. } => {
                if let Some(answer) = open.remove(node).and_then(|open| open.answer) {
                    moved.insert(answer, record.step);
                }
            }
            // An answer that came and was not taken is told by itself.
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
