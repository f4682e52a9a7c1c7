//! The full-stack engine: all the deployed software, on the simulator's own network. The code that it shares with the engine
//! [`turmoil`](super::turmoil) is here too.
//!
//! Bus, instances and customers are hosts, with the real server, WebSocket clients, routes and store. All of them run
//! on one single-threaded runtime with paused time, which jumps to the next event: an arriving packet, a deadline, a
//! fault. Idle time costs nothing.
//!
//! Time advances in whole milliseconds, since the timers of the runtime do. Packets arrive at a multiple of the plan's
//! `tick_us`.
//!
//! | module | content |
//! |---|---|
//! | `run_loop` | the phases of a run |
//! | `run_state` | the state that all hosts share, and waking tasks when it changes |
//! | `hosts` | starting, killing and shutting down processes |
//! | `processes` | the start-up functions of bus and instance |
//! | `world` | clock, entropy and fault hooks of a process |
//! | `sockets` | the network interface of processes |
//! | `network` | the network of this engine: connections, and the packets in transit |
//! | `links` | the effect of the active faults on each link |
//! | `port` | the store, with simulated latency |
//! | `cluster` | several buses, their database, and a reader |
//! | `customer`, `http` | the customers |
//! | `hostile_client` | a client that does what is not allowed |
//! | `operator` | makes backups, and acts while the disk is full |
//! | `administrator` | retries or skips parked lanes at the end |
//!
//! # Why the network is our own
//!
//! Time jumps to the next packet, deadline or fault. The crate `turmoil` moves all hosts on tick by tick, so every host
//! costs time at every tick, even if nothing happens. `turmoil-net`, a socket stack without a clock of the same family,
//! looks at every socket of every host in every pass, and acknowledges each segment by a separate packet; its hosts can
//! neither be added nor crash after the start.

mod administrator;
mod cluster;
mod customer;
mod hostile_client;
pub(crate) mod hosts;
mod http;
pub(crate) mod links;
pub(crate) mod network;
mod operator;
mod port;
mod processes;
pub(crate) mod run_loop;
pub(crate) mod run_state;
pub(crate) mod sockets;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};

use dacapo_harness::{
    plans::plan::Plan,
    runs::{
        engine::{Carried, panics::Watch},
        run::RunOptions,
    },
};
use dacapo_properties::Scenario;
use futures_util::future::BoxFuture;
use tokio::{
    runtime::{Builder, Runtime},
    task::AbortHandle,
};

use self::{
    hosts::Machines,
    network::{HostId, Network, SharedNetwork},
    run_loop::{RunLoop, RunRemains},
    run_state::RunState,
};

/// Runs a plan.
pub(crate) fn carry_out(scenario: &dyn Scenario, plan: &Plan, options: &RunOptions) -> Carried {
    let watch = Watch::begin();
    let runtime = runtime();
    let mut network = None;
    let run_state = {
        let _guard = runtime.enter();
        run_loop::initial_state(scenario, plan, options, |links| {
            Box::new(network.insert(SharedNetwork::new(Network::new(links, plan.settings.tick_us))).clone())
        })
    };
    let network = network.unwrap_or_else(|| panic!("a run has a network"));
    let mut ended = RunRemains::new(&run_state);
    let finished = catch_unwind(AssertUnwindSafe(|| {
        runtime.block_on(async {
            let tasks = Tasks { tasks: Vec::new(), network: network.clone() };
            let mut run_loop = RunLoop::begin(scenario, &watch, tasks, &mut ended);
            while let Some(next_us) = run_loop.poll() {
                let next_us = next_us.min(network.due_us());
                if next_us > run_loop.remains.now_us {
                    run_state.sleep_or_wake(next_us).await;
                }
            }
            run_state.freeze_time();
        });
    }));
    if finished.is_err() {
        ended.accuse_panic(&watch);
    }
    // Dropping the runtime drops all processes. What they do meanwhile is not recorded.
    let dropped = catch_unwind(AssertUnwindSafe(|| drop(runtime)));
    if dropped.is_err() {
        ended.accuse_panic(&watch);
    }
    ended.into_results()
}

/// One thread, and a clock that stands still while there is anything to do.
fn runtime() -> Runtime {
    let built = Builder::new_current_thread().enable_time().start_paused(true).build();
    built.unwrap_or_else(|error| panic!("a runtime without threads and sockets needs nothing: {error}"))
}

/// All processes as tasks of one runtime.
struct Tasks {
    /// Each host's task, by the host's number.
    tasks: Vec<Option<AbortHandle>>,
    network: SharedNetwork,
}

impl Machines for Tasks {
    fn start(&mut self, host: HostId, process: BoxFuture<'static, ()>) {
        let count = self.tasks.len().max(host.0 + 1);
        self.tasks.resize_with(count, || None);
        self.tasks[host.0] = Some(tokio::spawn(process).abort_handle());
    }

    fn kill(&mut self, host: HostId, _: bool) {
        if let Some(task) = self.tasks.get_mut(host.0).and_then(Option::take) {
            task.abort();
        }
    }

    fn advance_network(&mut self, run_state: &RunState) {
        self.network.act(run_state, Network::deliver_due);
    }
}
