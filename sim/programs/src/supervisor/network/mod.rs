//! The simulated network between the processes of a run. Each socket of a program is one half of a Unix socket pair, and
//! the supervisor carries bytes between the other halves, with latency. A *call* is an attempt to connect.
//!
//! The latency of a piece of data depends on the seed and on that piece, not on other traffic.
//!
//! | module | content |
//! |---|---|
//! | `world` | the time, the faults and the hosts |
//! | `calls` | listeners, and how connections are established |
//! | `routes` | where a call leads |
//! | `tls` | TLS for mocks |
//! | `streams` | what travels over a connection |
//! | `exchanges` | whether the requests of a host are answered |
//! | `breaks` | resets, time-outs, keepalive, and hosts that die |
//! | `frozen` | what moves while a run is held |
//! | `private` | the supervisor's own connections |
//! | `datagrams` | UDP |
//! | `name_server` | DNS |

mod breaks;
mod calls;
mod datagrams;
mod exchanges;
mod frozen;
mod lanes;
mod name_server;
mod private;
mod routes;
mod streams;
mod tls;
mod world;

use std::{
    collections::{BTreeMap, BTreeSet},
    os::fd::OwnedFd,
};

use dacapo_preload::{
    shared_page::{ABORTS, ControlKind, ControlMessage, SHORT, TUNED, WANTS_PORT},
    sockets::Tuning,
};
use rustix::event::epoll;

pub(super) use self::world::World;
use self::{
    calls::{Call, Listener, UnconnectedSocket},
    datagrams::{Datagram, Datagrams},
    exchanges::Exchanges,
    streams::Flow,
};
use crate::run_request::Packet;

const MS_NS: u64 = 1_000_000;
const SECOND_NS: u64 = 1_000 * MS_NS;

/// A host's index in the run.
type Host = usize;

/// A socket, by host and by its number in that host's incarnation.
type Socket = (Host, u32);

/// The number given to a socket whose incarnation has ended, because the next incarnation reuses the same numbers.
const ORPHAN: u32 = 0;

/// The time of an event, and a sequence number that orders events of the same time.
type Due = (u64, u64);

/// Something that the network reports to the supervisor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum News {
    /// The first line of a message that looks like HTTP.
    Message { from: Host, to: Host, line: String },
    /// A connection is made or refused.
    Seen(crate::run_request::Observation),
    /// A program calls an address that no host has.
    Outside { from: Host, address: u32, port: u32 },
    /// A program has asked the name server for a name that no host has.
    UnknownHost { from: Host, name: String },
    /// A sentence about a host, for the trace.
    Remark { from: Host, text: String },
    /// Only `bytes` of the `of` bytes that were sent at once have arrived.
    Piece { id: u32, from: Host, to: Host, bytes: usize, of: usize },
}

/// The listener's end of a new connection to a mock.
pub(super) struct MockConnection {
    pub(super) fd: OwnedFd,
    pub(super) caller: Host,
    pub(super) mock: Host,
    pub(super) port: u32,
}

/// The supervisor's side of a connected socket.
#[derive(Debug)]
struct End {
    socket: Socket,
    fd: OwnedFd,
    tuning: Tuning,
    /// When keepalive next checks it.
    probe: Option<Due>,
    /// The number of keepalive probes since the last answer.
    probes: u32,
}

/// A connection. Each array is indexed by *side*: 0 is the caller, and 1 is the listener.
#[derive(Debug)]
struct Connection {
    /// The caller has no end until it has received the answer to its call.
    ends: [Option<End>; 2],
    hosts: [Host; 2],
    ports: [u32; 2],
    /// The data that each side sends.
    flows: [Flow; 2],
    /// Ends that their machine has silently forgotten, in a power cut or after a time-out.
    gone: [bool; 2],
    /// The fault that has made it half open. While that lasts, the end that is gone sends no reset.
    muted_by: Option<u32>,
    /// When something last arrived.
    received_ns: u64,
    /// The key from which latencies are drawn. It depends on who calls whom, not on other connections.
    identity: u64,
    /// Only the caller speaks TLS.
    tls: Option<Box<tls::Tls>>,
}

/// Something that is scheduled in the network.
#[derive(Debug)]
enum Event {
    /// A call reaches the other host.
    Call(Call),
    /// The caller learns the result of its call. `fate` is `CONNECTED` or an `errno`.
    Answer { socket: Socket, fate: u32, connection: Option<u64> },
    /// The first part of a flow arrives.
    Arrival { connection: u64, side: usize },
    /// A datagram arrives.
    Datagram(Datagram),
    /// One end learns that the other end is gone.
    Reset { connection: u64, end: usize },
    /// Keepalive checks an end.
    Probe { connection: u64, end: usize },
}

/// All sockets and connections of a run, and the events that are scheduled for them.
pub(super) struct Network {
    epoll: OwnedFd,
    /// Sockets that are not connected yet, and listeners.
    sockets: BTreeMap<Socket, UnconnectedSocket>,
    /// By host and port.
    listeners: BTreeMap<(Host, u32), Vec<Listener>>,
    /// Until when a port of a host is in `TIME_WAIT`.
    time_waits: BTreeMap<(Host, u32), u64>,
    datagrams: Datagrams,
    connections: BTreeMap<u64, Connection>,
    agenda: BTreeMap<Due, Event>,
    pub(super) addresses: BTreeMap<u32, Host>,
    /// The number of calls so far, by caller and callee.
    call_counts: BTreeMap<(Host, Host), u64>,
    /// The last number that was given out. Events and connections share this counter.
    next: u64,
    /// A buffer for reading from a sender.
    buffer: Box<[u8]>,
    /// A flow that was full has room again.
    has_room: bool,
    pub(super) exchanges: Exchanges,
    /// The user who last logged in to `MySQL` at each host.
    pub(super) mysql_users: BTreeMap<Host, String>,
    /// Hosts for which something has arrived.
    pub(super) touched: BTreeSet<Host>,
    pub(super) news: Vec<News>,
    /// The sender and the receiver of each message since the last turn.
    pub(super) messages: Vec<[Host; 2]>,
    /// The packets that were sent, if capturing is on.
    pub(super) sent: Option<Vec<Packet>>,
    /// How many bytes from each caller have arrived during capturing, by connection.
    pub(super) arrived_bytes: BTreeMap<u64, usize>,
    /// The hosts between which a connection was made or a datagram has arrived.
    pub(super) met: BTreeSet<[Host; 2]>,
    pub(super) lanes: lanes::Lanes,
    /// The hosts whose incoming connections the supervisor intercepts.
    pub(super) mocks: BTreeSet<Host>,
    /// The intercepted connections that it has not picked up yet.
    pub(super) intercepted: Vec<MockConnection>,
}

impl Network {
    pub(super) fn new(addresses: BTreeMap<u32, Host>, captures: bool) -> std::io::Result<Self> {
        Ok(Self {
            epoll: epoll::create(epoll::CreateFlags::CLOEXEC)?,
            sockets: BTreeMap::new(),
            listeners: BTreeMap::new(),
            time_waits: BTreeMap::new(),
            datagrams: Datagrams::default(),
            connections: BTreeMap::new(),
            agenda: BTreeMap::new(),
            addresses,
            call_counts: BTreeMap::new(),
            next: 0,
            buffer: vec![0; 65_536].into(),
            has_room: false,
            exchanges: Exchanges::default(),
            mysql_users: BTreeMap::new(),
            touched: BTreeSet::new(),
            news: Vec::new(),
            messages: Vec::new(),
            sent: captures.then(Vec::new),
            arrived_bytes: BTreeMap::new(),
            met: BTreeSet::new(),
            lanes: lanes::Lanes::default(),
            mocks: BTreeSet::new(),
            intercepted: Vec::new(),
        })
    }

    /// When something next arrives.
    pub(super) fn next_due_ns(&self) -> Option<u64> {
        self.agenda.keys().next().map(|(due, _)| *due)
    }

    /// The earliest time, at most `latest_ns`, at which something in flight can affect `host`: directly, or through the reaction
    /// of another host, which takes at least `min_delay_ns` to arrive.
    pub(super) fn horizon_ns(&self, host: Host, min_delay_ns: u64, latest_ns: u64) -> u64 {
        // A sender that waits for room learns at once that the other side has read.
        if self.connections.values().any(|it| it.flows.iter().any(Flow::is_full)) {
            return 0;
        }
        let latest_ns = latest_ns.min(self.next_due_ns().map_or(u64::MAX, |ns| ns + min_delay_ns));
        let concerns = |event: &Event| match event {
            Event::Arrival { connection, .. } | Event::Reset { connection, .. } | Event::Probe { connection, .. } => {
                self.connections.get(connection).is_some_and(|it| it.hosts.contains(&host))
            }
            Event::Call(_) | Event::Answer { .. } | Event::Datagram(_) => true,
        };
        self.agenda.range(..(latest_ns, 0)).find(|(_, event)| concerns(event)).map_or(latest_ns, |(due, _)| due.0)
    }

    /// The lowest port at which a host listens for others.
    pub(super) fn first_port(&self, host: Host) -> Option<u32> {
        self.ports(host).find(|(_, is_open)| *is_open).map(|(port, _)| port)
    }

    /// The ports at which a host listens, in order, each with whether other hosts can reach it.
    pub(super) fn ports(&self, host: Host) -> impl Iterator<Item = (u32, bool)> {
        // Others cannot reach a listener at 127.x.x.x, nor one without IPv4 (`SHORT`).
        let is_open = |listener: &Listener| listener.address >> 24 != 127 && listener.families & SHORT != 0;
        self.listeners.range((host, 0)..(host + 1, 0)).map(move |((_, port), all)| (*port, all.iter().any(is_open)))
    }

    /// Whether a host receives datagrams at this port, or at any.
    pub(super) fn receives_datagrams(&self, host: Host, port: Option<u32>) -> bool {
        self.datagrams.is_open(host, port)
    }

    /// Handles a process's notice about a socket. `fd` is the supervisor's half of that socket, if the notice carries it.
    pub(super) fn handle_notice(&mut self, host: Host, notice: ControlMessage, fd: Option<OwnedFd>, world: &World<'_>) {
        let socket = (host, notice.socket);
        match (ControlKind::of(notice.what), fd) {
            (Some(ControlKind::Socket), Some(fd)) => drop(self.sockets.insert(socket, UnconnectedSocket::new(fd))),
            (Some(ControlKind::Listen), _) => self.add_listener(socket, notice),
            (Some(ControlKind::Connect), _) => self.start_call(socket, notice, world),
            // In a notice of a close, the field of the port says whether the socket is closed without lingering.
            (Some(ControlKind::Close), _) if notice.port == ABORTS => self.mark_aborted(socket),
            (Some(ControlKind::Close), _) => self.close_unconnected(socket, world),
            (Some(ControlKind::Datagrams), Some(fd)) => self.datagrams.add_socket(socket, fd),
            (Some(ControlKind::Bind), _) => self.datagrams.bind(socket, notice),
            (None, _) if notice.what == TUNED => self.update_tuning(socket, world),
            (None, _) if notice.what == WANTS_PORT => self.check_bind(socket, notice.port, world),
            _ => {}
        }
    }

    /// Moves data after a host's turn: the host may have written, and it may have read and so made room.
    pub(super) fn after_turn(&mut self, host: Host, world: &World<'_>) {
        self.collect(world);
        self.collect_datagrams(host, world);
        self.flush_to(host, world);
        self.resume_senders(world);
    }

    /// Processes all events that are due by now.
    pub(super) fn process_due_events(&mut self, world: &World<'_>) {
        while let Some(entry) = self.agenda.first_entry()
            && entry.key().0 <= world.now_ns
        {
            match entry.remove() {
                Event::Call(call) => self.deliver_call(call, world),
                Event::Answer { socket, fate, connection } => self.finish_call(socket, fate, connection, world),
                Event::Arrival { connection, side } => self.deliver_parts(connection, side, world),
                Event::Reset { connection, end } => self.deliver_reset(connection, end, world),
                Event::Probe { connection, end } => self.check_keepalive(connection, end, world),
                Event::Datagram(datagram) => {
                    match (datagram.from.0, self.datagrams.deliver(datagram, &mut self.news, world)) {
                        (from, Ok(touched)) => {
                            self.met.extend(touched.map(|to| [from, to]));
                            self.touched.extend(touched);
                        }
                        (_, Err((wait_ns, datagram))) => {
                            self.schedule(world.now_ns + wait_ns, Event::Datagram(datagram));
                        }
                    }
                }
            }
        }
        self.resume_senders(world);
    }

    fn schedule(&mut self, due_ns: u64, event: Event) {
        self.next += 1;
        self.agenda.insert((due_ns, self.next), event);
    }

    /// A socket without a connection is closed. The datagrams that it has sent still travel.
    fn close_unconnected(&mut self, socket: Socket, world: &World<'_>) {
        self.collect_datagrams(socket.0, world);
        self.listeners.retain(|_, listeners| {
            listeners.retain(|listener| listener.socket != socket);
            !listeners.is_empty()
        });
        self.sockets.remove(&socket);
        self.datagrams.close(socket);
    }

    fn collect_datagrams(&mut self, host: Host, world: &World<'_>) {
        for (takes_ns, datagram) in self.datagrams.collect(host, &self.addresses, &mut self.news, world) {
            self.messages.push([datagram.from.0, datagram.to]);
            self.schedule(world.now_ns + takes_ns, Event::Datagram(datagram));
        }
    }

    /// The connection of a socket, and the socket's side of it.
    fn connection_of(&self, socket: Socket) -> Option<(u64, usize)> {
        let is_match = |end: &Option<End>| end.as_ref().is_some_and(|end| end.socket == socket);
        self.connections.iter().rev().find_map(|(id, it)| Some((*id, it.ends.iter().position(is_match)?)))
    }

    /// Applies the options that a program has set on a socket.
    fn update_tuning(&mut self, socket: Socket, world: &World<'_>) {
        let Some(tuning) = world.life(socket.0).and_then(|life| life.tuning(socket.1)) else { return };
        if let Some(unconnected) = self.sockets.get_mut(&socket) {
            unconnected.tuning = tuning;
        } else if let Some((id, side)) = self.connection_of(socket) {
            self.tune(id, side, tuning, world);
        }
    }

    fn tune(&mut self, id: u64, side: usize, tuning: Tuning, world: &World<'_>) {
        let Some(end) = self.connections.get_mut(&id).and_then(|it| it.ends[side].as_mut()) else { return };
        end.tuning = tuning;
        if tuning.receive_bytes > 0 {
            // Our send buffer acts as the program's receive buffer. The kernel accepts any size.
            let _ = rustix::net::sockopt::set_socket_send_buffer_size(&end.fd, tuning.receive_bytes as usize);
        }
        self.schedule_probe(id, side, world);
    }
}

/// Whether an address means the host that uses it.
const fn is_loopback(address: u32) -> bool {
    address == 0 || address >> 24 == 127
}
