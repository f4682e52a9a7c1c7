//! The bus, its store and its peers in one state of a search, and the effect of each transition.

mod choices;
mod outside;
mod store;

use std::{
    hash::{Hash as _, Hasher as _},
    sync::Arc,
};

use dacapo_core::{
    Now, Timestamp, WallTime,
    bus::{Bus, Config, ConnId, Input, Output},
    digest::StableHasher,
    hashed::Hashed,
    store::Recovered,
    trace::{Frame, What},
    wire::FromBus,
};
use dacapo_properties::{Promise, Verdict, Violation};
use dacapo_service::Input as NodeInput;

use self::{
    outside::Customer,
    store::{Contents, PendingCommit, PendingQuery, StoreState},
};
use super::{
    nodes::Node,
    peers::{PUBLISHER, Peer},
    property_checks::PropertyChecks,
    scope::{Budget, HORIZON, Scope, limits},
    step::{Step, Taken},
    story::Story,
};

/// The store's own refusals are the last line of defence. A bus must never cause one.
const LAST_LINE: Promise = Promise {
    name: "last_line_holds",
    sentence: "the store never has to refuse what the bus of the newest term commits, nor the bus to contradict itself",
    source: "ARCHITECTURE.md, the rules of the bus",
};

/// All outcomes of a step, each with the next state or a violation.
pub(super) type Outcomes = Vec<(Taken, Result<World, Box<Violation>>)>;

/// One state of a branch.
#[derive(Clone)]
pub(super) struct World {
    pub(super) scope: Arc<Scope>,
    config: Arc<Config>,
    pub(super) now: Timestamp,
    bus: Bus,
    store: StoreState,
    /// Scripted instances; none where there are real ones.
    pub(super) peers: Vec<Peer>,
    /// Real instances; none where there are scripted ones.
    pub(super) nodes: Vec<Node>,
    /// The customers of the real instances.
    pub(super) customers: Vec<Customer>,
    /// How many events the publisher has sent.
    published: usize,
    /// How many administrators have connected to this bus.
    admins: u64,
    /// Whether a client follows the log.
    follows: bool,
    /// How often each fault may still happen.
    pub(super) left: Budget,
    pub(super) checks: PropertyChecks,
    /// Why the bus stopped itself, if it did.
    stopped: Option<String>,
    /// The description of the path, if it is recorded.
    pub(super) story: Story,
}

impl World {
    /// A bus over an empty store, with every instance connected and ready.
    pub(super) fn begin(scope: &Arc<Scope>) -> Result<Self, Box<Violation>> {
        let limits = limits();
        let checks = PropertyChecks::new(&limits);
        let config = Arc::new(Config { limits, planted: scope.planted, record: false });
        let now = Timestamp(1_000_000);
        // A scope with requests has only real instances, and one without has only scripted ones.
        let scripted = if scope.requests == 0 { scope.instances } else { 0 };
        let mut world = Self {
            scope: Arc::clone(scope),
            // Replaced at once by one that begins from the store.
            bus: Bus::new((*config).clone(), Recovered::default(), at(now)),
            config,
            now,
            store: StoreState::new(),
            peers: (0..scripted).map(Peer::new).collect(),
            nodes: Vec::new(),
            customers: vec![Customer::default(); scope.requests],
            published: 0,
            admins: 0,
            follows: false,
            left: Budget::default(),
            checks,
            stopped: None,
            story: Story::default(),
        };
        world.start_bus()?;
        for index in scripted..scope.instances {
            let (node, outputs) = Node::start(scope, index, 1, at(now));
            world.nodes.push(node);
            world.take_outputs(index, outputs)?;
        }
        while let Some(step) = world.next_required_step(None) {
            world.act(&step)?;
        }
        world.left = scope.budget;
        Ok(world)
    }

    /// Returns all outcomes of a step: the bus's outputs are all handled, or it crashes before one of them.
    pub(super) fn take(&self, step: &Step) -> Outcomes {
        let mut whole = self.clone();
        let taken = |crash_after| Taken { step: step.clone(), crash_after };
        let outputs = match whole.begin_step(step) {
            Ok(outputs) => outputs,
            Err(violation) => return vec![(taken(None), Err(violation))],
        };
        let mut outcomes = Vec::new();
        let does_more_than_stop = outputs.iter().any(|output| !matches!(output, Output::Stop { .. }));
        if whole.left.crashes > 0 && does_more_than_stop {
            // `partial` handles one output after the other. Before each of them, a copy of it crashes.
            let mut partial = whole.clone();
            for (handled, output) in outputs.iter().enumerate() {
                let mut crashed = partial.clone();
                crashed.left.crashes -= 1;
                let crashed = crashed.crash(false).map(|()| crashed);
                outcomes.push((taken(Some(handled)), crashed));
                if partial.handle_output(output.clone()).is_err() {
                    break; // The outcome without a crash reports this violation.
                }
            }
        }
        let without_crash = whole.finish_step(outputs).map(|()| whole);
        outcomes.insert(0, (taken(None), without_crash));
        outcomes
    }

    /// Repeats one outcome, in order to describe it. Returns the resulting world even if there is a violation.
    pub(super) fn replay(&self, taken: &Taken) -> (Self, Verdict) {
        let mut world = self.clone();
        let verdict = world.replay_in_place(taken);
        (world, verdict)
    }

    fn replay_in_place(&mut self, taken: &Taken) -> Verdict {
        let outputs = self.begin_step(&taken.step)?;
        let Some(count) = taken.crash_after else { return self.finish_step(outputs) };
        let all = outputs.len();
        outputs.into_iter().take(count).try_for_each(|output| self.handle_output(output))?;
        self.left.crashes = self.left.crashes.saturating_sub(1);
        self.story.add_line(|| format!("the bus crashes after {count} of its {all} outputs"));
        self.crash(false)
    }

    /// Takes a step, without a crash.
    pub(super) fn act(&mut self, step: &Step) -> Verdict {
        let outputs = self.begin_step(step)?;
        self.finish_step(outputs)
    }

    /// The next timeout of the bus or an instance, if it is within the horizon.
    pub(super) fn next_timeout(&self) -> Option<Timestamp> {
        let next = self.nodes.iter().filter_map(Node::due).chain(self.bus.poll_timeout()).min()?;
        Some(next).filter(|due| due.since(self.now) < HORIZON)
    }

    /// Performs the step outside of the bus, and gives the bus the resulting input. Returns its outputs, which are not yet handled.
    fn begin_step(&mut self, step: &Step) -> Result<Vec<Output>, Box<Violation>> {
        self.story.begin(step);
        let Some(input) = self.perform_outside_bus(step)? else { return Ok(Vec::new()) };
        Ok(self.feed_bus(input))
    }

    fn feed_bus(&mut self, input: Input) -> Vec<Output> {
        self.bus.handle_input(at(self.now), input);
        // With debug assertions, the bus checks itself after every input.
        if !cfg!(debug_assertions) {
            self.bus.check_invariants();
        }
        std::iter::from_fn(|| self.bus.poll_output()).collect()
    }

    fn finish_step(&mut self, outputs: Vec<Output>) -> Verdict {
        for output in outputs {
            self.handle_output(output)?;
        }
        if let Some(reason) = self.stopped.take() {
            self.story.add_line(|| format!("the bus stops ({reason}), and another begins"));
            self.crash(false)?;
        }
        // No late answer is allowed any more, so the deliveries that were answered or taken back no longer matter.
        if self.left.late == 0 {
            self.peers.iter_mut().for_each(Peer::forget_stale);
        }
        Ok(())
    }

    fn observe(&mut self, what: What) -> Verdict {
        self.checks.observe(self.now, what)
    }

    /// Handles one output of the bus.
    fn handle_output(&mut self, output: Output) -> Verdict {
        self.story.output(&output);
        match output {
            Output::Send { conn, frame } => {
                if let Some(peer) = self.peers.iter_mut().find(|peer| peer.conn == Some(conn)) {
                    peer.receive(&frame);
                }
                if let Some(node) = self.nodes.iter_mut().find(|node| node.conn == Some(conn) && !node.closing) {
                    node.from_bus.push_back(frame.clone());
                }
                self.record_sent(conn, frame)
            }
            Output::Close { conn } => {
                if let Some(peer) = self.peers.iter_mut().find(|peer| peer.conn == Some(conn)) {
                    peer.disconnected();
                }
                if let Some(index) = self.nodes.iter().position(|node| node.conn == Some(conn)) {
                    // An instance that has closed its own end need not be told.
                    let is_aware = self.nodes[index].closing;
                    self.nodes[index].cut();
                    if !is_aware {
                        self.feed(index, NodeInput::Disconnected)?;
                    }
                }
                self.observe(What::Disconnected { connection: conn.0 })
            }
            Output::Commit(commit) => {
                let (events, completions) = (commit.events.len(), commit.completions.len());
                let submitted = What::CommitSubmitted { sequence: commit.sequence, events, completions };
                self.store.in_flight = Some(PendingCommit { commit, applied: false });
                self.observe(submitted)
            }
            Output::LookUp { id, look_up } => {
                let snapshot = self.store.contents.clone();
                self.store.look_up = Some(PendingQuery { id, query: look_up, snapshot });
                Ok(())
            }
            Output::Read { id, read } => {
                let snapshot = self.store.contents.clone();
                self.store.reads.push(PendingQuery { id, query: read, snapshot });
                Ok(())
            }
            Output::Stop { reason } => {
                self.stopped = Some(reason);
                Ok(())
            }
            // The check of the term lies beyond the horizon, and a reply to an administrator affects nothing.
            Output::CheckTerm | Output::Answer { .. } | Output::Record(_) => Ok(()),
        }
    }

    fn record_sent(&mut self, conn: ConnId, frame: FromBus) -> Verdict {
        self.observe(What::FrameSent { connection: conn.0, frame: Frame::FromBus(Hashed::new(frame)) })
    }

    /// Crashes the bus, and starts another from the store. If `applied`, the commit in flight becomes durable first.
    fn crash(&mut self, applied: bool) -> Verdict {
        if applied {
            self.make_durable()?;
        }
        self.store.clear_pending();
        self.stopped = None;
        self.peers.iter_mut().for_each(Peer::bus_restarted);
        self.follows = false;
        self.admins = 0;
        self.start_bus()?;
        for index in 0..self.nodes.len() {
            let is_aware = self.nodes[index].conn.is_none() || self.nodes[index].closing;
            self.nodes[index].bus_restarted();
            if !is_aware {
                self.feed(index, NodeInput::Disconnected)?;
            }
        }
        if self.left.late == 0 {
            self.peers.iter_mut().for_each(Peer::forget_stale);
        }
        Ok(())
    }

    /// Starts a bus from the store, and connects the publisher.
    fn start_bus(&mut self) -> Verdict {
        let recovered = self.recover()?;
        self.observe(What::Started { incarnation: recovered.term.0 })?;
        self.observe(What::Recovered { recovered: Box::new(recovered.clone()) })?;
        self.bus = Bus::new((*self.config).clone(), recovered, at(self.now));
        let outputs: Vec<Output> = std::iter::from_fn(|| self.bus.poll_output()).collect();
        outputs.into_iter().try_for_each(|output| self.handle_output(output))?;
        self.open_connection(PUBLISHER)
    }

    /// The violation for something that the store, or the bus itself, had to refuse.
    pub(super) fn last_line_violation(&self, what: &str) -> Violation {
        Violation {
            property: LAST_LINE.name,
            sentence: LAST_LINE.sentence,
            step: self.checks.step(),
            message: what.to_owned(),
            steps: Vec::new(),
        }
    }

    /// A digest of everything that the future may depend on.
    pub(super) fn digest(&self) -> u64 {
        let mut hasher = StableHasher::new(self.bus.digest());
        let to = &mut hasher;
        let Budget { crashes, nacks, timeouts, drops, repeats, late, failed_commits, retries, rebuilds } = self.left;
        (crashes, nacks, timeouts, drops, repeats, late, failed_commits, retries, rebuilds).hash(to);
        let contents = self.store.contents.digest;
        (contents, self.published, self.follows, &self.peers, &self.customers).hash(to);
        self.store.in_flight.as_ref().map(|open| open.applied).hash(to);
        // A query's snapshot of the store counts only if the store has changed since.
        let earlier = |asked: &Contents| (asked.digest != contents).then_some(asked.digest);
        self.store.look_up.as_ref().map(|open| (&open.query, earlier(&open.snapshot))).hash(to);
        for read in &self.store.reads {
            (&read.query, earlier(&read.snapshot)).hash(to);
        }
        if !self.nodes.is_empty() {
            // Their histories hold absolute times.
            self.now.hash(to);
            self.nodes.iter().for_each(|node| node.digest(to));
        }
        self.checks.hash_memory(self.now, to);
        hasher.finish()
    }

    /// Whether the store has no pending call, and no frame is in flight.
    pub(super) fn is_quiet(&self) -> bool {
        let idle = |node: &Node| node.to_bus.is_empty() && node.from_bus.is_empty() && !node.closing;
        self.store.is_idle() && self.nodes.iter().all(idle)
    }
}

/// Both clocks at this time. The wall clock stands still, since nothing depends on it, and so more states are equal.
fn at(now: Timestamp) -> Now {
    Now { monotonic: now, wall: WallTime(1) }
}
