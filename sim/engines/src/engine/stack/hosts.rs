//! The hosts: which are running, and what happens when one starts or stops.
//!
//! The wanted state of a host is computed from all active faults. This module then kills, shuts down or starts the
//! host, and restarts processes that have ended by themselves, as a supervisor would.
//!
//! A process is one task with all tasks that it has spawned; dropping it ends all of them. This is checked when the
//! host starts again. The engine runs it ([`Machines`]).

use std::sync::{Arc, OnceLock};

use dacapo_backends::server;
use dacapo_core::{NodeName, trace::What};
use dacapo_harness::runs::engine::{
    faults::Down,
    times,
    wanted_state::{self, Kind},
};
use dacapo_properties::ServiceSpec;
use futures_util::future::BoxFuture;
use tokio::sync::watch;

use super::{
    administrator, cluster, customer, hostile_client,
    network::{HostId, Reachability},
    operator, processes,
    run_state::{Incarnation, RunState},
};
use crate::engine::{restore::BackupSnapshot, store::Ending};

/// The least time between two incarnations on a machine.
const RESTART_US: u64 = 1_000;

/// How an engine runs hosts.
pub(crate) trait Machines {
    /// Runs a process, with all that it spawns.
    fn start(&mut self, host: HostId, process: BoxFuture<'static, ()>);

    /// Ends the process and all that it has spawned. `silent`: the machine has no power, and sends nothing any more.
    fn kill(&mut self, host: HostId, silent: bool);

    /// Does what is due in the network. Faults may have begun or ended.
    fn advance_network(&mut self, run_state: &RunState);
}

/// What a host is for.
#[derive(Clone)]
pub(crate) enum Role {
    /// The bus.
    Bus,
    /// An instance of a service.
    Instance {
        service: ServiceSpec,
        /// Whether it runs only while a fault wants it.
        extra: bool,
        /// Whether it is the first of its service, which is the one that survives if only one does.
        first: bool,
    },
    /// A customer.
    Customer { number: u32 },
    /// Retries parked lanes after the faults, and does the other administrative work.
    Administrator,
    /// The hostile client.
    Stranger,
    /// Makes backups, and acts while the disk is full.
    Operator,
    /// One of the buses of a cluster.
    Member,
    /// Reads the log from each bus of a cluster.
    Reader,
    /// Lets the buses of a cluster continue after their database has lost commits.
    LossAcceptor,
}

/// Asks a process to shut down. Bus and instance each have their own channel for that.
struct Trigger {
    bus: server::Trigger,
    instance: watch::Sender<bool>,
}

struct Shutdown {
    bus: server::Shutdown,
    instance: watch::Receiver<bool>,
}

impl Trigger {
    fn new() -> (Self, Shutdown) {
        let (bus, bus_side) = server::Trigger::new();
        let (instance, instance_side) = watch::channel(false);
        (Self { bus, instance }, Shutdown { bus: bus_side, instance: instance_side })
    }

    fn pull(&self) {
        self.bus.pull();
        self.instance.send_replace(true);
    }
}

/// How a process ended by itself.
#[derive(Debug)]
enum ProcessExit {
    /// It was asked to end, or had done its work.
    Clean,
    /// It could not continue, for this reason.
    Failed(String),
}

/// A running incarnation.
struct Process {
    incarnation: Arc<Incarnation>,
    trigger: Trigger,
    exit: Arc<OnceLock<ProcessExit>>,
}

impl Process {
    /// Drops the process and everything that it has spawned. To all other hosts, that happens at once.
    fn kill(self, machines: &mut dyn Machines, silent: bool) -> Arc<Incarnation> {
        self.incarnation.die(silent);
        machines.kill(self.incarnation.id, silent);
        self.incarnation
    }
}

/// Whether a host is running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HostState {
    Up {
        /// Whether it has been asked to shut down.
        leaving: bool,
    },
    /// Down; it may start at this time if nothing keeps it down.
    Down { restart_us: u64 },
    /// It has done its work.
    Finished,
}

struct Host {
    name: NodeName,
    id: HostId,
    role: Role,
    state: HostState,
    incarnations: u64,
    /// Whether the next incarnation rebuilds its states from the log.
    rebuild: bool,
    process: Option<Process>,
    previous: Option<Arc<Incarnation>>,
}

/// All hosts of a run.
pub(crate) struct Hosts<M> {
    run_state: Arc<RunState>,
    pub(crate) machines: M,
    all: Vec<Host>,
}

impl<M: Machines> Hosts<M> {
    pub(crate) fn new(run_state: &Arc<RunState>, machines: M) -> Self {
        Self { run_state: Arc::clone(run_state), machines, all: Vec::new() }
    }

    /// Adds a host, which is down until `reconcile` starts it.
    pub(crate) fn add(&mut self, name: NodeName, role: Role) {
        let id = self.run_state.id(&name).unwrap_or_else(|| panic!("{name} is a host of the run"));
        self.all.push(Host {
            name,
            id,
            role,
            state: HostState::Down { restart_us: 0 },
            incarnations: 0,
            rebuild: false,
            process: None,
            previous: None,
        });
    }

    /// Restarts the customers that had finished, since there is more work.
    pub(crate) fn wake_customers(&mut self) {
        for host in &mut self.all {
            if host.state == HostState::Finished {
                host.state = HostState::Down { restart_us: 0 };
            }
        }
    }

    /// Starts, stops or kills each host, so that it is in the state that the active faults want.
    pub(crate) fn reconcile(&mut self, now_us: u64) {
        for host in &mut self.all {
            let wanted = host.wanted(&self.run_state, now_us);
            match host.state {
                HostState::Up { leaving } => {
                    host.reconcile_running(&self.run_state, &mut self.machines, wanted, leaving, now_us);
                }
                HostState::Down { restart_us } if wanted.is_none() && restart_us <= now_us => {
                    host.start(&self.run_state, &mut self.machines);
                }
                HostState::Down { .. } | HostState::Finished => {}
            }
        }
    }

    fn bus(&mut self) -> Option<(&mut Host, &mut M)> {
        let bus = self.all.iter_mut().find(|host| matches!(host.role, Role::Bus));
        bus.map(|bus| (bus, &mut self.machines))
    }

    /// Makes the backups that faults will restore later, if the bus is running.
    pub(crate) fn make_due_snapshots(&mut self) {
        let run_state = Arc::clone(&self.run_state);
        let wanted = run_state.faults().will_restore();
        for fault in wanted {
            if let Some(process) = self.bus().and_then(|(bus, _)| bus.process.as_ref())
                && !process.incarnation.is_dead()
                && !run_state.backups().has(fault)
            {
                run_state.make_snapshot(&process.incarnation, fault);
            }
        }
    }

    /// Kills the bus, and restores a backup.
    pub(crate) fn restore_snapshot(&mut self, backup: BackupSnapshot, now_us: u64) {
        let run_state = Arc::clone(&self.run_state);
        if let Some((bus, machines)) = self.bus().filter(|(bus, _)| bus.process.is_some()) {
            bus.take_down(&run_state, machines, false, "killed, since a backup takes the store's place", now_us);
        }
        run_state.replace_log(backup);
        self.wake_customers();
    }

    /// When the next host may start.
    pub(crate) fn due_us(&self, now_us: u64) -> Option<u64> {
        let restart = |host: &Host| match host.state {
            HostState::Down { restart_us } if restart_us > now_us => Some(restart_us),
            _ => None,
        };
        self.all.iter().filter_map(restart).min()
    }
}

impl Host {
    /// Returns how the active faults want the host to be down, or `None` if it is to be up.
    fn wanted(&self, run_state: &RunState, now_us: u64) -> Option<Down> {
        let kind = match &self.role {
            Role::Bus | Role::Member => Kind::Bus,
            Role::Reader | Role::LossAcceptor => return None,
            Role::Instance { extra, first, .. } => Kind::Instance { extra: *extra, first: *first },
            Role::Customer { .. } => Kind::Customer,
            Role::Stranger => Kind::Stranger,
            Role::Administrator => Kind::Administrator,
            Role::Operator => Kind::Operator,
        };
        wanted_state::wanted(&run_state.faults(), run_state.plan.settings.survivors, kind, &self.name, now_us)
    }

    fn reconcile_running(
        &mut self,
        run_state: &RunState,
        machines: &mut dyn Machines,
        wanted: Option<Down>,
        leaving: bool,
        now_us: u64,
    ) {
        let Some(process) = &self.process else { return };
        if process.incarnation.is_dead() {
            let silent = process.incarnation.is_silent();
            self.take_down(run_state, machines, silent, "died at a point of the plan", now_us);
        } else if process.exit.get().is_some() {
            self.handle_exit(run_state, machines, leaving, now_us);
        } else {
            match wanted {
                Some(Down::Silent) => self.take_down(run_state, machines, true, "power cut", now_us),
                Some(Down::Killed) => self.take_down(run_state, machines, false, "killed", now_us),
                Some(Down::Leaving) if !leaving => {
                    self.state = HostState::Up { leaving: true };
                    process.trigger.pull();
                }
                // Its time for a graceful shutdown is over.
                None if leaving => self.take_down(run_state, machines, false, "killed, since it did not end", now_us),
                Some(Down::Leaving) | None => {}
            }
        }
    }

    /// Handles a process that has ended by itself.
    fn handle_exit(&mut self, run_state: &RunState, machines: &mut dyn Machines, leaving: bool, now_us: u64) {
        let Some(process) = self.process.take() else { return };
        let is_customer = matches!(self.role, Role::Customer { .. });
        let stays_down_us = if leaving || is_customer {
            0
        } else {
            times::restart_us(&run_state.plan.settings, &run_state.chance, &self.name, process.incarnation.number)
        };
        let mut ending = Ending::Orderly;
        if let Some(ProcessExit::Failed(reason)) = process.exit.get() {
            run_state.record(&self.name, What::Stopped { reason: reason.clone() });
            ending = Ending::Process;
        }
        self.previous = Some(process.kill(machines, false));
        if matches!(self.role, Role::Bus) {
            run_state.end_store(ending);
        }
        run_state.sockets.set_reachable(self.id, Reachability::Refuses);
        self.state = if is_customer {
            HostState::Finished
        } else {
            HostState::Down { restart_us: now_us + stays_down_us.max(RESTART_US) }
        };
    }

    fn take_down(
        &mut self,
        run_state: &RunState,
        machines: &mut dyn Machines,
        silent: bool,
        reason: &str,
        now_us: u64,
    ) {
        self.previous = self.process.take().map(|process| process.kill(machines, silent));
        if matches!(self.role, Role::Bus) {
            run_state.end_store(if silent { Ending::Power } else { Ending::Process });
        }
        let reachable = if silent { Reachability::Gone } else { Reachability::Refuses };
        run_state.sockets.set_reachable(self.id, reachable);
        run_state.record(&self.name, What::Stopped { reason: reason.to_owned() });
        self.rebuild |= run_state.faults().destroys_state(&self.name);
        self.state = HostState::Down { restart_us: now_us + RESTART_US };
    }

    fn start(&mut self, run_state: &Arc<RunState>, machines: &mut dyn Machines) {
        if let Some(old) = self.previous.take() {
            // Any task of that incarnation which still used the simulated world would hold a reference to it.
            assert_eq!(Arc::strong_count(&old), 1, "a task of {}'s life {} outlived it", self.name, old.number);
        }
        self.incarnations += 1;
        let incarnation = Arc::new(Incarnation::new(self.name.clone(), self.id, self.incarnations));
        let (trigger, shutdown) = Trigger::new();
        let exit = Arc::new(OnceLock::new());
        run_state.sockets.set_reachable(self.id, Reachability::Runs);
        let process = run_incarnation(
            Arc::clone(run_state),
            Arc::clone(&incarnation),
            self.role.clone(),
            shutdown,
            std::mem::take(&mut self.rebuild),
            Arc::clone(&exit),
        );
        machines.start(self.id, Box::pin(process));
        self.process = Some(Process { incarnation, trigger, exit });
        self.state = HostState::Up { leaving: false };
    }
}

/// Runs an incarnation, from the start of its process to its end.
async fn run_incarnation(
    run_state: Arc<RunState>,
    incarnation: Arc<Incarnation>,
    role: Role,
    shutdown: Shutdown,
    rebuild: bool,
    exit: Arc<OnceLock<ProcessExit>>,
) {
    let shared_state = Arc::clone(&run_state);
    let reason = match role {
        Role::Bus | Role::Member => processes::bus(run_state, incarnation, shutdown.bus).await,
        Role::Instance { service, .. } => {
            processes::instance(run_state, incarnation, &service, rebuild, shutdown.instance).await
        }
        Role::Customer { number } => {
            customer::run(run_state, incarnation, number).await;
            None
        }
        Role::Administrator => {
            administrator::run(run_state, incarnation).await;
            None
        }
        Role::Operator => {
            operator::run(run_state, incarnation).await;
            None
        }
        Role::Reader => {
            cluster::reader::run(run_state, incarnation).await;
            None
        }
        Role::LossAcceptor => {
            cluster::accept_losses(run_state, incarnation).await;
            None
        }
        Role::Stranger => {
            hostile_client::run(run_state, incarnation).await;
            None
        }
    };
    // It is set once, here.
    let _ = exit.set(reason.map_or(ProcessExit::Clean, ProcessExit::Failed));
    shared_state.notify_host_changed();
}
