//! The bus as a state machine.
//!
//! ```text
//! handle_input(now, Input)          mutate
//! poll_output() -> Option<Output>   then drain
//! poll_timeout() -> Option<Timestamp>
//! ```
//!
//! A driver passes an input, then drains the outputs and carries them out in order. At the time of `poll_timeout` it
//! passes [`Input::Timeout`]. No output overtakes a commit that it rests on: it is held back until
//! [`Input::Committed`].
//!
//! An event passes through these modules: `judge` queues it, `batch` decides whether it enters the log, `group_commit`
//! makes it durable together with others, for whom `commit_wait` may wait, `feed` brings it to the lanes of the services
//! that take its type, `deliver` sends it to an instance when `line` gives it its turn, at once where `early` allows that, and
//! `answers` checks the completion. Beside them, `suspects` finds events that crash their
//! instances, `reads` reads and replays the log, `sessions` keeps connections and instances, `admin` answers
//! administrators, `types` changes what a service takes, `takers` moves lanes between releases, `moves` lets it
//! take one type instead of another, `key_timers` fires timers, `calls` pauses calls and gives them up, `call_history`
//! tells couriers how long a call has waited, `untried_calls` hands that on to the next bus, `paired_calls` and `reruns` tell which
//! calls repeat others, `pauses` stops a service for an operator, `probes` lets parked lanes heal, and `knowledge` caches a bounded
//! part of what the store knows.

mod admin;
mod answers;
mod audit;
mod batch;
mod call_history;
mod calls;
mod commit_wait;
mod deliver;
mod digest;
mod early;
mod existing;
mod feed;
mod forgetting;
mod group_commit;
mod invariants;
mod io;
mod judge;
mod key_timers;
mod knowledge;
mod line;
mod moves;
mod numbered;
mod paired_calls;
mod pauses;
mod probes;
mod reads;
mod reruns;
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
pub use pauses::PAUSED_FOR_DOUBT;
pub(crate) use probes::PROBED_BY;

use crate::{
    event::{Data, Event},
    limits::Limits,
    marks::{Mark, bus as marks},
    names::{CorrelationId, EventId, EventType, Key, Position, ServiceName, Source, Term},
    planted::{Bug, Planted},
    sizes::SizesTold,
    store::{KeyHead, Recovered, StoreError, service_key},
    time::{Now, Timestamp},
    trace::What,
    unordered::Unordered,
    wire::{Error, ErrorCode, FromBus, ToBus},
};
use batch::Apart;
use commit_wait::CommitWait;
use existing::{Existing, existing};
use group_commit::{GroupCommit, Outbox, QueuedOutput};
use judge::Inbox;
use key_timers::KeyTimers;
use knowledge::Knowledge;
use reads::{OpenRead, Stream};
use service::{Lane, Service};
use sessions::Conn;
use timers::{Timer, Timers};

/// Frontiers of services without work that are written for each page of events, on average.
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

/// The machine. Its contract is the module's.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Bus {
    config: Config,
    term: Term,
    /// Where the log ended at the start. Deliveries of events up to here may have gone uncounted.
    inherited: Position,
    /// Nothing is delivered any more: the process is about to end.
    draining: bool,
    /// False only in the runs of older plans; see [`call_history`].
    accounts_for_calls: bool,
    /// False only in the runs of older plans; see [`Bus::without_routines`].
    knows_routines: bool,
    /// Its log may have been restored, and nobody has decided yet; see [`pauses`].
    suspects_restore: bool,
    /// The couriers whose [record of untried calls](untried_calls) is to be written.
    records_due: BTreeSet<ServiceName>,
    /// As of the current input.
    now: Now,
    /// It has said [`Output::Stop`]; nothing is taken any more.
    stopped: bool,
    outbox: Outbox,
    gather: GroupCommit,
    commit_wait: Option<CommitWait>,
    knowledge: Knowledge,
    inbox: Inbox,
    personal: forgetting::Personal,
    key_timers: KeyTimers,
    conns: BTreeMap<ConnId, Conn>,
    /// Connections whose publishes are throttled until `resume`.
    throttled: BTreeSet<ConnId>,
    /// By connection and the request that began them.
    streams: BTreeMap<(ConnId, u64), Stream>,
    services: BTreeMap<ServiceName, Service>,
    moves: moves::Moves,
    /// The lane of each open delivery.
    open_keys: Unordered<(ServiceName, Position), Key>,
    reads: BTreeMap<u64, OpenRead>,
    read_number: u64,
    /// The last session given.
    session: u64,
    /// System events of this term.
    system_events: u64,
    timers: Timers,
    /// Services with something to deliver or to read.
    dirty: BTreeSet<ServiceName>,
    /// Of the planted bug `completion-apart`.
    apart: Vec<Apart>,
    size_notes: SizesTold<5>,
}

impl Bus {
    /// A bus that begins from what its store recovered.
    pub fn new(config: Config, recovered: Recovered, now: Now) -> Self {
        let mut heads: BTreeMap<Key, KeyHead> = recovered.service_heads.into_iter().collect();
        let mut services = BTreeMap::new();
        for record in recovered.services {
            let head = heads.remove(&service_key(&record.name)).unwrap_or_default();
            let mut service = Service::new(record, head);
            service.is_paused &= !config.planted.is(Bug::PauseLostAtStart);
            services.insert(service.name.clone(), service);
        }
        let mut timers = Timers::default();
        timers.arm(now.monotonic + config.limits.heartbeat_deadline / 3, Timer::CheckTerm);
        let mut bus = Self {
            config,
            term: recovered.term,
            inherited: recovered.position,
            now,
            stopped: false,
            draining: false,
            accounts_for_calls: true,
            knows_routines: true,
            suspects_restore: false,
            records_due: BTreeSet::new(),
            outbox: Outbox::default(),
            gather: GroupCommit::new(recovered.term),
            commit_wait: None,
            knowledge: Knowledge::new(recovered.position),
            inbox: Inbox::default(),
            personal: forgetting::Personal::default(),
            key_timers: KeyTimers::new(heads.contains_key(&crate::timer::waiting_head().0)),
            conns: BTreeMap::new(),
            throttled: BTreeSet::new(),
            streams: BTreeMap::new(),
            dirty: services.keys().cloned().collect(),
            services,
            moves: moves::Moves::default(),
            open_keys: Unordered::default(),
            reads: BTreeMap::new(),
            read_number: 0,
            session: 0,
            system_events: 0,
            timers,
            apart: Vec::new(),
            size_notes: SizesTold::default(),
        };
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

    /// Makes the bus deliver calls as they are in the log: for the runs of older plans.
    #[doc(hidden)]
    #[must_use]
    pub fn without_call_history(self) -> Self {
        Self { accounts_for_calls: false, ..self }
    }

    /// The bus then records no untried calls, names no keys in a forgetting, and does not probe after an ordinary
    /// success: for the runs of older plans.
    #[doc(hidden)]
    #[must_use]
    pub fn without_routines(self) -> Self {
        Self { knows_routines: false, ..self }
    }

    /// Takes one input. Drain [`poll_output`](Self::poll_output) afterwards.
    ///
    /// # Panics
    /// When a driver breaks the contract: an answer to what was not asked, a commit that was not submitted.
    pub fn handle_input(&mut self, now: Now, input: Input) {
        if self.stopped {
            return;
        }
        self.now = now;
        match input {
            Input::Connected { conn } => self.connected(conn),
            Input::Frame { conn, frame } => self.frame(conn, frame),
            Input::Disconnected { conn } => self.disconnected(conn),
            Input::Admin { conn, admin, by } => self.admin(conn, admin, by),
            Input::Committed { sequence } => self.committed(sequence),
            Input::CommitFailed { error, .. } => self.commit_failed(&error),
            Input::LookedUp { id, found: Ok(found) } if id >= moves::LOOK_UPS_FROM => self.causes_found(id, &found),
            Input::LookedUp { id, found: Ok(found) } => self.looked_up(id, &found),
            Input::LookedUp { found: Err(error), .. } => self.stop(&format!("a look-up failed: {error}")),
            Input::ReadDone { id, page: Ok(page) } => self.read_done(id, page),
            Input::ReadDone { id, page: Err(error) } => self.read_failed(id, &error),
            Input::TermIs { term } => self.term_is(term),
            Input::Drain => self.drain(),
            Input::Timeout => self.timeout(),
        }
        if !self.stopped {
            self.write_due_records();
            self.run_until_idle();
        }
        if cfg!(debug_assertions) {
            self.check_invariants();
        }
    }

    /// The next output, in order; none when all is said.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.poll_said().map(|(output, _)| output)
    }

    /// The next output and, if it is an error that answers a delivery, that delivery: a driver that writes
    /// frames puts it beside them, as [`Refused`](crate::wire::Refused).
    pub fn poll_said(&mut self) -> Option<(Output, Option<Position>)> {
        let QueuedOutput { mut output, about } = self.outbox.pop()?;
        self.add_time(&mut output);
        Some((output, about))
    }

    /// When [`Input::Timeout`] is due; none if the bus waits for nothing.
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        let times = [self.timers.next(), self.commit_waits_until(), self.next_round_at()];
        if self.stopped { None } else { times.into_iter().flatten().min() }
    }

    /// The term that it writes under.
    pub fn term(&self) -> Term {
        self.term
    }

    /// How many deliveries are open: what a bus that ends waits for, so that nothing is handled twice.
    pub fn open_deliveries(&self) -> usize {
        self.open_keys.len()
    }

    /// The end of the log as committed.
    pub fn durable_position(&self) -> Position {
        self.knowledge.durable
    }

    /// Whether a service takes a type.
    pub fn takes(&self, service: &ServiceName, event_type: &EventType) -> bool {
        self.services.get(service).is_some_and(|service| service.since(event_type).is_some())
    }

    fn frame(&mut self, conn: ConnId, frame: ToBus) {
        let Some(state) = self.conns.get_mut(&conn) else { return }; // It was closed.
        state.last_seen = self.now.monotonic;
        match frame {
            ToBus::Hello(hello) => self.hello(conn, hello),
            ToBus::Ready(_) => self.ready(conn),
            ToBus::Publish(publish) => self.publish(conn, publish),
            ToBus::Complete(complete) => self.complete(conn, complete),
            ToBus::Nack(nack) => self.nack(conn, &nack),
            ToBus::Extend(extend) => self.extend(conn, &extend),
            ToBus::Read(read) => self.read(conn, read),
            ToBus::Rebuild(rebuild) => self.rebuild(conn, rebuild),
            ToBus::Credit(credit) => self.credit(conn, &credit),
            ToBus::Ping(ping) => self.ping(conn, &ping),
            ToBus::Bye(_) => self.bye(conn),
        }
    }

    fn timeout(&mut self) {
        while let Some(timer) = self.timers.pop_due(self.now.monotonic) {
            match timer {
                Timer::Heartbeat(conn) => self.heartbeat_due(conn),
                Timer::Grace(service, instance) => {
                    if let Some(state) = self
                        .services
                        .existing_mut(&service)
                        .and_then(|service| service.instances.existing_mut(&instance))
                    {
                        state.grace = None;
                    }
                    self.remove_instance(&service, &instance, "it did not reconnect within the grace period");
                }
                Timer::Deadline(service, key) => self.deadline_passed(&service, &key),
                Timer::Backoff(service, key) => self.backoff_passed(&service, &key),
                Timer::Probe(service) => self.probe_due(&service),
                Timer::Suspects(service) => {
                    self.dirty.insert(service);
                }
                Timer::CheckTerm => {
                    let next = self.now.monotonic + self.config.limits.heartbeat_deadline / 3;
                    self.timers.arm(next, Timer::CheckTerm);
                    self.outbox.push_now(Output::CheckTerm);
                }
            }
        }
    }

    /// After each input: judge what can be judged, deliver what can be delivered, submit what has gathered.
    fn run_until_idle(&mut self) {
        loop {
            let judged = self.judge();
            self.match_on();
            while let Some(name) = self.dirty.pop_first() {
                self.deliver_ready(&name);
                self.read_on(&name);
                self.pass_slow_lanes(&name);
            }
            let submitted = self.submit();
            if !judged && !submitted {
                break;
            }
        }
        self.begin_round_if_due();
        self.look_up();
        let since = self.reads.values().map(|read| read.since).chain(self.inbox.since()).min();
        let floor = since.unwrap_or(self.knowledge.durable_sequence);
        self.knowledge.forget(&self.config.limits, floor);
    }

    /// Hands what has gathered to the store, if nothing is under way and it does not wait.
    fn submit(&mut self) -> bool {
        if self.gather.is_under_way() || self.gather.commit.is_empty() || self.lets_commit_wait() {
            return false;
        }
        let early = self.config.planted.is(Bug::CursorBeforeCommit);
        let commit = &mut self.gather.commit;
        // A service's row is written when it worked, or when its frontier lags by a page. Many services may lag further,
        // and are looked at less often, so that they cost an event no more than a few do.
        let worked: BTreeSet<&ServiceName> = commit.completions.iter().map(|completion| &completion.service).collect();
        let pages = self.services.len().div_ceil(FRONTIERS_PER_PAGE);
        let lag_max = self.config.limits.read_page_events.saturating_mul(pages) as u64;
        let is_turn_of_all = commit.sequence.is_multiple_of(pages as u64);
        for (name, service) in self.services.iter_mut().filter(|(name, _)| is_turn_of_all || worked.contains(name)) {
            let frontier = if early { service.loaded } else { service.frontier_now() };
            if frontier > service.frontier && (frontier.0 - service.frontier.0 >= lag_max || worked.contains(name)) {
                service.frontier = frontier;
                commit.frontiers.push((name.clone(), frontier));
            }
        }
        let Some(commit) = existing(self.gather.submit(), "what has gathered") else { return false };
        if let Some(wait) = &mut self.commit_wait {
            wait.submitted(self.now.monotonic);
        }
        self.outbox.push_now(Output::Commit(commit));
        true
    }

    fn committed(&mut self, sequence: u64) {
        let (commit, before) = self.gather.committed(sequence);
        if let Some(wait) = &mut self.commit_wait {
            wait.committed(self.now.monotonic, &commit);
        }
        let durable_before = self.knowledge.durable;
        self.knowledge.durable_sequence = sequence;
        if let Some(last) = commit.events.last() {
            self.knowledge.durable = last.position;
        }
        let mut outbox = std::mem::take(&mut self.outbox);
        outbox.release(sequence, |output| self.is_void_delivery(output));
        self.outbox = outbox;
        if !commit.events.is_empty() {
            self.key_timers.committed(&commit);
            self.feed_commit(&commit, &before, durable_before);
            self.follow_commit(&commit, durable_before);
        }
        self.append_apart();
        if self.config.record {
            self.record_sizes();
        }
    }

    fn commit_failed(&mut self, error: &StoreError) {
        if self.config.planted.is(Bug::HeadBeforeCommit) {
            // The bus goes on as if nothing had been decided, but its heads and ids stay moved.
            self.gather.drop_all();
            self.outbox.drop_held();
            self.knowledge.position = self.knowledge.durable;
            return;
        }
        self.stop(&format!("a commit failed: {error}"));
    }

    fn read_failed(&mut self, id: u64, error: &StoreError) {
        let purpose = self.reads.get(&id).map(|read| read.purpose.clone());
        let damaged = matches!(error, StoreError::Damaged(_));
        let (conn, request, is_page) = match purpose {
            Some(reads::Purpose::Page { conn, request, .. }) if damaged => (conn, request, true),
            Some(reads::Purpose::Stream { conn, request }) if damaged => (conn, request, false),
            Some(reads::Purpose::LastChange(name)) if damaged => {
                self.reads.remove(&id);
                return self.last_change_read(&name, None);
            }
            Some(reads::Purpose::UntriedCalls(name)) if damaged => {
                self.reads.remove(&id);
                return self.untried_calls_read(&name, None);
            }
            _ => return self.stop(&format!("a read failed: {error}")),
        };
        // A damaged event concerns who asked for it; the bus goes on.
        self.reads.remove(&id);
        if !is_page {
            self.streams.remove(&(conn, request));
        } else if let Some(state) = self.conns.get_mut(&conn) {
            state.reads -= 1;
        }
        self.error(conn, ErrorCode::Unavailable, &error.to_string(), "restore the store from a backup", Some(request));
    }

    fn term_is(&mut self, term: Result<Term, StoreError>) {
        match term {
            Ok(current) if current == self.term => {}
            Ok(current) => self.stop(&format!("term {current} was handed out: a newer bus has taken over the store")),
            Err(error) => self.stop(&format!("the term could not be checked: {error}")),
        }
    }

    /// Ends this bus: what is held is never said.
    fn stop(&mut self, reason: &str) {
        self.stopped = true;
        self.outbox.end_with(Output::Stop { reason: reason.to_owned() });
    }

    /// Says a frame once everything decided so far is durable.
    fn send(&mut self, conn: ConnId, frame: impl Into<FromBus>) {
        let frame = self.presentable(frame.into());
        if !early::may_be_passed(&frame)
            && let Some(state) = self.conns.get_mut(&conn)
        {
            state.barrier = self.gather.barrier();
        }
        self.outbox.push(self.gather.barrier(), Output::Send { conn, frame });
    }

    fn error(&mut self, conn: ConnId, code: ErrorCode, message: &str, help: &str, request: Option<u64>) {
        self.send(conn, Error { code, message: message.to_owned(), help: help.to_owned(), request });
    }

    /// An error in answer to what came of a delivery.
    fn out_of_turn(&mut self, conn: ConnId, position: Position, message: &str, help: &str) {
        let (message, help) = (message.to_owned(), help.to_owned());
        let frame = Error { code: ErrorCode::OutOfTurn, message, help, request: None }.into();
        let said = QueuedOutput { output: Output::Send { conn, frame }, about: Some(position) };
        self.outbox.push(self.gather.barrier(), said);
    }

    /// Appends an event of the bus's own on the service's reserved key, and returns its position.
    fn system_event(
        &mut self,
        name: &ServiceName,
        event_type: &'static str,
        cause: Option<(EventId, CorrelationId)>,
        data: &serde_json::Value,
    ) -> Position {
        let id = self.system_event_id();
        let (causation, correlation) = match cause {
            Some((id, correlation)) => (Some(id), correlation),
            None => (None, CorrelationId::from(&id)),
        };
        let head = self.services.existing(name).map(|service| service.head.clone()).unwrap_or_default();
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
        self.separate([&mut event].into_iter(), None, &batch::Facts::default());
        let before = Arc::clone(&head.by_type);
        let head = head.advanced(&event);
        if let Some(service) = self.services.existing_mut(name) {
            service.head = head.clone();
        }
        let position = event.position;
        self.append(event, before, head);
        position
    }

    fn system_event_id(&mut self) -> EventId {
        self.system_events += 1;
        EventId::of(format!("$bus/{}/{}", self.term, self.system_events))
    }

    /// Records that an interesting place was reached.
    fn mark(&mut self, mark: Mark) {
        if self.config.record {
            self.outbox.push_now(Output::Record(What::Mark { name: mark.name.to_owned() }));
        }
    }
}
