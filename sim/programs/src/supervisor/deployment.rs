//! Supports the circumstances that concern hosts. In those runs, whatever happens to a host is only reported; the judge decides.

use std::io;

use super::{Run, SECOND_NS};
use crate::{observe::access_set::Probe, run_request::Line, script::HostReport, system::Presence};

impl Run<'_> {
    /// Whether the run continues after a panic, and without a host that cannot start.
    pub(super) fn outlives_hosts(&self) -> bool {
        let circumstance = self.details.trial.as_ref().and_then(|trial| trial.circumstance());
        // A trunk does not know its circumstance.
        let has_added_replica = || self.specs.iter().any(|it| it.presence == Presence::Added);
        circumstance.is_some_and(|it| it.host().is_some()) || has_added_replica()
    }

    /// An added replica starts when the first is ready, as when a service is scaled up.
    pub(super) fn awaits_first_replica(&self, n: usize) -> bool {
        let is_starting =
            |first: usize| self.specs[first].service == self.specs[n].service && self.starts[first].is_awaited();
        self.specs[n].presence == Presence::Added && (0..n).any(is_starting)
    }

    pub(super) fn report_hosts(&mut self, probe: &Probe) -> io::Result<()> {
        let mut reports = Vec::new();
        for (n, (spec, host)) in self.specs.iter().zip(&self.hosts).enumerate().filter(|(_, it)| !it.0.is_client) {
            let is_running = host.process.is_some() && !self.starts[n].is_failing();
            reports.push(HostReport {
                name: spec.name.clone(),
                service: spec.service.clone(),
                role: probe.role_of(n, self.network.ports(n).next().is_some()),
                asked_by: probe.journal.asked_by.get(&n).cloned().unwrap_or_default(),
                callers: probe.callers_of(n).into_iter().map(|caller| self.names[caller].clone()).collect(),
                starts: host.incarnation,
                is_running,
                is_lasting: is_running || host.last_turn_ns > self.origin_ns.unwrap_or_default() + SECOND_NS / 2,
                said: if is_running { host.output.last_error() } else { host.output.likely_cause() },
            });
        }
        self.report(&Line::Hosts(reports))
    }
}
