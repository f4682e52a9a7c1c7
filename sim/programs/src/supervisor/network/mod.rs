//! The network between the processes of a run: it carries bytes from one end of a pair to another, and takes its time.
//!
//! How long a part takes depends on the seed and on what it is, not on what else travels.
//!
//! | module | content |
//! |---|---|
//! | `world` | the time, the faults and the hosts |
//! | `calls` | listeners, and how connections come to be |
//! | `routes` | where a call leads |
//! | `tls` | TLS for stand-ins |
//! | `streams` | what travels over a connection |
//! | `exchanges` | whether the requests of a host are answered |
//! | `breaks` | resets, time-outs, keepalive, and hosts that die |
//! | `frozen` | what moves while a run holds |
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
    shared_page::{ABORTS, SHORT, TUNED, Tell, Told, WANTS_PORT},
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

/// A host's number in the run.
type Host = usize;

/// A socket, by host and by its number in that host's life.
type Socket = (Host, u32);

/// The number of a socket whose life is over. The next life has the same numbers again.
const ORPHAN: u32 = 0;

/// When something happens, and its place among all that happens then.
type Due = (u64, u64);

/// Something worth telling about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum News {
    /// The first bytes of a message that begins like one of HTTP.
    Message { from: Host, to: Host, line: String },
    /// A connection is made or refused.
    Seen(crate::run_request::Observation),
    /// A program calls an address that no host has.
    Outside { from: Host, address: u32, port: u32 },
    /// A program has asked the name server for a name that no host has.
    UnknownHost { from: Host, name: String },
    /// A sentence about a host, for the trace.
    Remark { from: Host, text: String },
    /// So many bytes of what was sent at once have arrived, and the rest has not.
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
    /// When keepalive next looks at it.
    probe: Option<Due>,
    /// Its probes since the last answer.
    probes: u32,
}

/// A connection. Each pair has the caller's first, and then the listener's.
#[derive(Debug)]
struct Connection {
    /// The caller has none until it has heard the answer.
    ends: [Option<End>; 2],
    hosts: [Host; 2],
    ports: [u32; 2],
    /// The ways from each end.
    flows: [Flow; 2],
    /// Ends that their machine has forgotten without a word, in a power cut or after a time-out.
    gone: [bool; 2],
    /// The fault that has made it half open. While that lasts, the end that is gone sends no reset.
    muted_by: Option<u32>,
    /// When something last arrived.
    received_ns: u64,
    /// For latencies: depends on who calls whom, not on other connections.
    identity: u64,
    /// Only the caller speaks TLS.
    tls: Option<Box<tls::Tls>>,
}

/// What happens at a time.
#[derive(Debug)]
enum Event {
    /// A call reaches the other host.
    Call(Call),
    /// The caller hears what became of it.
    Answer { socket: Socket, fate: u32, connection: Option<u64> },
    /// The first part of a flow arrives.
    Arrival { connection: u64, way: usize },
    /// A datagram arrives.
    Datagram(Datagram),
    /// One end hears that nobody is at the other.
    Reset { connection: u64, end: usize },
    /// Keepalive looks at an end.
    Probe { connection: u64, end: usize },
}

/// See the module.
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
    addresses: BTreeMap<u32, Host>,
    /// Calls from one host to another.
    calls: BTreeMap<(Host, Host), u64>,
    next: u64,
    /// For what is taken from a sender.
    buffer: Box<[u8]>,
    /// A flow that was full has room again.
    has_room: bool,
    pub(super) exchanges: Exchanges,
    /// The user who has last logged in to `MySQL` at each host.
    pub(super) mysql_users: BTreeMap<Host, String>,
    /// Hosts for which something has arrived.
    pub(super) touched: BTreeSet<Host>,
    pub(super) news: Vec<News>,
    /// The sender and the receiver of each message since the last turn.
    pub(super) messages: Vec<[Host; 2]>,
    /// What was sent, while somebody wants to know.
    pub(super) sent: Option<Vec<Packet>>,
    /// How many bytes of each caller have arrived meanwhile, by connection.
    pub(super) arrived_bytes: BTreeMap<u64, usize>,
    /// The hosts between which a connection was made or a datagram has arrived.
    pub(super) met: BTreeSet<[Host; 2]>,
    pub(super) lanes: lanes::Lanes,
    /// The hosts whose connections the supervisor accepts, and those that it has yet to take.
    pub(super) mocks: BTreeSet<Host>,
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
            calls: BTreeMap::new(),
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

    /// The earliest time before `latest_ns` at which what is under way can change something for a host: by itself, or by
    /// what another host then does, which takes `reach_ns` to get there.
    pub(super) fn horizon_ns(&self, host: Host, reach_ns: u64, latest_ns: u64) -> u64 {
        // Who waits for room hears at once that the other side has read.
        if self.connections.values().any(|it| it.flows.iter().any(Flow::is_full)) {
            return 0;
        }
        let latest_ns = latest_ns.min(self.next_due_ns().map_or(u64::MAX, |ns| ns + reach_ns));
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
        let is_open = |listener: &Listener| listener.address >> 24 != 127 && listener.families & SHORT != 0;
        self.listeners.range((host, 0)..(host + 1, 0)).map(move |((_, port), all)| (*port, all.iter().any(is_open)))
    }

    /// Whether a host receives datagrams at this port, or at any.
    pub(super) fn receives_datagrams(&self, host: Host, port: Option<u32>) -> bool {
        self.datagrams.is_open(host, port)
    }

    /// Takes what a process of a host has told of a socket, perhaps with its other end.
    pub(super) fn receive(&mut self, host: Host, notice: Told, fd: Option<OwnedFd>, world: &World<'_>) {
        let socket = (host, notice.socket);
        match (Tell::of(notice.what), fd) {
            (Some(Tell::Socket), Some(fd)) => drop(self.sockets.insert(socket, UnconnectedSocket::new(fd))),
            (Some(Tell::Listen), _) => self.listens(socket, notice),
            (Some(Tell::Connect), _) => self.calls(socket, notice, world),
            (Some(Tell::Close), _) if notice.port == ABORTS => self.aborts(socket),
            (Some(Tell::Close), _) => self.closes(socket, world),
            (Some(Tell::Datagrams), Some(fd)) => self.datagrams.made(socket, fd),
            (Some(Tell::Bind), _) => self.datagrams.receives(socket, notice),
            (None, _) if notice.what == TUNED => self.tunes(socket, world),
            (None, _) if notice.what == WANTS_PORT => self.wants_port(socket, notice.port, world),
            _ => {}
        }
    }

    /// A host has had its turn: it may have written, and it may have read and so made room.
    pub(super) fn has_run(&mut self, host: Host, world: &World<'_>) {
        self.collect(world);
        self.collect_datagrams(host, world);
        self.flush_to(host, world);
        self.use_room(world);
    }

    /// Everything that arrives by now.
    pub(super) fn arrive(&mut self, world: &World<'_>) {
        while let Some(entry) = self.agenda.first_entry()
            && entry.key().0 <= world.now_ns
        {
            match entry.remove() {
                Event::Call(call) => self.called(call, world),
                Event::Answer { socket, fate, connection } => self.answered(socket, fate, connection, world),
                Event::Arrival { connection, way } => self.arrived(connection, way, world),
                Event::Reset { connection, end } => self.hears_reset(connection, end, world),
                Event::Probe { connection, end } => self.probes(connection, end, world),
                Event::Datagram(datagram) => {
                    match (datagram.from.0, self.datagrams.arrives(datagram, &mut self.news, world)) {
                        (from, Ok(touched)) => {
                            self.met.extend(touched.map(|to| [from, to]));
                            self.touched.extend(touched);
                        }
                        (_, Err((wait_ns, datagram))) => self.at(world.now_ns + wait_ns, Event::Datagram(datagram)),
                    }
                }
            }
        }
        self.use_room(world);
    }

    fn at(&mut self, due_ns: u64, event: Event) {
        self.next += 1;
        self.agenda.insert((due_ns, self.next), event);
    }

    /// A socket without a connection is closed. The datagrams that it has sent still travel.
    fn closes(&mut self, socket: Socket, world: &World<'_>) {
        self.collect_datagrams(socket.0, world);
        self.listeners.retain(|_, listeners| {
            listeners.retain(|listener| listener.socket != socket);
            !listeners.is_empty()
        });
        self.sockets.remove(&socket);
        self.datagrams.closes(socket);
    }

    fn collect_datagrams(&mut self, host: Host, world: &World<'_>) {
        for (takes_ns, datagram) in self.datagrams.collect(host, &self.addresses, &mut self.news, world) {
            self.messages.push([datagram.from.0, datagram.to]);
            self.at(world.now_ns + takes_ns, Event::Datagram(datagram));
        }
    }

    /// The connection of a socket, and which end it is.
    fn connection_of(&self, socket: Socket) -> Option<(u64, usize)> {
        let is_it = |end: &Option<End>| end.as_ref().is_some_and(|end| end.socket == socket);
        self.connections.iter().rev().find_map(|(id, it)| Some((*id, it.ends.iter().position(is_it)?)))
    }

    /// A program has set options of a socket.
    fn tunes(&mut self, socket: Socket, world: &World<'_>) {
        let Some(tuning) = world.life(socket.0).and_then(|life| life.tuning(socket.1)) else { return };
        if let Some(unconnected) = self.sockets.get_mut(&socket) {
            unconnected.tuning = tuning;
        } else if let Some((id, way)) = self.connection_of(socket) {
            self.tune(id, way, tuning, world);
        }
    }

    fn tune(&mut self, id: u64, way: usize, tuning: Tuning, world: &World<'_>) {
        let Some(end) = self.connections.get_mut(&id).and_then(|it| it.ends[way].as_mut()) else { return };
        end.tuning = tuning;
        if tuning.receive_bytes > 0 {
            // What we have sent and the program has not read is its buffer. Any size is accepted.
            let _ = rustix::net::sockopt::set_socket_send_buffer_size(&end.fd, tuning.receive_bytes as usize);
        }
        self.plan_probe(id, way, world);
    }
}

/// Whether an address means the host that uses it.
const fn is_loopback(address: u32) -> bool {
    address == 0 || address >> 24 == 127
}
