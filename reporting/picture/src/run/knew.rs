//! The state of each node for a key, at every step: the version in the log, and the version at each instance.
//!
//! It changes when a commit becomes durable, when an event is applied, and when a state is dropped or its process
//! restarts.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Key, NodeName, Position, Timestamp, Version,
    trace::{Record, What},
};

use crate::declared::Declared;

/// The state of a key, at one node or in the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Known {
    /// The version.
    pub version: Version,
    /// The state's digest, or `None` for the log.
    pub digest: Option<u64>,
    /// The balance at that version, if payloads are declared.
    pub balance: Option<i128>,
}

/// A change of the key's state, at a node or in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The step.
    pub step: u64,
    /// The time of that step.
    pub at: Timestamp,
    /// The node whose state has changed, or `None` if the log has changed.
    pub node: Option<NodeName>,
    /// The key's state in the log after the change.
    pub log: Known,
    /// The key's state at each node after the change. A node that is missing knows nothing of the key.
    pub nodes: BTreeMap<NodeName, Known>,
}

/// The history of a key's state over a run, in the log and at each node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Knew {
    /// The key.
    pub key: Key,
    /// Every node that ever had a state of the key.
    pub nodes: Vec<NodeName>,
    /// The changes, in order.
    pub changes: Vec<Change>,
}

impl Knew {
    /// Collects the history of `key` from the records.
    pub fn of(records: &[Record], key: &Key, declared: Option<&Declared>) -> Self {
        let mut log = Known {
            balance: declared.filter(|declared| declared.account(key).is_some()).map(|_| 0),
            ..Known::default()
        };
        let empty = log;
        let mut balances: BTreeMap<Version, i128> = BTreeMap::new();
        let mut nodes: BTreeMap<NodeName, Known> = BTreeMap::new();
        let mut changes: Vec<Change> = Vec::new();
        for record in records {
            // The node whose state the record changes, or `None` for the log. A record that changes nothing is passed over.
            let node = match &record.what {
                What::CommitDurable { commit } => {
                    let before = log.version;
                    for event in commit.events.iter().filter(|event| event.key == *key) {
                        log.version = event.version;
                        if let (Some(balance), Some(declared)) = (&mut log.balance, declared) {
                            *balance += declared.change(event).unwrap_or_default();
                            balances.insert(event.version, *balance);
                        }
                    }
                    if log.version == before {
                        continue;
                    }
                    None
                }
                // A restore puts the log back to what it was after the step `as_of`.
                What::LogReplaced { as_of, .. } => {
                    let restored =
                        changes.iter().rev().find(|change| change.step <= *as_of).map_or(empty, |change| change.log);
                    if std::mem::replace(&mut log, restored).version == restored.version {
                        continue;
                    }
                    None
                }
                What::Applied { key: own, version, digest, .. } if own == key => {
                    let balance = balances.get(version).copied();
                    nodes.insert(record.node.clone(), Known { version: *version, digest: Some(*digest), balance });
                    Some(record.node.clone())
                }
                What::Forgotten { key: own, .. } if own.as_ref().is_none_or(|own| own == key) => {
                    let Some(_) = nodes.remove(&record.node) else { continue };
                    Some(record.node.clone())
                }
                What::Started { .. } | What::Stopped { .. } => {
                    let Some(_) = nodes.remove(&record.node) else { continue };
                    Some(record.node.clone())
                }
                _ => continue,
            };
            changes.push(Change { step: record.step, at: record.at, node, log, nodes: nodes.clone() });
        }
        let mut all: Vec<NodeName> = changes.iter().flat_map(|change| change.nodes.keys().cloned()).collect();
        all.sort_unstable();
        all.dedup();
        Self { key: key.clone(), nodes: all, changes }
    }

    /// Returns the keys that `steps`, such as those of a violation, are mainly about.
    pub fn keys_of(records: &[Record], steps: &[u64]) -> Vec<Key> {
        let mut keys = Vec::new();
        for step in steps.iter().collect::<BTreeSet<_>>() {
            let record = usize::try_from(step.saturating_sub(1)).ok().and_then(|index| records.get(index));
            if let Some(What::CommitDurable { commit }) = record.map(|record| &record.what) {
                keys.extend(commit.events.iter().map(|event| event.key.clone()));
            }
            if let Some(What::Applied { key, .. }) = record.map(|record| &record.what) {
                keys.push(key.clone());
            }
        }
        // Keys that occur most often come first. Ties keep the order of the steps.
        let mut counts: BTreeMap<&Key, usize> = BTreeMap::new();
        for key in &keys {
            *counts.entry(key).or_default() += 1;
        }
        let mut sorted: Vec<Key> = counts.keys().map(|key| (*key).clone()).collect();
        sorted.sort_by_key(|key| (std::cmp::Reverse(counts[key]), keys.iter().position(|other| other == key)));
        // Keep the keys that occur more than once, or else only the first. The others are incidental.
        let shared = sorted.iter().filter(|key| counts[key] > 1).count().max(1);
        sorted.truncate(shared);
        sorted
    }

    /// Returns the positions of the events that were committed at `steps`.
    pub fn positions_of(records: &[Record], steps: &[u64]) -> Vec<Position> {
        let mut positions = Vec::new();
        for step in steps {
            let record = usize::try_from(step.saturating_sub(1)).ok().and_then(|index| records.get(index));
            if let Some(What::CommitDurable { commit }) = record.map(|record| &record.what) {
                positions.extend(commit.events.iter().map(|event| event.position));
            }
        }
        positions
    }
}
