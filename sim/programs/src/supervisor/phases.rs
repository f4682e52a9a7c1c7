//! The phases of a run, and when each ends.

use std::{collections::BTreeMap, io};

use dacapo_core::trace::{InProgram, What};
use dacapo_harness::{engine::phases::simulator, liveness};
use dacapo_properties::Operation;

use super::{Run, SECOND_NS, US_NS, host::Host, process::Code, starts::Start};
use crate::{
    customers::{self, Patience, Work},
    run_request::{Ending, Line, Task},
    tables::copying::activity::Activity,
};

/// An attempt that takes so long is slow, and the run waits for it beyond its bound.
const SLOW_NS: u64 = SECOND_NS;

/// How often a run that could end looks whether services have handled everything.
const LOOK_AT_BUS_NS: u64 = SECOND_NS / 100;

/// Where a run is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// The programs start; the time of the plan has not begun.
    Starting,
    /// Faults are on.
    Faults,
    /// All is healed, and customers and clients finish their operations.
    Healed,
    /// What programs do by themselves goes on.
    Settling,
    /// Customers look at everything.
    Inspecting,
}

/// How the customers are getting on.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// When each attempt that is under way began.
    under_way: BTreeMap<u64, u64>,
    /// When a slow attempt was last given up.
    slow_ns: Option<u64>,
    /// When something was last achieved.
    progress_ns: u64,
}

impl Run<'_> {
    /// Begins the first phase.
    pub(super) fn begin(&mut self) -> io::Result<()> {
        self.begin_probe();
        self.network.mocks = (0..self.specs.len()).filter(|n| self.specs[*n].mock.is_some()).collect();
        self.until_ns = self.request.plan.ready_within().as_nanos() as u64;
        if self.until_ns == 0 {
            return self.begin_plan();
        }
        if self.starts.iter().any(|start| start.awaits_probe) {
            self.launch(self.customers(), Code::Function(Vec::new(), Box::new(customers::probe(self.request))))?;
        }
        Ok(())
    }

    fn begin_plan(&mut self) -> io::Result<()> {
        let n = self.customers();
        if let Some(probes) = self.hosts[n].process.take() {
            probes.kill();
            self.network.died(n, false);
        }
        self.starts.iter_mut().for_each(|start| start.awaits_probe = false);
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

    fn enter(&mut self, phase: Phase, lasting_ns: u64) {
        (self.phase, self.until_ns, self.attempts.progress_ns) = (phase, self.now_ns + lasting_ns, self.now_ns);
    }

    /// How long the customers may go on without any answer, once all is healed.
    fn bound_ns(&self) -> u64 {
        let bound_ns =
            liveness::bound_us(&self.request.plan.settings, self.request.plan.operations.len() as u64) * US_NS;
        self.allowed_ns(bound_ns).max(if self.clients.is_empty() { 0 } else { self.recovery_ns() })
            + self.delays_us() * US_NS
    }

    /// Customers have requests to send after the faults.
    pub(super) fn resume_requests(&mut self) {
        // A request may be planned for a time after the faults.
        let last_us = self.request.plan.operations.iter().map(|operation| operation.at_us).max();
        let rest_us = last_us.unwrap_or_default().saturating_sub(self.plan_us());
        self.enter(Phase::Healed, self.bound_ns() + rest_us * US_NS);
    }

    /// Takes a record of a customer.
    pub(super) fn follow(&mut self, what: &What) {
        match what {
            What::OperationSent { operation, .. } => drop(self.attempts.under_way.insert(*operation, self.now_ns)),
            What::OperationUnknown { operation, .. } => {
                let began_ns = self.attempts.under_way.remove(operation);
                if began_ns.is_some_and(|began_ns| began_ns + SLOW_NS <= self.now_ns) {
                    self.attempts.slow_ns = Some(self.now_ns);
                }
            }
            What::OperationAnswered { operation, .. } | What::OperationSkipped { operation, .. } => {
                self.attempts.under_way.remove(operation);
                self.starts.iter_mut().for_each(Start::bears_fruit);
                self.progress();
            }
            _ => {}
        }
    }

    /// Something was achieved: a service that is only slow has its bound anew.
    pub(super) fn progress(&mut self) {
        if matches!(self.phase, Phase::Healed | Phase::Inspecting) {
            (self.until_ns, self.attempts.progress_ns) =
                (self.until_ns.max(self.now_ns + self.bound_ns()), self.now_ns);
        }
    }

    /// Whether a slow answer may still come: a customer waits for long, and then for twice as long.
    fn may_be_slow(&self) -> bool {
        let Attempts { under_way, slow_ns, progress_ns } = &self.attempts;
        let is_slow = under_way.values().any(|began_ns| began_ns + SLOW_NS <= self.now_ns)
            || slow_ns.is_some_and(|slow_ns| self.now_ns < slow_ns + 3 * SLOW_NS);
        is_slow && self.now_ns < progress_ns + self.bound_ns() + 3 * Patience::of(&self.request.plan).long_us() * US_NS
    }

    /// Goes on in another way, or ends the run, if the time for that has come.
    pub(super) fn change_phase(&mut self) -> io::Result<()> {
        let are_done = self.hosts[self.customers()].process.is_none()
            || (self.phase != Phase::Faults && self.customers_only_wait());
        let is_late = self.now_ns >= self.until_ns;
        // Whether such a program can start is decided first.
        let is_failing = self.starts.iter().any(Start::is_failing);
        if let Some(why) = self.endless_client() {
            self.end(self.relapsed().unwrap_or(Ending::Unusable(why)));
        }
        if matches!(self.phase, Phase::Healed | Phase::Settling | Phase::Inspecting) {
            self.judge_read_models();
        }
        let could_go_on = match self.phase {
            Phase::Healed | Phase::Inspecting => are_done && self.are_clients_done(),
            Phase::Settling => is_late,
            _ => false,
        };
        let awaits_services = could_go_on
            && (self.has_work_on_bus()
                || self.updates.has_turns_left()
                || self.mocks.is_working(self.now_ns)
                || self.await_next_timer()?);
        match self.phase {
            Phase::Starting if self.awaits_job() && (!is_late || self.has_job_time_left()) => {
                self.until_ns += if is_late { SECOND_NS } else { 0 };
            }
            Phase::Starting
                if is_late || !(self.starts.iter().any(Start::is_awaited) || self.awaits_servers_ns().is_some()) =>
            {
                self.never_started().filter(|_| is_late).into_iter().for_each(|ending| self.end(ending));
                let late = self.starts.iter().zip(&self.names).filter(|(start, _)| start.is_awaited());
                let not_ready = late.map(|(_, name)| name.to_string()).collect();
                if self.now_ns > 0 {
                    self.record(
                        &simulator(),
                        What::Program(InProgram::Begun { after_us: self.now_ns / US_NS, not_ready }),
                    )?;
                }
                self.begin_plan()?;
            }
            Phase::Faults if self.request.is_of_test() => self.look_at_task(),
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
            Phase::Settling if awaits_services => self.until_ns = self.now_ns + LOOK_AT_BUS_NS,
            _ if awaits_services => self.until_ns = self.until_ns.max(self.now_ns + SECOND_NS),
            Phase::Healed if are_done && self.are_clients_done() => {
                if self.have_clients_reached_nobody() {
                    self.record(&simulator(), What::Program(InProgram::NoServerReached))?;
                }
                self.warn_of_early_read()?;
                self.warn_of_unsplit_peers()?;
                self.enter(Phase::Settling, self.request.system.settle_us * US_NS);
            }
            Phase::Inspecting if are_done => self.end(Ending::Done),
            _ if !is_late => {}
            _ if is_failing || self.may_be_slow() => self.until_ns = self.now_ns + SECOND_NS,
            Phase::Healed if are_done && self.stuck_client().is_none() && self.never_started().is_none() => {
                self.until_ns = self.now_ns + SECOND_NS;
            }
            Phase::Settling if self.has_requests_left() => self.end_waits()?,
            Phase::Settling if self.request.inspections.is_empty() => self.end(Ending::Done),
            Phase::Settling => {
                self.start_customers(&self.request.inspections)?;
                self.enter(Phase::Inspecting, self.bound_ns());
            }
            _ if self.may_recover() => self.until_ns = self.now_ns + SECOND_NS,
            _ => {
                let origin_ns = self.origin_ns.unwrap_or_default();
                (0..self.starts.len()).for_each(|n| self.look_at_history(n));
                let dead = self.starts.iter().zip(&self.hosts).filter(|(start, _)| start.is_dead);
                let dead = dead.map(|(_, Host { name, output, .. })| {
                    format!("{name} has ended with an error, and has `restart: no` ({:?})", output.likely_cause())
                });
                let locks = self.hosts.iter().filter_map(|host| host.lock(origin_ns));
                let known: Vec<String> = self.stuck_client().into_iter().chain(dead).chain(locks).collect();
                let unusable = self.listens_elsewhere().map(Ending::Unusable).or_else(|| self.never_started());
                self.end(unusable.or_else(|| self.relapsed()).unwrap_or_else(|| Ending::Stuck(known.join("; "))));
            }
        }
        Ok(())
    }
}
