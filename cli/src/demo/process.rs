//! An instance of a service that can be killed and started again. It is a task in the demo's process, but connects to the
//! bus over TCP, so to the bus it looks like a process of its own.
//!
//! Its port stays open while it is down, so that callers wait for the restart instead of being refused.

use std::{
    net::{SocketAddr, TcpListener},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use anyhow::Context as _;
use dacapo_backends::server;
use dacapo_core::{InstanceName, access::Secret};
use dacapo_service::{
    InstanceConfig, Machine,
    driver::{self, DriverError},
};
use tokio::{sync::watch, task::JoinHandle, time::timeout};

use super::{
    bus::DemoBus,
    relay::{Relay, RelayHandle},
};
use crate::production;

/// Creates an instance that has not started.
pub(super) type Factory = Arc<dyn Fn(InstanceConfig) -> anyhow::Result<Box<dyn Machine>>>;

/// An instance that can be killed and started again.
pub(super) struct Process {
    pub(super) service: String,
    pub(super) name: String,
    factory: Factory,
    /// The file of its state, if it has one.
    state_file: Option<PathBuf>,
    /// The most states to keep in memory. `None` uses the default.
    states_max: Option<usize>,
    port: Option<TcpListener>,
    relays: Vec<Relay>,
    bearer: Option<Secret>,
    running: Option<RunningInstance>,
}

struct RunningInstance {
    shutdown: watch::Sender<bool>,
    task: JoinHandle<Result<(), DriverError>>,
}

impl Process {
    /// Creates a process that has not started.
    pub(super) fn new(service: &str, name: String, factory: Factory, bus: &DemoBus) -> Self {
        Self {
            service: service.to_owned(),
            name,
            factory,
            state_file: None,
            states_max: None,
            port: None,
            relays: Relay::to_each(&bus.connectors),
            bearer: bus.secret.clone(),
            running: None,
        }
    }

    /// Lets the process serve HTTP at this port.
    pub(super) fn listening(mut self, address: SocketAddr) -> anyhow::Result<Self> {
        let port = TcpListener::bind(address).with_context(|| {
            format!("cannot listen at {address}; stop what uses the port, or choose another with --service-port")
        })?;
        port.set_nonblocking(true)?;
        self.port = Some(port);
        Ok(self)
    }

    /// Lets the process keep at most this many states in memory.
    pub(super) fn with_states_max(mut self, states_max: Option<usize>) -> Self {
        self.states_max = states_max;
        self
    }

    /// Lets the process keep its state in this file.
    pub(super) fn with_state_file(mut self, state: PathBuf) -> Self {
        self.state_file = Some(state);
        self
    }

    /// Its HTTP address, as `host:port`.
    pub(super) fn address(&self) -> Option<String> {
        Some(self.port.as_ref()?.local_addr().ok()?.to_string())
    }

    /// The handle that injects faults into its connection.
    pub(super) fn relay(&self) -> RelayHandle {
        self.relays[0].handle()
    }

    pub(super) fn is_alive(&self) -> bool {
        self.running.is_some()
    }

    /// Starts it on this thread's local set.
    pub(super) fn start(&mut self) -> anyhow::Result<()> {
        assert!(self.running.is_none(), "{} is running already", self.name);
        let world = production::world(&self.name);
        let config = InstanceConfig::new(InstanceName::of(self.name.clone()), world.entropy.next_u64());
        let states_max = self.states_max.unwrap_or(config.states_max);
        let config = InstanceConfig { states_max, bearer: self.bearer.clone(), ..config };
        let machine = (self.factory)(config)?;
        let port = self.port.as_ref().map(TcpListener::try_clone).transpose()?;
        let listener = port.map(tokio::net::TcpListener::from_std).transpose()?.map(server::tcp);
        let (shutdown, stop) = watch::channel(false);
        let task = tokio::task::spawn_local(driver::run_among(machine, self.relays.clone(), listener, world, stop));
        self.running = Some(RunningInstance { shutdown, task });
        Ok(())
    }

    /// Kills it between two of its steps, without a shutdown.
    pub(super) async fn kill(&mut self) {
        let Some(running) = self.running.take() else { return };
        running.task.abort();
        // An aborted task ends with an error, which is expected.
        let _ = running.task.await;
    }

    /// Deletes its state; it must not be running.
    pub(super) fn delete_state(&self) {
        assert!(self.running.is_none(), "{} is running", self.name);
        let Some(state) = &self.state_file else { return };
        for suffix in ["", "-wal", "-shm"] {
            let mut path = state.clone().into_os_string();
            path.push(suffix);
            // Not every one of these files exists.
            let _ = std::fs::remove_file(path);
        }
    }

    /// Shuts the instance down, and waits at most `limit`.
    pub(super) async fn stop(&mut self, limit: Duration) {
        let Some(running) = self.running.take() else { return };
        running.shutdown.send_replace(true);
        let mut task = running.task;
        if timeout(limit, &mut task).await.is_err() {
            tracing::warn!(name = self.name, "did not shut down in time");
            task.abort();
        }
    }
}
