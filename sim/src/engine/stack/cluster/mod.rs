//! Several buses on the [replicated database](crate::database).
//!
//! | module | content |
//! |---|---|
//! | `calls` | the way of a call to the database and back |
//! | `servers` | what the faults do to the primary and its replicas |
//! | `hindrances` | which buses could lead |
//! | `reader` | a client that reads the log from every bus |
//!
//! The database is no task. The engine moves it on, so a call goes its way also when its process has died.

mod calls;
mod hindrances;
pub(super) mod reader;
mod servers;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dacapo_backends::cluster::{Config, Member, accept_loss};
use dacapo_core::{NodeName, Timestamp, hooks::World};
use tokio::time::{sleep, timeout};

use self::{
    calls::{OpenCall, Step},
    servers::Servers,
};
use super::{
    run_state::{Incarnation, RunState},
    sockets::BUS_PORT,
};
use crate::{cluster::buses, engine::setup, liveness::LogProgress, marks, plan::Plan};

/// How often the operator looks for a loss.
const OPERATOR_LOOKS: Duration = Duration::from_millis(700);

/// The database of a run, and the calls under way.
pub(crate) struct Cluster {
    servers: Servers,
    /// By time, then in the order of planning.
    agenda: BTreeMap<(u64, u64), Step>,
    planned: u64,
    open: BTreeMap<u64, OpenCall>,
    /// The bus that took over last.
    pub(super) leader: NodeName,
    /// Each bus with what was last recorded of it.
    hindrances: Vec<(NodeName, Option<&'static str>)>,
    /// A process sleeps through its pause, also if the healing ends the fault before.
    paused_until: BTreeMap<NodeName, Timestamp>,
}

impl Cluster {
    pub(super) fn new(plan: &Plan, empty: &LogProgress) -> Self {
        let [leader, ..] = buses();
        Self {
            servers: Servers::new(setup::planted(plan), empty.clone()),
            agenda: BTreeMap::new(),
            planned: 0,
            open: BTreeMap::new(),
            leader,
            paused_until: BTreeMap::new(),
            hindrances: buses().map(|bus| (bus, Some("it has not started"))).into(),
        }
    }

    /// Does what is due; `has_changed`: faults or hosts have. When the next thing is due.
    pub(super) fn reconcile(&mut self, run_state: &RunState, has_changed: bool) -> u64 {
        let now_us = run_state.now().0;
        // A call that will be late hinders its bus from now on, though nothing is due before it arrives.
        let has_faulted = self.open.values().any(|open| open.is_faulted);
        if has_changed || has_faulted || self.due_us() <= now_us {
            if has_changed || self.servers.condition.until_us <= now_us {
                self.follow_faults(run_state);
            }
            while let Some(due) = self.agenda.first_entry().filter(|due| due.key().0 <= now_us) {
                let step = due.remove();
                self.take(run_state, step);
            }
            self.open.retain(|_, open| open.is_awaited());
            self.note_hindrances(run_state);
        }
        self.due_us()
    }

    fn due_us(&self) -> u64 {
        self.agenda.keys().next().map_or(u64::MAX, |(at_us, _)| *at_us).min(self.servers.condition.until_us)
    }

    fn plan(&mut self, run_state: &RunState, after_us: u64, step: Step) {
        self.planned += 1;
        self.agenda.insert((run_state.now().0 + after_us, self.planned), step);
    }
}

/// The store port of one incarnation of a bus, with the times of production.
pub(super) fn member(run_state: &Arc<RunState>, incarnation: &Arc<Incarnation>, world: &World) -> Member {
    let mut config = Config::new(format!("http://{}:{BUS_PORT}", incarnation.host));
    config.planted = setup::planted(&run_state.plan);
    Member::new(Arc::new(calls::client(run_state, incarnation)), world.clone(), config)
}

/// The operator: accepts every loss that has halted the buses.
pub(super) async fn accept_losses(run_state: Arc<RunState>, incarnation: Arc<Incarnation>) {
    let database = calls::client(&run_state, &incarnation);
    loop {
        sleep(OPERATOR_LOOKS).await;
        let holder = run_state.chance.number("accepts a loss", &run_state.now());
        if let Ok(Ok(Some(_))) = timeout(OPERATOR_LOOKS, accept_loss(&database, holder)).await {
            run_state.mark(&incarnation.host, marks::cluster::LOSS_ACCEPTED);
        }
    }
}
