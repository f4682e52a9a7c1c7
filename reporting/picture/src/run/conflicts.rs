//! Which events met a conflict, because the state that they depended on had changed.
//!
//! After a conflict, the bus returns the true heads, and the event is handled again with the same token; a publisher
//! gets `inconsistent`, and decides again. The log does not show this, only the trace does.

use std::collections::BTreeMap;

use dacapo_core::{
    EventId, Position, Receipt,
    trace::{Frame, Record, What},
    wire::{FromBus, ToBus},
};

/// How often each event met a conflict: completions of it, and publications of it before the one that was accepted.
pub fn conflicts(records: &[Record]) -> BTreeMap<Position, u64> {
    let mut found: BTreeMap<Position, u64> = BTreeMap::new();
    let mut asked: BTreeMap<(u64, u64), Vec<&EventId>> = BTreeMap::new();
    let mut in_vain: BTreeMap<&EventId, u64> = BTreeMap::new();
    for record in records {
        match &record.what {
            What::FrameReceived { connection, frame: Frame::ToBus(frame) } => {
                if let ToBus::Publish(publish) = &**frame {
                    let ids = publish.events.iter().map(|event| &event.id).collect();
                    asked.insert((*connection, publish.request), ids);
                }
            }
            What::FrameSent { connection, frame: Frame::FromBus(frame) } => match &**frame {
                FromBus::Conflict(conflict) => *found.entry(conflict.position).or_default() += 1,
                FromBus::Receipts(receipts) => {
                    let ids = asked.remove(&(*connection, receipts.request)).unwrap_or_default();
                    // A batch enters whole or not at all: the conflict is all of its events'.
                    if receipts.receipts.iter().any(|receipt| matches!(receipt, Receipt::Inconsistent { .. })) {
                        for id in ids {
                            *in_vain.entry(id).or_default() += 1;
                        }
                    }
                }
                _ => {}
            },
            What::CommitDurable { commit } => {
                for event in &commit.events {
                    if let Some(times) = in_vain.remove(&event.id) {
                        *found.entry(event.position).or_default() += times;
                    }
                }
            }
            _ => {}
        }
    }
    found
}
