//! Which bus leads, which ones could, and so which promises a record is judged by.

use std::collections::BTreeMap;

use dacapo_core::{
    NodeName, Term,
    trace::{InCluster, Record, What},
};

use super::{loss_halts_the_buses, one_bus_writes, takeover_is_timely};
use crate::{always, observer::Observer, property::Moment};

/// The promises about what is delivered when. A deposed bus delivers until it learns of the takeover, by a log that has
/// moved on. Nothing of that can be completed, which `one_owner_per_lane` and `one_bus_writes` check.
const OF_THE_LEADER: &[&str] = &[
    always::lane_order::PROMISE.name,
    always::lanes_are_independent::PROMISE.name,
    always::deadlines_are_kept::PROMISE.name,
    always::ending_is_orderly::PROMISE.name,
    always::releases_work_side_by_side::PROMISE.name,
];

/// The promises that do not rest on a log that keeps what is durable.
const OF_LEADERSHIP: &[&str] =
    &[one_bus_writes::PROMISE.name, loss_halts_the_buses::PROMISE.name, takeover_is_timely::PROMISE.name];

/// The buses of a cluster. It is empty in a run with one bus.
#[derive(Debug, Clone, Default)]
pub(crate) struct Leaders {
    /// Since when no fault has hindered each.
    buses: BTreeMap<NodeName, Option<Moment>>,
    /// The bus that has recovered with the highest term.
    newest: Option<(Term, NodeName)>,
    has_lost: bool,
}

/// Which promises judge a record.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Scope {
    All,
    AllBut(&'static [&'static str]),
    Only(&'static [&'static str]),
}

impl Scope {
    pub(crate) fn holds(self, observer: &dyn Observer) -> bool {
        match self {
            Self::All => true,
            Self::AllBut(names) => !names.contains(&observer.promise().name),
            Self::Only(names) => names.contains(&observer.promise().name),
        }
    }
}

impl Leaders {
    pub(crate) fn observe(&mut self, record: &Record) {
        match &record.what {
            What::Cluster(InCluster::Unhindered {}) => {
                self.buses.insert(record.node.clone(), Some(record.into()));
            }
            What::Cluster(InCluster::Hindered { .. }) => {
                self.buses.insert(record.node.clone(), None);
            }
            What::Cluster(InCluster::FailedOver { lost, .. }) => self.has_lost |= *lost > 0,
            What::Recovered { recovered } if self.buses.contains_key(&record.node) => {
                self.newest = self.newest.take().max(Some((recovered.term, record.node.clone())));
            }
            _ => {}
        }
    }

    /// Whether the database has lost durable writes.
    pub(crate) fn has_lost(&self) -> bool {
        self.has_lost
    }

    /// The buses that no fault hinders, and since when.
    pub(crate) fn unhindered(&self) -> impl Iterator<Item = (&NodeName, Moment)> {
        self.buses.iter().filter_map(|(bus, since)| Some((bus, (*since)?)))
    }

    /// Whether a standby or a deposed bus has done this. A commit counts whoever has made it.
    pub(crate) fn is_beside_leader(&self, record: &Record) -> bool {
        self.newest.as_ref().is_some_and(|(_, leader)| *leader != record.node)
            && self.buses.contains_key(&record.node)
            && !matches!(record.what, What::CommitDurable { .. })
    }

    pub(crate) fn scope(&self, record: &Record) -> Scope {
        match record.what {
            _ if self.has_lost => Scope::Only(OF_LEADERSHIP),
            _ if !self.is_beside_leader(record) => Scope::All,
            // It was deposed between reading the log and starting from it.
            What::Recovered { .. } => Scope::Only(OF_LEADERSHIP),
            _ => Scope::AllBut(OF_THE_LEADER),
        }
    }
}
