//! The process of a bus: what the server does around the state machine, without tasks and sockets.
//!
//! It handles one input, then all outputs in order; faults can strike before each. A bus that cannot continue is
//! dropped with all its connections, and recovered from the store after a back-off. When it is shut down, it accepts
//! nothing new, waits for running commits, and sends `closing` to every client.

mod full_disk;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use dacapo_backends::server::{ServerConfig, points, queued_weight, weight_of};
use dacapo_core::{
    access::{Denied, Judgement, Secret, Speaker, TokenBook},
    bus::{self, Admin, AdminAnswer, Bus, ConnId, Input, Output},
    hashed::Hashed,
    hooks::{Identity, Point, Verdict},
    names::Term,
    store::{Recovered, StoreError},
    trace::{Frame, What},
    wire::{self, Closing, ErrorCode, FromBus, ToBus},
};
use dacapo_service::Response;

use super::{
    hosts::{INVARIANTS_EVERY, Returned},
    network::{Asked, Heard, WINDOW_BYTES},
    port::{Answered, BusId},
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

/// What waits for the machine, in the order in which it came.
enum Arrival {
    Connected(ConnId, ConnectionId),
    Frame(ConnId, Hashed<ToBus>),
    Admin(ConnId, Admin),
    Disconnected(ConnId),
}

/// What waits at the door, which a process that stands still does not open.
enum Knock {
    Upgrade(ConnectionId),
    Ask(ConnectionId, Admin),
    Read(ConnectionId),
}

/// An administrator's question.
struct Question {
    connection: ConnectionId,
    until_us: u64,
}

/// Why the machine does not go on.
enum BusExit {
    Stopped(String),
    TakenOver(StoreError),
    Died,
}

/// How far carrying out has come.
enum Drained {
    All,
    /// What is next waits until then.
    Until(u64),
}

/// A life of the bus's host.
pub(super) struct BusProcess {
    host: HostId,
    config: ServerConfig,
    state: State,
    bus: Option<Bus>,
    term: Term,
    began_us: u64,
    back_off: Duration,
    /// Which of the buses of this life runs.
    number: u64,
    /// Connections that the bus knows. What comes from others is left over from a former one.
    conns: BTreeMap<ConnId, ConnectionId>,
    /// The tokens, where they are demanded, and who speaks on each connection.
    tokens: Option<TokenBook>,
    speakers: BTreeMap<ConnId, Speaker>,
    /// The numbers of all connections that are open.
    numbers: BTreeMap<ConnectionId, ConnId>,
    last_conn: u64,
    questions: BTreeMap<ConnId, Question>,
    door: VecDeque<Knock>,
    inbox: VecDeque<Arrival>,
    answers: VecDeque<Answered>,
    answers_due: u64,
    /// Inputs that the process itself caused; they come before any other.
    caused: VecDeque<Input>,
    delayed: Option<(u64, Output)>,
    taken_over: Option<StoreError>,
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
        Self {
            host,
            back_off: config.restart_first,
            config,
            state: State::Begins,
            bus: None,
            term: Term::default(),
            began_us: 0,
            number: 0,
            conns: BTreeMap::new(),
            tokens: run_state.plan.settings.guarded.then(setup::tokens),
            speakers: BTreeMap::new(),
            numbers: BTreeMap::new(),
            last_conn: 0,
            questions: BTreeMap::new(),
            door: VecDeque::new(),
            inbox: VecDeque::new(),
            answers: VecDeque::new(),
            answers_due: 0,
            caused: VecDeque::new(),
            delayed: None,
            taken_over: None,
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
    pub(super) fn hear(&mut self, run_state: &mut RunState, connection: ConnectionId, heard: Heard) {
        match heard {
            Heard::Upgrade => self.door.push_back(Knock::Upgrade(connection)),
            Heard::Request(asked) => match *asked {
                Asked::Bus(admin) => self.door.push_back(Knock::Ask(connection, admin)),
                Asked::Log => self.door.push_back(Knock::Read(connection)),
                Asked::Service { .. } => {}
            },
            Heard::ToBus(frame) => {
                if let Some(conn) = self.numbers.get(&connection) {
                    self.inbox.push_back(Arrival::Frame(*conn, run_state.through_wire_to_bus(frame)));
                }
            }
            Heard::Ended => {
                if let Some(conn) = self.numbers.remove(&connection) {
                    self.questions.remove(&conn);
                    self.inbox.push_back(Arrival::Disconnected(conn));
                }
            }
            Heard::Opened | Heard::Refused(_) | Heard::FromBus(..) | Heard::Response(_) => {}
        }
    }

    /// Takes in an answer of the store, unless a former bus of this life asked.
    pub(super) fn answered(&mut self, bus: u64, answer: Answered) {
        if bus == self.number {
            self.answers_due -= 1;
            self.answers.push_back(answer);
        }
    }

    /// Goes on as far as it can; how the process ended, if it did.
    pub(super) fn run(&mut self, run_state: &mut RunState) -> Option<Returned> {
        loop {
            if self.bus.is_some() {
                match self.drain(run_state) {
                    Ok(Drained::All) => {}
                    Ok(Drained::Until(until_us)) => {
                        run_state.wake_at(self.host, until_us);
                        return None;
                    }
                    Err(BusExit::Died) => return Some(Returned::Died),
                    Err(BusExit::TakenOver(error)) => {
                        return Some(match self.close_all(run_state, &error.to_string()) {
                            Ok(()) => self.end(run_state, Some(error.to_string())),
                            Err(_) => Returned::Died,
                        });
                    }
                    Err(BusExit::Stopped(reason)) => {
                        if self.stop(run_state, &reason).is_err() {
                            return Some(Returned::Died);
                        }
                    }
                }
            }
            if let Some(until_us) = run_state.paused_until_us(self.host) {
                run_state.wake_at(self.host, until_us);
                return None;
            }
            if !self.open_door(run_state) {
                return Some(Returned::Died);
            }
            self.expire_questions(run_state);
            if self.is_full {
                self.answer_while_full(run_state);
            }
            let input = match self.state {
                State::Begins => {
                    let point = Point { name: "bus recover", identity: Identity::None };
                    if run_state.before(self.host, None, point) == Verdict::Die {
                        return Some(Returned::Died);
                    }
                    self.answers_due += 1;
                    if !run_state.store_recovers(self.id()) {
                        return Some(Returned::Died);
                    }
                    self.state = State::Recovers;
                    continue;
                }
                State::Recovers | State::Waits { .. } if self.asked_to_end => return Some(self.end(run_state, None)),
                State::Recovers => match self.answers.pop_front() {
                    Some(Answered::Recovered(recovered)) => match *recovered {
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
                    Some(Answered::Input(_)) => continue,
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
                    Some(answered) => self.heard(answered)?,
                    None if self.answers_due == 0 || until_us <= run_state.now_us => {
                        return Some(match self.close_all(run_state, "the bus is shutting down") {
                            Ok(()) => self.end(run_state, None),
                            Err(_) => Returned::Died,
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
        self.term = recovered.term;
        self.began_us = run_state.now_us;
        let config = bus::Config { limits: self.config.limits.clone(), planted: self.config.planted, record: true };
        self.bus = Some(Bus::new(config, recovered, run_state.clock(self.host)));
        self.state = State::Runs;
    }

    /// The bus can go no further: another one is recovered after a while.
    fn stop(&mut self, run_state: &mut RunState, reason: &str) -> Result<(), BusExit> {
        self.close_all(run_state, &format!("the bus recovers from its store: {reason}"))?;
        self.bus = None;
        self.number += 1;
        self.conns.clear();
        self.speakers.clear();
        self.caused.clear();
        self.answers.clear();
        self.answers_due = 0;
        self.taken_over = None;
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

    fn end(&mut self, run_state: &mut RunState, reason: Option<String>) -> Returned {
        let returned = if reason.is_some() { Returned::Because } else { Returned::Quietly };
        let said = reason.unwrap_or_else(|| "it was asked to".to_owned());
        run_state.record(self.host, What::Stopped { reason: said });
        returned
    }

    /// Lets in who waits at the door, while the bus runs; whether the process lives on.
    fn open_door(&mut self, run_state: &mut RunState) -> bool {
        while let Some(knock) = self.door.pop_front() {
            let runs = matches!(self.state, State::Runs | State::Drains { .. }) || self.is_full;
            match knock {
                Knock::Upgrade(connection) => {
                    let speaker = self.speaker(run_state, connection);
                    if runs && speaker.is_err() {
                        run_state.mark(self.host, marks::TURNED_AWAY_AT_THE_DOOR);
                    }
                    let admitted = runs && speaker.is_ok();
                    run_state.admit(connection, admitted);
                    if admitted {
                        let conn = self.let_in(connection);
                        if let Ok(Some(speaker)) = speaker {
                            self.speakers.insert(conn, speaker);
                        }
                    }
                }
                Knock::Read(connection) if runs => {
                    if !self.read_for(run_state, connection) {
                        return false;
                    }
                }
                Knock::Ask(connection, _) | Knock::Read(connection) if !runs => {
                    run_state.respond(connection, Response::error(503, "the bus is not running"));
                }
                Knock::Ask(connection, admin) => {
                    let conn = self.let_in(connection);
                    let until_us = run_state.now_us + self.config.request_deadline.as_micros() as u64;
                    self.questions.insert(conn, Question { connection, until_us });
                    self.inbox.push_back(Arrival::Admin(conn, admin));
                }
                Knock::Read(_) => {}
            }
        }
        true
    }

    /// Who it is that knocks; none where no token is demanded.
    fn speaker(&self, run_state: &mut RunState, connection: ConnectionId) -> Result<Option<Speaker>, Denied> {
        let Some(book) = &self.tokens else { return Ok(None) };
        let hash = run_state.network.shown(connection).map(Secret::hash);
        Speaker::of(book, hash.as_ref(), run_state.clock(self.host).wall).map(Some)
    }

    fn let_in(&mut self, connection: ConnectionId) -> ConnId {
        self.last_conn += 1;
        let conn = ConnId(self.last_conn);
        self.numbers.insert(connection, conn);
        self.inbox.push_back(Arrival::Connected(conn, connection));
        conn
    }

    fn expire_questions(&mut self, run_state: &mut RunState) {
        if self.questions.is_empty() {
            return;
        }
        let now_us = run_state.now_us;
        let late: Vec<ConnId> =
            self.questions.iter().filter(|(_, asked)| asked.until_us <= now_us).map(|(conn, _)| *conn).collect();
        for conn in late {
            self.reply(run_state, conn, 504, "the bus did not answer in time");
        }
    }

    /// Answers an administrator, whose connection is over then.
    fn reply(&mut self, run_state: &mut RunState, conn: ConnId, status: u16, sentence: &str) {
        let Some(asked) = self.questions.remove(&conn) else { return };
        run_state.respond(asked.connection, Response::error(status, sentence));
        self.numbers.remove(&asked.connection);
        self.inbox.push_back(Arrival::Disconnected(conn));
    }

    fn next_input(&mut self, run_state: &mut RunState) -> Option<Input> {
        if let Some(input) = self.caused.pop_front() {
            return Some(input);
        }
        if let Some(answered) = self.answers.pop_front() {
            return self.heard(answered);
        }
        let now = run_state.clock(self.host).monotonic;
        if self.bus.as_ref().and_then(Bus::poll_timeout).is_some_and(|due| due <= now) {
            // Before the inbox, or a busy one would put off every deadline.
            return Some(Input::Timeout);
        }
        while let Some(arrival) = self.inbox.pop_front() {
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
        if let Some(until_us) = self.questions.values().map(|asked| asked.until_us).min() {
            run_state.wake_at(self.host, until_us);
        }
    }

    fn arrive(&mut self, run_state: &mut RunState, arrival: Arrival) -> Option<Input> {
        match arrival {
            Arrival::Connected(conn, connection) => {
                self.conns.insert(conn, connection);
                run_state.record(self.host, What::Connected { connection: conn.0 });
                if self.tokens.is_some() && !self.questions.contains_key(&conn) {
                    // One that a former bus let in has shown this one nothing.
                    let speaker = self.speakers.entry(conn).or_insert(Speaker::Nobody);
                    if let Some(what) = speaker.recorded(conn.0) {
                        run_state.record(self.host, what);
                    }
                }
                Some(Input::Connected { conn })
            }
            Arrival::Frame(conn, frame) => {
                self.conns.get(&conn)?;
                let recorded = Frame::ToBus(frame.clone());
                run_state.record(self.host, What::FrameReceived { connection: conn.0, frame: recorded });
                let frame = frame.into_inner();
                match self.judge(run_state, conn, &frame) {
                    Judgement::Pass => return Some(Input::Frame { conn, frame }),
                    Judgement::Answer(frame) => self.send(run_state, conn, frame),
                    Judgement::End(error) => {
                        let reason = error.message.clone();
                        self.send(run_state, conn, error.into());
                        self.send(run_state, conn, Closing { reason }.into());
                        self.close(run_state, conn);
                    }
                }
                None
            }
            Arrival::Admin(conn, admin) => {
                self.conns.contains_key(&conn).then_some(Input::Admin { conn, admin, by: None })
            }
            Arrival::Disconnected(conn) => {
                self.conns.remove(&conn)?;
                self.speakers.remove(&conn);
                run_state.record(self.host, What::Disconnected { connection: conn.0 });
                Some(Input::Disconnected { conn })
            }
        }
    }

    /// Asks whether the sender's token allows the frame, as the server's driver does.
    fn judge(&mut self, run_state: &mut RunState, conn: ConnId, frame: &ToBus) -> Judgement {
        let (Some(book), Some(speaker)) = (&self.tokens, self.speakers.get_mut(&conn)) else { return Judgement::Pass };
        let judgement = speaker.hear(book, frame, run_state.clock(self.host).wall);
        if matches!(frame, ToBus::Hello(_))
            && let Some(what) = speaker.recorded(conn.0)
        {
            run_state.record(self.host, what);
        }
        judgement
    }

    /// Takes note of an answer of the store on its way to the machine.
    fn heard(&mut self, answered: Answered) -> Option<Input> {
        let Answered::Input(input) = answered else { return None };
        match &*input {
            Input::CommitFailed { error, .. } => self.note_term(error),
            Input::TermIs { term: Ok(current) } if *current > self.term => {
                self.note_term(&StoreError::Fenced { mine: self.term, current: *current });
            }
            _ => {}
        }
        Some(*input)
    }

    fn note_term(&mut self, error: &StoreError) {
        if matches!(error, StoreError::Fenced { .. }) {
            self.taken_over.get_or_insert_with(|| error.clone());
        }
    }

    fn drain(&mut self, run_state: &mut RunState) -> Result<Drained, BusExit> {
        match self.delayed.take() {
            Some((until_us, output)) if until_us > run_state.now_us => {
                self.delayed = Some((until_us, output));
                return Ok(Drained::Until(until_us));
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
                        return Ok(Drained::Until(until_us));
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
        Ok(Drained::All)
    }

    fn carry_out(&mut self, run_state: &mut RunState, output: Output) -> Result<(), BusExit> {
        let bus = self.id();
        match output {
            Output::Send { conn, frame } => self.send(run_state, conn, frame),
            Output::Answer { conn, answer } => match answer {
                AdminAnswer::Error(error) => self.reply(run_state, conn, status_of(error.code), &error.message),
                _ => self.reply(run_state, conn, 200, "done"),
            },
            Output::Close { conn } => self.close(run_state, conn),
            Output::Commit(commit) => {
                let (sequence, events, completions) = (commit.sequence, commit.events.len(), commit.completions.len());
                run_state.record(self.host, What::CommitSubmitted { sequence, events, completions });
                return self.called(run_state.store_commits(bus, Arc::clone(&commit)));
            }
            Output::LookUp { id, look_up } => return self.called(run_state.store_looks_up(bus, id, &look_up)),
            Output::Read { id, read } => return self.called(run_state.store_reads(bus, id, &read)),
            Output::CheckTerm => return self.called(run_state.store_tells_term(bus)),
            Output::Record(what) => run_state.record(self.host, what),
            Output::Stop { reason } => {
                return Err(match self.taken_over.take() {
                    Some(error) => BusExit::TakenOver(error),
                    None => BusExit::Stopped(reason),
                });
            }
        }
        Ok(())
    }

    /// The store was called: an answer will come, unless the call was the end of this life.
    fn called(&mut self, alive: bool) -> Result<(), BusExit> {
        self.answers_due += u64::from(alive);
        if alive { Ok(()) } else { Err(BusExit::Died) }
    }

    fn send(&mut self, run_state: &mut RunState, conn: ConnId, frame: FromBus) {
        let Some(connection) = self.conns.get(&conn).copied() else { return };
        let frame = Hashed::new(frame);
        let recorded = Frame::FromBus(frame.clone());
        run_state.record(self.host, What::FrameSent { connection: conn.0, frame: recorded });
        if self.questions.contains_key(&conn) {
            match &*frame {
                FromBus::Error(error) => self.reply(run_state, conn, status_of(error.code), &error.message),
                FromBus::Closing(_) => self.reply(run_state, conn, 503, "the bus stopped before it answered"),
                _ => {}
            }
            return;
        }
        let queued = run_state.network.unread(connection, self.host).saturating_sub(WINDOW_BYTES);
        let queued = (queued > 0).then_some(queued);
        let bytes_max = self.config.limits.send_queue_bytes_max;
        let Some(bytes) = queued_weight(queued, weight_of(&frame), bytes_max) else {
            let error = wire::Error {
                code: ErrorCode::SlowReader,
                message: format!("more than {bytes_max} bytes wait for this connection, which does not read"),
                help: "reconnect, read faster, or ask for less credit".to_owned(),
                request: None,
            };
            run_state.mark(self.host, marks::SLOW_READER_CUT);
            run_state.send_from_bus(connection, Hashed::new(error.into()), 0);
            self.close(run_state, conn);
            return;
        };
        let frame = run_state.through_wire_from_bus(frame);
        run_state.send_from_bus(connection, frame, bytes);
    }

    /// Closes a connection, and tells the bus.
    fn close(&mut self, run_state: &mut RunState, conn: ConnId) {
        let Some(connection) = self.conns.remove(&conn) else { return };
        self.numbers.remove(&connection);
        self.questions.remove(&conn);
        run_state.close(connection, self.host);
        run_state.record(self.host, What::Disconnected { connection: conn.0 });
        self.caused.push_back(Input::Disconnected { conn });
    }

    /// Tells everyone why, and closes.
    fn close_all(&mut self, run_state: &mut RunState, reason: &str) -> Result<(), BusExit> {
        let conns: Vec<ConnId> = self.conns.keys().copied().collect();
        for conn in conns {
            let frame = FromBus::from(Closing { reason: reason.to_owned() });
            match run_state.before(self.host, None, points::of_frame(&frame)) {
                Verdict::Die => return Err(BusExit::Died),
                Verdict::Lose => {}
                Verdict::Go | Verdict::Delay(_) | Verdict::Twice | Verdict::Fail(_) => {
                    self.send(run_state, conn, frame)
                }
            }
            self.close(run_state, conn);
        }
        Ok(())
    }
}

/// The status with which the server's routes answer this.
fn status_of(code: ErrorCode) -> u16 {
    match code {
        ErrorCode::NotFound => 404,
        ErrorCode::LimitReached => 429,
        ErrorCode::Unavailable | ErrorCode::Silent | ErrorCode::SlowReader => 503,
        _ => 400,
    }
}
