//! The full stack in the crate `turmoil`: bus, instances and customers are its hosts, and talk over its network.
//!
//! Each host has a runtime of its own. `turmoil` advances them one after the other, by one tick at a time
//! ([`tick_us`](dacapo_harness::Settings::tick_us)), so every tick costs time, even if nothing happens. Within a tick, the clocks that
//! processes read stand still, while timers keep running. Processes, faults, store and phases are those of the engine
//! [`stack`](super::stack). This engine only starts and crashes the hosts of `turmoil`, and sets its links as the active faults
//! say. Clocks and entropy of processes come from the simulator, as on the other engines.
//!
//! The network of `turmoil` differs from the simulator's own in these ways:
//!
//! * A client learns at once that its connection was accepted, even if the return direction is slow or cut.
//! * A writer waits for a reader after `SEGMENTS` writes, however large they are.
//! * A link that is cut in one direction and held in the other is cut in both.

mod net;

use std::{
    cell::RefCell,
    future::pending,
    net::IpAddr,
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
    time::{Duration, UNIX_EPOCH},
};

use dacapo_harness::{
    plans::plan::{Plan, date::EPOCH_US},
    runs::{
        engine::{Carried, faults::LinkState, panics::Watch},
        run::RunOptions,
    },
};
use dacapo_properties::Scenario;
use futures_util::future::BoxFuture;
use turmoil::{Builder, Sim};

use self::net::Net;
use crate::engine::stack::{
    hosts::Machines,
    links::Link,
    network::HostId,
    run_loop::{self, RunLoop, RunRemains},
    run_state::RunState,
};

/// The limit for a connection's writes that are in flight or unread, and for connections that wait to be accepted.
const SEGMENTS: usize = 1_024;

/// Runs a plan.
pub(crate) fn carry_out(scenario: &dyn Scenario, plan: &Plan, options: &RunOptions) -> Carried {
    let watch = Watch::begin();
    let mut net = None;
    let run_state =
        run_loop::initial_state(scenario, plan, options, |links| Box::new(net.insert(Net::new(links)).clone()));
    let net = net.unwrap_or_else(|| panic!("a run has a network"));
    run_state.set_time(0);
    let mut ended = RunRemains::new(&run_state);
    // The hosts are dropped inside the closure, so a panic in a destructor is caught too. It returns false if a host has failed.
    let finished = catch_unwind(AssertUnwindSafe(|| {
        let mut run_loop = RunLoop::begin(scenario, &watch, TurmoilHosts::new(&run_state, net), &mut ended);
        while let Some(next_us) = run_loop.poll() {
            while run_loop.remains.now_us < next_us {
                if run_loop.hosts.machines.sim.step().is_err() {
                    return false;
                }
                let now_us = run_loop.hosts.machines.sim.elapsed().as_micros() as u64;
                run_state.set_time(now_us);
                run_loop.remains.now_us = now_us;
                if run_state.take_engine_wake_up()
                    || run_state.with_recorder(|recorder| recorder.is_closed()).unwrap_or(true)
                {
                    break;
                }
            }
        }
        true
    }));
    if !matches!(finished, Ok(true)) {
        ended.accuse_panic(&watch);
    }
    ended.into_results()
}

/// The process that a host is to run next.
type NextProcess = Rc<RefCell<Option<BoxFuture<'static, ()>>>>;

/// Both directions of a link. `there` leads from the host with the lower number to the other, and `back` returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct LinkPair {
    there: LinkState,
    back: LinkState,
    latency_us: u64,
}

/// The hosts and links of `turmoil`.
struct TurmoilHosts {
    sim: Sim<'static>,
    net: Net,
    /// The process that each host is to run next, by the host's number.
    next_processes: Vec<NextProcess>,
    addresses: Vec<IpAddr>,
    /// The links as they are set, in the order of [`pairs`]. `changes` is the faults' count of changes at that time.
    links: Vec<LinkPair>,
    changes: Option<u64>,
}

/// All pairs of hosts.
fn pairs(hosts: usize) -> impl Iterator<Item = (HostId, HostId)> {
    (0..hosts).flat_map(move |a| (a + 1..hosts).map(move |b| (HostId(a), HostId(b))))
}

impl TurmoilHosts {
    fn new(run_state: &RunState, net: Net) -> Self {
        let mut sim = Builder::new()
            .rng_seed(run_state.plan.seed)
            .epoch(UNIX_EPOCH + Duration::from_micros(EPOCH_US))
            .tick_duration(Duration::from_micros(run_state.plan.settings.tick_us))
            .tcp_capacity(SEGMENTS)
            .ephemeral_ports(10_000..=u16::MAX)
            .build();
        let (mut next_processes, mut addresses) = (Vec::new(), Vec::new());
        for name in run_state.names() {
            let process = NextProcess::default();
            next_processes.push(Rc::clone(&process));
            sim.host(name.as_str(), move || {
                let process = process.take();
                async move {
                    // Without a process, the host is down. One whose process has ended waits to be crashed, with all that it has spawned.
                    if let Some(process) = process {
                        process.await;
                        pending::<()>().await;
                    }
                    Ok(())
                }
            });
            addresses.push(sim.lookup(name.as_str()));
        }
        net.set_addresses(&addresses);
        let open = LinkPair { there: LinkState::Open, back: LinkState::Open, latency_us: 0 };
        let links = pairs(addresses.len()).map(|_| open).collect();
        Self { sim, net, next_processes, addresses, links, changes: None }
    }

    fn set_link(&self, (a, b): (HostId, HostId), before: LinkPair, after: LinkPair) {
        let (a, b) = (self.addresses[a.0], self.addresses[b.0]);
        if before.latency_us != after.latency_us {
            self.sim.set_link_latency(a, b, Duration::from_micros(after.latency_us));
        }
        if (before.there, before.back) == (after.there, after.back) {
            return;
        }
        // What was set before is undone first, and then the new state is set.
        match (before.there, before.back) {
            (LinkState::Open, LinkState::Open) => {}
            (LinkState::Cut, LinkState::Cut) => self.sim.repair(a, b),
            (LinkState::Cut, _) => self.sim.repair_oneway(a, b),
            (_, LinkState::Cut) => self.sim.repair_oneway(b, a),
            (LinkState::Held, _) | (_, LinkState::Held) => self.sim.release(a, b),
        }
        match (after.there, after.back) {
            (LinkState::Open, LinkState::Open) => {}
            (LinkState::Cut, LinkState::Open) => self.sim.partition_oneway(a, b),
            (LinkState::Open, LinkState::Cut) => self.sim.partition_oneway(b, a),
            (LinkState::Cut, _) | (_, LinkState::Cut) => self.sim.partition(a, b),
            (LinkState::Held, _) | (_, LinkState::Held) => self.sim.hold(a, b),
        }
    }
}

/// Combines the two directions of a link. `turmoil` cannot cut one direction and hold the other.
fn link_pair(there: Link, back: Link) -> LinkPair {
    let latency_us = there.latency_us;
    match (there.state, back.state) {
        (LinkState::Cut, LinkState::Held) | (LinkState::Held, LinkState::Cut) => {
            LinkPair { there: LinkState::Cut, back: LinkState::Cut, latency_us }
        }
        (there, back) => LinkPair { there, back, latency_us },
    }
}

impl Machines for TurmoilHosts {
    fn start(&mut self, host: HostId, process: BoxFuture<'static, ()>) {
        self.next_processes[host.0].replace(Some(process));
        self.sim.bounce(self.addresses[host.0]);
    }

    fn kill(&mut self, host: HostId, silent: bool) {
        let address = self.addresses[host.0];
        // Dropped sockets tell their peers that they are closed. After a power cut, which is `silent`, nobody may hear that.
        // So the open links to the other hosts are cut meanwhile.
        let mut others: Vec<IpAddr> = Vec::new();
        for ((a, b), link) in pairs(self.addresses.len()).zip(&self.links) {
            let is_open = link.there == LinkState::Open && link.back == LinkState::Open;
            if silent && is_open && (a == host || b == host) {
                others.push(self.addresses[if a == host { b.0 } else { a.0 }]);
            }
        }
        for other in &others {
            self.sim.partition_oneway(address, *other);
        }
        self.sim.crash(address);
        for other in &others {
            self.sim.repair_oneway(address, *other);
        }
    }

    fn advance_network(&mut self, run_state: &RunState) {
        let faults = run_state.faults();
        if self.changes == Some(faults.changes()) {
            return;
        }
        self.changes = Some(faults.changes());
        for (index, (a, b)) in pairs(self.addresses.len()).enumerate() {
            let after = link_pair(self.net.link(&faults, a, b), self.net.link(&faults, b, a));
            self.set_link((a, b), self.links[index], after);
            self.links[index] = after;
        }
    }
}
