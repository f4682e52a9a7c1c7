//! Spares Python programs the imports of their first restarts. Such a restart begins with a *head start*: it runs on a clock of its
//! own, up to its first call that could depend on the run or affect it. Only then does it join the run.
//!
//! A head start depends only on the shared start, as long as no program has changed the machine's disk. A cold run makes it when
//! the host restarts. A snapshot holds it ready, for all its seeds. Both are the same run.

use std::{collections::VecDeque, io, sync::atomic::Ordering::Relaxed};

use dacapo_harness::runs::engine::faults::ClocksOff;
use dacapo_preload::linux::Rules;

use super::{
    Run, host,
    process::{Code, Executable, Process, Turn},
};

/// A program gets head starts if it has imported so many modules, which takes Python about a third of a second.
const MODULES_MIN: u32 = 300;

/// So many restarts of a host have a head start. Each is a further process in the snapshot.
const RESTARTS: u32 = 2;

/// All that a restart does its head start with.
pub(super) struct HeadStart {
    program: Executable,
    rules: Rules,
    seed: u64,
    /// It ends by this time of its own clock, at which the shared start has ended. So it is never ahead of the run.
    limit_ns: u64,
    /// The process, if it was made for a snapshot.
    process: Option<Process>,
}

impl Run<'_> {
    /// Decides at the end of a shared start which restarts get a head start.
    pub(super) fn plan_head_starts(&mut self) -> io::Result<()> {
        for n in 0..self.specs.len() {
            if !self.is_worth_head_starts(n)? {
                continue;
            }
            let spec = self.program_to_start(n)?;
            let Code::Program(program) = host::build_code(&spec.code, &spec.variables) else { continue };
            let head_start = |restart: u32| HeadStart {
                program: program.clone(),
                rules: self.rules(n),
                seed: self.chance.number("head start", &(self.names[n].as_str(), restart)),
                limit_ns: self.now_ns,
                process: None,
            };
            self.hosts[n].head_starts = (0..RESTARTS).map(head_start).collect();
        }
        Ok(())
    }

    fn is_worth_head_starts(&mut self, n: usize) -> io::Result<bool> {
        let (spec, process) = (&self.specs[n], self.hosts[n].process.as_ref());
        Ok(process.is_some_and(|it| it.page.life().python_modules() >= MODULES_MIN)
            && self.machines.is_plain(&spec.name)
            && !self.machines.disk(&spec.machine)?.has_changed()?)
    }

    /// Makes the processes of all head starts, for a snapshot.
    pub(super) fn make_head_starts(&mut self) -> io::Result<()> {
        for n in 0..self.specs.len() {
            for restart in 0..self.hosts[n].head_starts.len() {
                let process = self.run_head_start(n, &self.hosts[n].head_starts[restart])?;
                self.hosts[n].head_starts[restart].process = Some(process);
            }
        }
        Ok(())
    }

    /// Returns the process for the next incarnation of host `n`, at the end of its head start, if it has one.
    pub(super) fn take_head_start(&mut self, n: usize) -> io::Result<Option<Process>> {
        let Some(mut head_start) = self.hosts[n].head_starts.pop_front() else { return Ok(None) };
        if self.machines.disk(&self.specs[n].machine)?.has_changed()? {
            return Ok(None);
        }
        head_start.process.take().map_or_else(|| self.run_head_start(n, &head_start), Ok).map(Some)
    }

    fn run_head_start(&self, n: usize, head_start: &HeadStart) -> io::Result<Process> {
        let mut process = Process::start(Code::Program(head_start.program.clone()), |page| {
            page.seed.store(head_start.seed, Relaxed);
            page.life().follows(head_start.rules, &[]);
            page.life().set_head_start(true);
            host::set_clocks(page, self.epoch_us(), 0, ClocksOff::default());
            host::write_names(page, &host::known_names(self.specs, &self.names, n));
            self.describe_machine(n, page)
        })?;
        let mut now_ns = 0;
        while let Turn::Rests { until_ns } = process.run(now_ns, 0)
            && process.page.life().is_in_head_start()
            && until_ns <= head_start.limit_ns
        {
            now_ns = until_ns;
        }
        process.page.life().set_head_start(false);
        Ok(process)
    }
}

/// Returns the processes that a snapshot holds ready.
pub(super) fn processes(head_starts: &VecDeque<HeadStart>) -> impl Iterator<Item = &Process> {
    head_starts.iter().filter_map(|it| it.process.as_ref())
}
