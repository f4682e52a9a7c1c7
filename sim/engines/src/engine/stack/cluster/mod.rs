//! Several buses on the [replicated database](crate::database).
//!
//! | module | content |
//! |---|---|
//! | `calls` | how a call travels to the database and back |
//! | `servers` | what the faults do to the primary and its replicas |
//! | `hindrances` | which buses could lead |
//! | `reader` | a client that reads the log from every bus |
//!
//! The database is not a task. The engine advances it, so a call still takes effect after its process has died.

mod calls;
mod hindrances;
pub(super) mod reader;
mod servers;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dacapo_backends::cluster::{Config, Member, accept_loss};
use dacapo_core::{NodeName, Timestamp, hooks::World};
use dacapo_harness::{
    plans::{cluster::buses, plan::Plan},
    runs::{liveness::LogProgress, marks},
};
use tokio::time::{sleep, timeout};

use self::{
    calls::{OpenCall, Step},
    servers::Servers,
};
use super::{
    run_state::{Incarnation, RunState},
    sockets::BUS_PORT,
};
use crate::engine::setup;

/// How often the operator checks whether the database has lost commits.
const CHECK_EVERY: Duration = Duration::from_millis(700);

/// The database of a run, and the calls in flight.
pub(crate) struct Cluster {
    servers: Servers,
    /// The scheduled steps, by their time, and then in the order in which they were scheduled.
    agenda: BTreeMap<(u64, u64), Step>,
    scheduled: u64,
    /// The calls whose callers wait, by their ids.
    open: BTreeMap<u64, OpenCall>,
    /// The bus that took over last.
    pub(super) leader: NodeName,
    /// Each bus, with the last recorded reason why it cannot lead.
    hindrances: Vec<(NodeName, Option<&'static str>)>,
    /// A process sleeps through its whole pause, even if the healing ends the fault earlier.
    paused_until: BTreeMap<NodeName, Timestamp>,
}

impl Cluster {
    pub(super) fn new(plan: &Plan, empty: &LogProgress) -> Self {
        let [leader, ..] = buses();
        Self {
            servers: Servers::new(setup::planted(plan), empty.clone()),
            agenda: BTreeMap::new(),
            scheduled: 0,
            open: BTreeMap::new(),
            leader,
            paused_until: BTreeMap::new(),
            hindrances: buses().map(|bus| (bus, Some("it has not started"))).into(),
        }
    }

    /// Does what is due, and returns when the next thing is. `has_changed` says whether faults or hosts have changed.
    pub(super) fn reconcile(&mut self, run_state: &RunState, has_changed: bool) -> u64 {
        let now_us = run_state.now().0;
        // A call that will be late hinders its bus from now on, although nothing is due before it arrives.
        let has_faulted = self.open.values().any(|open| open.is_faulted);
        if has_changed || has_faulted || self.due_us() <= now_us {
            // The servers' *condition* is what the faults do to them. It holds until `until_us`.
            if has_changed || self.servers.condition.until_us <= now_us {
                self.reconcile_servers(run_state);
            }
            while let Some(due) = self.agenda.first_entry().filter(|due| due.key().0 <= now_us) {
                let step = due.remove();
                self.run_step(run_state, step);
            }
            self.open.retain(|_, open| open.is_awaited());
            self.record_hindrances(run_state);
        }
        self.due_us()
    }

    fn due_us(&self) -> u64 {
        self.agenda.keys().next().map_or(u64::MAX, |(at_us, _)| *at_us).min(self.servers.condition.until_us)
    }

    fn schedule(&mut self, run_state: &RunState, after_us: u64, step: Step) {
        self.scheduled += 1;
        self.agenda.insert((run_state.now().0 + after_us, self.scheduled), step);
    }
}

/// The store port of one incarnation of a bus, with the timeouts of production.
pub(super) fn member(run_state: &Arc<RunState>, incarnation: &Arc<Incarnation>, world: &World) -> Member {
    let mut config = Config::new(format!("http://{}:{BUS_PORT}", incarnation.host));
    config.planted = setup::planted(&run_state.plan);
    Member::new(Arc::new(calls::client(run_state, incarnation)), world.clone(), config)
}

/// The operator: accepts every loss that has halted the buses.
pub(super) async fn accept_losses(run_state: Arc<RunState>, incarnation: Arc<Incarnation>) {
    let database = calls::client(&run_state, &incarnation);
    loop {
        sleep(CHECK_EVERY).await;
        let holder = run_state.chance.number("accepts a loss", &run_state.now());
        if let Ok(Ok(Some(_))) = timeout(CHECK_EVERY, accept_loss(&database, holder)).await {
            run_state.mark(&incarnation.host, marks::cluster::LOSS_ACCEPTED);
        }
    }
}
