//! What the network needs to know of a run at the moment: the time, the active faults, and the hosts.

use std::sync::atomic::Ordering::Relaxed;

use dacapo_core::NodeName;
use dacapo_harness::{
    Settings,
    plans::plan::Linux,
    runs::engine::{
        chance::Chance,
        faults::{FaultTable, LinkState},
    },
};
use dacapo_preload::{life::Life, shared_page::FDS_MAX};

use super::{Host, Socket};
use crate::{
    supervisor::host,
    system::HostSpec,
    topology::{self, Mode},
};

/// The latency within one host.
const LOOPBACK_NS: u64 = 10_000;

/// A read-only view of the run, which is passed to the network's methods.
pub(in crate::supervisor) struct World<'a> {
    pub(in crate::supervisor) now_ns: u64,
    pub(in crate::supervisor) faults: &'a FaultTable,
    pub(in crate::supervisor) settings: &'a Settings,
    /// See [`RunRequest::has_quirks`](crate::run_request::RunRequest::has_quirks).
    pub(in crate::supervisor) has_quirks: bool,
    /// The variations of the run, if it has any.
    pub(in crate::supervisor) linux: Option<&'a Linux>,
    pub(in crate::supervisor) chance: &'a Chance,
    pub(in crate::supervisor) hosts: &'a [host::Host],
    pub(in crate::supervisor) specs: &'a [HostSpec],
    /// Hosts whose machine is off.
    pub(in crate::supervisor) silent: &'a [bool],
}

impl World<'_> {
    /// The name by which faults refer to the network of a host.
    fn name(&self, host: Host) -> &NodeName {
        &self.hosts[self.owner(host)].name
    }

    pub(super) fn owner(&self, host: Host) -> Host {
        topology::network_owner(self.specs, host)
    }

    pub(super) fn address(&self, host: Host) -> u32 {
        host::own_address(self.specs, host)
    }

    /// Whether two hosts are the same, or share a network.
    pub(super) fn are_together(&self, one: Host, other: Host) -> bool {
        self.owner(one) == self.owner(other)
    }

    /// A host, and then the others in its network.
    pub(super) fn neighbours(&self, host: Host) -> impl Iterator<Item = Host> {
        [host]
            .into_iter()
            .chain((0..self.specs.len()).filter(move |other| *other != host && self.are_together(host, *other)))
    }

    pub(super) fn has_mode(&self, host: Host, mode: &Mode) -> bool {
        self.specs.get(host).is_some_and(|spec| spec.network.mode == *mode)
    }

    pub(super) fn has_route(&self, from: Host, to: Host) -> bool {
        from == to || !(self.has_mode(from, &Mode::None) || self.has_mode(to, &Mode::None))
    }

    /// The real sender behind a socket of `host`, given the owner of its source address. One process sends for all customers.
    pub(super) fn sender(&self, host: Host, address_owner: Option<&Host>) -> Host {
        address_owner.copied().filter(|other| !self.are_together(host, *other)).unwrap_or(host)
    }

    /// How long the `nth` part of a `connection` takes.
    pub(super) fn latency_ns(&self, from: Host, to: Host, connection: u64, nth: u64) -> u64 {
        if self.are_together(from, to) {
            return LOOPBACK_NS;
        }
        let (one, other) = (self.name(from), self.name(to));
        let identity = (one.as_str(), other.as_str(), connection, nth);
        let drawn = self.chance.between("link latency", &identity, self.settings.latency_us);
        (drawn + self.faults.extra_latency_us(one, other)) * 1_000
    }

    /// The state of the link between two hosts. A host's link to itself is always open.
    pub(super) fn link(&self, from: Host, to: Host) -> LinkState {
        if self.are_together(from, to) {
            LinkState::Open
        } else {
            self.faults.link_state(self.name(from), self.name(to))
        }
    }

    /// Whether something that is sent now would be answered.
    pub(super) fn is_answered(&self, from: Host, to: Host) -> bool {
        !self.silent[to] && self.link(from, to) == LinkState::Open && self.link(to, from) == LinkState::Open
    }

    /// `Some(false)` if new connections are refused, `Some(true)` if they hang, and `None` if they work.
    pub(super) fn refuses(&self, from: Host, to: Host) -> Option<bool> {
        if let Some(hold) = self.faults.hold()
            && let Some(outside) = hold.outside()
            && self.specs.get(to).is_some_and(|spec| spec.refuses_as(&outside))
        {
            return Some(false);
        }
        self.faults.refuses(self.name(to)).filter(|_| !self.are_together(from, to))
    }

    /// Whether a part is lost at its `nth` try.
    pub(super) fn loses(&self, from: Host, to: Host, connection: u64, part: u64, nth: u32) -> bool {
        let (one, other) = (self.name(from), self.name(to));
        let share = if self.are_together(from, to) { 0 } else { self.faults.loss_permille(one, other) };
        share > 0 && self.chance.happens("lost", &(one.as_str(), other.as_str(), connection, part, nth), share)
    }

    pub(super) fn life(&self, host: Host) -> Option<&Life> {
        self.hosts[host].process.as_ref().map(|process| process.page.life())
    }

    /// Tells a program the new state of its socket: `CONNECTED`, or an `errno`.
    pub(super) fn set_fate(&self, (host, number): Socket, fate: u32) {
        if let Some(life) = self.life(host).filter(|_| number != super::ORPHAN) {
            life.page.fates[number as usize % FDS_MAX].store(fate, Relaxed);
        }
    }
}
