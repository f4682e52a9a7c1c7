//! Spares Python programs the imports of their first restarts. Such a restart begins with a *head start*: it runs on a clock of its
//! own, up to its first call that could depend on the run or affect it. Only then does it join the run.
//!
//! Its monotonic clock must go on without a jump, so the restart counts as a reboot of the machine.
//!
//! A head start depends only on the shared start, as long as no program has changed the machine's disk. A cold run makes it when
//! the host restarts. A snapshot holds it ready, for all its seeds. Both are the same run.

use std::{collections::VecDeque, io, sync::atomic::Ordering::Relaxed};

use dacapo_harness::runs::engine::faults::ClocksOff;
use dacapo_preload::{linux::Rules, shared_page::ORIGIN_NS};

use super::{
    Run, host,
    linux::BOOT_NS,
    process::{Code, Executable, Process, Turn},
    snapshot,
};

/// A program gets head starts if it has imported so many modules, which takes Python about a third of a second.
const MODULES_MIN: u32 = 300;

/// So many restarts of a host have a head start. Each is a further process in the snapshot.
const RESTARTS: usize = 2;

/// Head starts get one in so many of the bytes that are left for snapshots, so that other workers can still make theirs.
const MEMORY_SHARE: u64 = 4;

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
    /// Decides at the end of a shared start which restarts get a head start. Such a run has no clients and no update, so all
    /// incarnations of a host run the same command.
    pub(super) fn plan_head_starts(&mut self) -> io::Result<()> {
        for n in 0..self.specs.len() {
            if !self.is_worth_head_starts(n)? {
                continue;
            }
            let spec = self.program_to_start(n)?;
            let Code::Program(program) = host::build_code(&spec.code, &spec.variables) else { continue };
            let mut rules = self.rules(n);
            rules.uptime_lost_ns = ORIGIN_NS as i64 - BOOT_NS;
            let head_start = |restart: usize| HeadStart {
                program: program.clone(),
                rules,
                seed: self.chance.number("head start", &(self.names[n].as_str(), restart as u32)),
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
            && self.specs.iter().filter(|other| other.shares_power(spec)).count() == 1
            && self.machines.is_plain(&spec.name)
            && !self.machines.disk(&spec.machine)?.has_changed()?)
    }

    /// Makes the processes of head starts for a snapshot that may take `bytes_max`, those of the first restarts first.
    pub(super) fn make_head_starts(&mut self, bytes_max: u64) -> io::Result<()> {
        let mut room = bytes_max / MEMORY_SHARE;
        for restart in 0..RESTARTS {
            for n in 0..self.specs.len() {
                let host = &self.hosts[n];
                let Some((head_start, running)) = host.head_starts.get(restart).zip(host.process.as_ref()) else {
                    continue;
                };
                let bytes = running.page.life().processes().map(snapshot::private_bytes).sum::<io::Result<u64>>()?;
                if let Some(left) = room.checked_sub(bytes) {
                    let process = self.run_head_start(n, head_start)?;
                    (room, self.hosts[n].head_starts[restart].process) = (left, Some(process));
                }
            }
        }
        Ok(())
    }

    /// If the next incarnation of host `n` has a head start, reboots its machine, and returns the process at the end of it.
    pub(super) fn take_head_start(&mut self, n: usize) -> io::Result<Option<Process>> {
        let Some(mut head_start) = self.hosts[n].head_starts.pop_front() else { return Ok(None) };
        let machine = &self.specs[n].machine;
        if self.machines.disk(machine)?.has_changed()? {
            return Ok(None);
        }
        let process = head_start.process.take().map_or_else(|| self.run_head_start(n, &head_start), Ok)?;
        self.reboot(machine, BOOT_NS + process.page.now_ns.load(Relaxed) as i64);
        Ok(Some(process))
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
