//! The bus's side of the simulated connections: it carries out what the server's [`admission`] decides.

use std::collections::{BTreeMap, VecDeque};

use dacapo_backends::server::admission::{self, Ending, Full, Transport, status_of};
use dacapo_core::{
    Position, TokenName, WallTime,
    access::Speaker,
    bus::{Admin, AdminAnswer, ConnId},
    hashed::Hashed,
    trace::{Frame, What},
    wire::{FromBus, ToBus},
};
use dacapo_service::Response;

use crate::{
    engine::event::{
        network::WINDOW_BYTES,
        queue::{ConnectionId, HostId},
        run_state::RunState,
    },
    marks,
};

/// What waits for the machine, in the order in which it came.
pub(super) enum Arrival {
    Connected(ConnId, ConnectionId, Speaker),
    Frame(ConnId, Hashed<ToBus>),
    Admin(ConnId, Admin, Option<TokenName>),
    Disconnected(ConnId),
}

/// An administrator's question.
struct Question {
    connection: ConnectionId,
    until_us: u64,
}

/// The open connections of a process, over all incarnations of its bus.
pub(super) struct Clients {
    host: HostId,
    queue_bytes_max: usize,
    numbers: BTreeMap<ConnectionId, ConnId>,
    last_conn: u64,
    questions: BTreeMap<ConnId, Question>,
    pub(super) inbox: VecDeque<Arrival>,
    /// The end of what is durable, as the process has heard.
    pub(super) durable: Position,
}

/// The clients on the network of a run.
pub(super) struct Sockets<'a> {
    clients: &'a mut Clients,
    run_state: &'a mut RunState,
}

impl Clients {
    pub(super) fn new(host: HostId, queue_bytes_max: usize) -> Self {
        Self {
            host,
            queue_bytes_max,
            numbers: BTreeMap::new(),
            last_conn: 0,
            questions: BTreeMap::new(),
            inbox: VecDeque::new(),
            durable: Position::ZERO,
        }
    }

    pub(super) fn on<'a>(&'a mut self, run_state: &'a mut RunState) -> Sockets<'a> {
        Sockets { clients: self, run_state }
    }

    pub(super) fn let_in(&mut self, connection: ConnectionId, speaker: Speaker) -> ConnId {
        self.last_conn += 1;
        let conn = ConnId(self.last_conn);
        self.numbers.insert(connection, conn);
        self.inbox.push_back(Arrival::Connected(conn, connection, speaker));
        conn
    }

    /// Lets in an administrator, who waits for the answer until this time.
    pub(super) fn ask(&mut self, connection: ConnectionId, speaker: Speaker, admin: Admin, until_us: u64) {
        let by = speaker.name().cloned();
        let conn = self.let_in(connection, speaker);
        self.questions.insert(conn, Question { connection, until_us });
        self.inbox.push_back(Arrival::Admin(conn, admin, by));
    }

    pub(super) fn receive(&mut self, run_state: &mut RunState, connection: ConnectionId, frame: Hashed<ToBus>) {
        if let Some(conn) = self.numbers.get(&connection) {
            self.inbox.push_back(Arrival::Frame(*conn, run_state.through_wire_to_bus(frame)));
        }
    }

    pub(super) fn ended(&mut self, connection: ConnectionId) {
        if let Some(conn) = self.numbers.remove(&connection) {
            self.questions.remove(&conn);
            self.inbox.push_back(Arrival::Disconnected(conn));
        }
    }

    /// When the next question expires.
    pub(super) fn due_us(&self) -> Option<u64> {
        self.questions.values().map(|asked| asked.until_us).min()
    }

    pub(super) fn expire_questions(&mut self, run_state: &mut RunState) {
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
}

impl Transport for Sockets<'_> {
    type Socket = ConnectionId;

    fn now(&mut self) -> WallTime {
        self.run_state.clock(self.clients.host).wall
    }

    fn durable(&self) -> Position {
        self.clients.durable
    }

    fn is_recording(&self) -> bool {
        true
    }

    fn record(&mut self, what: What) {
        self.run_state.record(self.clients.host, what);
    }

    fn send(&mut self, conn: ConnId, to: &ConnectionId, frame: FromBus, _: Option<Position>) -> Result<(), Full> {
        let frame = Hashed::new(frame);
        self.record(What::FrameSent { connection: conn.0, frame: Frame::FromBus(frame.clone()) });
        let queued = self.queued(to);
        let Self { clients, run_state } = self;
        if clients.questions.contains_key(&conn) {
            match &*frame {
                FromBus::Error(error) => clients.reply(run_state, conn, status_of(error.code), &error.message),
                FromBus::Closing(_) => clients.reply(run_state, conn, 503, "the bus stopped before it answered"),
                _ => {}
            }
            return Ok(());
        }
        let weight = admission::waiting_weight(&frame);
        let (bytes, fits) = admission::charge((queued > 0).then_some(queued), weight, clients.queue_bytes_max);
        let frame = run_state.through_wire_from_bus(frame);
        run_state.send_from_bus(*to, frame, bytes);
        fits
    }

    /// The queue begins behind what the buffers of the two systems hold.
    fn queued(&self, connection: &ConnectionId) -> usize {
        self.run_state.network.unread(*connection, self.clients.host).saturating_sub(WINDOW_BYTES)
    }

    fn answer(&mut self, conn: ConnId, _: &ConnectionId, answer: AdminAnswer) -> Result<(), Full> {
        match answer {
            AdminAnswer::Error(error) => {
                self.clients.reply(self.run_state, conn, status_of(error.code), &error.message);
            }
            _ => self.clients.reply(self.run_state, conn, 200, "done"),
        }
        Ok(())
    }

    fn close(&mut self, conn: ConnId, connection: &ConnectionId, ending: Ending) {
        let Self { clients, run_state } = self;
        if let Ending::SlowReader(error) = ending {
            run_state.mark(clients.host, marks::SLOW_READER_CUT);
            run_state.send_from_bus(*connection, Hashed::new(error.into()), 0);
        }
        clients.numbers.remove(connection);
        clients.questions.remove(&conn);
        run_state.close(*connection, clients.host);
    }
}
