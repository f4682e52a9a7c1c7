//! The steps of preparation: they run one after the other and without faults, and the disks that they leave are saved.
//!
//! While a step runs, the programs that are named before its own are running, so that a migration reaches its database.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    ops::Range,
    path::Path,
};

use dacapo_harness::engine::faults::Down;

use super::{
    LOOK_UP_EVERY, Run, SECOND_NS,
    host::{self, END_WITHIN_NS},
    process::End,
};
use crate::{
    prepared::{self, Inputs},
    run_request::{Ending, prepared_hosts},
    system::{CodeSpec, HostSpec, Stage},
};

/// By so much the wall clock of a preparation is behind that of runs, so that they find nothing from their future.
const EARLIER_US: i64 = 3_600_000_000;

/// The longest that a step may take.
const STEP_MAX_MINUTES: u64 = 10;

/// The longest wait for a program to listen. It need not listen at all.
const LISTENS_WITHIN_NS: u64 = 10 * SECOND_NS;

/// The wait after that: a database listens a moment before it takes clients.
const WARMS_UP_NS: u64 = SECOND_NS;

/// What is known during a preparation.
#[derive(Debug, Default)]
pub(super) struct Preparing {
    pub(super) inputs: Inputs,
    /// The hosts whose programs are to be running.
    pub(super) running: BTreeSet<usize>,
    /// Those whose first start is still awaited, and those that have done their work in it.
    pub(super) starting: BTreeSet<usize>,
    pub(super) completed: BTreeSet<usize>,
    /// How a first start has failed that must not.
    pub(super) spoiled: Option<String>,
    pub(super) is_compiling: bool,
    /// A line for each host whose first start had to be repeated.
    pub(super) warnings: BTreeMap<usize, String>,
    /// How the last life of each host has ended by itself.
    pub(super) ends: BTreeMap<usize, End>,
}

/// Returns by how much the wall clock is behind. A database that is prepared alone is behind the other preparation, too.
pub(super) fn earlier_us(hosts: &[HostSpec]) -> i64 {
    if alone(hosts).is_some() { 2 * EARLIER_US } else { EARLIER_US }
}

fn alone(hosts: &[HostSpec]) -> Option<usize> {
    hosts.iter().position(|host| host.first_start.stage == Stage::Alone)
}

impl Run<'_> {
    /// Runs all steps, and saves their result in this folder.
    pub(super) fn prepare(&mut self, result: &Path) -> io::Result<Ending> {
        let hosts = prepared_hosts(self.specs);
        let mut started: Vec<Range<usize>> = Vec::new();
        for instances in hosts.chunk_by(|one, other| one.service == other.service) {
            let first = started.last().map_or(0, |program| program.end);
            let program = first..first + instances.len();
            self.preparing.is_compiling = true;
            for n in program.clone() {
                hosts[n].first_start.compiler.iter().try_for_each(|compiler| self.run_step(n, compiler).map(drop))?;
            }
            self.preparing.is_compiling = false;
            if !hosts[first].steps.is_empty()
                && let Some(why) = self.await_first_starts()?
            {
                return Ok(Ending::Unusable(why));
            }
            for n in program.clone().filter(|n| *n == first || hosts[*n].machine != hosts[first].machine) {
                for step in &hosts[n].steps {
                    if let Some(how) = self.run_step(n, step)? {
                        return Ok(Ending::Unusable(self.failure(n, step, &how)));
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
        let spoiled = self.await_first_starts()?;
        // These ends are judged by real time, so no later campaign may build on them.
        let has_stalled =
            spoiled.is_some() && self.preparing.ends.values().any(|end| matches!(end, End::Hung(_) | End::Strayed));
        if !has_stalled && alone(hosts).is_some_and(|n| !self.has_started_by_itself(n)) {
            // A result without a disk says so. The preparation of the whole system tells of what is wrong.
            return self.preparing.inputs.save(result).map(|()| Ending::Done);
        }
        if let Some(why) = spoiled {
            return Ok(Ending::Unusable(why));
        }
        started.retain(|program| program.clone().any(|n| self.preparing.running.contains(&n)));
        // A program may need those before it until it has ended.
        started.into_iter().rev().try_for_each(|program| self.stop_program(program))?;
        let saved = self.save(hosts, result);
        let failed = |error| format!("cannot keep the preparation in {}: {error}", result.display());
        Ok(saved.map_or_else(|error| Ending::Unusable(failed(error)), |()| Ending::Done))
    }

    /// A process of the preparation has ended. A program is started again, later each time.
    pub(super) fn ended_in_preparation(&mut self, n: usize, end: &End) {
        if self.preparing.running.contains(&n) {
            self.hosts[n].starts_ns = self.now_ns + (SECOND_NS << self.hosts[n].incarnation.min(10)) / 2;
            if self.specs[n].first_start.is_prepared {
                self.first_start_ended(n, end);
            }
        }
        self.preparing.ends.insert(n, end.clone());
    }

    /// Runs a step to its end. Returns how it has failed, if it has.
    fn run_step(&mut self, n: usize, step: &CodeSpec) -> io::Result<Option<String>> {
        self.launch(n, host::code(step, &self.specs[n].variables, self.behaviour))?;
        self.set_impairment(n)?;
        self.go_on(STEP_MAX_MINUTES * 60 * SECOND_NS, |run| run.hosts[n].process.is_none())?;
        self.kill(n, false, "killed")?;
        Ok(match self.preparing.ends.remove(&n) {
            Some(End::Code(0)) => None,
            Some(end) => Some(host::describe(&end)),
            None => Some(format!("it did not end within {STEP_MAX_MINUTES} simulated minutes")),
        })
    }

    /// Whether other hosts can reach it, at its port if it names one.
    pub(super) fn listens_outside(&self, n: usize) -> bool {
        let wanted = self.specs[n].port.map(u32::from);
        self.network.ports(n).any(|(port, is_open)| is_open && wanted.is_none_or(|wanted| wanted == port))
    }

    /// Whether it has got ready in its first life, and has missed no other host.
    fn has_started_by_itself(&self, n: usize) -> bool {
        let is_ready = !self.starts[n].awaits_health && self.listens_outside(n);
        let has_called = (0..self.specs.len()).any(|other| other != n && self.network.has_called(n, other));
        is_ready && !has_called && !self.preparing.ends.contains_key(&n)
    }

    fn start_program(&mut self, program: Range<usize>) -> io::Result<()> {
        self.preparing.running.extend(program.clone());
        self.go_on(LISTENS_WITHIN_NS, |run| program.clone().all(|n| run.listens_outside(n)))?;
        self.go_on(WARMS_UP_NS, |_| false)
    }

    pub(super) fn stop_program(&mut self, mut program: Range<usize>) -> io::Result<()> {
        self.preparing.running.retain(|n| !program.contains(n));
        for n in program.clone() {
            if self.hosts[n].ends(Down::Leaving, self.now_ns) {
                self.kill(n, false, "killed")?;
            }
        }
        self.go_on(END_WITHIN_NS, |run| program.clone().all(|n| run.hosts[n].process.is_none()))?;
        program.try_for_each(|n| self.kill(n, false, "killed"))
    }

    /// Lets processes run until something is so, or for so long.
    pub(super) fn go_on(&mut self, within_ns: u64, is_done: impl Fn(&Self) -> bool) -> io::Result<()> {
        self.until_ns = self.now_ns + within_ns;
        for moments in 1_u64.. {
            if moments.is_multiple_of(LOOK_UP_EVERY) && self.is_abandoned() {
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

    /// Tells of a step that has failed, and of the programs that it may have missed.
    fn failure(&self, n: usize, step: &CodeSpec, how: &str) -> String {
        let directory = self.specs[n].directory.as_deref().unwrap_or("/".as_ref()).display();
        let own = format!(
            "the preparation of {} failed: {how}\n  Its command: {step}\n{}\n  It starts in {directory}, sees only the \
             variables of its program, and reaches only the programs that are named before that.",
            self.names[n],
            self.hosts[n].output.shown(),
        );
        let others = self.preparing.ends.iter().map(|(other, end)| {
            let (name, output) = (&self.names[*other], self.hosts[*other].output.shown());
            format!("{name} did not keep running meanwhile: {}\n{output}", host::describe(end))
        });
        [own].into_iter().chain(others).collect::<Vec<_>>().join("\n")
    }
}
