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

/// Counts each event's conflicts: those of its completions, and those of attempts to publish it before it was accepted.
pub fn conflicts(records: &[Record]) -> BTreeMap<Position, u64> {
    let mut found: BTreeMap<Position, u64> = BTreeMap::new();
    // The events of each publication that awaits its receipts, by its connection and its request number.
    let mut publishing: BTreeMap<(u64, u64), Vec<&EventId>> = BTreeMap::new();
    // The conflicts of events that have no position yet.
    let mut rejections: BTreeMap<&EventId, u64> = BTreeMap::new();
    for record in records {
        match &record.what {
            What::FrameReceived { connection, frame: Frame::ToBus(frame) } => {
                if let ToBus::Publish(publish) = &**frame {
                    let ids = publish.events.iter().map(|event| &event.id).collect();
                    publishing.insert((*connection, publish.request), ids);
                }
            }
            What::FrameSent { connection, frame: Frame::FromBus(frame) } => match &**frame {
                FromBus::Conflict(conflict) => *found.entry(conflict.position).or_default() += 1,
                FromBus::Receipts(receipts) => {
                    let ids = publishing.remove(&(*connection, receipts.request)).unwrap_or_default();
                    // A batch is accepted whole or not at all, so the conflict counts for all its events.
                    if receipts.receipts.iter().any(|receipt| matches!(receipt, Receipt::Inconsistent { .. })) {
                        for id in ids {
                            *rejections.entry(id).or_default() += 1;
                        }
                    }
                }
                _ => {}
            },
            What::CommitDurable { commit } => {
                for event in &commit.events {
                    if let Some(times) = rejections.remove(&event.id) {
                        *found.entry(event.position).or_default() += times;
                    }
                }
            }
            _ => {}
        }
    }
    found
}
