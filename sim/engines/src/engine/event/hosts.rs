//! The hosts: which are running, and what happens when one starts or stops.
//!
//! The wanted state of a host is computed from all active faults whenever these change. This module then kills, shuts
//! down or starts the host, and restarts processes that have ended by themselves, as a supervisor would.

use dacapo_core::trace::What;
use dacapo_harness::runs::engine::{
    faults::Down,
    times,
    wanted_state::{self, Kind},
};
use dacapo_properties::ServiceSpec;

use super::{
    administrator::AdministratorProcess,
    bus::BusProcess,
    customer::CustomerProcess,
    hostile_client::StrangerProcess,
    instance::InstanceProcess,
    network::SocketEvent,
    operator::OperatorProcess,
    queue::{ConnectionId, Event, HostId},
    run_state::{Reachability, RunState},
};
use crate::engine::store::Ending;

/// Machines check their own invariants once in this many turns. With debug assertions, they do so after every turn.
pub(super) const INVARIANTS_EVERY: u64 = if cfg!(debug_assertions) { 1 } else { 16 };

/// The bus's id among the hosts: it is the first that is added.
pub(super) const BUS: HostId = 0;

/// What a host is for.
pub(super) enum Role {
    Bus,
    /// An `extra` instance is one that the plan adds. `first` marks the first regular instance of a service.
    Instance {
        service: ServiceSpec,
        extra: bool,
        first: bool,
    },
    Customer {
        number: u32,
    },
    Administrator,
    Stranger,
    Operator,
}

impl Role {
    fn kind(&self) -> Kind {
        match self {
            Self::Bus => Kind::Bus,
            Self::Instance { extra, first, .. } => Kind::Instance { extra: *extra, first: *first },
            Self::Customer { .. } => Kind::Customer,
            Self::Administrator => Kind::Administrator,
            Self::Stranger => Kind::Stranger,
            Self::Operator => Kind::Operator,
        }
    }
}

/// How a process ended by itself.
#[derive(Debug)]
pub(super) enum ProcessExit {
    /// It was asked to end, or had done its work.
    Clean,
    /// It could not continue, and has recorded the reason.
    Failed,
    /// It died at a point of the plan.
    Died,
}

enum Process {
    Bus(Box<BusProcess>),
    Instance(Box<InstanceProcess>),
    Customer(Box<CustomerProcess>),
    Administrator(Box<AdministratorProcess>),
    Stranger(Box<StrangerProcess>),
    Operator(Box<OperatorProcess>),
}

impl Process {
    fn run(&mut self, run_state: &mut RunState) -> Option<ProcessExit> {
        match self {
            Self::Bus(process) => process.run(run_state),
            Self::Instance(process) => process.run(run_state),
            Self::Customer(process) => process.run(run_state),
            Self::Administrator(process) => {
                process.run(run_state);
                None
            }
            Self::Stranger(process) => {
                process.run(run_state);
                None
            }
            Self::Operator(process) => {
                process.run(run_state);
                None
            }
        }
    }

    fn ask_to_end(&mut self) {
        match self {
            Self::Bus(process) => process.ask_to_end(),
            Self::Instance(process) => process.ask_to_end(),
            Self::Customer(_) | Self::Administrator(_) | Self::Stranger(_) | Self::Operator(_) => {}
        }
    }
}

/// Whether a host is running.
enum HostState {
    Up {
        process: Process,
        /// Whether it has been asked to shut down.
        leaving: bool,
    },
    /// Down; it may start at this time if nothing keeps it down.
    Down { restart_us: u64 },
    /// It has done its work.
    Finished,
}

struct Host {
    role: Role,
    state: HostState,
    /// Whether its next incarnation rebuilds its states from the log.
    rebuild: bool,
}

/// All hosts of a run.
#[derive(Default)]
pub(super) struct Hosts {
    hosts: Vec<Host>,
}

impl Hosts {
    /// Adds a host, which is down until `reconcile` starts it.
    pub(super) fn add(&mut self, role: Role) {
        self.hosts.push(Host { role, state: HostState::Down { restart_us: 0 }, rebuild: false });
    }

    /// Restarts the customers that had finished, since there is more work.
    pub(super) fn wake_customers(&mut self, run_state: &mut RunState) {
        for id in 0..self.hosts.len() {
            if matches!(self.hosts[id].state, HostState::Finished) {
                self.hosts[id].state = HostState::Down { restart_us: 0 };
                self.reconcile(run_state, id);
            }
        }
    }

    /// Runs the customers again, since what they wait for may have happened.
    pub(super) fn poll_customers(&mut self, run_state: &mut RunState) {
        for id in 0..self.hosts.len() {
            if matches!(self.hosts[id].role, Role::Customer { .. }) {
                self.run(run_state, id);
            }
        }
    }

    /// Brings every host into its wanted state, and lets each process run.
    pub(super) fn reconcile_all(&mut self, run_state: &mut RunState) {
        for id in 0..self.hosts.len() {
            self.reconcile(run_state, id);
            self.run(run_state, id);
        }
    }

    /// Passes a socket event to a host, if it is up.
    pub(super) fn receive(
        &mut self,
        run_state: &mut RunState,
        id: HostId,
        connection: ConnectionId,
        event: SocketEvent,
    ) {
        if let HostState::Up { process, .. } = &mut self.hosts[id].state {
            match process {
                Process::Bus(process) => process.receive(run_state, connection, event),
                Process::Instance(process) => process.receive(run_state, connection, event),
                Process::Customer(process) => process.receive(connection, event),
                Process::Administrator(process) => process.receive(run_state, connection, &event),
                Process::Stranger(process) => process.receive(run_state, connection, &event),
                Process::Operator(process) => process.receive(run_state, connection, &event),
            }
            self.run(run_state, id);
        }
    }

    /// Passes the store's reply in this slot to the bus, unless that has restarted since it asked.
    pub(super) fn deliver_reply(&mut self, run_state: &mut RunState, slot: usize) {
        let Some(answer) = run_state.answers.take(slot) else { return };
        let id = answer.host;
        if run_state.incarnations[id].number == answer.incarnation
            && let HostState::Up { process: Process::Bus(process), .. } = &mut self.hosts[id].state
        {
            process.receive_reply(answer.bus, answer.reply);
            self.run(run_state, id);
        }
    }

    /// Lets a host's process run, and handles its exit.
    pub(super) fn run(&mut self, run_state: &mut RunState, id: HostId) {
        let HostState::Up { process, leaving } = &mut self.hosts[id].state else { return };
        let Some(exit) = process.run(run_state) else { return };
        let leaving = *leaving;
        match exit {
            ProcessExit::Died => self.take_down_after_death(run_state, id),
            ProcessExit::Clean | ProcessExit::Failed => {
                let is_customer = matches!(self.hosts[id].role, Role::Customer { .. });
                let incarnation = run_state.incarnations[id].number;
                let mut restart_us = run_state.now_us;
                if !leaving && !is_customer {
                    let name = &run_state.names[id];
                    restart_us += times::restart_us(&run_state.plan.settings, &run_state.chance, name, incarnation);
                }
                run_state.abandon(id, false);
                if id == BUS {
                    let is_clean = matches!(exit, ProcessExit::Clean);
                    run_state.end_store(if is_clean { Ending::Orderly } else { Ending::Process });
                }
                run_state.incarnations[id].reachable = Reachability::Refuses;
                self.hosts[id].state = if is_customer { HostState::Finished } else { HostState::Down { restart_us } };
                run_state.queue.push(restart_us, Event::Start(id));
            }
        }
    }

    /// Makes a backup, if the bus is running.
    pub(super) fn back_up(&mut self, run_state: &mut RunState) {
        let HostState::Up { process: Process::Bus(process), .. } = &self.hosts[BUS].state else { return };
        if process.is_running() {
            let has_survived = run_state.back_up_store(BUS);
            if !has_survived {
                self.take_down_after_death(run_state, BUS);
            }
        }
    }

    /// Makes the backups that faults will restore later, if the bus is running.
    pub(super) fn make_snapshots(&mut self, run_state: &mut RunState) {
        for fault in run_state.faults.will_restore() {
            let HostState::Up { process: Process::Bus(process), .. } = &self.hosts[BUS].state else { return };
            if process.is_running() && !run_state.backups.has(fault) {
                let has_survived = run_state.snapshot_store(BUS, fault);
                if !has_survived {
                    self.take_down_after_death(run_state, BUS);
                }
            }
        }
    }

    /// Restores the backup that was made for this fault, if there is one.
    pub(super) fn restore_backup(&mut self, run_state: &mut RunState, fault: u32) {
        let Some(backup) = run_state.backups.take(fault) else { return };
        if matches!(self.hosts[BUS].state, HostState::Up { .. }) {
            self.take_down(run_state, BUS, false, "killed, since a backup takes the store's place");
        }
        run_state.replace_log(backup);
        self.wake_customers(run_state);
    }

    /// Starts, stops or kills a host, so that it is in the state that the active faults want.
    pub(super) fn reconcile(&mut self, run_state: &mut RunState, id: HostId) {
        let host = &mut self.hosts[id];
        let survivors = run_state.plan.settings.survivors;
        let wanted = wanted_state::wanted(
            &run_state.faults,
            survivors,
            host.role.kind(),
            &run_state.names[id],
            run_state.now_us,
        );
        // `wanted` says how the host is to be down. `None` means that it is to be up.
        match (&mut host.state, wanted) {
            (HostState::Up { .. }, Some(Down::Silent)) => self.take_down(run_state, id, true, "power cut"),
            (HostState::Up { .. }, Some(Down::Killed)) => self.take_down(run_state, id, false, "killed"),
            (HostState::Up { process, leaving }, Some(Down::Leaving)) if !*leaving => {
                *leaving = true;
                process.ask_to_end();
                self.run(run_state, id);
            }
            // Its time for a graceful shutdown is over.
            (HostState::Up { leaving: true, .. }, None) => {
                self.take_down(run_state, id, false, "killed, since it did not end");
            }
            (HostState::Down { restart_us }, None) if *restart_us <= run_state.now_us => self.start(run_state, id),
            _ => {}
        }
    }

    /// Takes down a host whose process has died at a point of the plan, by a kill or by a power cut.
    fn take_down_after_death(&mut self, run_state: &mut RunState, id: HostId) {
        let silent = run_state.incarnations[id].died == Some(Down::Silent);
        self.take_down(run_state, id, silent, "died at a point of the plan");
    }

    /// Kills a host's process. If `silent`, it is a power cut, so peers are not told that their connections have ended.
    fn take_down(&mut self, run_state: &mut RunState, id: HostId, silent: bool, reason: &str) {
        self.hosts[id].state = HostState::Down { restart_us: run_state.now_us };
        run_state.abandon(id, silent);
        if id == BUS {
            run_state.end_store(if silent { Ending::Power } else { Ending::Process });
        }
        run_state.incarnations[id].reachable = if silent { Reachability::Gone } else { Reachability::Refuses };
        run_state.record(id, What::Stopped { reason: reason.to_owned() });
        if run_state.faults.destroys_state(&run_state.names[id]) {
            self.hosts[id].rebuild = true;
        }
        run_state.queue.push(run_state.now_us, Event::Start(id));
    }

    fn start(&mut self, run_state: &mut RunState, id: HostId) {
        run_state.begin_incarnation(id);
        let host = &mut self.hosts[id];
        let rebuild = std::mem::take(&mut host.rebuild);
        let process = match &host.role {
            Role::Bus => Process::Bus(Box::new(BusProcess::start(run_state, id))),
            Role::Instance { service, .. } => {
                Process::Instance(Box::new(InstanceProcess::start(run_state, id, service, rebuild)))
            }
            Role::Customer { number } => Process::Customer(Box::new(CustomerProcess::start(run_state, id, *number))),
            Role::Administrator => Process::Administrator(Box::new(AdministratorProcess::start(id))),
            Role::Stranger => Process::Stranger(Box::new(StrangerProcess::start(id))),
            Role::Operator => Process::Operator(Box::new(OperatorProcess::start(id))),
        };
        host.state = HostState::Up { process, leaving: false };
        self.run(run_state, id);
    }
}
