//! The simulated process of a bus: what the real server does around the state machine, without tasks and sockets.
//!
//! It handles one input, then all outputs in order; a fault can occur before each. A bus that cannot continue is
//! dropped with all its connections, and recovered from the store after a back-off. When it is shut down, it accepts
//! nothing new, waits for running commits, and sends `closing` to every client.
//!
//! Admission, rights and queue overflow are not modelled here: they use the server's own [`Connections`].

mod clients;
mod full_disk;

use std::{collections::VecDeque, sync::Arc, time::Duration};

use dacapo_backends::server::{
    ServerConfig, StopCause,
    admission::{Access, Connections, Ending, Mode, RESUME_EVERY, status_of},
    points,
};
use dacapo_core::{
    access::{Denied, Speaker},
    bus::{self, Admin, Bus, Input, Output},
    hooks::{Identity, Point, Verdict},
    names::Term,
    store::{Commit, Recovered, StoreError},
    trace::What,
    wire::{Closing, FromBus},
};
use dacapo_harness::runs::marks;
use dacapo_service::Response;

use self::clients::{Arrival, Clients};
use super::{
    hosts::{INVARIANTS_EVERY, ProcessExit},
    network::{HttpRequest, SocketEvent},
    port::{BusId, StoreReply},
    queue::{ConnectionId, HostId},
    run_state::RunState,
};
use crate::engine::setup;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// The process is about to ask the store to recover.
    Starting,
    /// It waits for the store's recovery.
    Recovering,
    /// It backs off, and recovers again at this time.
    BackingOff { until_us: u64 },
    /// The machine runs.
    Running,
    /// The machine runs, but delivers nothing more. It begins to close at this time at the latest.
    Draining { until_us: u64 },
    /// It accepts nothing new, and ends at this time at the latest.
    Closing { until_us: u64 },
}

/// A request that has arrived and is not yet accepted. A paused process accepts none.
enum WaitingRequest {
    Upgrade(ConnectionId),
    Admin(ConnectionId, Admin),
    Read(ConnectionId),
}

/// Why the machine cannot continue.
enum BusExit {
    Stopped(String),
    TakenOver(StoreError),
    Died,
}

/// How far the machine's outputs have been handled.
enum DrainProgress {
    All,
    /// The next output is delayed until this time.
    Until(u64),
}

/// An incarnation of the bus's host.
pub(super) struct BusProcess {
    host: HostId,
    config: ServerConfig,
    state: State,
    bus: Option<Bus>,
    began_us: u64,
    back_off: Duration,
    /// Counts the buses that this incarnation has recovered, so that replies to an earlier one are ignored.
    bus_number: u64,
    access: Arc<Access>,
    connections: Connections<ConnectionId>,
    clients: Clients,
    backlog: VecDeque<WaitingRequest>,
    store_replies: VecDeque<StoreReply>,
    replies_pending: u64,
    /// The commit that the store has not answered yet.
    committing: Option<Arc<Commit>>,
    /// An output that a fault holds back, and until when.
    delayed: Option<(u64, Output)>,
    stop_cause: StopCause,
    /// No bus can begin, since there is no room on the disk.
    is_full: bool,
    asked_to_end: bool,
    turns: u64,
    /// Whether the machine checks its own invariants after this turn.
    checks_invariants: bool,
}

impl BusProcess {
    /// The process starts.
    pub(super) fn start(run_state: &mut RunState, host: HostId) -> Self {
        let incarnation = run_state.entropy(host);
        run_state.record(host, What::Started { incarnation });
        let config = setup::server_config(&run_state.plan);
        let access = Arc::new(Access::new(&config));
        Self {
            host,
            back_off: config.restart_first,
            connections: Connections::new(&access, &config.limits, Mode::Leading),
            clients: Clients::new(host, config.limits.send_queue_bytes_max),
            access,
            config,
            state: State::Starting,
            bus: None,
            began_us: 0,
            bus_number: 0,
            backlog: VecDeque::new(),
            store_replies: VecDeque::new(),
            replies_pending: 0,
            committing: None,
            delayed: None,
            stop_cause: StopCause::new(Term::default()),
            is_full: false,
            asked_to_end: false,
            turns: 0,
            checks_invariants: false,
        }
    }

    pub(super) fn ask_to_end(&mut self) {
        self.asked_to_end = true;
    }

    pub(super) fn is_running(&self) -> bool {
        self.bus.is_some() && matches!(self.state, State::Running | State::Draining { .. })
    }

    fn id(&self) -> BusId {
        BusId { host: self.host, bus: self.bus_number }
    }

    /// Queues what has arrived on a connection.
    pub(super) fn receive(&mut self, run_state: &mut RunState, connection: ConnectionId, event: SocketEvent) {
        match event {
            SocketEvent::Upgrade => self.backlog.push_back(WaitingRequest::Upgrade(connection)),
            SocketEvent::Request(request) => match *request {
                HttpRequest::Bus(admin) => self.backlog.push_back(WaitingRequest::Admin(connection, admin)),
                HttpRequest::Log => self.backlog.push_back(WaitingRequest::Read(connection)),
                HttpRequest::Service { .. } => {}
            },
            SocketEvent::ToBus(frame) => self.clients.receive(run_state, connection, frame),
            SocketEvent::Ended => self.clients.disconnect(connection),
            SocketEvent::Opened | SocketEvent::Refused(_) | SocketEvent::FromBus(..) | SocketEvent::Response(_) => {}
        }
    }

    /// Queues a reply of the store, unless it is for an earlier bus of this incarnation.
    pub(super) fn receive_reply(&mut self, bus: u64, answer: StoreReply) {
        if bus == self.bus_number {
            self.replies_pending -= 1;
            self.store_replies.push_back(answer);
        }
    }

    /// Runs as far as possible at the current time. Returns how the process has ended, if it has.
    pub(super) fn run(&mut self, run_state: &mut RunState) -> Option<ProcessExit> {
        loop {
            if self.bus.is_some() {
                match self.drain(run_state) {
                    Ok(DrainProgress::All) => {}
                    Ok(DrainProgress::Until(until_us)) => {
                        run_state.wake_at(self.host, until_us);
                        return None;
                    }
                    Err(BusExit::Died) => return Some(ProcessExit::Died),
                    Err(BusExit::TakenOver(error)) => {
                        return Some(match self.close_all(run_state, &error.to_string()) {
                            Ok(()) => self.end(run_state, Some(error.to_string())),
                            Err(_) => ProcessExit::Died,
                        });
                    }
                    Err(BusExit::Stopped(reason)) => {
                        if self.stop(run_state, &reason).is_err() {
                            return Some(ProcessExit::Died);
                        }
                    }
                }
            }
            if let Some(until_us) = run_state.paused_until_us(self.host) {
                run_state.wake_at(self.host, until_us);
                return None;
            }
            if !self.accept_requests(run_state) {
                return Some(ProcessExit::Died);
            }
            self.clients.expire_admin_requests(run_state);
            if self.is_full {
                self.answer_while_full(run_state);
            }
            // Each arm gives the machine's next input, or changes the state and continues, or returns to wait or to end.
            let input = match self.state {
                State::Starting => {
                    let point = Point { name: "bus recover", identity: Identity::None };
                    if run_state.verdict_at(self.host, None, point) == Verdict::Die {
                        return Some(ProcessExit::Died);
                    }
                    self.replies_pending += 1;
                    if !run_state.recover_store(self.id()) {
                        return Some(ProcessExit::Died);
                    }
                    self.state = State::Recovering;
                    continue;
                }
                State::Recovering | State::BackingOff { .. } if self.asked_to_end => {
                    return Some(self.end(run_state, None));
                }
                State::Recovering => match self.store_replies.pop_front() {
                    Some(StoreReply::Recovered(recovered)) => match self.end_recovery(run_state, *recovered) {
                        Some(exit) => return Some(exit),
                        None => continue,
                    },
                    Some(StoreReply::Input(_)) => continue,
                    None => return None,
                },
                State::BackingOff { until_us } if until_us <= run_state.now_us => {
                    self.state = State::Starting;
                    continue;
                }
                State::BackingOff { until_us } => {
                    run_state.wake_at(self.host, until_us);
                    return None;
                }
                State::Running if self.asked_to_end => {
                    let timeout_us = self.config.drain_deadline.as_micros() as u64;
                    self.state = State::Draining { until_us: run_state.now_us + timeout_us };
                    run_state.record(self.host, What::Draining {});
                    Input::Drain
                }
                State::Draining { until_us } if until_us <= run_state.now_us || self.nothing_is_open() => {
                    let timeout_us = self.config.shutdown_deadline.as_micros() as u64;
                    self.state = State::Closing { until_us: run_state.now_us + timeout_us };
                    continue;
                }
                State::Draining { until_us } => {
                    let Some(input) = self.next_input(run_state) else {
                        self.wake_when_due(run_state);
                        run_state.wake_at(self.host, until_us);
                        return None;
                    };
                    input
                }
                State::Running => {
                    let Some(input) = self.next_input(run_state) else {
                        self.wake_when_due(run_state);
                        return None;
                    };
                    input
                }
                State::Closing { until_us } => match self.store_replies.pop_front() {
                    Some(reply) => self.take_reply(run_state, reply)?,
                    None if self.replies_pending == 0 || until_us <= run_state.now_us => {
                        return Some(match self.close_all(run_state, "the bus is shutting down") {
                            Ok(()) => self.end(run_state, None),
                            Err(_) => ProcessExit::Died,
                        });
                    }
                    None => {
                        run_state.wake_at(self.host, until_us);
                        return None;
                    }
                },
            };
            let now = run_state.clock(self.host);
            let Some(bus) = &mut self.bus else { return None };
            bus.handle_input(now, input);
            self.turns += 1;
            self.checks_invariants = self.turns.is_multiple_of(INVARIANTS_EVERY);
            run_state.count_turn();
        }
    }

    /// Starts the machine, or backs off if the store may work later. Returns how the process has ended, if it has.
    fn end_recovery(&mut self, run_state: &mut RunState, result: Result<Recovered, StoreError>) -> Option<ProcessExit> {
        match result {
            Ok(recovered) => {
                self.leave_full_disk(run_state);
                self.start_machine(run_state, recovered);
            }
            Err(StoreError::Full(_)) => {
                self.enter_full_disk(run_state);
                self.begin_back_off(run_state);
            }
            Err(StoreError::Io(_)) => self.begin_back_off(run_state),
            Err(error) => {
                let reason = format!("the bus cannot recover from its store: {error}");
                return Some(self.end(run_state, Some(reason)));
            }
        }
        None
    }

    fn nothing_is_open(&self) -> bool {
        self.bus.as_ref().is_none_or(|bus| bus.open_deliveries() == 0)
    }

    fn start_machine(&mut self, run_state: &mut RunState, recovered: Recovered) {
        run_state.record(self.host, What::Recovered { recovered: Box::new(recovered.clone()) });
        self.stop_cause = StopCause::new(recovered.term);
        self.connections = Connections::new(&self.access, &self.config.limits, Mode::Leading);
        self.clients.durable = recovered.position;
        self.began_us = run_state.now_us;
        let config = bus::Config { limits: self.config.limits.clone(), planted: self.config.planted, record: true };
        let bus = Bus::new(config, recovered, run_state.clock(self.host)).with_commit_wait();
        self.bus = Some(self.config.retention.into_iter().fold(bus, Bus::with_retention));
        self.state = State::Running;
    }

    /// Drops a bus that cannot continue. Another one is recovered after a back-off.
    fn stop(&mut self, run_state: &mut RunState, reason: &str) -> Result<(), BusExit> {
        self.close_all(run_state, &format!("the bus recovers from its store: {reason}"))?;
        self.bus = None;
        self.bus_number += 1;
        self.store_replies.clear();
        self.replies_pending = 0;
        if self.stop_cause.is_full_disk() {
            self.enter_full_disk(run_state);
        }
        if run_state.now_us - self.began_us > self.config.restart_max.as_micros() as u64 {
            self.back_off = self.config.restart_first;
        }
        self.begin_back_off(run_state);
        Ok(())
    }

    fn begin_back_off(&mut self, run_state: &RunState) {
        self.state = State::BackingOff { until_us: run_state.now_us + self.back_off.as_micros() as u64 };
        self.back_off = (self.back_off * 2).min(self.config.restart_max);
    }

    fn end(&mut self, run_state: &mut RunState, reason: Option<String>) -> ProcessExit {
        self.leave_full_disk(run_state);
        let exit = if reason.is_some() { ProcessExit::Failed } else { ProcessExit::Clean };
        let text = reason.unwrap_or_else(|| "it was asked to".to_owned());
        run_state.record(self.host, What::Stopped { reason: text });
        exit
    }

    /// Accepts the waiting requests, or refuses them if the bus is not running. Returns false if the process has died.
    fn accept_requests(&mut self, run_state: &mut RunState) -> bool {
        while let Some(request) = self.backlog.pop_front() {
            // With a full disk no machine runs, but the process still answers.
            let runs = matches!(self.state, State::Running | State::Draining { .. }) || self.is_full;
            let (WaitingRequest::Upgrade(connection)
            | WaitingRequest::Admin(connection, _)
            | WaitingRequest::Read(connection)) = request;
            // `None` if the bus is not running, and an error if the client is denied.
            let speaker = runs.then(|| self.authorise(run_state, connection, &request));
            match (request, speaker) {
                (WaitingRequest::Upgrade(_), Some(Ok(speaker))) => {
                    run_state.admit(connection, true);
                    self.clients.accept(connection, speaker);
                }
                (WaitingRequest::Upgrade(_), refused) => {
                    if refused.is_some() {
                        run_state.mark(self.host, marks::TURNED_AWAY_AT_THE_DOOR);
                    }
                    run_state.admit(connection, false);
                }
                (_, None) => run_state.respond(connection, Response::error(503, "the bus is not running")),
                (_, Some(Err(denied))) => {
                    let error = denied.to_frame(None);
                    run_state.respond(connection, Response::error(status_of(error.code), &error.message));
                }
                (WaitingRequest::Admin(_, mut admin), Some(Ok(speaker))) => {
                    if let Admin::Forget { persons, affected } = &mut admin {
                        *affected = run_state.progress.keys_about(persons);
                    }
                    let until_us = run_state.now_us + self.config.request_deadline.as_micros() as u64;
                    self.clients.accept_admin(connection, speaker, admin, until_us);
                }
                (WaitingRequest::Read(_), Some(Ok(_))) => {
                    if !self.serve_read(run_state, connection) {
                        return false;
                    }
                }
            }
        }
        true
    }

    /// Identifies the client, and checks that its token has the right that the request needs.
    fn authorise(
        &self,
        run_state: &mut RunState,
        connection: ConnectionId,
        request: &WaitingRequest,
    ) -> Result<Speaker, Denied> {
        let now = run_state.clock(self.host).wall;
        let speaker = self.access.speaker(run_state.network.token(connection), now)?;
        match request {
            // Frames are authorised one by one, and the token may still come with the `hello`.
            WaitingRequest::Upgrade(_) => {}
            WaitingRequest::Admin(..) => speaker.may_administer(now)?,
            WaitingRequest::Read(_) => speaker.may_read(now)?,
        }
        Ok(speaker)
    }

    fn next_input(&mut self, run_state: &mut RunState) -> Option<Input> {
        self.connections.resume_reads(&mut self.clients.with(run_state));
        if let Some(input) = self.connections.poll_caused() {
            return Some(input);
        }
        if let Some(reply) = self.store_replies.pop_front() {
            return self.take_reply(run_state, reply);
        }
        let now = run_state.clock(self.host).monotonic;
        if self.bus.as_ref().and_then(Bus::poll_timeout).is_some_and(|due| due <= now) {
            // Timeouts come before the inbox, since a busy inbox would postpone every deadline.
            return Some(Input::Timeout);
        }
        while let Some(arrival) = self.clients.inbox.pop_front() {
            if let Some(input) = self.arrive(run_state, arrival) {
                return Some(input);
            }
        }
        None
    }

    fn wake_when_due(&mut self, run_state: &mut RunState) {
        if let Some(due) = self.bus.as_ref().and_then(Bus::poll_timeout) {
            run_state.wake_at_local(self.host, due);
        }
        if self.connections.holds_reads() {
            run_state.wake_at(self.host, run_state.now_us + RESUME_EVERY.as_micros() as u64);
        }
        if let Some(until_us) = self.clients.due_us() {
            run_state.wake_at(self.host, until_us);
        }
    }

    fn arrive(&mut self, run_state: &mut RunState, arrival: Arrival) -> Option<Input> {
        let (connections, sockets) = (&mut self.connections, &mut self.clients.with(run_state));
        let bus = self.bus.as_ref()?;
        match arrival {
            Arrival::Connected(conn, socket, speaker) => Some(connections.connect(sockets, conn, socket, speaker)),
            Arrival::Frame(conn, frame) => connections.receive(sockets, bus, conn, frame),
            Arrival::Admin(conn, admin, by) => connections.admin(sockets, bus, conn, admin, by),
            Arrival::Disconnected(conn) => connections.disconnect(sockets, conn),
        }
    }

    /// Does the server's bookkeeping for a reply of the store, and returns the input for the machine.
    fn take_reply(&mut self, run_state: &mut RunState, reply: StoreReply) -> Option<Input> {
        let StoreReply::Input(input) = reply else { return None };
        if matches!(*input, Input::Committed { .. })
            && let Some(commit) = self.committing.take()
            && let Some(last) = commit.events.last()
        {
            self.connections.committed(&mut self.clients.with(run_state), &commit.events);
            self.clients.durable = last.position;
        }
        self.stop_cause.note(&input);
        Some(*input)
    }

    /// Handles the machine's outputs in order, unless a fault delays one or kills the process.
    fn drain(&mut self, run_state: &mut RunState) -> Result<DrainProgress, BusExit> {
        match self.delayed.take() {
            Some((until_us, output)) if until_us > run_state.now_us => {
                self.delayed = Some((until_us, output));
                return Ok(DrainProgress::Until(until_us));
            }
            Some((_, output)) => self.handle_output(run_state, output)?,
            None => {}
        }
        while let Some(output) = self.bus.as_mut().and_then(Bus::poll_output) {
            if let Some(point) = points::of(&output) {
                match run_state.verdict_at(self.host, None, point) {
                    Verdict::Die => return Err(BusExit::Died),
                    Verdict::Lose if matches!(output, Output::Send { .. }) => continue,
                    Verdict::Delay(wait) => {
                        let until_us = run_state.now_us + wait.as_micros() as u64;
                        self.delayed = Some((until_us, output));
                        return Ok(DrainProgress::Until(until_us));
                    }
                    Verdict::Go | Verdict::Lose | Verdict::Twice | Verdict::Fail(_) => {}
                }
            }
            self.handle_output(run_state, output)?;
        }
        // With debug assertions, the machine checks its invariants after every input by itself.
        if std::mem::take(&mut self.checks_invariants)
            && !cfg!(debug_assertions)
            && let Some(bus) = &self.bus
        {
            bus.check_invariants();
        }
        Ok(DrainProgress::All)
    }

    fn handle_output(&mut self, run_state: &mut RunState, output: Output) -> Result<(), BusExit> {
        let bus = self.id();
        match output {
            Output::Send { conn, frame } => self.connections.send(&mut self.clients.with(run_state), conn, frame),
            Output::Answer { conn, answer } => self.connections.answer(&mut self.clients.with(run_state), conn, answer),
            Output::Close { conn } => self.connections.close(&mut self.clients.with(run_state), conn, Ending::ByTheBus),
            Output::Commit(commit) => {
                let (sequence, events, completions) = (commit.sequence, commit.events.len(), commit.completions.len());
                run_state.record(self.host, What::CommitSubmitted { sequence, events, completions });
                self.committing = Some(Arc::clone(&commit));
                return self.await_reply(run_state.commit_to_store(bus, commit));
            }
            Output::LookUp { id, look_up } => return self.await_reply(run_state.look_up_in_store(bus, id, &look_up)),
            Output::Read { id, read } => return self.await_reply(run_state.read_store(bus, id, &read)),
            Output::CheckTerm => return self.await_reply(run_state.check_term(bus)),
            Output::Record(what) => run_state.record(self.host, what),
            Output::Stop { reason } => {
                return Err(match self.stop_cause.taken_over() {
                    Some(error) => BusExit::TakenOver(error),
                    None => BusExit::Stopped(reason),
                });
            }
        }
        Ok(())
    }

    /// Counts a call to the store as pending. `alive` is false if the process has died in that call.
    fn await_reply(&mut self, alive: bool) -> Result<(), BusExit> {
        self.replies_pending += u64::from(alive);
        if alive { Ok(()) } else { Err(BusExit::Died) }
    }

    /// Sends the reason to every client, and closes its connection.
    fn close_all(&mut self, run_state: &mut RunState, reason: &str) -> Result<(), BusExit> {
        for conn in self.connections.open() {
            let frame = FromBus::from(Closing { reason: reason.to_owned() });
            let closing = match run_state.verdict_at(self.host, None, points::of_frame(&frame)) {
                Verdict::Die => return Err(BusExit::Died),
                Verdict::Lose => None,
                Verdict::Go | Verdict::Delay(_) | Verdict::Twice | Verdict::Fail(_) => Some(frame),
            };
            self.connections.dismiss(&mut self.clients.with(run_state), conn, closing);
        }
        Ok(())
    }
}
