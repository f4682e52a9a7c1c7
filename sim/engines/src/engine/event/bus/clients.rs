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
use dacapo_harness::runs::marks;
use dacapo_service::Response;

use crate::engine::event::{
    network::WINDOW_BYTES,
    queue::{ConnectionId, HostId},
    run_state::RunState,
};

/// An input that waits for the machine.
pub(super) enum Arrival {
    Connected(ConnId, ConnectionId, Speaker),
    Frame(ConnId, Hashed<ToBus>),
    Admin(ConnId, Admin, Option<TokenName>),
    Disconnected(ConnId),
}

/// An administrator's request that waits for its response.
struct AdminRequest {
    connection: ConnectionId,
    until_us: u64,
}

/// The open connections of a process, over all incarnations of its bus.
pub(super) struct Clients {
    host: HostId,
    queue_bytes_max: usize,
    conn_ids: BTreeMap<ConnectionId, ConnId>,
    last_conn: u64,
    admin_requests: BTreeMap<ConnId, AdminRequest>,
    pub(super) inbox: VecDeque<Arrival>,
    /// The end of the durable log, as far as the process knows.
    pub(super) durable: Position,
}

/// The clients together with the run's network: the `Transport` on which the server's admission code works.
pub(super) struct Sockets<'a> {
    clients: &'a mut Clients,
    run_state: &'a mut RunState,
}

impl Clients {
    pub(super) fn new(host: HostId, queue_bytes_max: usize) -> Self {
        Self {
            host,
            queue_bytes_max,
            conn_ids: BTreeMap::new(),
            last_conn: 0,
            admin_requests: BTreeMap::new(),
            inbox: VecDeque::new(),
            durable: Position::ZERO,
        }
    }

    pub(super) fn with<'a>(&'a mut self, run_state: &'a mut RunState) -> Sockets<'a> {
        Sockets { clients: self, run_state }
    }

    pub(super) fn accept(&mut self, connection: ConnectionId, speaker: Speaker) -> ConnId {
        self.last_conn += 1;
        let conn = ConnId(self.last_conn);
        self.conn_ids.insert(connection, conn);
        self.inbox.push_back(Arrival::Connected(conn, connection, speaker));
        conn
    }

    /// Accepts an administrator's request, which times out at `until_us`.
    pub(super) fn accept_admin(&mut self, connection: ConnectionId, speaker: Speaker, admin: Admin, until_us: u64) {
        let by = speaker.name().cloned();
        let conn = self.accept(connection, speaker);
        self.admin_requests.insert(conn, AdminRequest { connection, until_us });
        self.inbox.push_back(Arrival::Admin(conn, admin, by));
    }

    pub(super) fn receive(&mut self, run_state: &mut RunState, connection: ConnectionId, frame: Hashed<ToBus>) {
        if let Some(conn) = self.conn_ids.get(&connection) {
            self.inbox.push_back(Arrival::Frame(*conn, run_state.through_wire_to_bus(frame)));
        }
    }

    pub(super) fn disconnect(&mut self, connection: ConnectionId) {
        if let Some(conn) = self.conn_ids.remove(&connection) {
            self.admin_requests.remove(&conn);
            self.inbox.push_back(Arrival::Disconnected(conn));
        }
    }

    /// When the next request of an administrator times out.
    pub(super) fn due_us(&self) -> Option<u64> {
        self.admin_requests.values().map(|it| it.until_us).min()
    }

    pub(super) fn expire_admin_requests(&mut self, run_state: &mut RunState) {
        if self.admin_requests.is_empty() {
            return;
        }
        let now_us = run_state.now_us;
        let late: Vec<ConnId> =
            self.admin_requests.iter().filter(|(_, it)| it.until_us <= now_us).map(|(conn, _)| *conn).collect();
        for conn in late {
            self.reply(run_state, conn, 504, "the bus did not answer in time");
        }
    }

    /// Responds to an administrator, which ends that connection.
    fn reply(&mut self, run_state: &mut RunState, conn: ConnId, status: u16, sentence: &str) {
        let Some(request) = self.admin_requests.remove(&conn) else { return };
        run_state.respond(request.connection, Response::error(status, sentence));
        self.conn_ids.remove(&request.connection);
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

    fn send(&mut self, conn: ConnId, to: &ConnectionId, frame: FromBus) -> Result<(), Full> {
        let frame = Hashed::new(frame);
        self.record(What::FrameSent { connection: conn.0, frame: Frame::FromBus(frame.clone()) });
        let queued = self.queued(to);
        let Self { clients, run_state } = self;
        // An administrator speaks HTTP, so an error or a `closing` becomes its response, and other frames are dropped.
        if clients.admin_requests.contains_key(&conn) {
            match &*frame {
                FromBus::Error(error) => clients.reply(run_state, conn, status_of(error.code), &error.message),
                FromBus::Closing(_) => clients.reply(run_state, conn, 503, "the bus stopped before it answered"),
                _ => {}
            }
            return Ok(());
        }
        let weight = admission::waiting_weight(&frame);
        // The frame is sent even if it does not fit. `fits` then tells the server that the queue is full.
        let (bytes, fits) = admission::charge((queued > 0).then_some(queued), weight, clients.queue_bytes_max);
        let frame = run_state.through_wire_from_bus(frame);
        run_state.send_from_bus(*to, frame, bytes);
        fits
    }

    /// The bytes in the bus's own send queue: those that are unread, beyond what the sockets' buffers hold.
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
        clients.conn_ids.remove(connection);
        clients.admin_requests.remove(&conn);
        run_state.close(*connection, clients.host);
    }
}
