//! What depends on the length of an outage: the time for recovery, and the waits of programs that end during it.

use super::{Run, SECOND_NS, US_NS, starts::RESTART_NS};
use crate::{script::ParsedPlan, swarm::is_outage};

/// The time for recovery after short outages, unless the user allows more. Fail-overs take their time.
const RECOVERY_NS: u64 = 60 * SECOND_NS;

/// The usual time for recovery covers an outage of this length.
const SHORT_OUTAGE_NS: u64 = 6 * SECOND_NS;

/// As in Docker, a program that has lived for so long is started again without a longer wait.
const STABLE_NS: u64 = 10 * SECOND_NS;

/// What a plan adds to each time for recovery. Who doubles a wait after each failure may wait for as long again as the outage
/// has lasted, and with jitter for longer.
pub(super) fn grace_ns(plan: &ParsedPlan) -> u64 {
    let outages = plan.faults.iter().filter(|fault| is_outage(&fault.what)).map(|fault| fault.duration_us);
    let longest_ns = outages.max().unwrap_or_default().min(plan.settings.duration_us) * US_NS;
    if plan.behaviour().long_outages && longest_ns > SHORT_OUTAGE_NS { 2 * longest_ns } else { 0 }
}

impl Run<'_> {
    /// For so long after the faults, no operation of a client need succeed.
    pub(super) fn recovery_ns(&self) -> u64 {
        self.allowed_ns(RECOVERY_NS)
    }

    /// The time for something that usually has this long after the faults.
    pub(super) fn allowed_ns(&self, usual_ns: u64) -> u64 {
        usual_ns.max(self.request.system.recovery_us * US_NS) + self.grace_ns
    }

    /// A program has ended with an error. While a fault is on, each wait for its next start is twice as long, as in Docker.
    pub(super) fn back_off(&mut self, n: usize) {
        if !self.behaviour.long_outages || self.faults.active().next().is_none() {
            return;
        }
        let start = &mut self.starts[n];
        if self.now_ns >= start.began_ns + STABLE_NS || self.network.exchanges.has_served(n) {
            start.troubled_exits = 0;
        }
        let wait_ns = RESTART_NS << start.troubled_exits.min(9);
        start.troubled_exits += 1;
        self.hosts[n].starts_ns = self.hosts[n].starts_ns.max(self.now_ns + wait_ns);
    }

    /// A fault has ended, which may have been the cause of those exits. No such wait takes from the time for recovery.
    pub(super) fn end_back_off(&mut self) {
        for (host, start) in self.hosts.iter_mut().zip(&mut self.starts) {
            if std::mem::take(&mut start.troubled_exits) > 0 && host.starts_ns != u64::MAX {
                host.starts_ns = host.starts_ns.min(self.now_ns + RESTART_NS);
            }
        }
    }
}
