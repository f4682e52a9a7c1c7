//! When a host may start for the first time, and how long clients and tests wait for servers.

use dacapo_core::ServiceName;

use super::{Run, SECOND_NS, US_NS, phases::Phase};
use crate::{
    run_request::{Ending, Task},
    swarm::USUAL_RUN_US,
    system::Condition,
};

/// Clients wait at most this long for a program to listen. It may never do so.
const LISTENS_WITHIN_NS: u64 = 5 * SECOND_NS;

impl Run<'_> {
    /// Whether a host has started before, or nothing holds its first start back.
    pub(super) fn may_start(&self, n: usize) -> bool {
        if let Task::ReadFixtures(wanted) = &self.request.task {
            return n == wanted.database.server.host;
        }
        if self.request.prepares() {
            return self.preparing.running.contains(&n);
        }
        let waits_for_plan = !self.is_server(n) || self.awaits_bus(n) || self.awaits_first_replica(n);
        let is_early = waits_for_plan && self.origin_ns.is_none();
        let is_held_back = || is_early || self.starts[n].is_done || self.unmet_need(n).is_some();
        self.hosts[n].incarnation > 0 || !is_held_back()
    }

    /// A dependency that still blocks the first start of host `n`: the other host, and the condition that it must meet.
    fn unmet_need(&self, n: usize) -> Option<(usize, Condition)> {
        self.specs[n].needs.iter().find_map(|(service, condition)| {
            let is_met = |other: usize| match condition {
                Condition::Started => self.hosts[other].incarnation > 0 || self.starts[other].is_done,
                Condition::Healthy => !self.starts[other].awaits_health,
                Condition::Completed => self.starts[other].is_done,
            };
            let mut instances = (0..self.starts.len()).filter(|other| self.specs[*other].service == *service);
            Some((instances.find(|other| !is_met(*other))?, *condition))
        })
    }

    pub(super) fn is_server(&self, n: usize) -> bool {
        !self.clients.contains_key(&n) && !self.specs[n].is_test
    }

    /// The time until which clients wait for servers that are not listening or idle yet. `None` if they do not wait.
    pub(super) fn server_wait_ns(&self) -> Option<u64> {
        let servers = (0..self.starts.len()).filter(|n| self.is_server(*n));
        let has_clients = !self.clients.is_empty() || self.request.is_test_run();
        // For a server that is not running, there is no deadline yet.
        let ends = servers.filter(|n| !self.starts[*n].is_settled()).map(|n| match self.hosts[n].process {
            Some(_) => self.starts[n].began_ns + LISTENS_WITHIN_NS,
            None => u64::MAX,
        });
        ends.chain(self.rest_time_ns())
            .max()
            .filter(|ends_ns| self.phase == Phase::Starting && has_clients && *ends_ns > self.now_ns)
    }

    /// Whether a client still waits for a job that has started. Faults would be used up before the client begins.
    pub(super) fn awaits_job(&self) -> bool {
        let is_running = |service: &ServiceName| {
            let mut instances = (0..self.starts.len()).filter(|n| self.specs[*n].service == *service);
            instances.any(|n| self.hosts[n].incarnation > 0 && !self.starts[n].is_done && !self.starts[n].is_dead)
        };
        let mut needs = self.clients.keys().filter(|n| !self.starts[**n].is_done).flat_map(|n| &self.specs[*n].needs);
        needs.any(|(service, condition)| *condition == Condition::Completed && is_running(service))
    }

    /// Whether an awaited job may continue beyond the start-up limit. It also gets the time of a run and of its recovery.
    pub(super) fn has_job_time_left(&self) -> bool {
        let plan = &self.request.plan;
        let start_ns = plan.ready_within().as_nanos() as u64 + self.granted.sum_ns;
        self.now_ns < start_ns + plan.settings.duration_us.max(USUAL_RUN_US) * US_NS + self.recovery_ns()
    }

    /// Why a host has never started, if one has not.
    pub(super) fn never_started(&self) -> Option<Ending> {
        let waiting = (0..self.starts.len()).filter(|n| self.hosts[*n].incarnation == 0 && !self.starts[*n].is_done);
        let mut waiting = waiting.filter_map(|n| Some((n, self.unmet_need(n)?)));
        // In a chain of hosts that wait, the cause is the dependency that has started.
        let (n, (other, condition)) = waiting.find(|(_, (other, _))| self.hosts[*other].incarnation > 0)?;
        let why = match &self.specs[other].health {
            Some(check) if condition == Condition::Healthy => {
                format!(
                    "never became healthy\n  Its health check: {}",
                    check.join(" ").trim_start_matches("/bin/sh -c ")
                )
            }
            _ => "never ended with 0".to_owned(),
        };
        Some(Ending::Unusable(format!(
            "{} never started: it depends on {}, which {why}\n{}\n  If it only needs more time, raise --ready-within.",
            self.names[n],
            self.names[other],
            self.hosts[other].output.excerpt()
        )))
    }
}
