//! The steps of preparation: they run one after the other and without faults, and the disks that they leave are saved.
//!
//! While a step runs, the programs that are named before its own are running, so that a migration reaches its database.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    ops::Range,
    path::Path,
};

use dacapo_harness::runs::engine::faults::Down;

use super::{
    CHECK_EVERY, Run, SECOND_NS,
    host::{self, STOP_TIMEOUT_NS},
    process::End,
};
use crate::{
    prepared::{self, Inputs},
    run_request::{Ending, prepared_hosts},
    system::{CodeSpec, HostSpec, Stage},
};

/// The wall clock of a preparation is this far behind that of runs, so that runs find no timestamps from their future.
const EARLIER_US: i64 = 3_600_000_000;

/// The longest that a step may take.
const STEP_MAX_MINUTES: u64 = 10;

/// The longest wait for a program to listen. It need not listen at all.
const LISTENS_WITHIN_NS: u64 = 10 * SECOND_NS;

/// The extra wait once a program listens, because a database listens a moment before it accepts clients.
const WARM_UP_NS: u64 = SECOND_NS;

/// The wait before a restart doubles at most this many times.
const BACKOFF_DOUBLINGS_MAX: u64 = 10;

/// The state of a preparation in progress.
#[derive(Debug, Default)]
pub(super) struct Preparing {
    pub(super) inputs: Inputs,
    /// The hosts whose programs are to be running.
    pub(super) running: BTreeSet<usize>,
    /// The hosts whose first start is still awaited.
    pub(super) starting: BTreeSet<usize>,
    /// The hosts that have finished their work in their first start.
    pub(super) completed: BTreeSet<usize>,
    /// The error message, if a first start has failed that must succeed.
    pub(super) failure: Option<String>,
    pub(super) is_compiling: bool,
    /// A line for each host whose first start had to be repeated.
    pub(super) warnings: BTreeMap<usize, String>,
    /// How the last incarnation of each host ended, if it ended by itself.
    pub(super) ends: BTreeMap<usize, End>,
}

/// How far the wall clock is behind that of runs. A database that is prepared alone is also behind the main preparation.
pub(super) fn earlier_us(hosts: &[HostSpec]) -> i64 {
    if solo_host(hosts).is_some() { 2 * EARLIER_US } else { EARLIER_US }
}

/// The index of the host that is prepared alone, if there is one.
fn solo_host(hosts: &[HostSpec]) -> Option<usize> {
    hosts.iter().position(|host| host.first_start.stage == Stage::Alone)
}

impl Run<'_> {
    /// Runs all steps, and saves their result in this folder.
    pub(super) fn prepare(&mut self, result: &Path) -> io::Result<Ending> {
        let hosts = prepared_hosts(self.specs);
        // Each program is the range of the indices of its hosts.
        let mut started: Vec<Range<usize>> = Vec::new();
        for instances in hosts.chunk_by(|one, other| one.service == other.service) {
            let first = started.last().map_or(0, |program| program.end);
            let program = first..first + instances.len();
            self.preparing.is_compiling = true;
            for n in program.clone() {
                hosts[n].first_start.compiler.iter().try_for_each(|compiler| self.run_step(n, compiler).map(drop))?;
            }
            self.preparing.is_compiling = false;
            // A program's steps may need the programs before it.
            if !hosts[first].steps.is_empty()
                && let Some(why) = self.await_first_starts()?
            {
                return Ok(Ending::Unusable(why));
            }
            // Instances on the machine of the first one share its disk, so they do not repeat the steps.
            for n in program.clone().filter(|n| *n == first || hosts[*n].machine != hosts[first].machine) {
                for step in &hosts[n].steps {
                    if let Some(how) = self.run_step(n, step)? {
                        return Ok(Ending::Unusable(self.describe_failure(n, step, &how)));
                    }
                }
            }
            if hosts[first].first_start.is_prepared {
                self.start_first(program.clone())?;
            } else if hosts[program.end..].iter().any(|later| !later.steps.is_empty()) {
                self.start_program(program.clone())?;
            }
            started.push(program);
        }
        let failure = self.await_first_starts()?;
        // These two ends depend on real time, so their result must not be saved for later campaigns.
        let has_stalled =
            failure.is_some() && self.preparing.ends.values().any(|end| matches!(end, End::Hung(_) | End::Strayed));
        let has_failed_alone = !has_stalled && solo_host(hosts).is_some_and(|n| !self.has_started_by_itself(n));
        if has_failed_alone {
            // A result without a disk marks this case. The preparation of the whole system then reports what is wrong.
            return self.preparing.inputs.save(result).map(|()| Ending::Done);
        }
        if let Some(why) = failure {
            return Ok(Ending::Unusable(why));
        }
        started.retain(|program| program.clone().any(|n| self.preparing.running.contains(&n)));
        // A program may need those before it until it has ended.
        started.into_iter().rev().try_for_each(|program| self.stop_program(program))?;
        let saved = self.save(hosts, result);
        let failed = |error| format!("cannot keep the preparation in {}: {error}", result.display());
        Ok(saved.map_or_else(|error| Ending::Unusable(failed(error)), |()| Ending::Done))
    }

    /// Handles the end of a process during preparation. A program is restarted with exponential backoff.
    pub(super) fn handle_preparation_exit(&mut self, n: usize, end: &End) {
        if self.preparing.running.contains(&n) {
            let doublings = self.hosts[n].incarnation.min(BACKOFF_DOUBLINGS_MAX);
            self.hosts[n].starts_ns = self.now_ns + (SECOND_NS << doublings) / 2;
            if self.specs[n].first_start.is_prepared {
                self.first_start_ended(n, end);
            }
        }
        self.preparing.ends.insert(n, end.clone());
    }

    /// Runs a step to its end. Returns how it has failed, if it has.
    fn run_step(&mut self, n: usize, step: &CodeSpec) -> io::Result<Option<String>> {
        self.launch(n, host::build_code(step, &self.specs[n].variables))?;
        self.set_impairment(n)?;
        self.run_until(STEP_MAX_MINUTES * 60 * SECOND_NS, |run| run.hosts[n].process.is_none())?;
        self.kill(n, false, "killed")?;
        Ok(match self.preparing.ends.remove(&n) {
            Some(End::Code(0)) => None,
            Some(end) => Some(host::describe(&end)),
            None => Some(format!("it did not end within {STEP_MAX_MINUTES} simulated minutes")),
        })
    }

    /// Whether other hosts can reach host `n`, at its configured port if it has one.
    pub(super) fn listens_outside(&self, n: usize) -> bool {
        let wanted = self.specs[n].port.map(u32::from);
        self.network.ports(n).any(|(port, is_open)| is_open && wanted.is_none_or(|wanted| wanted == port))
    }

    /// Whether host `n` became ready in its first incarnation, without trying to reach any other host.
    fn has_started_by_itself(&self, n: usize) -> bool {
        let is_ready = !self.starts[n].awaits_health && self.listens_outside(n);
        let has_called = (0..self.specs.len()).any(|other| other != n && self.network.has_called(n, other));
        is_ready && !has_called && !self.preparing.ends.contains_key(&n)
    }

    fn start_program(&mut self, program: Range<usize>) -> io::Result<()> {
        self.preparing.running.extend(program.clone());
        self.run_until(LISTENS_WITHIN_NS, |run| program.clone().all(|n| run.listens_outside(n)))?;
        self.run_until(WARM_UP_NS, |_| false)
    }

    pub(super) fn stop_program(&mut self, mut program: Range<usize>) -> io::Result<()> {
        self.preparing.running.retain(|n| !program.contains(n));
        for n in program.clone() {
            if self.hosts[n].request_stop(Down::Leaving, self.now_ns) {
                self.kill(n, false, "killed")?;
            }
        }
        self.run_until(STOP_TIMEOUT_NS, |run| program.clone().all(|n| run.hosts[n].process.is_none()))?;
        program.try_for_each(|n| self.kill(n, false, "killed"))
    }

    /// Runs the processes until `is_done` holds, or for at most `within_ns`.
    pub(super) fn run_until(&mut self, within_ns: u64, is_done: impl Fn(&Self) -> bool) -> io::Result<()> {
        self.until_ns = self.now_ns + within_ns;
        for iteration in 1_u64.. {
            if iteration.is_multiple_of(CHECK_EVERY) && self.is_abandoned() {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            for n in self.preparing.running.clone() {
                if self.hosts[n].process.is_none() && self.hosts[n].starts_ns <= self.now_ns {
                    self.start(n)?;
                }
            }
            self.deliver()?;
            self.take_turns()?;
            if is_done(self) || self.now_ns >= self.until_ns {
                break;
            }
            self.now_ns = self.now_ns.max(self.next_ns());
        }
        Ok(())
    }

    fn save(&mut self, hosts: &[HostSpec], result: &Path) -> io::Result<()> {
        for machine in hosts.iter().map(|host| &host.machine).collect::<BTreeSet<_>>() {
            self.machines.disk(machine)?.save(&prepared::disk_in(result, machine))?;
        }
        for n in &self.preparing.completed {
            std::fs::write(prepared::completion_in(result, &hosts[*n]), "")?;
        }
        std::fs::write(result.join(prepared::WARNINGS), self.preparing.warnings.values().cloned().collect::<String>())?;
        self.preparing.inputs.save(result)
    }

    /// Describes a failed step, and the programs that ended meanwhile, which the step may have needed.
    fn describe_failure(&self, n: usize, step: &CodeSpec, how: &str) -> String {
        let directory = self.specs[n].directory.as_deref().unwrap_or("/".as_ref()).display();
        let own = format!(
            "the preparation of {} failed: {how}\n  Its command: {step}\n{}\n  It starts in {directory}, sees only the \
             variables of its program, and reaches only the programs that are named before that.",
            self.names[n],
            self.hosts[n].output.excerpt(),
        );
        let others = self.preparing.ends.iter().map(|(other, end)| {
            let (name, output) = (&self.names[*other], self.hosts[*other].output.excerpt());
            format!("{name} did not keep running meanwhile: {}\n{output}", host::describe(end))
        });
        [own].into_iter().chain(others).collect::<Vec<_>>().join("\n")
    }
}
