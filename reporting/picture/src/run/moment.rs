//! A node at a step: whether it was running, its unfinished work, and its state of every key.

use std::collections::BTreeMap;

use dacapo_core::{
    Key, NodeName, Version,
    trace::{Record, What},
};

use super::{Known, Open, Rows};
use crate::declared::Declared;

/// A node at a step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Moment {
    /// The node.
    pub node: NodeName,
    /// The step after which the node is described.
    pub step: u64,
    /// The step at which the node was started, or `None` if it was not running.
    pub alive_since: Option<u64>,
    /// The work that it had not finished.
    pub open: Vec<Open>,
    /// For each key that the node had a state of: the key, the node's state, and the log's state at that step.
    pub knew: Vec<(Key, Known, Known)>,
    /// The step of the node's last record up to `step`.
    pub last: Option<u64>,
}

/// The states that a key had in the log, each with the step that made it. A restore brings an earlier state back.
#[derive(Default)]
struct KeyHistory(Vec<(u64, Known)>);

impl KeyHistory {
    fn as_of(&self, step: u64) -> Known {
        self.0.iter().rfind(|(since, _)| *since <= step).map_or_default(|(_, known)| *known)
    }
}

impl Moment {
    /// A node after a step.
    pub fn of(records: &[Record], rows: &Rows, node: &NodeName, step: u64, declared: Option<&Declared>) -> Self {
        let alive = rows.lives.iter().find(|uptime| uptime.node == *node && uptime.from <= step && step < uptime.to);
        // A node that runs until the end of the run is still running at the last step.
        let last = records.last().map_or(0, |record| record.step);
        let alive = alive
            .or_else(|| rows.lives.iter().find(|uptime| uptime.node == *node && uptime.to == last && step == last));
        let mut log: BTreeMap<&Key, KeyHistory> = BTreeMap::new();
        let mut balances: BTreeMap<(&Key, Version), i128> = BTreeMap::new();
        let mut knew: BTreeMap<&Key, Known> = BTreeMap::new();
        let mut last_own_step = None;
        for record in records.iter().take_while(|record| record.step <= step) {
            if record.node == *node {
                last_own_step = Some(record.step);
            }
            match &record.what {
                What::CommitDurable { commit } => {
                    for event in &commit.events {
                        let history = log.entry(&event.key).or_default();
                        let mut known = history.as_of(record.step);
                        known.version = event.version;
                        if let Some(declared) = declared.filter(|declared| declared.account(&event.key).is_some()) {
                            let balance =
                                known.balance.unwrap_or_default() + declared.change(event).unwrap_or_default();
                            known.balance = Some(balance);
                            balances.insert((&event.key, event.version), balance);
                        }
                        history.0.push((record.step, known));
                    }
                }
                What::LogReplaced { as_of, .. } => {
                    for history in log.values_mut() {
                        history.0.push((record.step, history.as_of(*as_of)));
                    }
                }
                What::Applied { key, version, digest, .. } if record.node == *node => {
                    let balance = balances.get(&(key, *version)).copied();
                    knew.insert(key, Known { version: *version, digest: Some(*digest), balance });
                }
                What::Forgotten { key, .. } if record.node == *node => match key {
                    Some(key) => drop(knew.remove(key)),
                    None => knew.clear(),
                },
                What::Started { .. } | What::Stopped { .. } if record.node == *node => knew.clear(),
                _ => {}
            }
        }
        let open = |open: &&Open| open.node == *node && open.from <= step && step < open.to;
        Self {
            node: node.clone(),
            step,
            alive_since: alive.map(|uptime| uptime.from),
            open: rows.open.iter().filter(open).cloned().collect(),
            knew: knew
                .into_iter()
                .map(|(key, known)| (key.clone(), known, log.get(key).map_or_default(|history| history.as_of(step))))
                .collect(),
            last: last_own_step,
        }
    }
}
