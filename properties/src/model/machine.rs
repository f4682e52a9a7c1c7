//! The model as a whole: it passes what it sees to the parts that judge it.
//!
//! The test driver shows it every input before the bus gets it, every output before it is carried out, and every commit
//! that the store applies. The model drives nothing itself.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    Limits, Position, ServiceName, Term, Timestamp,
    bus::{AdminAnswer, ConnId, Input, Output},
    store::{Commit, Read, Recovered},
    trace::What,
    wire::{FromBus, ToBus, Token},
};

use super::{
    Broken, Connection, Delivery, Judged, Log, Mark, Marks, Stream, admins::AdminRequest, audit,
    completions::Completing, must, publishes::Publishing, streams::Reading,
};

/// The reference model of a bus with its store.
#[derive(Debug, Clone)]
pub struct Model {
    pub(super) limits: Limits,
    pub(super) log: Log,
    /// The term of this incarnation of the bus.
    pub(super) term: Term,
    pub(super) marks: Marks,
    pub(super) now: Timestamp,
    /// The last time that no commit was in flight. Any output that is held back was decided after this.
    pub(super) quiet_at: Timestamp,
    /// The number of inputs from connections, over all incarnations of the bus.
    pub(super) arrivals: u64,
    /// The commit in flight, and whether the store has applied it.
    pub(super) in_flight: Option<(Arc<Commit>, bool)>,
    pub(super) connections: BTreeMap<ConnId, Connection>,
    pub(super) publishes: Vec<Publishing>,
    pub(super) completes: Vec<Completing>,
    pub(super) deliveries: Vec<Delivery>,
    /// The deliveries that were nacked or extended in this incarnation of the bus.
    pub(super) nacks_and_extends: Vec<(ConnId, Position, Token)>,
    /// How often each event was delivered, over all incarnations of the bus.
    pub(super) delivered: BTreeMap<(ServiceName, Position), u32>,
    /// For the first undone event of a lane: the number of valid nacks since the last retry, and the time of the last one.
    pub(super) nacked: BTreeMap<(ServiceName, Position), (u32, Timestamp)>,
    pub(super) reads: Vec<Reading>,
    pub(super) streams: Vec<Stream>,
    pub(super) admin_calls: Vec<AdminRequest>,
    pub(super) stopped: bool,
}

impl Model {
    /// A model of a bus that has not begun, with an empty log.
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            log: Log::default(),
            term: Term::ZERO,
            marks: Marks::default(),
            now: Timestamp::ZERO,
            quiet_at: Timestamp::ZERO,
            arrivals: 0,
            in_flight: None,
            connections: BTreeMap::new(),
            publishes: vec![],
            completes: vec![],
            deliveries: vec![],
            nacks_and_extends: vec![],
            delivered: BTreeMap::new(),
            nacked: BTreeMap::new(),
            reads: vec![],
            streams: vec![],
            admin_calls: vec![],
            stopped: false,
        }
    }

    /// What is durable.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The situations that were reached.
    pub fn marks(&self) -> &Marks {
        &self.marks
    }

    /// Notes a situation that only the driver can see.
    pub fn reach(&mut self, mark: Mark) {
        self.marks.reach(mark);
    }

    /// The commit in flight, and whether the store has applied it.
    pub fn under_way(&self) -> Option<&(Arc<Commit>, bool)> {
        self.in_flight.as_ref()
    }

    /// The connections of this incarnation of the bus.
    pub fn connections(&self) -> &BTreeMap<ConnId, Connection> {
        &self.connections
    }

    /// The deliveries of this incarnation of the bus, in the order in which they were sent.
    pub fn deliveries(&self) -> &[Delivery] {
        &self.deliveries
    }

    /// The rebuilds of this incarnation of the bus.
    pub fn streams(&self) -> &[Stream] {
        &self.streams
    }

    /// Whether the bus has stopped.
    pub fn has_stopped(&self) -> bool {
        self.stopped
    }

    /// Starts a new incarnation of the bus. Everything but the log is lost.
    pub fn recover(&mut self, now: Timestamp) -> Recovered {
        let recovered = self.log.recover();
        if !recovered.lanes.is_empty() {
            self.marks.reach(Mark::RecoveredBehind);
        }
        // Only the nacks that the store has counted survive. The time zero means that no back-off is left.
        let nacked = std::mem::take(&mut self.nacked);
        for ((service, position), (count, _)) in nacked {
            if let Some(event) = self.log.event(position)
                && let Some(lane) = self.log.lane(&service, &event.key)
                && self.is_first_undone(&service, event)
            {
                self.nacked.insert((service, position), (count.min(lane.failures), Timestamp::ZERO));
            }
        }
        self.term = recovered.term;
        self.now = now;
        self.quiet_at = now;
        self.in_flight = None;
        self.connections.clear();
        self.publishes.clear();
        self.completes.clear();
        self.deliveries.clear();
        self.nacks_and_extends.clear();
        self.reads.clear();
        self.streams.clear();
        self.admin_calls.clear();
        self.stopped = false;
        recovered
    }

    /// Whether another bus took a newer term.
    pub fn is_usurped(&self) -> bool {
        self.term != self.log.term()
    }

    /// Lets another bus take a term.
    pub fn usurp(&mut self) {
        self.log.hand_out_term();
    }

    /// Lets the store apply the commit in flight.
    pub fn apply_commit(&mut self) -> Judged {
        let Some((commit, applied)) = &mut self.in_flight else { return Ok(()) };
        if *applied {
            return Ok(());
        }
        *applied = true;
        let commit = commit.clone();
        self.log
            .commit(&commit)
            .map_err(|error| Broken { rule: "the store's last line", what: format!("{error}: {commit:?}") })?;
        self.check_given_up()?;
        audit::check_frontiers(&self.log)
    }

    /// Records an input that the bus is about to get.
    pub fn input(&mut self, now: Timestamp, input: &Input) {
        self.now = now;
        match input {
            Input::Connected { conn } => self.on_connected(*conn),
            Input::Disconnected { conn } => self.on_disconnected(*conn),
            Input::Frame { conn, frame } => {
                self.arrivals += 1;
                self.mark_seen(*conn);
                self.on_frame(*conn, frame);
            }
            Input::Admin { conn, admin, .. } => {
                self.arrivals += 1;
                self.on_admin_request(*conn, admin);
            }
            Input::Committed { .. } | Input::CommitFailed { .. } => self.in_flight = None,
            Input::LookedUp { .. } | Input::ReadDone { .. } | Input::TermIs { .. } | Input::Drain | Input::Timeout => {}
        }
    }

    fn on_frame(&mut self, conn: ConnId, frame: &ToBus) {
        match frame {
            ToBus::Hello(hello) => self.on_hello(conn, hello),
            ToBus::Ready(_) => self.on_ready(conn),
            ToBus::Publish(publish) => self.on_publish(conn, publish),
            ToBus::Complete(complete) => self.on_complete(conn, complete),
            ToBus::Nack(nack) => self.on_nack(conn, nack.position, nack.token),
            ToBus::Extend(extend) => self.on_extend(conn, extend.position, extend.token),
            ToBus::Read(read) => self.on_read(conn, read),
            ToBus::Rebuild(rebuild) => self.on_rebuild(conn, rebuild),
            ToBus::Credit(credit) => self.on_credit(conn, credit),
            ToBus::Ping(_) => {}
            ToBus::Bye(_) => self.on_bye(conn),
        }
    }

    /// Checks an output of the bus.
    pub fn output(&mut self, output: &Output) -> Judged {
        must!(!self.stopped, "stopping", "{output:?} came after the bus had stopped");
        match output {
            Output::Send { conn, frame } => self.check_sent(*conn, frame),
            Output::Answer { conn, answer } => self.check_answer(*conn, answer),
            Output::Close { conn } => {
                self.on_closed(*conn);
                Ok(())
            }
            Output::Commit(commit) => self.check_commit(commit),
            Output::Read { read, .. } => {
                match &**read {
                    Read::Lane { .. } => self.marks.reach(Mark::LaneDrained),
                    Read::Undone { .. } => self.marks.reach(Mark::ServiceCaughtUp),
                    _ => {}
                }
                Ok(())
            }
            Output::Record(What::Sizes { sizes }) => {
                for (name, size, limit) in sizes {
                    must!(size <= limit, "bounded", "{name} is {size}, the limit is {limit}");
                }
                Ok(())
            }
            Output::LookUp { .. } | Output::CheckTerm | Output::Record(_) => Ok(()),
            Output::Stop { .. } => {
                self.stopped = true;
                Ok(())
            }
        }
    }

    fn check_sent(&mut self, conn: ConnId, frame: &FromBus) -> Judged {
        let Some(connection) = self.connections.get(&conn) else {
            return Err(Broken { rule: "answers", what: format!("{conn:?} never was: {frame:?}") });
        };
        if connection.gone || connection.closed {
            self.sent_to_nobody(conn, frame);
            return Ok(());
        }
        match frame {
            FromBus::Welcome(welcome) => self.check_welcome(conn, welcome),
            FromBus::Receipts(receipts) => self.check_receipts(conn, receipts),
            FromBus::Deliver(deliver) => self.check_delivery(conn, deliver),
            FromBus::Completed(completed) => self.check_completed(conn, completed),
            FromBus::Conflict(conflict) => self.check_conflict(conn, conflict),
            FromBus::Fenced(fenced) => self.check_fenced(conn, fenced),
            FromBus::Rejected(rejected) => self.check_rejected(conn, rejected),
            FromBus::Events(events) => self.check_events(conn, events),
            FromBus::Rebuilt(rebuilt) => self.check_rebuilt(conn, rebuilt),
            FromBus::Resume(_) => self.check_resume(conn),
            FromBus::Error(error) => self.check_error(conn, error),
            FromBus::Pong(_) | FromBus::Closing(_) => Ok(()),
        }
    }

    /// Handles a frame to a connection that has ended, which the driver drops. A delivery is still counted, since the bus may
    /// count its failure.
    fn sent_to_nobody(&mut self, conn: ConnId, frame: &FromBus) {
        if let FromBus::Deliver(deliver) = frame
            && let Some(hello) = &self.connections[&conn].hello
        {
            *self.delivered.entry((hello.service.clone(), deliver.event.position)).or_default() += 1;
        }
    }

    fn check_answer(&mut self, conn: ConnId, answer: &AdminAnswer) -> Judged {
        self.check_admin_answer(conn, answer)
    }

    fn check_commit(&mut self, commit: &Arc<Commit>) -> Judged {
        must!(self.in_flight.is_none(), "one commit at a time", "{commit:?} came while one is under way");
        must!(commit.term == self.term, "terms", "{commit:?} is not of {}", self.term);
        let mut after = self.log.clone();
        // The commit of a usurped bus is not judged, since the store will refuse it.
        if self.term == self.log.term() {
            after
                .commit(commit)
                .map_err(|error| Broken { rule: "the store's last line", what: format!("{error}: {commit:?}") })?;
            self.check_batches(commit, &after)?;
            self.check_completions(commit, &after)?;
            self.check_lane_changes(commit, &after)?;
            self.check_service_changes(commit)?;
        }
        self.in_flight = Some((commit.clone(), false));
        Ok(())
    }

    /// Records that the bus has no more output for now.
    pub fn drained(&mut self) {
        if self.in_flight.is_none() {
            self.quiet_at = self.now;
            self.connections.values_mut().for_each(Connection::reset_credit_high);
        }
    }

    /// Whether a commit under way, or the log, ends this event for this service.
    pub(super) fn is_ending(&self, service: &ServiceName, position: Position) -> bool {
        self.log.ended(service, position).is_some()
            || self.in_flight.as_ref().is_some_and(|(commit, _)| {
                commit.completions.iter().any(|ended| ended.service == *service && ended.position == position)
            })
    }

    /// Whether this is the first event of its lane that is not done.
    pub(super) fn is_first_undone(&self, service: &ServiceName, event: &dacapo_core::Event) -> bool {
        self.log.undone(service).find(|undone| undone.key == event.key).is_some_and(|undone| undone.id == event.id)
    }

    /// Describes the requests on live connections that have no response.
    pub fn unanswered(&self) -> Vec<String> {
        let is_open = |conn: &ConnId| self.connections.get(conn).is_some_and(Connection::lives);
        let mut all = vec![];
        let hellos = self.connections.iter().filter(|(_, connection)| connection.lives() && connection.is_joining());
        all.extend(hellos.map(|(conn, connection)| format!("{conn:?}: {:?}", connection.hello)));
        let publishes = self.publishes.iter().filter(|publish| is_open(&publish.conn) && !publish.answered);
        all.extend(publishes.map(|publish| format!("{publish:?}")));
        let completes = self.completes.iter().filter(|complete| is_open(&complete.conn));
        let completes = completes.filter(|complete| !complete.answered && !complete.in_doubt);
        all.extend(completes.map(|complete| format!("{complete:?}")));
        let reads = self.reads.iter().filter(|read| is_open(&read.conn) && !read.answered);
        all.extend(reads.map(|read| format!("{read:?}")));
        let asked = self.admin_calls.iter().filter(|asked| is_open(&asked.conn) && !asked.answered);
        all.extend(asked.map(|asked| format!("{asked:?}")));
        let throttled = self.connections.iter().filter(|(_, connection)| connection.lives() && connection.throttled);
        all.extend(throttled.map(|(conn, _)| format!("{conn:?} waits for resume")));
        let streams = self.streams.iter().filter(|stream| is_open(&stream.conn) && stream.is_overdue(&self.log));
        all.extend(streams.map(|stream| format!("{stream:?}")));
        all
    }

    /// The events that must still be handled: those that are taken, not ended, and not in a parked lane.
    pub fn owed(&self) -> Vec<(ServiceName, Position)> {
        audit::outstanding(&self.log)
    }
}
