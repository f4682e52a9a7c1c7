//! Triggers the faults that wait for a message between two hosts, and so strike while it is in transit.

use std::io;

use dacapo_core::{
    NodeName,
    hooks::{Identity, Point},
};
use dacapo_harness::{Plan, Trigger, basics::intern::intern, plans::fault::points::Message};

use super::Run;

/// Selects the messages that count towards the trigger of some faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Aim {
    /// The sender and the receiver.
    hosts: [usize; 2],
    after_us: u64,
    point: &'static str,
}

impl Aim {
    /// Returns the distinct aims of a plan's faults.
    pub(super) fn all(plan: &Plan, names: &[NodeName]) -> Vec<Self> {
        let index = |name: &NodeName| names.iter().position(|other| other == name);
        let parse = |trigger: &Trigger| {
            let Trigger::On { host, point, .. } = trigger else { return None };
            let Message { to, after_us } = Message::read(point)?;
            Some(Self { hosts: [index(host)?, index(&to)?], after_us, point: intern(point) })
        };
        let mut all: Vec<Self> = plan.faults.iter().filter_map(|fault| parse(&fault.trigger)).collect();
        all.sort_unstable();
        all.dedup();
        all
    }
}

impl Run<'_> {
    /// After a turn, begins the faults that were waiting for one of its messages.
    pub(super) fn trigger_at_messages(&mut self) -> io::Result<()> {
        let (now_us, mut begun) = (self.plan_us(), Vec::new());
        for hosts in self.network.messages.drain(..).filter(|_| self.origin_ns.is_some()) {
            for aim in self.aims.iter().filter(|aim| aim.hosts == hosts && aim.after_us <= now_us) {
                let point = Point { name: aim.point, identity: Identity::Sequence(0) };
                begun.extend(self.faults.reach_times(&self.names[hosts[0]], point, 1, now_us));
            }
        }
        self.begin_aimed(begun)
    }

    /// Begins these faults, which have reached their trigger points in the turn that has just ended.
    pub(super) fn begin_aimed(&mut self, faults: Vec<u32>) -> io::Result<()> {
        if faults.is_empty() {
            return Ok(());
        }
        faults.into_iter().try_for_each(|fault| self.begin_fault(fault))?;
        self.update_hosts()
    }
}
