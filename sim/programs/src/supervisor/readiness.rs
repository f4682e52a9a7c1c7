//! When a host may start for the first time, and the signs by which programs say that they are ready.

use std::io;

use super::{Run, SECOND_NS, host, phases::Phase, process::Executable};
use crate::{
    program::ProgramSpec,
    run_request::{Ending, Task},
    system::Condition,
};

/// The wait before each health check.
const CHECK_EVERY_NS: u64 = SECOND_NS / 4;

/// Clients wait for so long for a program that does not listen. It may never do so.
const LISTENS_WITHIN_NS: u64 = 5 * SECOND_NS;

/// The health check of a life. It is repeated until it has succeeded once, since nothing depends on it afterwards.
pub(super) struct HealthCheck {
    command: Executable,
    /// When it runs next; never, while it is running.
    pub(super) due_ns: u64,
}

impl Run<'_> {
    /// Gives a life that begins its health check, if that is still awaited.
    pub(super) fn plan_health_check(&mut self, n: usize, spec: &ProgramSpec) {
        let is_wanted = !self.request.prepares() || spec.first_start.is_prepared;
        let words = spec.health.as_ref().filter(|_| self.starts[n].awaits_health && is_wanted);
        let due_ns = self.now_ns + CHECK_EVERY_NS;
        self.hosts[n].health_check =
            words.map(|it| HealthCheck { command: host::command(it, &spec.variables), due_ns });
    }

    /// Starts the health check of a host that is about to have its turn, if it is due.
    pub(super) fn check_health(&mut self, n: usize) -> io::Result<()> {
        let host = &mut self.hosts[n];
        if let (Some(check), Some(process)) = (&mut host.health_check, &mut host.process)
            && check.due_ns <= self.now_ns
        {
            check.due_ns = if process.add(check.command.clone())? { u64::MAX } else { self.now_ns + CHECK_EVERY_NS };
        }
        Ok(())
    }

    pub(super) fn health_check_ended(&mut self, n: usize, is_healthy: bool) -> io::Result<()> {
        let host = &mut self.hosts[n];
        if is_healthy {
            (host.health_check, self.starts[n].awaits_health) = (None, false);
            return self.say(n, "is healthy".to_owned());
        }
        if let Some(check) = &mut host.health_check {
            check.due_ns = self.now_ns + CHECK_EVERY_NS;
            host.wakes_ns = host.wakes_ns.min(check.due_ns);
        }
        Ok(())
    }

    /// Whether a host has started before, or nothing holds its first start back.
    pub(super) fn may_start(&self, n: usize) -> bool {
        if let Task::ReadFixtures(wanted) = &self.request.task {
            return n == wanted.database.server.host;
        }
        let is_early =
            (self.clients.contains_key(&n) || self.specs[n].is_test || self.awaits_bus(n)) && self.origin_ns.is_none();
        self.hosts[n].life > 0 || !(is_early || self.starts[n].is_done || self.waits_for(n).is_some())
    }

    /// A host that the first start of this one still waits for, and what for.
    fn waits_for(&self, n: usize) -> Option<(usize, Condition)> {
        self.specs[n].needs.iter().find_map(|(service, condition)| {
            let is_met = |other: usize| match condition {
                Condition::Started => self.hosts[other].life > 0 || self.starts[other].is_done,
                Condition::Healthy => !self.starts[other].awaits_health,
                Condition::Completed => self.starts[other].is_done,
            };
            let mut instances = (0..self.starts.len()).filter(|other| self.specs[*other].service == *service);
            Some((instances.find(|other| !is_met(*other))?, *condition))
        })
    }

    /// Until when clients wait for programs that do not listen yet, if they do.
    pub(super) fn awaits_servers_ns(&self) -> Option<u64> {
        let servers = (0..self.starts.len()).filter(|n| !self.clients.contains_key(n) && !self.specs[*n].is_test);
        let has_clients = !self.clients.is_empty() || self.request.is_of_test();
        let ends = servers.filter(|n| !self.starts[*n].is_settled()).map(|n| match self.hosts[n].process {
            Some(_) => self.starts[n].began_ns + LISTENS_WITHIN_NS,
            None => u64::MAX,
        });
        ends.max().filter(|ends_ns| self.phase == Phase::Starting && has_clients && *ends_ns > self.now_ns)
    }

    /// Why a host has never started, if one has not.
    pub(super) fn never_started(&self) -> Option<Ending> {
        let waiting = (0..self.starts.len()).filter(|n| self.hosts[*n].life == 0 && !self.starts[*n].is_done);
        let mut waiting = waiting.filter_map(|n| Some((n, self.waits_for(n)?)));
        let (n, (other, condition)) = waiting.find(|(_, (other, _))| self.hosts[*other].life > 0)?;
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
            self.hosts[other].output.shown()
        )))
    }
}
