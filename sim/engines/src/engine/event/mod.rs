//! The event engine: the same state machines and the same plan, in a discrete-event loop.
//!
//! There is no network library, no task and no tick: pending events are in a heap, ordered by time, and simulated time
//! jumps to the next one. So idle time costs nothing, and a campaign can run hundreds of thousands of seeds. The code
//! between the machines is modelled after the real drivers: one input, then all outputs in order, with faults before
//! each, and the same trace records, so that the same properties apply.
//!
//! It does not use HTTP or WebSocket; the full-stack engine does. In one of eight runs, every frame is encoded and
//! decoded as JSON.
//!
//! | module | content |
//! |---|---|
//! | `queue` | pending events, by time |
//! | `run_state` | the state that all hosts share, and that outlives them |
//! | `network` | virtual connections |
//! | `wire` | encoding and decoding frames |
//! | `port` | the store, with simulated latency |
//! | `hosts` | starting, killing and shutting down processes |
//! | `bus`, `instance`, `customer`, `administrator`, `hostile_client`, `operator` | the processes |

mod administrator;
mod bus;
mod customer;
mod hostile_client;
mod hosts;
mod instance;
mod network;
mod operator;
mod port;
mod queue;
mod run_state;
mod wire;

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, atomic::Ordering},
};

use dacapo_core::{NodeName, ServiceName, trace::What};
use dacapo_harness::runs::engine::releases::Releases;
use dacapo_properties::Scenario;

use dacapo_harness::{
    basics::cast::{self, Cast},
    plans::{fault::Harm, plan::Plan},
    runs::{
        engine::{
            Carried,
            chance::Chance,
            panics::Watch,
            phases::{self, Phase},
        },
        liveness,
        recorder::Recorder,
        run::RunOptions,
    },
};

use self::{
    hosts::{Hosts, Role},
    queue::{Event, HostId},
    run_state::RunState,
};
use crate::disk::older;

/// Runs a plan.
pub(crate) fn carry_out(scenario: &dyn Scenario, plan: &Plan, options: &RunOptions) -> Carried {
    let watch = Watch::begin();
    let judge = phases::judge(scenario, plan);
    let recorder = Recorder::new(judge, options.keep, options.until, options.tamper.clone())
        .tapped_by(options.tap.clone())
        .judging_declarations(scenario, plan);
    let mut run = RunLoop::new(scenario, plan, recorder, options);
    let finished = catch_unwind(AssertUnwindSafe(|| run.run(scenario)));
    if finished.is_err() {
        run.panicked = true;
        let message = watch.first().unwrap_or_else(|| "a process panicked".to_owned());
        let step = run.run_state.recorder.step();
        run.run_state.recorder.accuse(phases::panicked(step, message));
    }
    let RunLoop { run_state, hosts, panicked, stuck, .. } = run;
    // Dropping a machine that has panicked must not end the process.
    let _ = catch_unwind(AssertUnwindSafe(|| drop(hosts)));
    Carried {
        simulated_us: run_state.now_us,
        events: run_state.progress.position().0,
        operations: run_state.pending.counts(),
        recorded: run_state.recorder.into_parts(),
        panicked,
        stuck,
    }
}

struct RunLoop {
    run_state: RunState,
    hosts: Hosts,
    services: Vec<ServiceName>,
    /// A run has its faults, finishes its work (`Healed`), lets messages arrive (`Settling`), and ends with the final reads.
    phase: Phase,
    /// When the faults change next.
    change_us: Option<u64>,
    panicked: bool,
    stuck: bool,
}

impl RunLoop {
    fn new(scenario: &dyn Scenario, plan: &Plan, recorder: Recorder, options: &RunOptions) -> Self {
        let mut hosts = Hosts::default();
        let mut names: Vec<NodeName> = vec![cast::bus()];
        hosts.add(Role::Bus);
        let services = scenario.services();
        let mut regular_instances = std::collections::BTreeMap::new();
        for service in &services {
            let mut of_service: Vec<HostId> = Vec::new();
            for n in 0..service.instances {
                of_service.push(names.len());
                names.push(cast::instance(&service.name, n));
                hosts.add(Role::Instance { service: service.clone(), extra: false, first: n == 0 });
            }
            regular_instances.insert(service.name.clone(), of_service);
        }
        for number in 0..plan.settings.customers {
            names.push(cast::customer(number));
            hosts.add(Role::Customer { number });
        }
        names.push(cast::administrator());
        hosts.add(Role::Administrator);
        for (name, host) in plan.extra_instances() {
            if let Some(service) = services.iter().find(|service| service.name == name) {
                names.push(host);
                hosts.add(Role::Instance { service: service.clone(), extra: true, first: false });
            }
        }
        // The hosts so far are those of the cast, then the administrator, then the extra instances.
        debug_assert_eq!(
            Cast::of(scenario, plan.settings.customers).hosts()[..],
            names[..names.len() - 1 - plan.extra_instances().len()]
        );
        if plan.wants_stranger() {
            names.push(cast::stranger());
            hosts.add(Role::Stranger);
        }
        if plan.wants_operator() {
            names.push(cast::operator());
            hosts.add(Role::Operator);
        }
        let chance = Chance::new(plan.seed, options.branch);
        let mut run_state = RunState::new(scenario, Arc::new(plan.clone()), chance, recorder, names, regular_instances);
        run_state.releases = Releases::of(scenario, plan);
        run_state.progress = run_state.releases.progress(scenario);
        let services = services.into_iter().map(|service| service.name).collect();
        Self { run_state, hosts, services, phase: Phase::Faults, change_us: None, panicked: false, stuck: false }
    }

    fn run(&mut self, scenario: &dyn Scenario) {
        let past = scenario.past().inspect(|past| self.run_state.store.begin_with(past));
        if let Some(commit) = past.or_else(|| older::content_of(&self.run_state.plan)) {
            self.run_state.record_found(commit);
        }
        self.run_state.queue.push(0, Event::Faults);
        self.run_state.queue.push(self.run_state.plan.settings.duration_us, Event::Phase);
        while !self.run_state.recorder.is_closed() {
            let Some((at_us, event)) = self.run_state.queue.pop() else {
                // Machines have heartbeats, so an empty queue means that no process is running.
                return self.give_up();
            };
            self.run_state.set_now(at_us);
            self.handle_event(scenario, event);
            // Handling an event sets these flags, and so may the reaction to them.
            while std::mem::take(&mut self.run_state.faults_changed) {
                self.change_faults();
            }
            while std::mem::take(&mut self.run_state.progressed) {
                if std::mem::take(&mut self.run_state.customers_have_news) {
                    self.hosts.poll_customers(&mut self.run_state);
                }
                self.advance_if_done();
            }
            if self.run_state.faults.watches_deadlines() {
                self.pass_deadlines();
            }
        }
    }

    fn pass_deadlines(&mut self) {
        let RunState { faults, progress, now_us, queue, .. } = &mut self.run_state;
        let changes = faults.changes();
        let records = faults.pass_deadlines(progress.timers(), *now_us);
        if faults.changes() != changes {
            queue.push(*now_us, Event::Faults);
        }
        for what in records {
            self.run_state.record_own(what);
        }
    }

    fn handle_event(&mut self, scenario: &dyn Scenario, event: Event) {
        let Self { run_state, hosts, .. } = self;
        match event {
            Event::Faults => self.change_faults(),
            Event::Wake(host) => {
                if run_state.take_wake_up(host) {
                    hosts.run(run_state, host);
                }
            }
            Event::Start(host) => hosts.reconcile(run_state, host),
            Event::Arrive(connection, side) => {
                if let Some((host, event)) = run_state.arrive(connection, side) {
                    hosts.receive(run_state, host, connection, event);
                }
            }
            Event::Answer(slot) => hosts.deliver_reply(run_state, slot),
            Event::Phase => self.end_phase(scenario),
        }
    }

    /// Begins and ends the faults that are due, schedules their next change, and adjusts links and hosts to them.
    fn change_faults(&mut self) {
        let now_us = self.run_state.now_us;
        let begun = self.run_state.faults.begin_due(now_us);
        let ended = self.run_state.faults.end_due(now_us);
        for fault in begun {
            self.run_state.record_own(What::FaultBegun { fault });
            self.begin_fault(fault);
        }
        self.hosts.make_snapshots(&mut self.run_state);
        for fault in ended {
            self.run_state.record_own(What::FaultEnded { fault });
            self.hosts.restore_backup(&mut self.run_state, fault);
        }
        if let Some(at_us) = self.run_state.faults.next_change_us(now_us)
            && self.change_us != Some(at_us)
        {
            self.change_us = Some(at_us);
            self.run_state.queue.push(at_us, Event::Faults);
        }
        self.run_state.resume_links();
        self.hosts.reconcile_all(&mut self.run_state);
    }

    /// Applies the one-off effect that a fault has when it begins.
    fn begin_fault(&mut self, fault: u32) {
        let what = self.run_state.faults.fault(fault).map(|fault| fault.what.clone());
        let affected = match what {
            Some(Harm::Reset { a, b }) => {
                let (Some(a), Some(b)) = (self.run_state.id(&a), self.run_state.id(&b)) else { return };
                self.run_state.reset_between(a, b)
            }
            Some(Harm::HalfOpen { unaware, other }) => {
                let (Some(unaware), Some(other)) = (self.run_state.id(&unaware), self.run_state.id(&other)) else {
                    return;
                };
                self.run_state.make_half_open(other, unaware)
            }
            Some(Harm::Backup { .. }) => return self.hosts.back_up(&mut self.run_state),
            _ => return,
        };
        for (host, connection) in affected {
            self.hosts.receive(&mut self.run_state, host, connection, network::SocketEvent::Ended);
        }
    }

    /// Ends the current phase early if all its work is done.
    fn advance_if_done(&mut self) {
        let run_state = &mut self.run_state;
        match self.phase {
            Phase::Healed { .. } if phases::is_done(&run_state.pending, &run_state.progress, &self.services) => {
                let RunState { plan, now_us, faults, progress, pending, .. } = run_state;
                let (phase, until_us, records) = phases::after_work(&plan.settings, faults, progress, pending, *now_us);
                for what in records {
                    run_state.record_own(what);
                }
                self.phase = phase;
                run_state.queue.push(until_us, Event::Phase);
            }
            // A service with timers keeps emitting by itself. So a run ends between two of its events, not during one.
            Phase::Inspecting { .. } if phases::is_done(&run_state.pending, &run_state.progress, &self.services) => {
                run_state.recorder.finish();
            }
            _ => {}
        }
    }

    fn end_phase(&mut self, scenario: &dyn Scenario) {
        let now_us = self.run_state.now_us;
        match self.phase {
            Phase::Faults => {
                let until_us = now_us + self.heal();
                self.phase = Phase::Healed { until_us };
                self.run_state.queue.push(until_us, Event::Phase);
                self.run_state.resume_links();
                self.hosts.reconcile_all(&mut self.run_state);
                self.advance_if_done();
            }
            Phase::Settling { until_us } if until_us <= now_us => self.end_settling(scenario),
            Phase::Healed { until_us } | Phase::Inspecting { until_us } if until_us <= now_us => self.on_timeout(),
            // This is the deadline of an earlier phase, which has ended early.
            Phase::Healed { .. } | Phase::Settling { .. } | Phase::Inspecting { .. } => {}
        }
    }

    /// Ends all faults, and returns how long the remaining work may take.
    fn heal(&mut self) -> u64 {
        self.run_state.healed.store(true, Ordering::Relaxed);
        let mut records = Vec::new();
        let RunState { plan, now_us, faults, progress, pending, .. } = &mut self.run_state;
        let ended = phases::end_faults(faults, progress, *now_us);
        let bound_us = phases::heal(&plan.settings, ended, progress, pending, |what| records.push(what));
        for what in records {
            self.run_state.record_own(what);
        }
        bound_us
    }

    fn end_settling(&mut self, scenario: &dyn Scenario) {
        let RunState { plan, now_us, progress, pending, queue, .. } = &mut self.run_state;
        let Some(until_us) = phases::end_waits(&plan.settings, progress, pending, *now_us) else {
            return self.inspect(scenario);
        };
        queue.push(until_us, Event::Phase);
        self.phase = Phase::Healed { until_us };
        (self.run_state.progressed, self.run_state.customers_have_news) = (true, true);
    }

    fn inspect(&mut self, scenario: &dyn Scenario) {
        let run_state = &mut self.run_state;
        let inspections = phases::inspections(scenario, &run_state.plan);
        let until_us = run_state.now_us + liveness::bound_us(&run_state.plan.settings, inspections.len() as u64);
        for inspection in inspections {
            run_state.pending.add(inspection);
        }
        run_state.inspecting = true;
        self.phase = Phase::Inspecting { until_us };
        run_state.queue.push(until_us, Event::Phase);
        self.hosts.wake_customers(run_state);
        self.advance_if_done();
    }

    /// The phase's time is up. Extends it to wait for probes, or after stopping the timers. Otherwise gives up.
    fn on_timeout(&mut self) {
        let RunState { plan, now_us, faults, progress, pending, queue, .. } = &mut self.run_state;
        let Some(until_us) = phases::stop_timers(&plan.settings, faults, progress, pending, *now_us) else {
            return self.give_up();
        };
        queue.push(until_us, Event::Phase);
        self.phase = self.phase.until(until_us);
        self.advance_if_done();
    }

    /// Ends a run that is stuck. The properties report what is missing, and if they find nothing, the engine does.
    fn give_up(&mut self) {
        self.stuck = true;
        let run_state = &mut self.run_state;
        run_state.recorder.finish();
        if run_state.recorder.violation().is_none() {
            run_state.recorder.accuse(phases::stuck(&run_state.pending, &run_state.progress));
        }
    }
}
