//! The main loop of a run on a full-stack engine. It advances the phases, begins and ends timed faults, and ends the run.

use std::sync::{Arc, atomic::Ordering};

use dacapo_core::{NodeName, ServiceName, trace::What};
use dacapo_harness::{
    basics::cast::{self, Cast, simulator::simulator},
    plans::{cluster, fault::Harm, plan::Plan},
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
use dacapo_properties::Scenario;

use super::{
    hosts::{Hosts, Machines, Role},
    links::Links,
    run_state::RunState,
    sockets::Sockets,
};
use crate::disk::older;

/// Creates the state in which the run of a plan begins. If the time comes from a runtime, call this within that runtime.
pub(crate) fn initial_state(
    scenario: &dyn Scenario,
    plan: &Plan,
    options: &RunOptions,
    network: impl FnOnce(Links) -> Box<dyn Sockets>,
) -> Arc<RunState> {
    let judge = phases::judge(scenario, plan);
    let recorder = Recorder::new(judge, options.keep, options.until, options.tamper.clone())
        .tapped_by(options.tap.clone())
        .judging_declarations(scenario, plan);
    let chance = Chance::new(plan.seed, options.branch);
    let cast = Cast::of(scenario, plan.settings.customers);
    let instances = cast.services.iter().map(|(service, count)| (service.clone(), *count as u64)).collect();
    let plan = Arc::new(plan.clone());
    let names = host_names(&cast, &plan);
    Arc::new(RunState::new(scenario, plan, chance, recorder, names, instances, network))
}

/// The names of all hosts. Extra instances come after those of the cast, so that removing one from the plan does not change
/// the others' numbers.
fn host_names(cast: &Cast, plan: &Plan) -> Vec<NodeName> {
    let extra = plan.extra_instances().into_iter().map(|(_, host)| host);
    let stranger = plan.wants_stranger().then(cast::stranger);
    let operator = plan.wants_operator().then(cast::operator);
    let clients = cast.instances().into_iter().chain(cast.customers());
    let first = bus_hosts(plan).into_iter().map(|(name, _)| name);
    first.chain(clients).chain([cast::administrator()]).chain(extra).chain(stranger).chain(operator).collect()
}

/// The hosts that serve the log: the bus, or the buses of a cluster with the hosts that only a cluster has.
fn bus_hosts(plan: &Plan) -> Vec<(NodeName, Role)> {
    if !plan.is_of_cluster() {
        return vec![(cast::bus(), Role::Bus)];
    }
    let may_lose = plan.faults.iter().any(|fault| matches!(fault.what, Harm::LossyFailover { .. }));
    let operator = may_lose.then(|| (cast::operator(), Role::LossAcceptor));
    let buses = cluster::buses().map(|bus| (bus, Role::Member));
    buses.into_iter().chain([(cluster::reader(), Role::Reader)]).chain(operator).collect()
}

fn add_hosts<M: Machines>(scenario: &dyn Scenario, plan: &Plan, hosts: &mut Hosts<M>) {
    for (name, role) in bus_hosts(plan) {
        hosts.add(name, role);
    }
    let services = scenario.services();
    for service in &services {
        for n in 0..service.instances {
            let role = Role::Instance { service: service.clone(), extra: false, first: n == 0 };
            hosts.add(cast::instance(&service.name, n), role);
        }
    }
    for number in 0..plan.settings.customers {
        hosts.add(cast::customer(number), Role::Customer { number });
    }
    hosts.add(cast::administrator(), Role::Administrator);
    for (name, host) in plan.extra_instances() {
        if let Some(service) = services.iter().find(|service| service.name == name) {
            hosts.add(host, Role::Instance { service: service.clone(), extra: true, first: false });
        }
    }
    if plan.wants_stranger() {
        hosts.add(cast::stranger(), Role::Stranger);
    }
    if plan.wants_operator() {
        hosts.add(cast::operator(), Role::Operator);
    }
}

/// What is known of a run. It outlives the hosts, even after a panic.
pub(crate) struct RunRemains {
    pub(crate) run_state: Arc<RunState>,
    pub(crate) now_us: u64,
    panicked: bool,
    stuck: bool,
}

/// A run in progress.
pub(crate) struct RunLoop<'a, M> {
    scenario: &'a dyn Scenario,
    watch: &'a Watch,
    services: Vec<ServiceName>,
    pub(crate) hosts: Hosts<M>,
    /// A run has its faults, finishes its work (`Healed`), lets messages arrive (`Settling`), and ends with the final reads.
    phase: Phase,
    /// When faults and hosts must be updated next.
    due_us: u64,
    /// The faults' count of changes at the last update.
    seen_changes: Option<u64>,
    pub(crate) remains: &'a mut RunRemains,
}

impl RunRemains {
    pub(crate) fn new(run_state: &Arc<RunState>) -> Self {
        Self { run_state: Arc::clone(run_state), now_us: 0, panicked: false, stuck: false }
    }

    pub(crate) fn accuse_panic(&mut self, watch: &Watch) {
        self.panicked = true;
        let message = watch.first().unwrap_or_else(|| "a host ended with an error".to_owned());
        self.run_state.with_recorder(|recorder| recorder.accuse(phases::panicked(recorder.step(), message)));
    }

    /// Returns the results of the run.
    pub(crate) fn into_results(self) -> Carried {
        let Self { run_state, now_us, panicked, stuck } = self;
        let (events, operations) = (run_state.progress().position().0, run_state.pending().counts());
        let recorded = run_state.take_recorder().map(Recorder::into_parts);
        let recorded = recorded.unwrap_or_else(|| panic!("the recorder is taken once, here"));
        Carried { recorded, simulated_us: now_us, events, operations, panicked, stuck }
    }
}

impl<'a, M: Machines> RunLoop<'a, M> {
    pub(crate) fn begin(scenario: &'a dyn Scenario, watch: &'a Watch, machines: M, ended: &'a mut RunRemains) -> Self {
        let run_state = Arc::clone(&ended.run_state);
        let services = scenario.services().into_iter().map(|service| service.name).collect();
        let mut hosts = Hosts::new(&run_state, machines);
        add_hosts(scenario, &run_state.plan, &mut hosts);
        let past = scenario.past().inspect(|past| _ = run_state.call_store(|store| store.begin_with(past)));
        if let Some(commit) = past.or_else(|| older::content_of(&run_state.plan)) {
            run_state.observe(&commit);
            run_state.record(&cast::bus(), What::Found { commit });
        }
        Self { scenario, watch, services, hosts, phase: Phase::Faults, due_us: 0, seen_changes: None, remains: ended }
    }

    /// Does all that is due now. Returns the latest time at which it must be called again, or `None` if the run is over.
    pub(crate) fn poll(&mut self) -> Option<u64> {
        let run_state = Arc::clone(&self.remains.run_state);
        let now_us = run_state.now().0;
        self.remains.now_us = now_us;
        if self.phase == Phase::Faults && now_us >= run_state.plan.settings.duration_us {
            self.phase = Phase::Healed { until_us: now_us + self.heal() };
        }
        if now_us >= self.due_us {
            self.change_faults();
        }
        self.pass_deadlines();
        self.hosts.machines.advance_network(&run_state);
        let changes = run_state.faults().changes();
        let is_due = now_us >= self.due_us;
        let has_changed = run_state.take_hosts_changed() || is_due || self.seen_changes != Some(changes);
        if has_changed {
            self.hosts.reconcile(now_us);
            let faults = run_state.faults();
            self.seen_changes = Some(faults.changes());
            let due = faults.next_change_us(now_us).into_iter().chain(self.hosts.due_us(now_us));
            self.due_us = due.min().unwrap_or(u64::MAX);
        }
        // When the database of a cluster next needs this loop.
        let database_us =
            run_state.cluster().map_or(u64::MAX, |mut cluster| cluster.reconcile(&run_state, has_changed));
        if self.watch.first().is_some() {
            self.remains.accuse_panic(self.watch);
        }
        if run_state.with_recorder(|recorder| recorder.is_closed()).unwrap_or(true) {
            return None;
        }
        let until_us = self.advance_phase(&run_state, now_us)?;
        Some(until_us.min(self.due_us).min(database_us))
    }

    /// Moves on to the next phase if this one is done. Returns when to check that again, or `None` if the run is over.
    fn advance_phase(&mut self, run_state: &RunState, now_us: u64) -> Option<u64> {
        let (next, until_us) = match self.phase {
            Phase::Faults => (self.phase, run_state.plan.settings.duration_us),
            Phase::Healed { .. } if run_state.take_work_changed() && self.is_done() => self.after_work(),
            Phase::Settling { until_us } if now_us >= until_us => (self.end_settling(), now_us),
            // A service with timers keeps emitting by itself. So a run ends between two of its events, not during one.
            Phase::Inspecting { .. } if run_state.take_work_changed() && self.is_done() => {
                run_state.with_recorder(Recorder::finish);
                return None;
            }
            Phase::Healed { until_us } | Phase::Inspecting { until_us } if now_us >= until_us => {
                let Some(until_us) = self.stop_timers() else {
                    self.give_up();
                    return None;
                };
                run_state.notify_work();
                (self.phase.until(until_us), until_us)
            }
            Phase::Healed { until_us } | Phase::Settling { until_us } | Phase::Inspecting { until_us } => {
                (self.phase, until_us)
            }
        };
        self.phase = next;
        Some(until_us)
    }

    /// Returns the next phase.
    fn end_settling(&mut self) -> Phase {
        let (run_state, now_us) = (&self.remains.run_state, self.remains.now_us);
        let until_us =
            phases::end_waits(&run_state.plan.settings, &run_state.progress(), &mut run_state.pending(), now_us);
        if let Some(until_us) = until_us {
            run_state.wake_customers();
            run_state.notify_work();
            return Phase::Healed { until_us };
        }
        let until_us = self.inspect();
        self.hosts.wake_customers();
        self.due_us = now_us;
        Phase::Inspecting { until_us }
    }

    /// Gives the customers the final reads. Returns the time by which those must be done.
    fn inspect(&self) -> u64 {
        let run_state = &self.remains.run_state;
        let inspections = phases::inspections(self.scenario, &run_state.plan);
        let bound_us = liveness::bound_us(&run_state.plan.settings, inspections.len() as u64);
        run_state.update_pending(|pending| inspections.into_iter().for_each(|inspection| pending.add(inspection)));
        run_state.inspecting.store(true, Ordering::Relaxed);
        self.remains.now_us + bound_us
    }

    fn is_done(&self) -> bool {
        phases::is_done(&self.remains.run_state.pending(), &self.remains.run_state.progress(), &self.services)
    }

    /// Begins and ends the faults that are due.
    fn change_faults(&mut self) {
        let (run_state, now_us) = (&self.remains.run_state, self.remains.now_us);
        let (begun, ended) = {
            let mut faults = run_state.faults();
            (faults.begin_due(now_us), faults.end_due(now_us))
        };
        for fault in begun {
            run_state.begin_fault(fault);
        }
        self.hosts.make_due_snapshots();
        for fault in ended {
            run_state.record(&simulator(), What::FaultEnded { fault });
            let backup = run_state.backups().take(fault);
            if let Some(backup) = backup {
                self.hosts.restore_snapshot(backup, now_us);
            }
        }
    }

    /// Ends all faults, and returns how long the remaining work may take.
    fn heal(&self) -> u64 {
        let run_state = &self.remains.run_state;
        run_state.healed.store(true, Ordering::Relaxed);
        let (mut faults, mut progress, pending) = (run_state.faults(), run_state.progress(), run_state.pending());
        let ended = phases::end_faults(&mut faults, &mut progress, self.remains.now_us);
        phases::heal(&run_state.plan.settings, ended, &progress, &pending, |what| {
            run_state.record(&simulator(), what);
        })
    }

    fn pass_deadlines(&self) {
        let run_state = &self.remains.run_state;
        let records = run_state.faults().pass_deadlines(run_state.progress().timers(), self.remains.now_us);
        for what in records {
            run_state.record(&simulator(), what);
        }
    }

    /// Returns the next phase and its end, once all work is done.
    fn after_work(&self) -> (Phase, u64) {
        let run_state = &self.remains.run_state;
        let (mut faults, mut progress, pending) = (run_state.faults(), run_state.progress(), run_state.pending());
        let (phase, until_us, records) =
            phases::after_work(&run_state.plan.settings, &mut faults, &mut progress, &pending, self.remains.now_us);
        for what in records {
            run_state.record(&simulator(), what);
        }
        (phase, until_us)
    }

    /// A phase's time is up. Returns a later end if it may wait for probes or stop the timers, or `None` if the run is stuck.
    fn stop_timers(&self) -> Option<u64> {
        let run_state = &self.remains.run_state;
        let (mut faults, mut progress, pending) = (run_state.faults(), run_state.progress(), run_state.pending());
        phases::stop_timers(&run_state.plan.settings, &mut faults, &mut progress, &pending, self.remains.now_us)
    }

    /// Ends a run that is stuck. The properties report what is missing, and if they find nothing, the engine does.
    fn give_up(&mut self) {
        self.remains.stuck = true;
        let run_state = &self.remains.run_state;
        run_state.with_recorder(Recorder::finish);
        let violation = phases::stuck(&run_state.pending(), &run_state.progress());
        run_state.with_recorder(|recorder| {
            if recorder.violation().is_none() {
                recorder.accuse(violation);
            }
        });
    }
}
