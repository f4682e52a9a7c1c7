//! The simulated network: connections between hosts as streams of packets, delayed by the latency of their link.
//!
//! To a process, it behaves like TCP: data arrives in order or not at all; a peer that does not read blocks the writer
//! after [`WINDOW_BYTES`]; a process that ends closes its connections, with a reset if it has unread data; a machine
//! without power sends nothing; sending to a closed connection is answered with a reset. After a packet is lost in a
//! partition, nothing that its sender sends on this connection arrives any more: the connection is silently dead, the
//! worst result of a partition.
//!
//! The network has no clock and no tasks: the time is passed in, the caller asks when something is
//! [due](Network::due_us), and the state of links follows from the active faults.

mod sockets;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap, VecDeque},
    io,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use bytes::{Buf, Bytes};
use tokio::io::ReadBuf;

pub(crate) use self::sockets::SharedNetwork;
use dacapo_harness::runs::engine::faults::{FaultTable, LinkState};

use super::{links::Links, run_state::Incarnation};
use crate::engine::side::Side;

/// How many bytes may be in flight or unread in one direction, before the writer has to wait.
const WINDOW_BYTES: usize = 64 << 10;

/// A host's number, in the order in which hosts were added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HostId(pub(crate) usize);

/// How a host reacts to a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reachability {
    /// Its process runs.
    Runs,
    /// Its process is gone, so the machine refuses connections.
    Refuses,
    /// The machine is down, and does not respond.
    Gone,
}

/// A connection's number. No two of a run share one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnectionId(usize);

/// An end of a connection, as a process holds it.
pub(crate) type EndId = (ConnectionId, Side);

/// What travels on a connection.
#[derive(Debug)]
enum Packet {
    /// Asks for a connection, like TCP's SYN.
    Open,
    /// Accepts it.
    Opened,
    /// Refuses it.
    Refused,
    Bytes(Bytes),
    /// The sender has no more data, like TCP's FIN.
    End,
    /// The sender has no such connection, like TCP's RST.
    Reset,
}

/// Packets arrive in the order of their times, and at equal times in the order in which they were sent.
#[derive(Debug)]
struct PacketInFlight {
    at_us: u64,
    number: u64,
    to: EndId,
    packet: Packet,
}

impl PartialEq for PacketInFlight {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number
    }
}

impl Eq for PacketInFlight {}

impl PartialOrd for PacketInFlight {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for PacketInFlight {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.at_us, self.number).cmp(&(other.at_us, other.number))
    }
}

/// The state of one end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EndState {
    Opening,
    Open,
    Refused,
    /// No process holds it any more.
    Gone,
}

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
struct End {
    host: HostId,
    state: EndState,
    /// What has arrived and is unread.
    inbox: VecDeque<Bytes>,
    /// Whether the peer has shut down its writing.
    peer_ended: bool,
    reset: bool,
    /// Whether this side has shut down its writing.
    has_finished: bool,
    /// Whether a packet of this side was lost, so that no later one arrives.
    lost: bool,
    /// Bytes of this side that the other has not read.
    unread: usize,
    /// When the last packet of this side arrives.
    last_arrival_us: u64,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl End {
    fn new(host: HostId) -> Self {
        Self {
            host,
            state: EndState::Opening,
            inbox: VecDeque::new(),
            peer_ended: false,
            reset: false,
            has_finished: false,
            lost: false,
            unread: 0,
            last_arrival_us: 0,
            reader: None,
            writer: None,
        }
    }

    fn wake(&mut self) {
        for waker in [self.reader.take(), self.writer.take()].into_iter().flatten() {
            waker.wake();
        }
    }
}

#[derive(Debug)]
struct Connection {
    port: u16,
    caller: End,
    listener: End,
}

impl Connection {
    fn end(&mut self, side: Side) -> &mut End {
        match side {
            Side::Caller => &mut self.caller,
            Side::Listener => &mut self.listener,
        }
    }
}

#[derive(Debug)]
struct ListenerState {
    incarnation: Arc<Incarnation>,
    waiting: VecDeque<ConnectionId>,
    waker: Option<Waker>,
}

/// All connections, and the packets in flight on them.
pub(crate) struct Network {
    links: Links,
    tick_us: u64,
    reachable: Vec<Reachability>,
    listening: BTreeMap<(HostId, u16), ListenerState>,
    connections: Vec<Option<Box<Connection>>>,
    in_flight: BinaryHeap<Reverse<PacketInFlight>>,
    sent: u64,
    /// Packets that are due, but that their link holds back.
    held: Vec<PacketInFlight>,
    /// The fault table's count of changes when `held` was last checked.
    held_changes: u64,
}

/// The current time and the active faults.
#[derive(Clone, Copy)]
pub(crate) struct Moment<'a> {
    pub(crate) now_us: u64,
    pub(crate) faults: &'a FaultTable,
}

impl Network {
    pub(crate) fn new(links: Links, tick_us: u64) -> Self {
        Self {
            tick_us,
            reachable: vec![Reachability::Gone; links.hosts()],
            links,
            listening: BTreeMap::new(),
            connections: Vec::new(),
            in_flight: BinaryHeap::new(),
            sent: 0,
            held: Vec::new(),
            held_changes: 0,
        }
    }

    pub(crate) fn reachable(&self, host: HostId) -> Reachability {
        self.reachable[host.0]
    }

    pub(crate) fn set_reachable(&mut self, host: HostId, reachable: Reachability) {
        self.reachable[host.0] = reachable;
    }

    /// The current latency in one direction.
    pub(crate) fn latency_us(&mut self, faults: &FaultTable, from: HostId, to: HostId) -> u64 {
        self.links.link(faults, from, to).latency_us
    }

    /// When the next packet arrives.
    pub(crate) fn due_us(&self) -> Option<u64> {
        self.in_flight.peek().map(|Reverse(flight)| flight.at_us)
    }

    /// Delivers the packets that are due, and those that a link no longer holds back.
    pub(crate) fn deliver_due(&mut self, moment: Moment<'_>) {
        let changes = moment.faults.changes();
        if self.held_changes != changes {
            self.held_changes = changes;
            for flight in std::mem::take(&mut self.held) {
                self.deliver(moment, flight);
            }
        }
        while self.due_us().is_some_and(|due_us| due_us <= moment.now_us) {
            if let Some(Reverse(flight)) = self.in_flight.pop() {
                self.deliver(moment, flight);
            }
        }
    }

    fn connection(&mut self, id: ConnectionId) -> Option<&mut Connection> {
        self.connections[id.0].as_deref_mut()
    }

    fn end(&mut self, (id, side): EndId) -> Option<&mut End> {
        self.connection(id).map(|connection| connection.end(side))
    }

    /// Sends a packet from one end to the other.
    fn send(&mut self, moment: Moment<'_>, (id, from): EndId, packet: Packet) {
        let Some(connection) = self.connections[id.0].as_deref_mut() else { return };
        let to_host = connection.end(from.other()).host;
        let end = connection.end(from);
        let link = self.links.link(moment.faults, end.host, to_host);
        end.lost |= link.state == LinkState::Cut;
        if end.lost {
            return;
        }
        // A packet arrives at a tick, and never before the one that was sent before it.
        let earliest_us = moment.now_us + link.latency_us.max(1);
        let at_us = earliest_us.next_multiple_of(self.tick_us).max(end.last_arrival_us);
        end.last_arrival_us = at_us;
        self.sent += 1;
        self.in_flight.push(Reverse(PacketInFlight { at_us, number: self.sent, to: (id, from.other()), packet }));
    }

    fn deliver(&mut self, moment: Moment<'_>, flight: PacketInFlight) {
        let (id, side) = flight.to;
        let Some(connection) = self.connections[id.0].as_deref_mut() else { return };
        let to_host = connection.end(side).host;
        let sender = connection.end(side.other());
        match self.links.link(moment.faults, sender.host, to_host).state {
            LinkState::Cut => sender.lost = true,
            LinkState::Held if !sender.lost => return self.held.push(flight),
            LinkState::Held | LinkState::Open => {}
        }
        if sender.lost || self.reachable[to_host.0] == Reachability::Gone {
            return;
        }
        let end = connection.end(side);
        match (flight.packet, end.state) {
            (Packet::Open, _) => self.handle_open(moment, id),
            (Packet::Opened, EndState::Opening) => {
                end.state = EndState::Open;
                end.wake();
            }
            (Packet::Refused, _) => {
                end.state = EndState::Refused;
                end.wake();
            }
            (Packet::Bytes(bytes), EndState::Open) => {
                if !end.reset {
                    end.inbox.push_back(bytes);
                    end.wake();
                }
            }
            (Packet::Bytes(_) | Packet::Opened, _) => {
                // No process holds this end any more, so its machine answers with a reset.
                self.send(moment, (id, side), Packet::Reset);
            }
            (Packet::End, _) => {
                end.peer_ended = true;
                end.wake();
            }
            (Packet::Reset, _) => {
                end.reset = true;
                end.wake();
            }
        }
    }

    /// Accepts or refuses a request for a connection.
    fn handle_open(&mut self, moment: Moment<'_>, id: ConnectionId) {
        let Some(connection) = self.connections[id.0].as_deref_mut() else { return };
        let at = (connection.listener.host, connection.port);
        match self.listening.get_mut(&at).filter(|listening| !listening.incarnation.is_dead()) {
            Some(listening) => {
                connection.listener.state = EndState::Open;
                listening.waiting.push_back(id);
                if let Some(waker) = listening.waker.take() {
                    waker.wake();
                }
                self.send(moment, (id, Side::Listener), Packet::Opened);
            }
            None => self.send(moment, (id, Side::Listener), Packet::Refused),
        }
    }

    /// Listens on a port of an incarnation's host. It replaces the listener of a dead incarnation.
    pub(crate) fn listen(&mut self, incarnation: &Arc<Incarnation>, port: u16) -> io::Result<()> {
        let at = (incarnation.id, port);
        if self.listening.get(&at).is_some_and(|listening| !listening.incarnation.is_dead()) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let listening = ListenerState { incarnation: Arc::clone(incarnation), waiting: VecDeque::new(), waker: None };
        self.listening.insert(at, listening);
        Ok(())
    }

    /// Stops listening. Connections that the process has not yet accepted are reset.
    pub(crate) fn stop_listening(&mut self, moment: Moment<'_>, incarnation: &Incarnation, port: u16) {
        let at = (incarnation.id, port);
        if self.listening.get(&at).is_none_or(|listening| listening.incarnation.number != incarnation.number) {
            return;
        }
        let waiting = self.listening.remove(&at).map(|listening| listening.waiting);
        for id in waiting.into_iter().flatten() {
            if let Some(end) = self.end((id, Side::Listener)) {
                end.state = EndState::Gone;
            }
            if !incarnation.is_silent() {
                self.send(moment, (id, Side::Listener), Packet::Reset);
            }
            self.drop_if_closed(id);
        }
    }

    /// The next connection on a port, with its caller's host.
    pub(crate) fn poll_accept(
        &mut self,
        incarnation: &Incarnation,
        port: u16,
        context: &Context<'_>,
    ) -> Poll<(ConnectionId, HostId)> {
        let Some(listening) = self.listening.get_mut(&(incarnation.id, port)) else { return Poll::Pending };
        if let Some(id) = listening.waiting.pop_front()
            && let Some(connection) = self.connections[id.0].as_deref_mut()
        {
            return Poll::Ready((id, connection.caller.host));
        }
        listening.waker = Some(context.waker().clone());
        Poll::Pending
    }

    /// Begins to open a connection.
    pub(crate) fn open(&mut self, moment: Moment<'_>, from: HostId, to: HostId, port: u16) -> ConnectionId {
        let id = ConnectionId(self.connections.len());
        let connection = Connection { port, caller: End::new(from), listener: End::new(to) };
        self.connections.push(Some(Box::new(connection)));
        self.send(moment, (id, Side::Caller), Packet::Open);
        id
    }

    /// Waits until the listener has accepted or refused the connection.
    pub(crate) fn poll_opened(&mut self, id: ConnectionId, context: &Context<'_>) -> Poll<io::Result<()>> {
        let Some(end) = self.end((id, Side::Caller)) else {
            return Poll::Ready(Err(io::ErrorKind::NotConnected.into()));
        };
        match end.state {
            _ if end.reset => Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
            EndState::Open => Poll::Ready(Ok(())),
            EndState::Refused | EndState::Gone => Poll::Ready(Err(io::ErrorKind::ConnectionRefused.into())),
            EndState::Opening => {
                end.reader = Some(context.waker().clone());
                Poll::Pending
            }
        }
    }

    /// Reads what has arrived into `buffer`. At the end of the stream, it reads nothing.
    pub(crate) fn poll_read(
        &mut self,
        (id, side): EndId,
        context: &Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Some(connection) = self.connection(id) else {
            return Poll::Ready(Err(io::ErrorKind::NotConnected.into()));
        };
        let end = connection.end(side);
        let mut read = 0;
        while buffer.remaining() > 0
            && let Some(bytes) = end.inbox.front_mut()
        {
            let count = bytes.len().min(buffer.remaining());
            buffer.put_slice(&bytes[..count]);
            bytes.advance(count);
            read += count;
            if bytes.is_empty() {
                end.inbox.pop_front();
            }
        }
        if read == 0 {
            if end.reset {
                return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
            }
            if end.peer_ended || buffer.remaining() == 0 {
                return Poll::Ready(Ok(()));
            }
            end.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        let writer = connection.end(side.other());
        writer.unread = writer.unread.saturating_sub(read);
        if let Some(waker) = writer.writer.take() {
            waker.wake();
        }
        Poll::Ready(Ok(()))
    }

    /// Sends as many of these bytes as the window allows, and returns their number.
    pub(crate) fn poll_write(
        &mut self,
        moment: Moment<'_>,
        at: EndId,
        context: &Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let Some(end) = self.end(at) else { return Poll::Ready(Err(io::ErrorKind::NotConnected.into())) };
        if end.reset {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        if end.has_finished {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let count = bytes.len().min(WINDOW_BYTES - end.unread);
        if count == 0 && !bytes.is_empty() {
            end.writer = Some(context.waker().clone());
            return Poll::Pending;
        }
        end.unread += count;
        self.send(moment, at, Packet::Bytes(Bytes::copy_from_slice(&bytes[..count])));
        Poll::Ready(Ok(count))
    }

    /// Shuts down this side's writing.
    pub(crate) fn shutdown(&mut self, moment: Moment<'_>, at: EndId) {
        let Some(end) = self.end(at) else { return };
        if !end.has_finished && !end.reset {
            end.has_finished = true;
            self.send(moment, at, Packet::End);
        }
    }

    /// Closes a process's end. If `silent`, the peer is not told.
    pub(crate) fn close(&mut self, moment: Moment<'_>, at: EndId, silent: bool) {
        let Some(end) = self.end(at) else { return };
        let last_packet = match end.state {
            _ if silent || end.reset => None,
            EndState::Open if !end.inbox.is_empty() => Some(Packet::Reset),
            EndState::Open if !end.has_finished => Some(Packet::End),
            _ => None,
        };
        end.state = EndState::Gone;
        end.inbox.clear();
        end.reader = None;
        end.writer = None;
        if let Some(last_packet) = last_packet {
            self.send(moment, at, last_packet);
        }
        self.drop_if_closed(at.0);
    }

    fn drop_if_closed(&mut self, id: ConnectionId) {
        let gone = |end: &End| matches!(end.state, EndState::Gone | EndState::Refused);
        if self.connections[id.0].as_deref().is_some_and(|it| gone(&it.caller) && gone(&it.listener)) {
            self.connections[id.0] = None;
        }
    }

    /// Resets all connections between two hosts, at once and at both ends. Packets in flight are lost.
    pub(crate) fn reset_between(&mut self, a: HostId, b: HostId) {
        for connection in self.connections.iter_mut().flatten() {
            let hosts = (connection.caller.host, connection.listener.host);
            if hosts == (a, b) || hosts == (b, a) {
                for side in [Side::Caller, Side::Listener] {
                    let end = connection.end(side);
                    end.reset = true;
                    end.lost = true;
                    end.inbox.clear();
                    end.wake();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
