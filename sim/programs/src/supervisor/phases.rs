//! The phases of a run, and when each ends.

use std::{collections::BTreeMap, io};

use dacapo_core::trace::{InProgram, What};
use dacapo_harness::{basics::cast::simulator::simulator, runs::liveness};
use dacapo_properties::Operation;

use super::{Run, SECOND_NS, US_NS, host::Host, process::Code, starts::Start};
use crate::{
    customers::{self, Patience, Work},
    run_request::{Ending, Line, Task},
    tables::copying::activity::Activity,
};

/// An attempt that takes this long is slow, and the run waits for it beyond the liveness bound.
const SLOW_NS: u64 = SECOND_NS;

/// How often a run that could end checks whether services have handled everything on the bus.
const BUS_POLL_NS: u64 = SECOND_NS / 100;

/// Where a run is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// The programs start; the time of the plan has not begun.
    Starting,
    /// Faults are on.
    Faults,
    /// All faults have ended, and customers and clients finish their operations.
    Healed,
    /// The programs get time to finish their background work.
    Settling,
    /// Customers send the final reads.
    Inspecting,
}

/// The progress of the customers' requests.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// The start time of each attempt in flight, by operation.
    in_flight: BTreeMap<u64, u64>,
    /// When a slow attempt was last given up.
    slow_ns: Option<u64>,
    /// When the run last made progress.
    progress_ns: u64,
}

impl Run<'_> {
    /// Begins the first phase.
    pub(super) fn begin(&mut self) -> io::Result<()> {
        self.begin_probe();
        self.network.mocks = (0..self.specs.len()).filter(|n| self.specs[*n].mock.is_some()).collect();
        self.until_ns = self.request.plan.ready_within().as_nanos() as u64;
        // A plan that allows no time for the start begins at once.
        if self.until_ns == 0 {
            return self.begin_plan();
        }
        if self.starts.iter().any(|start| start.awaits_probe) {
            self.launch(self.customers(), Code::Function(Vec::new(), Box::new(customers::probe(self.request))))?;
        }
        Ok(())
    }

    pub(super) fn end_probes(&mut self) {
        let n = self.customers();
        if let Some(probes) = self.hosts[n].process.take() {
            probes.kill();
            self.network.host_died(n, false);
        }
        self.starts.iter_mut().for_each(|start| start.awaits_probe = false);
    }

    pub(super) fn begin_plan(&mut self) -> io::Result<()> {
        self.end_probes();
        self.origin_ns = Some(self.now_ns);
        self.faults.begin_after(self.now_ns / US_NS);
        self.enter(Phase::Faults, self.request.plan.settings.duration_us * US_NS);
        match &self.request.task {
            Task::Workload => self.start_customers(&self.request.plan.operations),
            Task::Record => self.report(&Line::Activity(Activity::Begins(self.epoch_us() + self.now_ns / US_NS))),
            Task::ReadFixtures(_) | Task::StartAgain => Ok(()),
            Task::Play(script) => self.start_player(script.clone()),
        }
    }

    pub(super) fn start_customers(&mut self, operations: &[Operation]) -> io::Result<()> {
        let work = Work::of(self.request, operations, self.origin_ns.unwrap_or_default(), &self.memory);
        self.launch(self.customers(), Code::Function(Vec::new(), Box::new(move || work.run())))
    }

    fn enter(&mut self, phase: Phase, duration_ns: u64) {
        self.phase = phase;
        self.until_ns = self.now_ns + duration_ns;
        self.attempts.progress_ns = self.now_ns;
    }

    /// How long the customers may go without any response once all faults have ended.
    fn bound_ns(&self) -> u64 {
        let bound_ns =
            liveness::bound_us(&self.request.plan.settings, self.request.plan.operations.len() as u64) * US_NS;
        self.allowed_ns(bound_ns).max(if self.clients.is_empty() { 0 } else { self.recovery_ns() })
            + self.delays_us() * US_NS
    }

    /// Enters the `Healed` phase, in which customers send their remaining requests.
    pub(super) fn resume_requests(&mut self) {
        // A request may be planned for a time after the faults.
        let last_us = self.request.plan.operations.iter().map(|operation| operation.at_us).max();
        let rest_us = last_us.unwrap_or_default().saturating_sub(self.plan_us());
        self.enter(Phase::Healed, self.bound_ns() + rest_us * US_NS);
    }

    /// Updates the attempts in flight from a customer's record.
    pub(super) fn track_attempts(&mut self, what: &What) {
        match what {
            What::OperationSent { operation, .. } => drop(self.attempts.in_flight.insert(*operation, self.now_ns)),
            What::OperationUnknown { operation, .. } => {
                let began_ns = self.attempts.in_flight.remove(operation);
                if began_ns.is_some_and(|began_ns| began_ns + SLOW_NS <= self.now_ns) {
                    self.attempts.slow_ns = Some(self.now_ns);
                }
            }
            What::OperationAnswered { operation, .. } | What::OperationSkipped { operation, .. } => {
                self.attempts.in_flight.remove(operation);
                self.starts.iter_mut().for_each(Start::on_response);
                self.record_progress();
            }
            _ => {}
        }
    }

    /// Restarts the liveness bound, so that a service that is slow but makes progress does not count as stuck.
    pub(super) fn record_progress(&mut self) {
        if matches!(self.phase, Phase::Healed | Phase::Inspecting) {
            self.until_ns = self.until_ns.max(self.now_ns + self.bound_ns());
            self.attempts.progress_ns = self.now_ns;
        }
    }

    /// Whether a slow response may still come. A customer waits for its long timeout, and then for twice as long.
    fn may_be_slow(&self) -> bool {
        let Attempts { in_flight, slow_ns, progress_ns } = &self.attempts;
        let has_slow_attempt = in_flight.values().any(|began_ns| began_ns + SLOW_NS <= self.now_ns);
        let has_just_given_up = || slow_ns.is_some_and(|slow_ns| self.now_ns < slow_ns + 3 * SLOW_NS);
        let both_timeouts_ns = || 3 * Patience::of(&self.request.plan).long_us() * US_NS;
        (has_slow_attempt || has_just_given_up()) && self.now_ns < progress_ns + self.bound_ns() + both_timeouts_ns()
    }

    /// Moves to the next phase, extends the current one, or ends the run, if it is time for that.
    pub(super) fn change_phase(&mut self) -> io::Result<()> {
        let customers_done = self.hosts[self.customers()].process.is_none()
            || (self.phase != Phase::Faults && self.customers_only_wait());
        let is_late = self.now_ns >= self.until_ns;
        // The run does not end while a program keeps failing. Whether that program can start at all is decided first.
        let is_failing = self.starts.iter().any(Start::is_failing);
        if let Some(why) = self.endless_client() {
            self.end(self.relapsed().unwrap_or(Ending::Unusable(why)));
        }
        if matches!(self.phase, Phase::Healed | Phase::Settling | Phase::Inspecting) {
            self.judge_read_models();
        }
        let could_advance = match self.phase {
            Phase::Healed | Phase::Inspecting => customers_done && self.are_clients_done(),
            Phase::Settling => is_late,
            _ => false,
        };
        // The phase could end, but services still have work, or the run goes on until their next timer.
        let awaits_services = could_advance
            && (self.has_work_on_bus()
                || self.updates.has_hosts_left()
                || self.mocks.is_working(self.now_ns)
                || self.await_next_timer()?);
        match self.phase {
            // A client waits for a job, which may take longer than the start is allowed to.
            Phase::Starting if self.awaits_job() && (!is_late || self.has_job_time_left()) => {
                self.until_ns += if is_late { SECOND_NS } else { 0 };
            }
            Phase::Starting if is_late || self.are_all_ready() => self.end_starting(is_late)?,
            Phase::Faults if self.request.is_test_run() => self.end_if_finished_or_late(),
            Phase::Faults if is_late => {
                let (ended, never) = self.faults.heal(self.plan_us());
                self.note_due_timers();
                ended.into_iter().try_for_each(|fault| self.end_fault(fault))?;
                for fault in never {
                    self.record(&simulator(), What::FaultNeverFired { fault })?;
                }
                self.record(&simulator(), What::Healed { bound_us: self.bound_ns() / US_NS })?;
                self.resume_requests();
            }
            Phase::Settling if awaits_services => self.until_ns = self.now_ns + BUS_POLL_NS,
            _ if awaits_services => self.until_ns = self.until_ns.max(self.now_ns + SECOND_NS),
            Phase::Healed if customers_done && self.are_clients_done() => {
                if self.have_clients_reached_nobody() {
                    self.record(&simulator(), What::Program(InProgram::NoServerReached))?;
                }
                self.warn_of_early_read()?;
                self.warn_of_unsplit_peers()?;
                self.enter(Phase::Settling, self.request.system.settle_us * US_NS);
            }
            Phase::Inspecting if customers_done => self.end(Ending::Done),
            // All arms below apply only after the phase's deadline.
            _ if !is_late => {}
            _ if is_failing || self.may_be_slow() => self.until_ns = self.now_ns + SECOND_NS,
            // Only clients are left, and they are not stuck.
            Phase::Healed if customers_done && self.stuck_client().is_none() && self.never_started().is_none() => {
                self.until_ns = self.now_ns + SECOND_NS;
            }
            Phase::Settling if self.has_requests_left() => self.end_waits()?,
            Phase::Settling if self.request.inspections.is_empty() => self.end(Ending::Done),
            Phase::Settling => {
                self.start_customers(&self.request.inspections)?;
                self.enter(Phase::Inspecting, self.bound_ns());
            }
            _ if self.may_recover() => self.until_ns = self.now_ns + SECOND_NS,
            _ => self.end_stuck(),
        }
        Ok(())
    }

    fn are_all_ready(&self) -> bool {
        !self.starts.iter().any(Start::is_awaited) && self.server_wait_ns().is_none()
    }

    /// Records which programs are not ready yet, and begins the plan.
    fn end_starting(&mut self, is_late: bool) -> io::Result<()> {
        if let Some(ending) = self.never_started().filter(|_| is_late) {
            self.end(ending);
        }
        let late = self.starts.iter().zip(&self.names).filter(|(start, _)| start.is_awaited());
        let not_ready = late.map(|(_, name)| name.to_string()).collect();
        if self.now_ns > 0 {
            self.record(&simulator(), What::Program(InProgram::Begun { after_us: self.now_ns / US_NS, not_ready }))?;
        }
        if self.ending.is_none() {
            self.warn_of_hidden_directories()?;
            if self.is_in_shared_start() {
                self.branching.is_due = true;
                return Ok(());
            }
        }
        self.begin_plan()
    }

    /// Ends a run that makes no progress. It counts as stuck, unless a program is unusable or has relapsed.
    fn end_stuck(&mut self) {
        let origin_ns = self.origin_ns.unwrap_or_default();
        (0..self.starts.len()).for_each(|n| self.check_history(n));
        let dead = self.starts.iter().zip(&self.hosts).filter(|(start, _)| start.is_dead);
        let dead = dead.map(|(_, Host { name, output, .. })| {
            format!("{name} has ended with an error, and has `restart: no` ({:?})", output.likely_cause())
        });
        let locks = self.hosts.iter().filter_map(|host| host.describe_lock_wait(origin_ns));
        let causes: Vec<String> = self.stuck_client().into_iter().chain(dead).chain(locks).collect();
        let unusable = self.listens_elsewhere().map(Ending::Unusable).or_else(|| self.never_started());
        self.end(unusable.or_else(|| self.relapsed()).unwrap_or_else(|| Ending::Stuck(causes.join("; "))));
    }
}
