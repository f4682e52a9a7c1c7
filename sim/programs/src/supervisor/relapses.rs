//! Detects crash loops: servers that restart after a fault, listen, read their data, and exit with an error.
//! Each incarnation that ends in this way is a *relapse*.

use std::io;

use super::{Run, SECOND_NS};
use crate::{run_request::Ending, warning::Warning};

/// The longest delay between two such incarnations.
const WAIT_MAX_NS: u64 = 15 * SECOND_NS;

/// A host's consecutive incarnations that exited with an error before they served anyone, while no fault was active.
#[derive(Debug, Default)]
pub(super) struct Relapses {
    count: u32,
    /// When the first and the last of them ended.
    first_ns: u64,
    last_ns: u64,
    /// For how long the last one lived, and how it ended.
    lived_ns: u64,
    how: String,
}

impl Run<'_> {
    /// Handles an error exit of an incarnation that was up. If it is a relapse, the next start is delayed further.
    pub(super) fn count_relapse(&mut self, n: usize, code: i32, cause: &str) {
        let (start, spec) = (&self.starts[n], &self.specs[n]);
        let is_judged = start.was_stopped && !spec.is_client && !spec.may_exit;
        let lived_ns = self.now_ns - start.began_ns;
        let has_worked = self.network.exchanges.has_served(n) || lived_ns >= self.recovery_ns();
        if !is_judged || has_worked || self.faults.active().next().is_some() {
            self.starts[n].relapses = Relapses::default();
            return;
        }
        let Relapses { count, first_ns, .. } = start.relapses;
        let first_ns = if count == 0 { self.now_ns } else { first_ns };
        let how = format!("it ended with code {code}{}{cause}", if cause.is_empty() { "" } else { ": " });
        self.starts[n].relapses = Relapses { count: count + 1, first_ns, last_ns: self.now_ns, lived_ns, how };
        // The delay begins at a tenth of a second, and quadruples with each relapse.
        self.hosts[n].starts_ns = self.now_ns + ((SECOND_NS / 10) << (2 * count).min(8)).min(WAIT_MAX_NS);
    }

    /// Whether a host has been relapsing for less than the recovery time. Until that is over, the run does not count as stuck.
    pub(super) fn may_recover(&self) -> bool {
        self.relapsing().any(|(_, it)| it.last_ns < it.first_ns + self.recovery_ns())
    }

    /// The ending to report for stuck customers or clients, if a host relapses. Hosts are ordered after those that they depend
    /// on, so the first one is the likely cause.
    pub(super) fn relapsed(&self) -> Option<Ending> {
        let (n, Relapses { count, how, .. }) = self.relapsing().next()?;
        Some(Ending::DoesNotRestart(format!("{} does not start again; {count} times {how}", self.names[n])))
    }

    /// Warns of a host that still relapses when a run is done.
    pub(super) fn warn_of_relapses(&mut self) -> io::Result<()> {
        let Some((n, Relapses { count, how, .. })) = self.relapsing().next() else { return Ok(()) };
        self.warn(n, Warning::CrashLoop, format!("has not worked since a fault stopped it; {count} times {how}"))
    }

    /// The hosts that have relapsed more than once, that are still restarted, and whose current incarnation has done no better.
    fn relapsing(&self) -> impl Iterator<Item = (usize, &Relapses)> {
        self.starts.iter().map(|start| &start.relapses).enumerate().filter(|&(n, relapses)| {
            let has_outlived = || self.now_ns > self.starts[n].began_ns + 2 * relapses.lived_ns + 3 * SECOND_NS;
            let works = || self.hosts[n].process.is_some() && (self.network.exchanges.has_served(n) || has_outlived());
            relapses.count > 1 && self.hosts[n].starts_ns != u64::MAX && !works()
        })
    }
}
