//! Comparing two runs: the first difference, and the state that a node had of a key in each, before and after it.
//!
//! Runs are compared step by step. After the first difference, the same step is no longer the same moment in both, so
//! each side shows its own time.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Key, NodeName, Timestamp,
    trace::{Record, What},
};

use super::{Knew, Known};
use crate::declared::Declared;

/// Returns the index of the first record in which two runs differ, or `None` if they are equal.
pub fn divergence(a: &[Record], b: &[Record]) -> Option<usize> {
    let equal = a.iter().zip(b).take_while(|(a, b)| a == b).count();
    (equal < a.len() || equal < b.len()).then_some(equal)
}

/// What was known of a key in one of two runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Side {
    /// The time at which the run reached the step, or `None` if it had ended.
    pub at: Option<Timestamp>,
    /// The key's state in the log.
    pub log: Known,
    /// The key's state at the node, or `None` if the node knew nothing of the key.
    pub node: Option<Known>,
}

impl Side {
    /// Whether both sides have the same states, regardless of their times.
    pub fn knows_as(&self, other: &Self) -> bool {
        (self.log, self.node) == (other.log, other.node)
    }
}

/// What was known of a key in two runs after a step of both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Beside {
    /// The step.
    pub step: u64,
    /// The states in the first and in the second run.
    pub sides: [Side; 2],
}

impl Beside {
    /// Compares the runs after step `from`, and after each later step that changed the log's or the node's state in either run.
    pub fn of(
        runs: [&[Record]; 2],
        key: &Key,
        node: Option<&NodeName>,
        from: u64,
        declared: Option<&Declared>,
    ) -> Vec<Self> {
        let known = runs.map(|records| state_changes(records, key, node, declared));
        let later = known.iter().flat_map(|states| states.keys().copied()).filter(|step| *step > from);
        let steps: BTreeSet<u64> = later.chain([from]).collect();
        let side = |run: usize, step: u64| {
            let (log, node) = known[run].range(..=step).next_back().map_or_default(|(_, state)| *state);
            let index = usize::try_from(step.saturating_sub(1)).ok();
            let at = index.and_then(|index| runs[run].get(index)).map(|record| record.at);
            Side { at, log, node }
        };
        steps.into_iter().map(|step| Self { step, sides: [side(0, step), side(1, step)] }).collect()
    }
}

/// Returns the key's state in the log and at the node, by the steps at which either changed.
fn state_changes(
    records: &[Record],
    key: &Key,
    node: Option<&NodeName>,
    declared: Option<&Declared>,
) -> BTreeMap<u64, (Known, Option<Known>)> {
    let mut found = BTreeMap::new();
    let mut last = None;
    for change in Knew::of(records, key, declared).changes {
        let state = (change.log, node.and_then(|node| change.nodes.get(node).copied()));
        if last.replace(state) != Some(state) {
            found.insert(change.step, state);
        }
    }
    found
}

/// Picks the default node and key for showing a difference: those of the first state that either run changes from the index
/// `from` on, where they no longer agree. A service's state says more than the log alone.
pub fn telling(a: &[Record], b: &[Record], from: usize) -> (Option<NodeName>, Option<Key>) {
    let applied = |records: &[Record]| {
        records.iter().skip(from).find_map(|record| match &record.what {
            What::Applied { key, .. } => Some((record.step, record.node.clone(), key.clone())),
            _ => None,
        })
    };
    let first = [applied(a), applied(b)].into_iter().flatten().min();
    match first {
        Some((_, node, key)) => (Some(node), Some(key)),
        None => (a.get(from).or_else(|| b.get(from)).map(|record| record.node.clone()), None),
    }
}
