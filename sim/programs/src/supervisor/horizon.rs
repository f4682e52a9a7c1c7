//! Computes a host's *horizon*: how far it may advance its own clock, without the supervisor, while it only sleeps and
//! wakes. This is safe because other hosts reach it only through the network, which has latency, and all else is planned.

use super::{Run, TIDY_EVERY_NS, US_NS, starts::Start};

impl Run<'_> {
    /// The time before which nothing reaches host `n` and the supervisor has nothing to decide. 0 if it must not run ahead.
    pub(super) fn horizon_ns(&self, n: usize) -> u64 {
        if !self.may_run_ahead(n) {
            return 0;
        }
        let settings = &self.request.plan.settings;
        let change_ns = self.faults.next_change_us(self.plan_us()).map_or(u64::MAX, |us| us.saturating_mul(US_NS));
        // The least time in which an action of another host can affect this one: at first, the lowest latency of a link.
        let mut min_delay_ns = settings.latency_us.0 * US_NS;
        // What the supervisor has planned: the end of the phase, tidying, time jumps, mocks, updates, administration and faults.
        let mut horizon_ns = self.until_ns.min(self.tidied_ns + TIDY_EVERY_NS).min(self.leaps.next_ns());
        horizon_ns = horizon_ns.min(self.mocks.next_ns(self.now_ns)).min(self.updates.next_ns());
        horizon_ns = horizon_ns.min(self.pausing.next_ns(self.now_ns));
        match self.origin_ns {
            Some(origin_ns) => horizon_ns = horizon_ns.min(origin_ns.saturating_add(change_ns)),
            // Any action of a host may start the plan's clock.
            None => min_delay_ns = min_delay_ns.min(change_ns).min(settings.duration_us * US_NS),
        }
        let other_hosts = (0..self.hosts.len()).filter(|other| *other != n);
        let arrivals = other_hosts.map(|other| self.next_action_ns(other).saturating_add(min_delay_ns));
        let up_times = (0..self.starts.len()).filter_map(|any| self.counts_as_up_ns(any));
        let deadlines = up_times.chain(self.server_wait_ns()).chain(self.hosts[n].kill_deadline_ns());
        let horizon_ns = arrivals.chain(deadlines).fold(horizon_ns, u64::min);
        self.network.horizon_ns(n, min_delay_ns, horizon_ns)
    }

    fn may_run_ahead(&self, n: usize) -> bool {
        let specs = self.specs;
        let Some(spec) = specs.get(n) else { return false };
        let is_alone_on_machine = specs.iter().filter(|other| other.shares_power(spec)).count() == 1;
        // A trial or a fault may strike at any system call.
        let counts_calls =
            || if self.request.is_test_run() { self.is_trying() } else { self.faults.waits_for_points() };
        // A trial holds a step of a request, or two racing handlers are in a round of lockstep.
        let holds_step = || self.release_ns().is_some() || self.round_ends_ns().is_some();
        is_alone_on_machine
            // The supervisor calls mocks, and copies the bus's store, at times that are not planned.
            && !self.network.mocks.contains(&n)
            && (!spec.is_bus || self.faults.will_restore().is_empty())
            && !self.faults.is_bus_time_stopped()
            && !self.request.prepares()
            // A fault of the plan that follows may begin at once.
            && !self.is_in_shared_start()
            && !self.may_reset_outside()
            && !holds_step()
            && !counts_calls()
            && !self.starts.iter().any(Start::is_failing)
    }

    /// The earliest time at which a host may do something, or cause a change of the phase.
    fn next_action_ns(&self, n: usize) -> u64 {
        let host = &self.hosts[n];
        match host.process {
            // What it has done at this instant may not have had its consequences yet.
            _ if host.last_turn_ns == self.now_ns => self.now_ns,
            Some(_) if self.mail.contains(&n) => self.now_ns,
            Some(_) => host.wakes_ns.min(host.kill_deadline_ns().unwrap_or(u64::MAX)).max(self.now_ns),
            None if host.starts_ns > self.now_ns => host.starts_ns,
            None => u64::MAX,
        }
    }
}
