//! The network between the processes of a run: it carries bytes from one end of a pair to another, and takes its time.
//!
//! Within a connection nothing is lost: a cut link delays, and what is behind waits too, as with TCP. How long a part
//! takes depends on the seed and on what it is, not on what else travels.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    os::fd::OwnedFd,
    sync::atomic::Ordering::Relaxed,
};

use dacapo_preload::{
    abi::errno,
    shared_page::{CONNECTED, Caller, FDS_MAX, SHORT, Told},
};
use rustix::{
    event::epoll,
    io::Errno,
    net::{RecvFlags, SendFlags, Shutdown, recv, send, shutdown},
};

use super::{
    datagrams::{Datagram, Datagrams},
    process::{Shared, hand_over, pair},
};

pub(super) const MS_NS: u64 = 1_000_000;

/// On one host.
pub(super) const LOOPBACK_NS: u64 = 10_000;

/// The first wait before something lost is sent again; it doubles.
const AGAIN_NS: u64 = 200 * MS_NS;
/// The longest such wait.
const AGAIN_MAX_NS: u64 = 3_000 * MS_NS;

/// How often a call is tried before the caller is told that nobody answers.
const CALLS_MAX: u32 = 6;

/// What waits to be read before no more is taken from the sender.
const BACKLOG_MAX: usize = 4 << 20;

/// A host's number in the run.
pub(crate) type Host = usize;

/// Whether a directed link works.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Link {
    /// What is sent passes.
    Open,
    /// It waits.
    Held,
    /// It is lost, and sent again.
    Cut,
}

/// What the network is like at the moment.
pub(crate) trait LinkFaults {
    /// How long the `nth` part of a `connection` takes.
    fn latency_ns(&self, from: Host, to: Host, connection: u64, nth: u64) -> u64;
    /// What happens to what is sent.
    fn link(&self, from: Host, to: Host) -> Link;
    /// Whether the host refuses new connections, and whether they hang.
    fn refuses(&self, to: Host) -> Option<bool>;
    /// Whether a part is lost at its `nth` try.
    fn loses(&self, from: Host, to: Host, connection: u64, part: u64, nth: u32) -> bool;
    /// Whether the host is without power, so that nobody answers for it.
    fn is_silent(&self, host: Host) -> bool;
}

/// Something worth telling about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum News {
    /// The first bytes of a message that begins like one of HTTP.
    Message { from: Host, to: Host, line: String },
    /// A program calls an address that no host has.
    Outside { from: Host, address: u32, port: u32 },
}

/// A socket, by host and by its number in that host's life.
pub(super) type Socket = (Host, u32);

#[derive(Debug)]
enum Part {
    Bytes(Vec<u8>),
    End,
    /// The sender has closed without reading all.
    Reset,
}

#[derive(Debug)]
struct Travelling {
    due_ns: u64,
    part: Part,
    nth: u64,
    tries: u32,
}

/// One direction of a connection.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own: how far both ends are")]
struct Flow {
    travelling: VecDeque<Travelling>,
    /// Parts sent.
    sent: u64,
    /// How long the last one takes, and when it arrives.
    takes_ns: u64,
    last_ns: u64,
    /// Arrived, and not yet in the receiver's buffer.
    backlog: VecDeque<u8>,
    /// Nothing more was taken from the sender for a while, who may wait for that.
    is_full: bool,
    /// All has been read from the sender.
    ended: bool,
    /// Its end is a reset.
    is_aborted: bool,
    /// The end has arrived.
    over: bool,
    /// The receiver was told.
    closed: bool,
}

#[derive(Debug)]
struct End {
    socket: Socket,
    fd: OwnedFd,
}

/// A connection: the caller's end, the listener's, and the ways from each.
#[derive(Debug)]
struct Connection {
    ends: [Option<End>; 2],
    hosts: [Host; 2],
    flows: [Flow; 2],
    /// Ends whose machine has lost its power.
    gone: [bool; 2],
    /// For latencies: depends on who calls whom, not on other connections.
    identity: u64,
}

#[derive(Debug)]
struct Call {
    socket: Socket,
    to: Option<Host>,
    told: Told,
    identity: u64,
    tries: u32,
}

/// A socket that takes calls.
#[derive(Debug, Clone, Copy)]
struct Listener {
    socket: Socket,
    /// 0: all addresses of its host.
    address: u32,
    families: u32,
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
}

/// See the module.
pub(crate) struct Network {
    epoll: OwnedFd,
    /// The other ends of sockets that are not connected yet.
    sockets: BTreeMap<Socket, OwnedFd>,
    /// By host and port.
    listeners: BTreeMap<(Host, u32), Vec<Listener>>,
    datagrams: Datagrams,
    connections: BTreeMap<u64, Connection>,
    agenda: BTreeMap<(u64, u64), Event>,
    addresses: BTreeMap<u32, Host>,
    /// Calls from one host to another.
    calls: BTreeMap<(Host, Host), u64>,
    next: u64,
    now_ns: u64,
    /// For what is taken from a sender.
    buffer: Box<[u8]>,
    /// Hosts for which something has arrived.
    pub(crate) touched: BTreeSet<Host>,
    pub(crate) news: Vec<News>,
}

impl Network {
    pub(crate) fn new(addresses: BTreeMap<u32, Host>) -> std::io::Result<Self> {
        Ok(Self {
            epoll: epoll::create(epoll::CreateFlags::CLOEXEC)?,
            sockets: BTreeMap::new(),
            listeners: BTreeMap::new(),
            datagrams: Datagrams::default(),
            connections: BTreeMap::new(),
            agenda: BTreeMap::new(),
            addresses,
            calls: BTreeMap::new(),
            next: 0,
            now_ns: 0,
            buffer: vec![0; 65_536].into(),
            touched: BTreeSet::new(),
            news: Vec::new(),
        })
    }

    /// When something next arrives.
    pub(crate) fn next_due_ns(&self) -> Option<u64> {
        self.agenda.keys().next().map(|(due, _)| *due)
    }

    /// The lowest port at which a host listens for others.
    pub(crate) fn first_port(&self, host: Host) -> Option<u32> {
        self.ports(host).find(|(_, is_open)| *is_open).map(|(port, _)| port)
    }

    /// The ports at which a host listens, in order, each with whether other hosts can reach it.
    pub(crate) fn ports(&self, host: Host) -> impl Iterator<Item = (u32, bool)> {
        let is_open = |listener: &Listener| listener.address >> 24 != 127 && listener.families & SHORT != 0;
        self.listeners.range((host, 0)..(host + 1, 0)).map(move |((_, port), all)| (*port, all.iter().any(is_open)))
    }

    /// Whether a host receives datagrams.
    pub(crate) fn receives_datagrams(&self, host: Host) -> bool {
        self.datagrams.is_open(host)
    }

    fn at(&mut self, due_ns: u64, event: Event) {
        self.next += 1;
        self.agenda.insert((due_ns, self.next), event);
    }

    /// A process has made a socket.
    pub(crate) fn made(&mut self, socket: Socket, fd: OwnedFd) {
        self.sockets.insert(socket, fd);
    }

    /// A process has made a socket for datagrams.
    pub(crate) fn made_datagrams(&mut self, socket: Socket, fd: OwnedFd) {
        self.datagrams.made(socket, fd);
    }

    /// A socket receives datagrams.
    pub(crate) fn receives(&mut self, socket: Socket, told: Told) {
        self.datagrams.receives(socket, told);
    }

    /// A socket listens.
    pub(crate) fn listens(&mut self, socket: Socket, told: Told) {
        let listeners = self.listeners.entry((socket.0, told.port)).or_default();
        listeners.retain(|listener| listener.socket != socket);
        listeners.push(Listener { socket, address: told.address, families: told.families });
    }

    /// Who takes a call, if anybody does. Several who have one port in common take turns.
    fn listener(&self, host: Host, call: &Call) -> Option<&OwnedFd> {
        let takes = |listener: &&Listener| {
            let is_for = match listener.address {
                0 => true,
                address if is_loopback(address) => is_loopback(call.told.address),
                address => address == call.told.address,
            };
            is_for && listener.families & call.told.families != 0
        };
        let all: Vec<&Listener> = self.listeners.get(&(host, call.told.port))?.iter().filter(takes).collect();
        let nth = call.identity as usize % all.len().max(1);
        self.sockets.get(&all.get(nth)?.socket)
    }

    /// A connected socket is about to be closed without lingering: its peer is to hear a reset.
    pub(crate) fn aborts(&mut self, socket: Socket) {
        for Connection { ends, flows, .. } in self.connections.values_mut() {
            for (end, flow) in ends.iter().zip(flows) {
                flow.is_aborted |= end.as_ref().is_some_and(|end| end.socket == socket);
            }
        }
    }

    /// A socket without a connection is closed. The datagrams that it has sent still travel.
    pub(crate) fn closes(&mut self, now_ns: u64, socket: Socket, link_faults: &dyn LinkFaults) {
        self.collect_datagrams(now_ns, socket.0, link_faults);
        self.listeners.retain(|_, listeners| {
            listeners.retain(|listener| listener.socket != socket);
            !listeners.is_empty()
        });
        self.sockets.remove(&socket);
        self.datagrams.closes(socket);
    }

    /// A socket calls.
    pub(crate) fn calls(&mut self, now_ns: u64, socket: Socket, told: Told, link_faults: &dyn LinkFaults) {
        let from = socket.0;
        let to = if is_loopback(told.address) { Some(from) } else { self.addresses.get(&told.address).copied() };
        if to.is_none() {
            self.news.push(News::Outside { from, address: told.address, port: told.port });
        }
        let caller = self.addresses.get(&told.local[0]).copied().unwrap_or(from);
        let count = self.calls.entry((caller, to.unwrap_or(usize::MAX))).or_default();
        *count += 1;
        let identity = *count;
        let latency = latency(link_faults, caller, to.unwrap_or(caller), identity, 0);
        let call = Call { socket, to, told, identity, tries: 0 };
        self.at(now_ns + latency, Event::Call(call));
    }

    /// Takes what processes have written since this was last called.
    pub(crate) fn collect(&mut self, now_ns: u64, link_faults: &dyn LinkFaults) {
        let mut events = [const { std::mem::MaybeUninit::uninit() }; 64];
        loop {
            let now = rustix::time::Timespec { tv_sec: 0, tv_nsec: 0 };
            let Ok((ready, _)) = epoll::wait(&self.epoll, &mut events, Some(&now)) else { return };
            let mut ready: Vec<u64> = ready.iter().map(|event| event.data.u64()).collect();
            ready.sort_unstable();
            let mut more = false;
            for way in ready {
                more |= self.take(now_ns, way >> 1, (way & 1) as usize, link_faults);
            }
            if !more {
                return;
            }
        }
    }

    fn take(&mut self, now_ns: u64, id: u64, way: usize, link_faults: &dyn LinkFaults) -> bool {
        let Some(connection) = self.connections.get_mut(&id) else { return false };
        let Some(end) = &connection.ends[way] else { return false };
        if connection.flows[way].backlog.len() > BACKLOG_MAX {
            connection.flows[way].is_full = true;
            return false;
        }
        let flow = &mut connection.flows[way];
        let part = match recv(&end.fd, &mut self.buffer[..], RecvFlags::DONTWAIT) {
            Ok((count @ 1.., _)) => Part::Bytes(self.buffer[..count].to_vec()),
            Err(Errno::AGAIN | Errno::INTR) => return false,
            other => {
                // It will be ready for ever.
                let _ = epoll::delete(&self.epoll, &end.fd);
                flow.ended = true;
                if other.is_err() || flow.is_aborted { Part::Reset } else { Part::End }
            }
        };
        let (from, to) = (connection.hosts[way], connection.hosts[1 - way]);
        if let Part::Bytes(bytes) = &part
            && let Some(line) = first_line(bytes)
        {
            self.news.push(News::Message { from, to, line });
        }
        if std::mem::take(&mut flow.is_full) {
            self.touched.insert(end.socket.0);
        }
        flow.sent += 1;
        let (nth, identity) = (flow.sent * 2 + way as u64, connection.identity);
        let latency = if from == to { LOOPBACK_NS } else { link_faults.latency_ns(from, to, identity, nth) };
        let due_ns = (now_ns + latency).max(flow.last_ns);
        (flow.last_ns, flow.takes_ns) = (due_ns, latency);
        let is_first = flow.travelling.is_empty();
        flow.travelling.push_back(Travelling { due_ns, part, nth, tries: 0 });
        if is_first {
            self.at(due_ns, Event::Arrival { connection: id, way });
        }
        true
    }

    /// Everything that arrives by now. `page` finds what a host's process shares, if there is one.
    pub(crate) fn arrive<'a>(
        &mut self,
        now_ns: u64,
        link_faults: &dyn LinkFaults,
        page: &dyn Fn(Host) -> Option<&'a Shared>,
    ) {
        self.now_ns = now_ns;
        while let Some(entry) = self.agenda.first_entry()
            && entry.key().0 <= now_ns
        {
            match entry.remove() {
                Event::Call(call) => self.called(now_ns, call, link_faults),
                Event::Answer { socket, fate, connection } => self.answered(socket, fate, connection, page),
                Event::Arrival { connection, way } => self.arrived(now_ns, connection, way, link_faults),
                Event::Reset { connection, end } => self.hears_reset(connection, end, page),
                Event::Datagram(datagram) => match self.datagrams.arrives(datagram, link_faults) {
                    Ok(touched) => self.touched.extend(touched),
                    Err((wait_ns, datagram)) => self.at(now_ns + wait_ns, Event::Datagram(datagram)),
                },
            }
        }
    }

    fn called(&mut self, now_ns: u64, mut call: Call, link_faults: &dyn LinkFaults) {
        let socket = call.socket;
        let caller = self.addresses.get(&call.told.local[0]).copied().unwrap_or(socket.0);
        let answer = |fate| Event::Answer { socket, fate, connection: None };
        let Some(to) = call.to else { return self.at(now_ns, answer(errno::ENETUNREACH as u32)) };
        // Nothing between hosts is in the way of a host that calls itself.
        let refuses = link_faults.refuses(to).filter(|_| caller != to);
        let is_lost = link_faults.link(caller, to) != Link::Open
            || refuses == Some(true)
            || link_faults.is_silent(to)
            || link_faults.loses(caller, to, call.identity, 0, call.tries);
        if is_lost && caller != to {
            call.tries += 1;
            if call.tries > CALLS_MAX {
                return self.at(now_ns, answer(errno::ETIMEDOUT as u32));
            }
            let again = (1_000 * MS_NS) << (call.tries - 1).min(4);
            return self.at(now_ns + again, Event::Call(call));
        }
        let back = now_ns + latency(link_faults, to, caller, call.identity, 1);
        let Some(listener) = self.listener(to, &call).filter(|_| refuses.is_none()) else {
            return self.at(back, answer(errno::ECONNREFUSED as u32));
        };
        let id = self.next + 1;
        // Numbers of sockets that processes make are odd.
        let number = (id as u32) << 1;
        let is_own = is_loopback(call.told.address);
        let address = |host| if is_own { LOOPBACK } else { self.address(host) };
        let to_caller = Caller {
            address: address(caller),
            port: call.told.local[1],
            own: address(to),
            number,
            families: call.told.families,
        };
        let handed = pair().and_then(|(theirs, ours)| hand_over(listener, &to_caller, &theirs).map(|()| ours));
        let Ok(ours) = handed else { return self.at(back, answer(errno::ECONNREFUSED as u32)) };
        self.touched.insert(to);
        let mut connection = Connection {
            ends: [None, Some(End { socket: (to, number), fd: ours })],
            hosts: [caller, to],
            flows: [Flow::default(), Flow::default()],
            gone: [false; 2],
            identity: call.identity,
        };
        // Nothing overtakes the answer.
        connection.flows[1].last_ns = back;
        self.watch(&connection, id, 1);
        self.connections.insert(id, connection);
        self.at(back, Event::Answer { socket, fate: CONNECTED, connection: Some(id) });
    }

    fn address(&self, host: Host) -> u32 {
        self.addresses.iter().find(|(_, of)| **of == host).map_or(0, |(address, _)| *address)
    }

    fn watch(&self, connection: &Connection, id: u64, way: usize) {
        if let Some(end) = &connection.ends[way] {
            let data = epoll::EventData::new_u64(id << 1 | way as u64);
            // It was never added before.
            let _ = epoll::add(&self.epoll, &end.fd, data, epoll::EventFlags::IN);
        }
    }

    fn answered<'a>(
        &mut self,
        socket: Socket,
        fate: u32,
        connection: Option<u64>,
        page: &dyn Fn(Host) -> Option<&'a Shared>,
    ) {
        let Some(fd) = self.sockets.remove(&socket) else {
            // The caller has died meanwhile.
            if let Some(id) = connection {
                self.connections.remove(&id);
            }
            return;
        };
        set_fate(socket, fate, page);
        self.touched.insert(socket.0);
        // The socket was filled so that it could not be written to. If that is left unread, `poll` tells of an error.
        if fate != CONNECTED {
            return;
        }
        let mut junk = [0; 8_192];
        while let Ok((1.., _)) = recv(&fd, &mut junk[..], RecvFlags::DONTWAIT) {}
        if let Some(id) = connection
            && let Some(connection) = self.connections.get_mut(&id)
        {
            connection.ends[0] = Some(End { socket, fd });
            let connection = &self.connections[&id];
            self.watch(connection, id, 0);
        }
    }

    fn arrived(&mut self, now_ns: u64, id: u64, way: usize, link_faults: &dyn LinkFaults) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (from, to) = (connection.hosts[way], connection.hosts[1 - way]);
        let identity = connection.identity;
        let flow = &mut connection.flows[way];
        let Some(first) = flow.travelling.front_mut() else { return };
        let link = link_faults.link(from, to);
        let is_lost = link == Link::Cut || link_faults.loses(from, to, identity, first.nth, first.tries);
        if from != to && (link == Link::Held || is_lost) {
            first.tries += 1;
            let again = if link == Link::Held { 5 * MS_NS } else { AGAIN_NS << (first.tries - 1).min(4) };
            first.due_ns = now_ns + again.min(AGAIN_MAX_NS);
            let due_ns = first.due_ns;
            return self.at(due_ns, Event::Arrival { connection: id, way });
        }
        while let Some(first) = flow.travelling.front()
            && first.due_ns <= now_ns
        {
            match flow.travelling.pop_front().map(|first| first.part) {
                Some(Part::Bytes(bytes)) => flow.backlog.extend(bytes),
                Some(Part::Reset) => {
                    self.flush(id, way);
                    return self.at(now_ns, Event::Reset { connection: id, end: 1 - way });
                }
                _ => flow.over = true,
            }
        }
        if let Some(first) = flow.travelling.front() {
            let due_ns = first.due_ns;
            self.at(due_ns, Event::Arrival { connection: id, way });
        }
        self.flush(id, way);
    }

    /// Puts what has arrived into the receiver's buffer, as far as there is room.
    fn flush(&mut self, id: u64, way: usize) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let Connection { ends, flows, .. } = connection;
        let Some(end) = &ends[1 - way] else { return };
        let flow = &mut flows[way];
        self.touched.insert(end.socket.0);
        let mut is_refused = false;
        while !flow.backlog.is_empty() {
            match send(&end.fd, flow.backlog.as_slices().0, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
                Ok(count) => drop(flow.backlog.drain(..count)),
                Err(Errno::AGAIN) => break,
                Err(_) => {
                    flow.backlog.clear();
                    is_refused = true;
                }
            }
        }
        if is_refused {
            // Behind everything that is on its way there.
            let due_ns = (self.now_ns + flows[way].takes_ns).max(flows[1 - way].last_ns);
            return self.at(due_ns, Event::Reset { connection: id, end: way });
        }
        if flow.over && flow.backlog.is_empty() && !flow.closed {
            flow.closed = true;
            // The receiver may have closed its end long ago.
            let _ = shutdown(&end.fd, Shutdown::Write);
        }
        if flows.iter().all(|flow| flow.closed) {
            self.connections.remove(&id);
        }
    }

    /// Takes the datagrams that a process has sent.
    pub(crate) fn collect_datagrams(&mut self, now_ns: u64, host: Host, link_faults: &dyn LinkFaults) {
        for (takes_ns, datagram) in self.datagrams.collect(host, &self.addresses, link_faults) {
            self.at(now_ns + takes_ns, Event::Datagram(datagram));
        }
    }

    /// A process has run: it may have read, and made room.
    pub(crate) fn flush_to(&mut self, host: Host) {
        let has_backlog = |connection: &Connection, way: usize| {
            let reads = connection.ends[1 - way].as_ref().is_some_and(|end| end.socket.0 == host);
            reads && !connection.flows[way].backlog.is_empty()
        };
        let full: Vec<(u64, usize)> = self
            .connections
            .iter()
            .flat_map(|(id, connection)| [0, 1].map(|way| (*id, way, has_backlog(connection, way))))
            .filter_map(|(id, way, full)| full.then_some((id, way)))
            .collect();
        for (id, way) in full {
            self.flush(id, way);
        }
    }

    /// A connection is over for the one end that is still there.
    fn hears_reset<'a>(&mut self, id: u64, end: usize, page: &dyn Fn(Host) -> Option<&'a Shared>) {
        let Some(Connection { ends, flows, .. }) = self.connections.remove(&id) else { return };
        let Some(end_that_hears) = ends.into_iter().nth(end).flatten() else { return };
        // Who has heard the other side's end before goes on to read that end, and writes to a broken pipe.
        if flows[1 - end].closed {
            self.touched.insert(end_that_hears.socket.0);
        } else {
            self.tell_reset([end_that_hears], page);
        }
    }

    fn tell_reset<'a>(&mut self, ends: impl IntoIterator<Item = End>, page: &dyn Fn(Host) -> Option<&'a Shared>) {
        for end in ends {
            set_fate(end.socket, errno::ECONNRESET as u32, page);
            self.touched.insert(end.socket.0);
        }
    }

    /// These connections end, and whoever is there hears of it.
    fn reset_all<'a>(&mut self, which: impl Fn(&Connection) -> bool, page: &dyn Fn(Host) -> Option<&'a Shared>) {
        let all = std::mem::take(&mut self.connections);
        let (ended, others): (BTreeMap<_, _>, _) = all.into_iter().partition(|(_, connection)| which(connection));
        self.connections = others;
        self.tell_reset(ended.into_values().flat_map(|connection| connection.ends).flatten(), page);
    }

    /// All connections between two hosts end, and both hear of it.
    pub(crate) fn reset<'a>(&mut self, a: Host, b: Host, page: &dyn Fn(Host) -> Option<&'a Shared>) {
        self.reset_all(|connection| connection.hosts == [a, b] || connection.hosts == [b, a], page);
    }

    /// A process is gone. What it had open is closed by the system, unless the machine is gone with it.
    pub(crate) fn died(&mut self, host: Host, silent: bool) {
        self.listeners.retain(|(of, _), _| *of != host);
        self.datagrams.died(host);
        self.sockets.retain(|(of, _), _| *of != host);
        for connection in self.connections.values_mut() {
            for (way, end) in connection.ends.iter_mut().enumerate() {
                if end.as_ref().is_some_and(|end| end.socket.0 == host) {
                    connection.flows[1 - way].backlog.clear();
                    if silent && let Some(end) = end.take() {
                        let _ = epoll::delete(&self.epoll, &end.fd);
                        connection.gone[way] = true;
                    }
                }
            }
        }
    }

    /// A machine without power is back, and knows none of its former connections: whoever still talks to them hears so.
    pub(crate) fn is_back<'a>(&mut self, host: Host, page: &dyn Fn(Host) -> Option<&'a Shared>) {
        self.reset_all(|it| it.hosts.iter().zip(it.gone).any(|(of, gone)| *of == host && gone), page);
    }
}

/// A host's address for itself.
const LOOPBACK: u32 = 0x7f00_0001;

/// Whether an address means the host that uses it.
pub(super) const fn is_loopback(address: u32) -> bool {
    address == 0 || address >> 24 == 127
}

fn latency(link_faults: &dyn LinkFaults, from: Host, to: Host, connection: u64, nth: u64) -> u64 {
    if from == to { LOOPBACK_NS } else { link_faults.latency_ns(from, to, connection, nth) }
}

fn set_fate<'a>((host, number): Socket, fate: u32, page: &dyn Fn(Host) -> Option<&'a Shared>) {
    if let Some(page) = page(host) {
        page.fates[number as usize % FDS_MAX].store(fate, Relaxed);
    }
}

/// The first line of a request or an answer of HTTP.
fn first_line(bytes: &[u8]) -> Option<String> {
    const BEGINNINGS: [&[u8]; 8] =
        [b"GET /", b"POST /", b"PUT /", b"DELETE /", b"PATCH /", b"HEAD /", b"OPTIONS /", b"HTTP/1."];
    if !BEGINNINGS.iter().any(|beginning| bytes.starts_with(beginning)) {
        return None;
    }
    let line = bytes.split(|byte| *byte == b'\r').next()?;
    let line = String::from_utf8_lossy(&line[..line.len().min(200)]);
    let line = line.strip_suffix(" HTTP/1.1").unwrap_or(&line);
    Some(line.strip_prefix("HTTP/1.1 ").unwrap_or(line).to_owned())
}
