//! Computes the times that depend on the length of an outage: how long programs get to recover, and the back-off before
//! a program that exits during the outage is restarted.

use dacapo_harness::Plan;

use super::{Run, SECOND_NS, US_NS, starts::RESTART_NS};
use crate::swarm::is_outage;

/// The time allowed for recovery after short outages, unless the user allows more. Fail-overs are slow.
const RECOVERY_NS: u64 = 60 * SECOND_NS;

/// The usual time for recovery covers an outage of this length.
const SHORT_OUTAGE_NS: u64 = 6 * SECOND_NS;

/// As in Docker, a program that has run for this long is restarted without back-off.
const STABLE_NS: u64 = 10 * SECOND_NS;

/// The extra recovery time that a plan's longest outage earns. A program that doubles its wait after each failure may wait
/// as long again as the outage has lasted, and longer with jitter.
pub(super) fn grace_ns(plan: &Plan) -> u64 {
    let outages = plan.faults.iter().filter(|fault| is_outage(&fault.what)).map(|fault| fault.duration_us);
    let longest_ns = outages.max().unwrap_or_default().min(plan.settings.duration_us) * US_NS;
    if longest_ns > SHORT_OUTAGE_NS { 2 * longest_ns } else { 0 }
}

impl Run<'_> {
    /// For this long after the faults, no operation of a client has to succeed.
    pub(super) fn recovery_ns(&self) -> u64 {
        self.allowed_ns(RECOVERY_NS)
    }

    /// The time allowed after the faults for something whose default limit is `usual_ns`.
    pub(super) fn allowed_ns(&self, usual_ns: u64) -> u64 {
        usual_ns.max(self.request.system.recovery_us * US_NS) + self.grace_ns
    }

    /// Delays the restart of a program that has exited with an error. During a fault, the delay doubles each time, as in Docker.
    pub(super) fn back_off(&mut self, n: usize) {
        if self.faults.active().next().is_none() {
            return;
        }
        let start = &mut self.starts[n];
        if self.now_ns >= start.began_ns + STABLE_NS || self.network.exchanges.has_served(n) {
            start.exits_in_fault = 0;
        }
        let wait_ns = RESTART_NS << start.exits_in_fault.min(9);
        start.exits_in_fault += 1;
        self.hosts[n].starts_ns = self.hosts[n].starts_ns.max(self.now_ns + wait_ns);
    }

    /// Cancels all back-offs when a fault ends, since it may have caused those exits. They must not use up the recovery time.
    pub(super) fn end_back_off(&mut self) {
        for (host, start) in self.hosts.iter_mut().zip(&mut self.starts) {
            let has_backed_off = std::mem::take(&mut start.exits_in_fault) > 0;
            let will_restart = host.starts_ns != u64::MAX;
            if has_backed_off && will_restart {
                host.starts_ns = host.starts_ns.min(self.now_ns + RESTART_NS);
            }
        }
    }
}
