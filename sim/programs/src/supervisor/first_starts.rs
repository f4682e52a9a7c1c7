//! Runs the first starts in the preparation: services start as their dependencies allow, and run until they are ready.
//!
//! A service that does not become ready is not an error here. The runs will hit the same problem, and can report it.

use std::{io, ops::Range};

use super::{Run, SECOND_NS, host, process::End};
use crate::system::{Condition, Restart};

/// The longest wait for a service that passes no health check, or that opens no port.
const READY_WITHIN_NS: u64 = 90 * SECOND_NS;

/// The additional wait once all are ready: a server may listen before its workers have started.
const SETTLES_NS: u64 = 3 * SECOND_NS;

impl Run<'_> {
    /// Starts the hosts of one program, given by their indices, unless the conditions that they depend on are never met.
    pub(super) fn start_first(&mut self, program: Range<usize>) -> io::Result<()> {
        let specs = self.specs;
        for (service, condition) in &specs[program.start].needs {
            let mut dependencies = (0..program.start).filter(|n| specs[*n].service == *service);
            self.await_ready(&dependencies.clone().collect::<Vec<_>>())?;
            // A host that `is_done` needs no waiting for: it has ended with 0, or the plan leaves it out.
            let is_met = |n: usize| match condition {
                Condition::Started => self.hosts[n].incarnation > 0 || self.starts[n].is_done,
                Condition::Healthy => !self.starts[n].awaits_health || self.starts[n].is_done,
                Condition::Completed => self.preparing.completed.contains(&n),
            };
            if !dependencies.all(is_met) {
                return Ok(());
            }
        }
        self.preparing.starting.extend(program.clone());
        self.preparing.running.extend(program);
        Ok(())
    }

    /// Waits for all services that were started. Returns the error of one that has failed, if that makes its disk unusable.
    pub(super) fn await_first_starts(&mut self) -> io::Result<Option<String>> {
        if !self.preparing.starting.is_empty() {
            self.await_ready(&self.preparing.starting.iter().copied().collect::<Vec<_>>())?;
            self.run_until(SETTLES_NS, |run| run.preparing.failure.is_some())?;
        }
        Ok(self.preparing.failure.clone())
    }

    /// Called when a service whose first start is prepared has ended by itself.
    pub(super) fn first_start_ended(&mut self, n: usize, end: &End) {
        let spec = &self.specs[n];
        if matches!(end, End::Code(0)) {
            if spec.restart != Restart::Always {
                self.preparing.running.remove(&n);
                self.preparing.completed.insert(n);
            }
            return;
        }
        if spec.may_exit {
            return;
        }
        let (how, cause) = (host::describe(end), self.hosts[n].output.likely_cause());
        let warning =
            format!("warning: the first start of {} failed, and was repeated: {how}, after {cause:?}\n", self.names[n]);
        self.preparing.warnings.entry(n).or_insert(warning);
        let is_final = spec.first_start.must_succeed || spec.restart == Restart::Never;
        if is_final && self.preparing.starting.contains(&n) {
            let (which, advice) = match spec.first_start.earlier_disk() {
                Some(_) => ("second", "If it can start only once on a disk, give it `first_start: each_run`"),
                None => ("first", "If it only has to try again, give it `may_exit: true`"),
            };
            self.preparing.failure.get_or_insert(format!(
                "the {which} start of {} failed: {}\n  Its command: {}\n{}\n  {advice} under its `x-dacapo`.",
                self.names[n],
                host::describe(end),
                spec.code,
                self.hosts[n].output.excerpt(),
            ));
        }
    }

    /// Waits until these hosts are ready. A health check is not enough: databases pass it with a temporary, unreachable server.
    fn await_ready(&mut self, hosts: &[usize]) -> io::Result<()> {
        let is_ready = |run: &Self, n: usize| {
            let is_awaited = run.preparing.starting.contains(&n) && run.preparing.running.contains(&n);
            if !is_awaited {
                return true;
            }
            !run.starts[n].awaits_health && run.listens_outside(n)
        };
        // The time that health checks have been granted, and have not used yet, is added.
        let within_ns = READY_WITHIN_NS + self.granted.until_ns.saturating_sub(self.now_ns);
        self.run_until(within_ns, |run| run.preparing.failure.is_some() || hosts.iter().all(|n| is_ready(run, *n)))?;
        self.preparing.starting.retain(|n| !hosts.contains(n));
        Ok(())
    }
}
