//! The process of a bus: what the server does around the state machine, without tasks and sockets.
//!
//! It handles one input, then all outputs in order; faults can strike before each. A bus that cannot continue is
//! dropped with all its connections, and recovered from the store after a back-off. When it is shut down, it accepts
//! nothing new, waits for running commits, and sends `closing` to every client.
//!
//! Admission, rights and queue overflow are not modelled: they are the server's own [`Connections`].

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
use dacapo_service::Response;

use self::clients::{Arrival, Clients};
use super::{
    hosts::{INVARIANTS_EVERY, ProcessExit},
    network::{HttpRequest, SocketEvent},
    port::{BusId, StoreReply},
    queue::{ConnectionId, HostId},
    run_state::RunState,
};
use crate::{engine::setup, marks};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// It is to ask the store what to begin with.
    Begins,
    /// The store has been asked.
    Recovers,
    /// It recovers again at this time.
    Waits { until_us: u64 },
    /// The machine runs.
    Runs,
    /// The machine runs, and delivers nothing more; it closes at this time at the latest.
    Drains { until_us: u64 },
    /// It takes nothing new, and ends at this time at the latest.
    Closes { until_us: u64 },
}

/// What waits at the door, which a process that stands still does not open.
enum WaitingRequest {
    Upgrade(ConnectionId),
    Ask(ConnectionId, Admin),
    Read(ConnectionId),
}

/// Why the machine does not go on.
enum BusExit {
    Stopped(String),
    TakenOver(StoreError),
    Died,
}

/// How far carrying out has come.
enum DrainProgress {
    All,
    /// What is next waits until then.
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
    /// Which of the buses of this incarnation runs.
    number: u64,
    access: Arc<Access>,
    connections: Connections<ConnectionId>,
    clients: Clients,
    door: VecDeque<WaitingRequest>,
    answers: VecDeque<StoreReply>,
    answers_due: u64,
    /// The commit that the store has not answered yet.
    committing: Option<Arc<Commit>>,
    delayed: Option<(u64, Output)>,
    stop_cause: StopCause,
    /// No bus can begin, since there is no room on the disk.
    is_full: bool,
    asked_to_end: bool,
    turns: u64,
    /// The machine is asked after this turn whether it broke a rule of its own.
    looks: bool,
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
            state: State::Begins,
            bus: None,
            began_us: 0,
            number: 0,
            door: VecDeque::new(),
            answers: VecDeque::new(),
            answers_due: 0,
            committing: None,
            delayed: None,
            stop_cause: StopCause::new(Term::default()),
            is_full: false,
            asked_to_end: false,
            turns: 0,
            looks: false,
        }
    }

    pub(super) fn ask_to_end(&mut self) {
        self.asked_to_end = true;
    }

    /// Whether the machine runs.
    pub(super) fn is_at_work(&self) -> bool {
        self.bus.is_some() && matches!(self.state, State::Runs | State::Drains { .. })
    }

    fn id(&self) -> BusId {
        BusId { host: self.host, bus: self.number }
    }

    /// Takes in what came on a connection.
    pub(super) fn receive(&mut self, run_state: &mut RunState, connection: ConnectionId, event: SocketEvent) {
        match event {
            SocketEvent::Upgrade => self.door.push_back(WaitingRequest::Upgrade(connection)),
            SocketEvent::Request(asked) => match *asked {
                HttpRequest::Bus(admin) => self.door.push_back(WaitingRequest::Ask(connection, admin)),
                HttpRequest::Log => self.door.push_back(WaitingRequest::Read(connection)),
                HttpRequest::Service { .. } => {}
            },
            SocketEvent::ToBus(frame) => self.clients.receive(run_state, connection, frame),
            SocketEvent::Ended => self.clients.ended(connection),
            SocketEvent::Opened | SocketEvent::Refused(_) | SocketEvent::FromBus(..) | SocketEvent::Response(_) => {}
        }
    }

    /// Takes in an answer of the store, unless a former bus of this incarnation asked.
    pub(super) fn answered(&mut self, bus: u64, answer: StoreReply) {
        if bus == self.number {
            self.answers_due -= 1;
            self.answers.push_back(answer);
        }
    }

    /// Goes on as far as it can; how the process ended, if it did.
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
            if !self.open_door(run_state) {
                return Some(ProcessExit::Died);
            }
            self.clients.expire_questions(run_state);
            if self.is_full {
                self.answer_while_full(run_state);
            }
            let input = match self.state {
                State::Begins => {
                    let point = Point { name: "bus recover", identity: Identity::None };
                    if run_state.before(self.host, None, point) == Verdict::Die {
                        return Some(ProcessExit::Died);
                    }
                    self.answers_due += 1;
                    if !run_state.store_recovers(self.id()) {
                        return Some(ProcessExit::Died);
                    }
                    self.state = State::Recovers;
                    continue;
                }
                State::Recovers | State::Waits { .. } if self.asked_to_end => return Some(self.end(run_state, None)),
                State::Recovers => match self.answers.pop_front() {
                    Some(StoreReply::Recovered(recovered)) => match *recovered {
                        Ok(recovered) => {
                            self.leave_full_disk(run_state);
                            self.begin(run_state, recovered);
                            continue;
                        }
                        Err(error @ (StoreError::Io(_) | StoreError::Full(_))) => {
                            if matches!(error, StoreError::Full(_)) {
                                self.fill_up(run_state);
                            }
                            self.wait(run_state);
                            continue;
                        }
                        Err(error) => {
                            let reason = format!("the bus cannot recover from its store: {error}");
                            return Some(self.end(run_state, Some(reason)));
                        }
                    },
                    Some(StoreReply::Input(_)) => continue,
                    None => return None,
                },
                State::Waits { until_us } if until_us <= run_state.now_us => {
                    self.state = State::Begins;
                    continue;
                }
                State::Waits { until_us } => {
                    run_state.wake_at(self.host, until_us);
                    return None;
                }
                State::Runs if self.asked_to_end => {
                    let patience_us = self.config.drain_deadline.as_micros() as u64;
                    self.state = State::Drains { until_us: run_state.now_us + patience_us };
                    run_state.record(self.host, What::Draining {});
                    Input::Drain
                }
                State::Drains { until_us } if until_us <= run_state.now_us || self.nothing_is_open() => {
                    let patience_us = self.config.shutdown_deadline.as_micros() as u64;
                    self.state = State::Closes { until_us: run_state.now_us + patience_us };
                    continue;
                }
                State::Drains { until_us } => {
                    let Some(input) = self.next_input(run_state) else {
                        self.wake_when_due(run_state);
                        run_state.wake_at(self.host, until_us);
                        return None;
                    };
                    input
                }
                State::Runs => {
                    let Some(input) = self.next_input(run_state) else {
                        self.wake_when_due(run_state);
                        return None;
                    };
                    input
                }
                State::Closes { until_us } => match self.answers.pop_front() {
                    Some(answered) => self.take_reply(run_state, answered)?,
                    None if self.answers_due == 0 || until_us <= run_state.now_us => {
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
            self.looks = self.turns.is_multiple_of(INVARIANTS_EVERY);
            run_state.count_turn();
        }
    }

    fn nothing_is_open(&self) -> bool {
        self.bus.as_ref().is_none_or(|bus| bus.open_deliveries() == 0)
    }

    fn begin(&mut self, run_state: &mut RunState, recovered: Recovered) {
        run_state.record(self.host, What::Recovered { recovered: Box::new(recovered.clone()) });
        self.stop_cause = StopCause::new(recovered.term);
        self.connections = Connections::new(&self.access, &self.config.limits, Mode::Leading);
        self.clients.durable = recovered.position;
        self.began_us = run_state.now_us;
        let config = bus::Config { limits: self.config.limits.clone(), planted: self.config.planted, record: true };
        let bus = Bus::new(config, recovered, run_state.clock(self.host));
        let behaviour = run_state.plan.behaviour();
        let bus = if behaviour.commit_wait { bus.with_commit_wait() } else { bus };
        let bus = if behaviour.survives_waits { bus } else { bus.without_call_history() };
        let bus = if behaviour.bus_routines { bus } else { bus.without_routines() };
        self.bus = Some(if behaviour.least_commit_wait { bus } else { bus.without_least_commit_wait() });
        self.state = State::Runs;
    }

    /// The bus can go no further: another one is recovered after a while.
    fn stop(&mut self, run_state: &mut RunState, reason: &str) -> Result<(), BusExit> {
        self.close_all(run_state, &format!("the bus recovers from its store: {reason}"))?;
        self.bus = None;
        self.number += 1;
        self.answers.clear();
        self.answers_due = 0;
        if self.stop_cause.is_full_disk() {
            self.fill_up(run_state);
        }
        if run_state.now_us - self.began_us > self.config.restart_max.as_micros() as u64 {
            self.back_off = self.config.restart_first;
        }
        self.wait(run_state);
        Ok(())
    }

    fn wait(&mut self, run_state: &RunState) {
        self.state = State::Waits { until_us: run_state.now_us + self.back_off.as_micros() as u64 };
        self.back_off = (self.back_off * 2).min(self.config.restart_max);
    }

    fn end(&mut self, run_state: &mut RunState, reason: Option<String>) -> ProcessExit {
        self.leave_full_disk(run_state);
        let returned = if reason.is_some() { ProcessExit::Because } else { ProcessExit::Quietly };
        let said = reason.unwrap_or_else(|| "it was asked to".to_owned());
        run_state.record(self.host, What::Stopped { reason: said });
        returned
    }

    /// Lets in who waits at the door, while the bus runs; whether the process lives on.
    fn open_door(&mut self, run_state: &mut RunState) -> bool {
        while let Some(knock) = self.door.pop_front() {
            let runs = matches!(self.state, State::Runs | State::Drains { .. }) || self.is_full;
            let (WaitingRequest::Upgrade(connection)
            | WaitingRequest::Ask(connection, _)
            | WaitingRequest::Read(connection)) = knock;
            let speaker = runs.then(|| self.speaker(run_state, connection, &knock));
            match (knock, speaker) {
                (WaitingRequest::Upgrade(_), Some(Ok(speaker))) => {
                    run_state.admit(connection, true);
                    self.clients.let_in(connection, speaker);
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
                (WaitingRequest::Ask(_, mut admin), Some(Ok(speaker))) => {
                    if let Admin::Forget { persons, affected } = &mut admin {
                        *affected = run_state.progress.keys_about(persons);
                    }
                    let until_us = run_state.now_us + self.config.request_deadline.as_micros() as u64;
                    self.clients.ask(connection, speaker, admin, until_us);
                }
                (WaitingRequest::Read(_), Some(Ok(_))) => {
                    if !self.read_for(run_state, connection) {
                        return false;
                    }
                }
            }
        }
        true
    }

    /// Who it is that knocks, if its token has the right that the server's route needs.
    fn speaker(
        &self,
        run_state: &mut RunState,
        connection: ConnectionId,
        knock: &WaitingRequest,
    ) -> Result<Speaker, Denied> {
        let now = run_state.clock(self.host).wall;
        let speaker = self.access.speaker(run_state.network.shown(connection), now)?;
        match knock {
            // Frames are judged one by one, and the token may still come with the hello.
            WaitingRequest::Upgrade(_) => {}
            WaitingRequest::Ask(..) => speaker.may_administer(now)?,
            WaitingRequest::Read(_) => speaker.may_read(now)?,
        }
        Ok(speaker)
    }

    fn next_input(&mut self, run_state: &mut RunState) -> Option<Input> {
        self.connections.resume_reads(&mut self.clients.on(run_state));
        if let Some(input) = self.connections.poll_caused() {
            return Some(input);
        }
        if let Some(answered) = self.answers.pop_front() {
            return self.take_reply(run_state, answered);
        }
        let now = run_state.clock(self.host).monotonic;
        if self.bus.as_ref().and_then(Bus::poll_timeout).is_some_and(|due| due <= now) {
            // Before the inbox, or a busy one would put off every deadline.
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
        let (connections, sockets) = (&mut self.connections, &mut self.clients.on(run_state));
        let bus = self.bus.as_ref()?;
        match arrival {
            Arrival::Connected(conn, socket, speaker) => Some(connections.connect(sockets, conn, socket, speaker)),
            Arrival::Frame(conn, frame) => connections.receive(sockets, bus, conn, frame),
            Arrival::Admin(conn, admin, by) => connections.admin(sockets, bus, conn, admin, by),
            Arrival::Disconnected(conn) => connections.disconnect(sockets, conn),
        }
    }

    /// Takes note of an answer of the store on its way to the machine.
    fn take_reply(&mut self, run_state: &mut RunState, answered: StoreReply) -> Option<Input> {
        let StoreReply::Input(input) = answered else { return None };
        if matches!(*input, Input::Committed { .. })
            && let Some(commit) = self.committing.take()
            && let Some(last) = commit.events.last()
        {
            self.connections.committed(&mut self.clients.on(run_state), &commit.events);
            self.clients.durable = last.position;
        }
        self.stop_cause.note(&input);
        Some(*input)
    }

    fn drain(&mut self, run_state: &mut RunState) -> Result<DrainProgress, BusExit> {
        match self.delayed.take() {
            Some((until_us, output)) if until_us > run_state.now_us => {
                self.delayed = Some((until_us, output));
                return Ok(DrainProgress::Until(until_us));
            }
            Some((_, output)) => self.carry_out(run_state, output)?,
            None => {}
        }
        while let Some(output) = self.bus.as_mut().and_then(Bus::poll_output) {
            if let Some(point) = points::of(&output) {
                match run_state.before(self.host, None, point) {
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
            self.carry_out(run_state, output)?;
        }
        // With debug assertions the machine looks after every input by itself.
        if std::mem::take(&mut self.looks)
            && !cfg!(debug_assertions)
            && let Some(bus) = &self.bus
        {
            bus.check_invariants();
        }
        Ok(DrainProgress::All)
    }

    fn carry_out(&mut self, run_state: &mut RunState, output: Output) -> Result<(), BusExit> {
        let bus = self.id();
        match output {
            Output::Send { conn, frame } => self.connections.send(&mut self.clients.on(run_state), conn, frame, None),
            Output::Answer { conn, answer } => self.connections.answer(&mut self.clients.on(run_state), conn, answer),
            Output::Close { conn } => self.connections.close(&mut self.clients.on(run_state), conn, Ending::ByTheBus),
            Output::Commit(commit) => {
                let (sequence, events, completions) = (commit.sequence, commit.events.len(), commit.completions.len());
                run_state.record(self.host, What::CommitSubmitted { sequence, events, completions });
                self.committing = Some(Arc::clone(&commit));
                return self.called(run_state.store_commits(bus, commit));
            }
            Output::LookUp { id, look_up } => return self.called(run_state.store_looks_up(bus, id, &look_up)),
            Output::Read { id, read } => return self.called(run_state.store_reads(bus, id, &read)),
            Output::CheckTerm => return self.called(run_state.check_term(bus)),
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

    /// The store was called: an answer will come, unless the call was the end of this incarnation.
    fn called(&mut self, alive: bool) -> Result<(), BusExit> {
        self.answers_due += u64::from(alive);
        if alive { Ok(()) } else { Err(BusExit::Died) }
    }

    /// Tells everyone why, and closes.
    fn close_all(&mut self, run_state: &mut RunState, reason: &str) -> Result<(), BusExit> {
        for conn in self.connections.open() {
            let frame = FromBus::from(Closing { reason: reason.to_owned() });
            let closing = match run_state.before(self.host, None, points::of_frame(&frame)) {
                Verdict::Die => return Err(BusExit::Died),
                Verdict::Lose => None,
                Verdict::Go | Verdict::Delay(_) | Verdict::Twice | Verdict::Fail(_) => Some(frame),
            };
            self.connections.dismiss(&mut self.clients.on(run_state), conn, closing);
        }
        Ok(())
    }
}
