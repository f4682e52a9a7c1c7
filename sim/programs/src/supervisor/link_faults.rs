//! What the faults of a plan do to the network.

use dacapo_core::NodeName;
use dacapo_harness::{
    Settings,
    engine::{
        chance::Chance,
        faults::{FaultTable, LinkState},
    },
};

use super::network::{Host, Link, LinkFaults};

/// The network under the active faults.
pub(super) struct ActiveLinkFaults<'a> {
    pub(super) faults: &'a FaultTable,
    pub(super) settings: &'a Settings,
    pub(super) chance: &'a Chance,
    pub(super) names: &'a [NodeName],
    /// Hosts whose machine is off.
    pub(super) silent: &'a [bool],
}

impl LinkFaults for ActiveLinkFaults<'_> {
    fn latency_ns(&self, from: Host, to: Host, connection: u64, nth: u64) -> u64 {
        let (one, other) = (&self.names[from], &self.names[to]);
        let identity = (one.as_str(), other.as_str(), connection, nth);
        let drawn = self.chance.between("link latency", &identity, self.settings.latency_us);
        (drawn + self.faults.extra_latency_us(one, other)) * 1_000
    }

    fn link(&self, from: Host, to: Host) -> Link {
        match self.faults.link_state(&self.names[from], &self.names[to]) {
            LinkState::Open => Link::Open,
            LinkState::Held => Link::Held,
            LinkState::Cut => Link::Cut,
        }
    }

    fn refuses(&self, to: Host) -> Option<bool> {
        self.faults.refuses(&self.names[to])
    }

    fn loses(&self, from: Host, to: Host, connection: u64, part: u64, nth: u32) -> bool {
        let (one, other) = (&self.names[from], &self.names[to]);
        let share = self.faults.loss_permille(one, other);
        share > 0 && self.chance.happens("lost", &(one.as_str(), other.as_str(), connection, part, nth), share)
    }

    fn is_silent(&self, host: Host) -> bool {
        self.silent[host]
    }
}
