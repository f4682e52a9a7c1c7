//! The bus as a state machine.
//!
//! ```text
//! handle_input(now, Input)          mutate
//! poll_output() -> Option<Output>   then drain
//! poll_timeout() -> Option<Timestamp>
//! ```
//!
//! A driver passes an input, then drains the outputs and carries them out in order. At the time of `poll_timeout` it
//! passes [`Input::Timeout`]. An output that depends on a commit is held back until [`Input::Committed`].
//!
//! An event passes through these modules:
//! 1. `judge` queues it, and `batch` decides whether it enters the log.
//! 2. `group_commit` makes it durable together with others. `commit_wait` may delay the commit to collect more.
//! 3. `feed` puts it into the lanes of the services that take its type.
//! 4. `deliver` sends it to an instance when its lane is next in `line`. `early` lets it pass unrelated commits.
//! 5. `answers` checks the completion.
//!
//! The other modules:
//! * Clients: `sessions` tracks connections and instances, `reads` reads and replays the log, `admin` serves operators.
//! * Types: `types` changes what a service takes, `takers` moves lanes between releases, `moves` swaps one type for another,
//!   `folds` records what releases fold.
//! * Failures: `suspects` finds events that crash instances, `probes` retries parked lanes, `pauses` pauses a service,
//!   `reservations` ends a run of conflicts.
//! * Calls: `calls` pauses them and gives them up, `call_history` tells couriers how long one has waited, `untried_calls`
//!   and `attempts` tell the next bus which were tried, and `paired_calls`, `reruns` and `replays` find calls that repeat others.
//! * Memory: `memory` has the budgets of services in bytes, and `read_queue` bounds the pages that are being read.
//! * `key_timers` fires timers, `expiring` lets recorded requests expire, and `knowledge` caches a bounded part of the store.

mod admin;
mod answers;
mod attempts;
mod audit;
mod batch;
mod call_history;
mod calls;
mod commit_wait;
mod deliver;
mod digest;
mod early;
mod existing;
mod expiring;
mod feed;
mod folds;
mod forgetting;
mod former_services;
mod group_commit;
mod invariants;
mod io;
mod judge;
mod key_timers;
mod knowledge;
mod line;
mod memory;
mod moves;
mod numbered;
mod paired_calls;
mod pauses;
mod probes;
mod read_queue;
mod reads;
mod replays;
mod reruns;
mod reservations;
mod service;
mod sessions;
mod suspects;
mod takers;
mod timers;
mod types;
mod untried_calls;
mod why;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

#[doc(hidden)]
pub use forgetting::hide_reason;
pub use io::{
    Admin, AdminAnswer, ConnId, Input, InstanceStatus, LaneStatus, Output, ServiceStatus, TypeStatus, TypesEdit,
    TypesStatus,
};
pub(crate) use probes::PROBED_BY;

use crate::{
    event::{Data, Event},
    limits::Limits,
    marks::{Mark, bus as marks},
    names::{CorrelationId, EventId, EventType, Key, Position, ServiceName, Source, Term},
    planted::{Bug, Planted},
    sizes::RecordedSizes,
    store::{KeyHead, Recovered, StoreError, service_key},
    time::{Now, Timestamp},
    trace::What,
    unordered::Unordered,
    wire::{Error, ErrorCode, FromBus, ToBus},
};
use batch::Apart;
use commit_wait::CommitWait;
use existing::{Existing, existing};
use group_commit::{GroupCommit, Outbox};
use judge::Inbox;
use key_timers::KeyTimers;
use knowledge::Knowledge;
use reads::{OpenRead, Stream};
use service::{Lane, Service};
use sessions::Conn;
use timers::{Timer, Timers};

/// For each page of events, about this many frontiers of idle services are written. A service's *frontier* is the
/// position up to which each of its events is done, or is in a lane that the store lists as behind.
const FRONTIERS_PER_PAGE: usize = 16;

/// How a bus is set up.
#[derive(Debug, Clone, Default)]
pub struct Config {
    /// Its limits.
    pub limits: Limits,
    /// A planted bug, for the harness's own test.
    pub planted: Planted,
    /// Whether to produce [`Output::Record`].
    pub record: bool,
}

impl Config {
    /// Only simulations ask for records.
    fn is_simulated(&self) -> bool {
        self.record
    }
}

/// The state machine of the bus. The module's documentation describes how to drive it.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Bus {
    config: Config,
    term: Term,
    /// Where the log ended at the start. Deliveries of events up to here may have gone uncounted.
    position_at_start: Position,
    /// Nothing is delivered any more: the process is about to end.
    draining: bool,
    /// Its log may have been restored, and nobody has decided yet; see [`pauses`].
    is_restore_suspected: bool,
    /// The couriers whose [record of untried calls](untried_calls) is to be written.
    pending_untried_records: BTreeSet<ServiceName>,
    /// The time of the current input.
    now: Now,
    /// The bus has emitted [`Output::Stop`], and ignores all further input.
    stopped: bool,
    outbox: Outbox,
    group_commit: GroupCommit,
    commit_wait: Option<CommitWait>,
    knowledge: Knowledge,
    inbox: Inbox,
    reservations: reservations::Reservations,
    personal: forgetting::Personal,
    /// `None` if recorded requests never expire.
    expiring: Option<expiring::Expiring>,
    key_timers: KeyTimers,
    conns: BTreeMap<ConnId, Conn>,
    /// Connections whose publishes are throttled until `resume`.
    throttled: BTreeSet<ConnId>,
    /// The replays of the log, by connection and by the request that began them.
    streams: BTreeMap<(ConnId, u64), Stream>,
    services: BTreeMap<ServiceName, Service>,
    moves: moves::Moves,
    /// The lane of each open delivery.
    open_keys: Unordered<(ServiceName, Position), Key>,
    reads: BTreeMap<u64, OpenRead>,
    read_queue: read_queue::ReadQueue,
    /// The services together hold too much; see [`memory`].
    is_memory_tight: bool,
    last_read_id: u64,
    last_session: u64,
    /// The number of system events in this term. Their ids are derived from it.
    system_event_count: u64,
    timers: Timers,
    /// Services with something to deliver or to read.
    dirty_services: BTreeSet<ServiceName>,
    /// Used only by the planted bug `completion-apart`.
    apart: Vec<Apart>,
    reported_sizes: RecordedSizes<5>,
}

impl Bus {
    /// A bus that begins from what its store recovered.
    pub fn new(config: Config, recovered: Recovered, now: Now) -> Self {
        let mut heads: BTreeMap<Key, KeyHead> = recovered.service_heads.into_iter().collect();
        let mut services = BTreeMap::new();
        for record in recovered.services {
            let head = heads.remove(&service_key(&record.name)).unwrap_or_default();
            let mut service = Service::new(record, head);
            if config.planted.is(Bug::PauseLostAtStart) {
                service.is_paused = false;
            }
            services.insert(service.name.clone(), service);
        }
        let mut timers = Timers::default();
        timers.arm(now.monotonic + config.limits.heartbeat_deadline / 3, Timer::CheckTerm);
        let mut bus = Self {
            config,
            term: recovered.term,
            position_at_start: recovered.position,
            now,
            stopped: false,
            draining: false,
            is_restore_suspected: false,
            pending_untried_records: BTreeSet::new(),
            outbox: Outbox::default(),
            group_commit: GroupCommit::new(recovered.term),
            commit_wait: None,
            knowledge: Knowledge::new(recovered.position),
            inbox: Inbox::default(),
            reservations: reservations::Reservations::default(),
            personal: forgetting::Personal::default(),
            expiring: None,
            key_timers: KeyTimers::new(recovered.has_timers),
            conns: BTreeMap::new(),
            throttled: BTreeSet::new(),
            streams: BTreeMap::new(),
            dirty_services: services.keys().cloned().collect(),
            services,
            moves: moves::Moves::default(),
            open_keys: Unordered::default(),
            reads: BTreeMap::new(),
            read_queue: read_queue::ReadQueue::default(),
            is_memory_tight: false,
            last_read_id: 0,
            last_session: 0,
            system_event_count: 0,
            timers,
            apart: Vec::new(),
            reported_sizes: RecordedSizes::default(),
        };
        // The book of personal fields and forgettings is read only if the log has one.
        if heads.contains_key(&crate::personal::key()) {
            bus.read_book(crate::Version::ZERO);
        }
        if !recovered.lanes.is_empty() {
            bus.mark(marks::RECOVERED_WITH_LANES_BEHIND);
        }
        for record in recovered.lanes {
            let Some(service) = bus.services.get_mut(&record.service) else { continue };
            service.lanes.get_or_insert_with(&record.key, || Box::new(Lane::from_record(&record)));
            bus.enqueue(&record.service, &record.key);
        }
        bus.read_last_changes();
        bus.read_moves();
        bus.read_untried_calls();
        bus.run_until_idle();
        bus
    }

    /// Takes one input. Drain [`poll_output`](Self::poll_output) afterwards.
    ///
    /// # Panics
    /// If a driver breaks the contract, by answering a request or confirming a commit that the bus never issued.
    pub fn handle_input(&mut self, now: Now, input: Input) {
        if self.stopped {
            return;
        }
        self.now = now;
        match input {
            Input::Connected { conn } => self.on_connected(conn),
            Input::Frame { conn, frame } => self.handle_frame(conn, frame),
            Input::Disconnected { conn } => self.on_disconnected(conn),
            Input::Admin { conn, admin, by } => self.handle_admin(conn, admin, by),
            Input::Committed { sequence } => self.handle_committed(sequence),
            Input::CommitFailed { error, .. } => self.handle_commit_failed(&error),
            // Look-ups for moves have ids of their own, above those for queued messages.
            Input::LookedUp { id, found: Ok(found) } if id >= moves::LOOK_UPS_FROM => self.on_causes_found(id, &found),
            Input::LookedUp { id, found: Ok(found) } => self.on_looked_up(id, &found),
            Input::LookedUp { found: Err(error), .. } => self.stop(&format!("a look-up failed: {error}")),
            Input::ReadDone { id, page: Ok(page) } => self.on_read_done(id, page),
            Input::ReadDone { id, page: Err(error) } => self.handle_read_failed(id, &error),
            Input::TermIs { term } => self.check_term(term),
            Input::Drain => self.drain(),
            Input::Timeout => self.fire_due_timers(),
        }
        if !self.stopped {
            self.write_untried_records();
            self.run_until_idle();
        }
        if cfg!(debug_assertions) {
            self.check_invariants();
        }
    }

    /// The next output, in order; `None` when all are drained.
    pub fn poll_output(&mut self) -> Option<Output> {
        let mut output = self.outbox.pop()?;
        self.stamp_call_delivery(&mut output);
        Some(output)
    }

    /// When [`Input::Timeout`] is due; none if the bus waits for nothing.
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        let times = [self.timers.next(), self.commit_waits_until(), self.next_round_at(), self.next_expiry_at()];
        if self.stopped { None } else { times.into_iter().flatten().min() }
    }

    /// The term that it writes under.
    pub fn term(&self) -> Term {
        self.term
    }

    /// How many deliveries are open. A bus that shuts down waits for them, so that nothing is handled twice.
    pub fn open_deliveries(&self) -> usize {
        self.open_keys.len()
    }

    /// Whether a service takes a type.
    pub fn takes(&self, service: &ServiceName, event_type: &EventType) -> bool {
        self.services.get(service).is_some_and(|service| service.since(event_type).is_some())
    }

    fn handle_frame(&mut self, conn: ConnId, frame: ToBus) {
        let Some(state) = self.conns.get_mut(&conn) else { return }; // It was closed.
        state.last_seen = self.now.monotonic;
        match frame {
            ToBus::Hello(hello) => self.handle_hello(conn, hello),
            ToBus::Ready(_) => self.handle_ready(conn),
            ToBus::Publish(publish) => self.handle_publish(conn, publish),
            ToBus::Complete(complete) => self.handle_complete(conn, complete),
            ToBus::Nack(nack) => self.handle_nack(conn, &nack),
            ToBus::Extend(extend) => self.handle_extend(conn, &extend),
            ToBus::Read(read) => self.handle_read(conn, read),
            ToBus::Rebuild(rebuild) => self.handle_rebuild(conn, rebuild),
            ToBus::Credit(credit) => self.handle_credit(conn, &credit),
            ToBus::Ping(ping) => self.handle_ping(conn, &ping),
            ToBus::Bye(_) => self.handle_bye(conn),
        }
    }

    fn fire_due_timers(&mut self) {
        while let Some(timer) = self.timers.pop_due(self.now.monotonic) {
            match timer {
                Timer::Heartbeat(conn) => self.check_heartbeat(conn),
                Timer::Grace(service, instance) => {
                    if let Some(state) = self
                        .services
                        .existing_mut(&service)
                        .and_then(|service| service.instances.existing_mut(&instance))
                    {
                        state.grace = None;
                    }
                    self.remove_instance(&service, &instance, "it did not reconnect within the grace period");
                    self.update_notes_record(&service);
                }
                Timer::Deadline(service, key) => self.deadline_passed(&service, &key),
                Timer::Backoff(service, key) => self.backoff_passed(&service, &key),
                Timer::Probe(service) => self.on_probe_due(&service),
                // A suspect lane has waited long enough. The next pass over the dirty services may deliver it.
                Timer::Suspects(service) => {
                    self.dirty_services.insert(service);
                }
                // The messages that have waited for it are judged after this input.
                Timer::Reservation => {}
                Timer::CheckTerm => {
                    let next = self.now.monotonic + self.config.limits.heartbeat_deadline / 3;
                    self.timers.arm(next, Timer::CheckTerm);
                    self.outbox.push_now(Output::CheckTerm);
                }
            }
        }
    }

    /// Runs after each input: judges the queued writes, delivers what is ready, and submits the next commit.
    fn run_until_idle(&mut self) {
        loop {
            let judged = self.judge_ready_messages();
            self.continue_matching();
            while let Some(name) = self.dirty_services.pop_first() {
                self.deliver_ready(&name);
                self.begin_lane_reads(&name);
                self.read_next_page(&name);
                self.list_slow_lanes(&name);
            }
            let submitted = self.submit_commit();
            if !judged && !submitted {
                break;
            }
        }
        self.begin_round_if_due();
        self.begin_expiry_if_due();
        self.begin_look_up();
        self.open_waiting_reads();
        let oldest_in_use = self.reads.values().map(|read| read.sequence).chain(self.inbox.oldest_sequence()).min();
        let floor = oldest_in_use.unwrap_or(self.knowledge.durable_sequence);
        self.knowledge.evict(&self.config.limits, floor);
        // Only look-ups rest on the cached events, so a slow read does not keep large ones in memory.
        let floor = self.inbox.oldest_sequence().unwrap_or(self.knowledge.durable_sequence);
        self.knowledge.evict_bytes(&self.config.limits, floor);
    }

    /// Hands the next commit to the store, unless one is in flight or it should wait. Returns whether it did.
    fn submit_commit(&mut self) -> bool {
        if self.group_commit.is_in_flight() || self.group_commit.commit.is_empty() || self.should_commit_wait() {
            return false;
        }
        let is_bug_planted = self.config.planted.is(Bug::CursorBeforeCommit);
        let commit = &mut self.group_commit.commit;
        // A service's frontier is written when it has completed something, or lags by a page. With many services, each
        // may lag further and is checked less often, so that the cost per event does not grow with their number.
        let active: BTreeSet<&ServiceName> = commit.completions.iter().map(|completion| &completion.service).collect();
        let pages = self.services.len().div_ceil(FRONTIERS_PER_PAGE);
        let lag_max = self.config.limits.read_page_events.saturating_mul(pages) as u64;
        let checks_all = commit.sequence.is_multiple_of(pages as u64);
        for (name, service) in self.services.iter_mut().filter(|(name, _)| checks_all || active.contains(name)) {
            let frontier = if is_bug_planted { service.loaded } else { service.current_frontier() };
            let lag = frontier.0.saturating_sub(service.frontier.0);
            if lag > 0 && (lag >= lag_max || active.contains(name)) {
                service.frontier = frontier;
                commit.frontiers.push((name.clone(), frontier));
            }
        }
        let Some(commit) = existing(self.group_commit.submit(), "what has gathered") else { return false };
        if let Some(wait) = &mut self.commit_wait {
            wait.on_submit(self.now.monotonic);
        }
        self.outbox.push_now(Output::Commit(commit));
        true
    }

    fn handle_committed(&mut self, sequence: u64) {
        let (commit, before) = self.group_commit.take_committed(sequence);
        if let Some(wait) = &mut self.commit_wait {
            wait.on_commit(self.now.monotonic, &commit);
        }
        let durable_before = self.knowledge.durable;
        self.knowledge.durable_sequence = sequence;
        if let Some(last) = commit.events.last() {
            self.knowledge.durable = last.position;
        }
        let mut outbox = std::mem::take(&mut self.outbox);
        outbox.release(sequence, |output| self.is_withdrawn_delivery(output));
        self.outbox = outbox;
        self.read_queue.held_bytes.retain(|barrier, _| *barrier > sequence);
        self.weigh_services();
        if !commit.events.is_empty() {
            self.key_timers.on_committed(&commit);
            self.note_expiry(&commit);
            // Streams go first, so that a handler finds its event in the view of its instance.
            self.stream_commit(&commit, durable_before);
            self.feed_commit(&commit, &before, durable_before);
        }
        self.append_apart();
        if self.config.record {
            self.record_sizes();
        }
    }

    fn handle_commit_failed(&mut self, error: &StoreError) {
        if self.config.planted.is(Bug::HeadBeforeCommit) {
            // The bus continues as if nothing had been decided, but does not roll back its heads and ids.
            self.group_commit.drop_all();
            self.outbox.drop_held();
            self.knowledge.position = self.knowledge.durable;
            return;
        }
        self.stop(&format!("a commit failed: {error}"));
    }

    /// A damaged event fails only the client's request that read it, and the bus can start without the records below.
    /// Any other failure stops the bus.
    fn handle_read_failed(&mut self, id: u64, error: &StoreError) {
        let purpose = self.reads.get(&id).map(|read| read.purpose.clone());
        let damaged = matches!(error, StoreError::Damaged(_));
        let (conn, request, is_page) = match purpose {
            Some(reads::Purpose::Page { conn, request, .. }) if damaged => (conn, request, true),
            Some(reads::Purpose::Stream { conn, request }) if damaged => (conn, request, false),
            Some(reads::Purpose::LastChange(name)) if damaged => {
                self.reads.remove(&id);
                return self.on_last_change_read(&name, None);
            }
            Some(reads::Purpose::UntriedCalls(name)) if damaged => {
                self.reads.remove(&id);
                return self.on_untried_calls_read(&name, None);
            }
            Some(reads::Purpose::Registration(name)) if damaged => {
                self.reads.remove(&id);
                return self.on_registration_read(&name, None);
            }
            Some(reads::Purpose::FoldRecord { conn, hello }) if damaged => {
                self.reads.remove(&id);
                return self.on_fold_record_read(conn, *hello, None);
            }
            Some(reads::Purpose::Expiry) if damaged => {
                self.reads.remove(&id);
                return self.on_expiry_read(None);
            }
            _ => return self.stop(&format!("a read failed: {error}")),
        };
        // A client had asked for the read: either for one page, or for a stream.
        self.reads.remove(&id);
        if !is_page {
            self.streams.remove(&(conn, request));
        } else if let Some(state) = self.conns.get_mut(&conn) {
            state.open_reads -= 1;
        }
        self.send_error(
            conn,
            ErrorCode::Unavailable,
            &error.to_string(),
            "restore the store from a backup",
            Some(request),
        );
    }

    fn check_term(&mut self, term: Result<Term, StoreError>) {
        match term {
            Ok(current) if current == self.term => {}
            Ok(current) => self.stop(&format!("term {current} was handed out: a newer bus has taken over the store")),
            Err(error) => self.stop(&format!("the term could not be checked: {error}")),
        }
    }

    /// Stops this bus. Outputs that are held back are never emitted.
    fn stop(&mut self, reason: &str) {
        self.stopped = true;
        self.outbox.end_with(Output::Stop { reason: reason.to_owned() });
    }

    /// Sends a frame once everything decided so far is durable.
    fn send(&mut self, conn: ConnId, frame: impl Into<FromBus>) {
        let frame = self.without_forgotten(frame.into());
        // While this frame waits for its commit, no early delivery may pass it on this connection.
        if !early::may_be_overtaken(&frame)
            && let Some(state) = self.conns.get_mut(&conn)
        {
            state.barrier = self.group_commit.barrier();
        }
        self.outbox.push(self.group_commit.barrier(), Output::Send { conn, frame });
    }

    fn send_error(&mut self, conn: ConnId, code: ErrorCode, message: &str, help: &str, request: Option<u64>) {
        self.send(conn, Error { request, ..Error::new(code, message, help) });
    }

    /// Sends an `OutOfTurn` error about the delivery of the event at `position`.
    fn send_out_of_turn(&mut self, conn: ConnId, position: Position, message: &str, help: &str) {
        let frame = Error { position: Some(position), ..Error::new(ErrorCode::OutOfTurn, message, help) }.into();
        self.outbox.push(self.group_commit.barrier(), Output::Send { conn, frame });
    }

    /// Appends an event of the bus's own on the service's reserved key, and returns its position.
    fn append_system_event(
        &mut self,
        name: &ServiceName,
        event_type: &'static str,
        cause: Option<(EventId, CorrelationId)>,
        data: &serde_json::Value,
    ) -> Position {
        let id = self.next_system_event_id();
        let (causation, correlation) = match cause {
            Some((id, correlation)) => (Some(id), correlation),
            None => (None, CorrelationId::from(&id)),
        };
        let head = self.services.existing(name).map_or_default(|service| service.head.clone());
        let mut event = Arc::new(Event {
            position: self.knowledge.position.next(),
            id,
            event_type: EventType::of(event_type),
            key: service_key(name),
            version: head.version.next(),
            correlation,
            causation,
            time: self.now.wall,
            source: Source::of("$bus"),
            data: Data::of(data),
            attributes: crate::Attributes::default(),
        });
        self.separate_personal([&mut event].into_iter(), None, &batch::Facts::default());
        let before = Arc::clone(&head.by_type);
        let head = head.advanced(&event);
        if let Some(service) = self.services.existing_mut(name) {
            service.head = head.clone();
        }
        let position = event.position;
        self.append(event, before, head);
        position
    }

    fn next_system_event_id(&mut self) -> EventId {
        self.system_event_count += 1;
        EventId::of(format!("$bus/{}/{}", self.term, self.system_event_count))
    }

    /// Records that the run has reached a point that a campaign should cover.
    fn mark(&mut self, mark: Mark) {
        if self.config.record {
            self.outbox.push_now(Output::Record(What::Mark { name: mark.name.to_owned() }));
        }
    }
}
