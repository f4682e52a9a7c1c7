//! The present log, former ones that a backup has replaced, and which process still uses which.
//!
//! When a backup replaces the store, the log is set back. The bus starts from it; every other process learns of it from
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
struct FormerLog {
    log: Log,
    /// Up to here its successor is the same.
    shared: Position,
}

/// All logs of a run, one after the other.
#[derive(Debug, Clone, Default)]
pub(crate) struct Logs {
    pub(crate) present: Log,
    former: Vec<FormerLog>,
    /// How many replacements a node has heard of.
    known_to: BTreeMap<NodeName, usize>,
    /// The nodes that have opened a connection since the last replacement.
    connected: BTreeSet<NodeName>,
}

impl Logs {
    pub(crate) fn observe(&mut self, record: &Record) {
        match &record.what {
            What::CommitDurable { commit } => self.present.append(commit, Moment::from(record)),
            What::Found { commit } => {
                self.present.append(commit, Moment::from(record));
                let Some(FormerLog { log, shared }) = self.former.last_mut() else { return };
                for event in &commit.events {
                    if log.at(shared.next()).is_some_and(|entry| entry.event == *event) {
                        *shared = event.position;
                    }
                }
            }
            What::LogReplaced { as_of, .. } => {
                let before = self.present.as_of(*as_of);
                let log = std::mem::replace(&mut self.present, before);
                self.former.push(FormerLog { log, shared: self.present.end() });
                self.connected.clear();
            }
            _ if self.former.is_empty() => {}
            What::Connected { .. } => {
                self.connected.insert(record.node.clone());
            }
            What::FrameReceived { frame: Frame::FromBus(frame), .. }
                if matches!(**frame, FromBus::Welcome(_)) && self.connected.contains(&record.node) =>
            {
                self.known_to.insert(record.node.clone(), self.former.len());
            }
            _ => {}
        }
    }

    fn known_to(&self, node: &NodeName) -> usize {
        self.known_to.get(node).copied().unwrap_or_default()
    }

    pub(crate) fn replacements(&self) -> usize {
        self.former.len()
    }

    /// Up to where the present log is the same as the one that it has replaced.
    pub(crate) fn kept(&self) -> Position {
        self.former.last().map_or(Position::ZERO, |former| former.shared)
    }

    /// The log that a node other than a bus goes by.
    pub(crate) fn of(&self, node: &NodeName) -> &Log {
        self.former.get(self.known_to(node)).map_or(&self.present, |former| &former.log)
    }

    /// Up to where the log that a node goes by is the present one; none: to its end.
    pub(crate) fn shared_with(&self, node: &NodeName) -> Option<Position> {
        self.former[self.known_to(node)..].iter().map(|former| former.shared).min()
    }
}
