//! Tracks which bus leads and which ones could, and from that decides which promises judge a record.

use std::collections::BTreeMap;

use dacapo_core::{
    NodeName, Term,
    trace::{InCluster, Record, What},
};

use super::{loss_halts_the_buses, one_bus_writes, takeover_is_timely};
use crate::{always, observer::Observer, property::Moment};

/// The promises about what is delivered when. They bind only the leader: a deposed bus delivers from an outdated log until it
/// learns of the takeover. None of those deliveries can be completed, which `one_owner_per_lane` and `one_bus_writes` check.
const LEADER_ONLY: &[&str] = &[
    always::lane_order::PROMISE.name,
    always::lanes_are_independent::PROMISE.name,
    always::deadlines_are_kept::PROMISE.name,
    always::ending_is_orderly::PROMISE.name,
    always::releases_work_side_by_side::PROMISE.name,
];

/// The promises that must hold even if the database has lost durable writes.
const ABOUT_LEADERSHIP: &[&str] =
    &[one_bus_writes::PROMISE.name, loss_halts_the_buses::PROMISE.name, takeover_is_timely::PROMISE.name];

/// The buses of a cluster. It is empty in a run with one bus.
#[derive(Debug, Clone, Default)]
pub(crate) struct Leaders {
    /// Since when no fault has hindered each bus. `None` while one does.
    buses: BTreeMap<NodeName, Option<Moment>>,
    /// The bus that has recovered with the highest term.
    newest: Option<(Term, NodeName)>,
    has_lost_writes: bool,
}

/// Which promises judge a record.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Scope {
    All,
    AllBut(&'static [&'static str]),
    Only(&'static [&'static str]),
}

impl Scope {
    pub(crate) fn includes(self, observer: &dyn Observer) -> bool {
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
            What::Cluster(InCluster::FailedOver { lost, .. }) => self.has_lost_writes |= *lost > 0,
            What::Recovered { recovered } if self.buses.contains_key(&record.node) => {
                self.newest = self.newest.take().max(Some((recovered.term, record.node.clone())));
            }
            _ => {}
        }
    }

    pub(crate) fn has_lost_writes(&self) -> bool {
        self.has_lost_writes
    }

    /// The buses that no fault hinders, and since when.
    pub(crate) fn unhindered(&self) -> impl Iterator<Item = (&NodeName, Moment)> {
        self.buses.iter().filter_map(|(bus, since)| Some((bus, (*since)?)))
    }

    /// Returns whether the record is from a standby or a deposed bus. A durable commit never counts as such.
    pub(crate) fn is_from_non_leader(&self, record: &Record) -> bool {
        self.newest.as_ref().is_some_and(|(_, leader)| *leader != record.node)
            && self.buses.contains_key(&record.node)
            && !matches!(record.what, What::CommitDurable { .. })
    }

    pub(crate) fn scope(&self, record: &Record) -> Scope {
        match record.what {
            _ if self.has_lost_writes => Scope::Only(ABOUT_LEADERSHIP),
            _ if !self.is_from_non_leader(record) => Scope::All,
            // The bus was deposed between reading the log and starting from it.
            What::Recovered { .. } => Scope::Only(ABOUT_LEADERSHIP),
            _ => Scope::AllBut(LEADER_ONLY),
        }
    }
}
