//! The state that all hosts of a run share, and that outlives them: time, pending events, recorder, faults, links,
//! store, operations, processes.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use dacapo_core::{
    NodeName, Now, ServiceName, Timestamp,
    hooks::{Point, Verdict},
    trace::What,
};
use dacapo_harness::{
    basics::cast::simulator::simulator,
    plans::{fault::points, plan::Plan},
    runs::{
        engine::{
            chance::Chance,
            clock,
            faults::{ClocksOff, Completing, Down, FaultTable, LinkState},
            pending_operations::PendingOperations,
            releases::Releases,
            times,
        },
        liveness::LogProgress,
        marks,
        recorder::Recorder,
    },
};
use dacapo_properties::{Scenario, Violation};

use super::{
    network::Network,
    port::StoreAnswers,
    queue::{Event, HostId, Queue},
};
use crate::engine::{restore::Backups, store::RunStore};

/// After this many turns at the same simulated time, the machines are assumed to be in an endless loop.
const TURNS_MAX: u64 = 1_000_000;

/// How a host reacts to a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reachability {
    /// Its process runs.
    Runs,
    /// Its process is gone, so the machine refuses connections.
    Refuses,
    /// The machine is down, and does not respond.
    Gone,
}

/// The current incarnation of a host.
#[derive(Debug, Clone, Copy)]
pub(super) struct Incarnation {
    /// Counts from 1. It is 0 before the first incarnation.
    pub(super) number: u64,
    /// How it died at a point of the plan, until the host is taken down.
    pub(super) died: Option<Down>,
    pub(super) reachable: Reachability,
    /// When its process is woken next.
    wake_us: Option<u64>,
    /// How many random numbers this incarnation has drawn.
    drawn: u64,
    /// The last reading of its monotonic clock.
    last_reading: Timestamp,
}

/// One direction of a link, with the effects of all active faults.
#[derive(Debug, Clone, Copy)]
pub(super) struct Link {
    /// The faults' count of changes when this was computed. If the count differs, it is computed again.
    changes: Option<u64>,
    /// One way, before any fault.
    pub(super) base_latency_us: u64,
    /// One way, with all faults.
    pub(super) latency_us: u64,
    pub(super) state: LinkState,
    pub(super) loss_permille: u32,
}

/// The cached effects of the active faults on a host.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct HostFaults {
    changes: Option<u64>,
    paused_until: Option<Timestamp>,
    /// The offsets of its clocks at `at_us`, when this was computed.
    clocks: ClocksOff,
    at_us: u64,
    /// Whether it reads what is sent to it.
    pub(super) reads: bool,
    /// `Some` if it accepts no connections: `true` if it ignores them silently, and `false` if it refuses them.
    pub(super) refuses: Option<bool>,
    /// Whether some fault may affect its completions.
    has_completion_faults: bool,
}

/// Shared by everything in a run.
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(super) struct RunState {
    pub(super) plan: Arc<Plan>,
    pub(super) releases: Releases,
    pub(super) chance: Chance,
    pub(super) now_us: u64,
    /// Turns of machines since the time last moved.
    turns: u64,
    pub(super) queue: Queue,
    pub(super) recorder: Recorder,
    pub(super) faults: FaultTable,
    pub(super) store: RunStore,
    pub(super) backups: Backups,
    pub(super) answers: StoreAnswers,
    pub(super) progress: LogProgress,
    pub(super) pending: PendingOperations,
    pub(super) network: Network,
    pub(super) names: Vec<NodeName>,
    pub(super) incarnations: Vec<Incarnation>,
    ids: BTreeMap<NodeName, HostId>,
    /// Both directions between all hosts, at the index `from * names.len() + to`.
    links: Vec<Link>,
    views: Vec<HostFaults>,
    /// The regular instances of each service, without the extra ones of the plan.
    instances: BTreeMap<ServiceName, Vec<HostId>>,
    /// A fault has begun at a point, so hosts and links must be updated.
    pub(super) faults_changed: bool,
    /// A commit or a response has come, so the run may be done.
    pub(super) progressed: bool,
    /// An operation has ended, or an event has come that one may wait for.
    pub(super) customers_have_news: bool,
    /// Every frame goes through its encoding.
    pub(super) encodes: bool,
    pub(super) inspecting: bool,
    pub(super) healed: Arc<AtomicBool>,
    simulator: NodeName,
}

impl RunState {
    pub(super) fn new(
        scenario: &dyn Scenario,
        plan: Arc<Plan>,
        chance: Chance,
        recorder: Recorder,
        names: Vec<NodeName>,
        instances: BTreeMap<ServiceName, Vec<HostId>>,
    ) -> Self {
        let incarnation = Incarnation {
            number: 0,
            died: None,
            reachable: Reachability::Gone,
            wake_us: None,
            drawn: 0,
            last_reading: Timestamp::ZERO,
        };
        let settings = &plan.settings;
        let link = |from: &NodeName, to: &NodeName| {
            let base_latency_us = times::link_us(settings, &chance, from, to);
            Link {
                changes: None,
                base_latency_us,
                latency_us: base_latency_us,
                state: LinkState::Open,
                loss_permille: 0,
            }
        };
        let links = names.iter().flat_map(|from| names.iter().map(move |to| link(from, to))).collect();
        Self {
            queue: Queue::default(),
            recorder,
            faults: FaultTable::of_plan(chance.clone(), &plan, dacapo_harness::plans::plan::date::EPOCH_US),
            store: RunStore::new(scenario, &plan, &chance),
            backups: Backups::default(),
            answers: StoreAnswers::default(),
            progress: LogProgress::default(),
            pending: PendingOperations::new(&plan.operations),
            network: Network::new(names.len()),
            incarnations: vec![incarnation; names.len()],
            ids: names.iter().enumerate().map(|(id, name)| (name.clone(), id)).collect(),
            links,
            views: vec![HostFaults::default(); names.len()],
            instances,
            names,
            faults_changed: false,
            progressed: false,
            customers_have_news: false,
            encodes: super::wire::encodes(&plan),
            inspecting: false,
            healed: Arc::new(AtomicBool::new(false)),
            simulator: simulator(),
            now_us: 0,
            turns: 0,
            chance,
            plan,
            releases: Releases::default(),
        }
    }

    pub(super) fn id(&self, name: &NodeName) -> Option<HostId> {
        self.ids.get(name).copied()
    }

    /// The regular instances of a service that a customer may send to: all of them, or for the final reads only those that run.
    pub(super) fn instances_of(&self, service: &ServiceName) -> Vec<NodeName> {
        let hosts = self.instances.get(service).map_or(&[][..], Vec::as_slice);
        let runs = |host: &&HostId| !self.inspecting || self.incarnations[**host].reachable == Reachability::Runs;
        hosts.iter().filter(runs).map(|host| self.names[*host].clone()).collect()
    }

    // Records.

    pub(super) fn record(&mut self, host: HostId, what: What) {
        self.recorder.record(Timestamp(self.now_us), &self.names[host], what);
        self.chance.set_step(self.recorder.step());
    }

    pub(super) fn record_own(&mut self, what: What) {
        self.recorder.record(Timestamp(self.now_us), &self.simulator, what);
        self.chance.set_step(self.recorder.step());
    }

    pub(super) fn mark(&mut self, host: HostId, name: &str) {
        self.record(host, What::Mark { name: name.to_owned() });
    }

    pub(super) fn accuse(&mut self, property: &'static str, sentence: &'static str, message: String) {
        let step = self.recorder.step();
        self.recorder.accuse(Violation { property, sentence, step, message, steps: Vec::new() });
    }

    // Time.

    pub(super) fn set_now(&mut self, now_us: u64) {
        assert!(now_us >= self.now_us, "time went back");
        if now_us > self.now_us {
            self.now_us = now_us;
            self.turns = 0;
        }
    }

    /// Counts a turn of a machine, and panics if simulated time has stopped advancing.
    pub(super) fn count_turn(&mut self) {
        self.turns += 1;
        assert!(self.turns < TURNS_MAX, "time stands still at {} us: machines go on and on", self.now_us);
    }

    /// Reads the host's clocks.
    pub(super) fn clock(&mut self, host: HostId) -> Now {
        let off = self.clocks(host);
        let mut now = clock::now(self.now_us, off);
        // Rounding at a change of the rate must not let it go back.
        let last = &mut self.incarnations[host].last_reading;
        now.monotonic = now.monotonic.max(*last);
        *last = now.monotonic;
        now
    }

    /// How far the host's clocks are off now. The cached offset is advanced by the drift since, in parts per million.
    fn clocks(&mut self, host: HostId) -> ClocksOff {
        let now_us = self.now_us;
        if self.faults.is_bus_time_stopped() {
            return self.faults.clocks(&self.names[host], now_us);
        }
        let HostFaults { clocks, at_us, .. } = *self.host_faults(host);
        let gained_us = ((now_us - at_us) as i64).saturating_mul(clocks.ppm) / 1_000_000;
        ClocksOff { monotonic_us: clocks.monotonic_us + gained_us, ..clocks }
    }

    /// Wakes the host's process at this time, unless an earlier wake-up is scheduled.
    pub(super) fn wake_at(&mut self, host: HostId, at_us: u64) {
        let incarnation = &mut self.incarnations[host];
        if incarnation.wake_us.is_none_or(|wake_us| at_us < wake_us) {
            incarnation.wake_us = Some(at_us);
            self.queue.push(at_us, Event::Wake(host));
        }
    }

    /// As `wake_at`, for a time on the host's own clock.
    pub(super) fn wake_at_local(&mut self, host: HostId, due: Timestamp) {
        let off = self.clocks(host);
        self.wake_at(host, clock::run_us(due, self.now_us, off));
    }

    /// Whether a wake-up is still valid, which uses it up. It is not if it was superseded, or is of an earlier incarnation.
    pub(super) fn take_wake_up(&mut self, host: HostId) -> bool {
        let incarnation = &mut self.incarnations[host];
        let due = incarnation.wake_us == Some(self.now_us);
        if due {
            incarnation.wake_us = None;
        }
        due
    }

    /// Begins an incarnation, and returns its number.
    pub(super) fn begin_incarnation(&mut self, host: HostId) -> u64 {
        let incarnation = &mut self.incarnations[host];
        *incarnation = Incarnation {
            number: incarnation.number + 1,
            died: None,
            reachable: Reachability::Runs,
            wake_us: None,
            drawn: 0,
            last_reading: Timestamp::ZERO,
        };
        incarnation.number
    }

    /// Draws a random number from the incarnation's own sequence.
    pub(super) fn entropy(&mut self, host: HostId) -> u64 {
        let incarnation = &mut self.incarnations[host];
        let identity = (self.names[host].as_str(), incarnation.number, incarnation.drawn);
        incarnation.drawn += 1;
        // JSON's numbers are exact up to 2^53 in every language, and incarnations travel as JSON.
        self.chance.number("entropy", &identity) >> 11
    }

    // Faults.

    /// The effects of the active faults on the host.
    #[inline]
    pub(super) fn host_faults(&mut self, host: HostId) -> &HostFaults {
        if self.views[host].changes != Some(self.faults.changes()) {
            self.refresh_host_faults(host);
        }
        &self.views[host]
    }

    /// Recomputes those effects, since the faults have changed.
    #[cold]
    fn refresh_host_faults(&mut self, host: HostId) {
        let name = &self.names[host];
        self.views[host] = HostFaults {
            changes: Some(self.faults.changes()),
            paused_until: self.faults.paused_until(name),
            clocks: self.faults.clocks(name, self.now_us),
            at_us: self.now_us,
            reads: self.faults.reads(name),
            refuses: self.faults.refuses(name),
            has_completion_faults: self.faults.may_affect_completions(),
        };
    }

    /// The link from one host to another.
    pub(super) fn link(&mut self, from: HostId, to: HostId) -> Link {
        let changes = Some(self.faults.changes());
        let link = &mut self.links[from * self.names.len() + to];
        if link.changes != changes {
            let (from, to) = (&self.names[from], &self.names[to]);
            link.changes = changes;
            link.latency_us = link.base_latency_us + self.faults.extra_latency_us(from, to);
            link.state = self.faults.link_state(from, to);
            link.loss_permille = self.faults.loss_permille(from, to);
        }
        *link
    }

    /// Until when the host is paused, if it is.
    pub(super) fn paused_until_us(&mut self, host: HostId) -> Option<u64> {
        let now_us = self.now_us;
        self.host_faults(host).paused_until.map(|until| until.0).filter(|until_us| *until_us > now_us)
    }

    /// Records that a host has reached a fault point, and begins the faults that wait for it. Returns whether the host survives.
    pub(super) fn reach(&mut self, host: HostId, point: Point) -> bool {
        self.reach_times(host, point, 1)
    }

    pub(super) fn reach_times(&mut self, host: HostId, point: Point, times: u64) -> bool {
        if times == 0 || !self.faults.waits_for_points() {
            return true;
        }
        let begun = self.faults.reach_times(&self.names[host], point, times, self.now_us);
        if begun.is_empty() {
            return true;
        }
        self.faults_changed = true;
        for fault in begun {
            self.record_own(What::FaultBegun { fault });
        }
        match self.faults.down(&self.names[host], self.now_us) {
            Some(down @ (Down::Killed | Down::Silent)) => {
                let unheard = point.name == points::COMMIT_DURABLE;
                self.mark(host, if unheard { marks::COMMIT_UNHEARD } else { marks::DIED_AT_POINT });
                self.incarnations[host].died = Some(down);
                false
            }
            Some(Down::Leaving) | None => true,
        }
    }

    /// Reaches a fault point, and returns what the faults do to the action that follows. `service` is set for instances.
    pub(super) fn verdict_at(&mut self, host: HostId, service: Option<&ServiceName>, point: Point) -> Verdict {
        if !self.reach(host, point) {
            return Verdict::Die;
        }
        match service {
            Some(service) if point.name == points::SEND_COMPLETE && self.host_faults(host).has_completion_faults => {
                match self.faults.completing(&self.names[host], service, point.identity) {
                    Some(Completing::Lost) => Verdict::Lose,
                    Some(Completing::Twice) => Verdict::Twice,
                    Some(Completing::Late(us)) => Verdict::Delay(Duration::from_micros(us)),
                    None => Verdict::Go,
                }
            }
            _ => Verdict::Go,
        }
    }
}
