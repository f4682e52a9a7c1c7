//! The present log, the earlier logs that a backup has replaced, and which process still uses which.
//!
//! When a backup replaces the store, the log is rolled back. The bus starts from it; every other process learns of it from
//! the first welcome on a connection that was opened since. Until then a process can only use the log that it knows,
//! and is judged by that one.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    NodeName, Position,
    trace::{Frame, Record, What},
    wire::FromBus,
};

use crate::{log::Log, property::Moment};

/// A log that was replaced.
#[derive(Debug, Clone)]
struct ReplacedLog {
    log: Log,
    /// Up to this position, the log that replaced it is identical.
    shared: Position,
}

/// All logs of a run, one after the other.
#[derive(Debug, Clone, Default)]
pub(crate) struct Logs {
    pub(crate) present: Log,
    replaced: Vec<ReplacedLog>,
    /// How many replacements each node has learnt of.
    replacements_seen: BTreeMap<NodeName, usize>,
    /// The nodes that have opened a connection since the last replacement.
    connected: BTreeSet<NodeName>,
}

impl Logs {
    pub(crate) fn observe(&mut self, record: &Record) {
        match &record.what {
            What::CommitDurable { commit } => self.present.append(commit, Moment::from(record)),
            What::Found { commit } => {
                self.present.append(commit, Moment::from(record));
                // After a replacement, these are lost events that an operator has brought back. They extend what both logs share.
                let Some(ReplacedLog { log, shared }) = self.replaced.last_mut() else { return };
                for event in &commit.events {
                    if log.at(shared.next()).is_some_and(|entry| entry.event == *event) {
                        *shared = event.position;
                    }
                }
            }
            What::LogReplaced { as_of, .. } => {
                let before = self.present.as_of(*as_of);
                let log = std::mem::replace(&mut self.present, before);
                self.replaced.push(ReplacedLog { log, shared: self.present.end() });
                self.connected.clear();
            }
            // The arms below track who has learnt of a replacement, which matters only once there was one.
            _ if self.replaced.is_empty() => {}
            What::Connected { .. } => {
                self.connected.insert(record.node.clone());
            }
            What::FrameReceived { frame: Frame::FromBus(frame), .. }
                if matches!(**frame, FromBus::Welcome(_)) && self.connected.contains(&record.node) =>
            {
                self.replacements_seen.insert(record.node.clone(), self.replaced.len());
            }
            _ => {}
        }
    }

    fn seen_by(&self, node: &NodeName) -> usize {
        self.replacements_seen.get(node).copied().unwrap_or_default()
    }

    pub(crate) fn replacements(&self) -> usize {
        self.replaced.len()
    }

    /// The position up to which the present log equals the one that it has replaced.
    pub(crate) fn shared_end(&self) -> Position {
        self.replaced.last().map_or(Position::ZERO, |former| former.shared)
    }

    /// The log as a node other than a bus knows it.
    pub(crate) fn known_by(&self, node: &NodeName) -> &Log {
        self.replaced.get(self.seen_by(node)).map_or(&self.present, |former| &former.log)
    }

    /// The position up to which a node's log equals the present one; `None` if the node knows the present log.
    pub(crate) fn shared_with(&self, node: &NodeName) -> Option<Position> {
        self.replaced[self.seen_by(node)..].iter().map(|former| former.shared).min()
    }
}
