//! Virtual connections, which behave like TCP on a network with delays, partitions and crashes.
//!
//! Each direction of a connection is a queue of packets. Only the first one is in the heap of events, so later ones
//! cannot overtake it. A packet that meets a partition or a stopped host is sent again after a back-off that doubles,
//! so that it arrives after the partition if both ends still run. A packet to a machine that does not know the
//! connection is answered with a reset. When a process is killed, its system closes its connections; when a machine
//! loses power, its peers are not told.

use std::collections::VecDeque;

use dacapo_core::{
    access::Secret,
    bus::Admin,
    digest::digest_of,
    hashed::Hashed,
    wire::{FromBus, ToBus},
};
use dacapo_service::Response;

use super::{
    queue::{ConnectionId, Event, HostId},
    run_state::{Reachability, RunState},
};
use crate::engine::{faults::LinkState, side::Side};

/// The first wait before a lost packet is sent again; it doubles.
const RESEND_FIRST_US: u64 = 200_000;
/// The longest wait. TCP's own is two minutes; hardly anybody here would live to see that.
const RESEND_MAX_US: u64 = 1_000_000;
/// One packet in so many travels along the slow tail.
const SLOW_TAIL_ONE_IN: u64 = 1_000;
/// How much longer that takes at most.
const SLOW_TAIL_US: u64 = 60_000;
/// What the two systems hold for a peer that does not read: its receive buffer and the sender's send buffer. Little, so
/// that the queue behind them fills with the little that a run sends.
pub(super) const WINDOW_BYTES: usize = 4 << 10;

/// What is spoken on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    /// Frames, between an instance and the bus.
    Frames,
    /// One request and its answer.
    Http,
}

/// A request of HTTP.
#[derive(Debug, Clone)]
pub(super) enum HttpRequest {
    /// Of a customer to a service.
    Service {
        method: String,
        path: String,
        body: String,
        idempotency_key: String,
        caller: String,
        at_least: Option<dacapo_core::Position>,
    },
    /// Of an administrator to the bus.
    Bus(Admin),
    /// Of whoever reads the log.
    Log,
}

/// What travels.
#[derive(Debug)]
enum Packet {
    Open,
    Opened,
    Refused,
    /// From HTTP to frames.
    Upgrade,
    Upgraded,
    Unavailable,
    ToBus(Hashed<ToBus>),
    FromBus(Hashed<FromBus>, usize),
    Request(Box<HttpRequest>),
    Response(Box<Response>),
    End,
    Reset,
}

/// What a process hears of a connection.
#[derive(Debug)]
pub(super) enum SocketEvent {
    /// Somebody wants to speak frames.
    Upgrade,
    /// The connection that it wanted is open.
    Opened,
    /// There will be none, for this reason.
    Refused(&'static str),
    ToBus(Hashed<ToBus>),
    /// With its size.
    FromBus(Hashed<FromBus>, usize),
    Request(Box<HttpRequest>),
    Response(Box<Response>),
    /// The peer closed it, or it broke.
    Ended,
}

#[derive(Debug)]
struct End {
    host: HostId,
    incarnation: u64,
    closed: bool,
}

#[derive(Debug, Default)]
struct Direction {
    travelling: VecDeque<(u64, Packet)>,
    last_us: u64,
    sent: u64,
    /// Since when the first has been waiting for the link to open.
    stalled_us: Option<u64>,
    /// It did not only wait: it was lost.
    was_cut: bool,
    /// How often the first was sent again because nobody was there.
    resent: u32,
    /// Bytes that the receiver has not read.
    unread: usize,
    /// Nothing that is sent this way arrives, and nobody says so.
    swallowed: bool,
    /// Its sender is gone and sends nothing again.
    orphaned: bool,
}

#[derive(Debug)]
struct Connection {
    protocol: Protocol,
    identity: u64,
    /// The token that whoever opened it shows with its first words.
    shown: Option<Secret>,
    ends: [End; 2],
    directions: [Direction; 2],
}

/// A sender and its receiver, as places in `ends`.
fn ends_of(sender: Side) -> (usize, usize) {
    match sender {
        Side::Caller => (0, 1),
        Side::Listener => (1, 0),
    }
}

impl Connection {
    fn is_over(&self) -> bool {
        self.ends.iter().all(|end| end.closed)
            && self.directions.iter().all(|direction| direction.travelling.is_empty())
    }
}

/// All connections of a run.
#[derive(Debug, Default)]
pub(super) struct Network {
    connections: Vec<Option<Box<Connection>>>,
    /// The open connections of each host; some may be over.
    of_host: Vec<Vec<ConnectionId>>,
    stalled: Vec<(ConnectionId, Side)>,
}

impl Network {
    pub(super) fn new(hosts: usize) -> Self {
        Self { connections: Vec::new(), of_host: vec![Vec::new(); hosts], stalled: Vec::new() }
    }

    fn get(&mut self, id: ConnectionId) -> Option<&mut Connection> {
        self.connections.get_mut(id)?.as_deref_mut()
    }

    fn look(&self, id: ConnectionId) -> Option<&Connection> {
        self.connections.get(id)?.as_deref()
    }

    fn settle(&mut self, id: ConnectionId) {
        if self.connections[id].as_ref().is_some_and(|connection| connection.is_over()) {
            self.connections[id] = None;
        }
    }

    /// Where in `ends` the host is.
    fn end_of(&self, id: ConnectionId, host: HostId) -> Option<usize> {
        let connection = self.look(id)?;
        (0..2).find(|end| connection.ends[*end].host == host)
    }

    /// Whoever opens this connection shows this token.
    pub(super) fn show(&mut self, id: ConnectionId, shown: Option<Secret>) {
        if let Some(connection) = self.get(id) {
            connection.shown = shown;
        }
    }

    /// The token that was shown with the connection's first words.
    pub(super) fn shown(&self, id: ConnectionId) -> Option<&Secret> {
        self.look(id)?.shown.as_ref()
    }

    /// The bytes that the host's peer has not read.
    pub(super) fn unread(&self, id: ConnectionId, host: HostId) -> usize {
        let Some(end) = self.end_of(id, host) else { return 0 };
        self.look(id).map_or(0, |connection| connection.directions[end].unread)
    }

    /// The host has read this much.
    pub(super) fn read(&mut self, id: ConnectionId, host: HostId, bytes: usize) {
        let Some(end) = self.end_of(id, host) else { return };
        if let Some(connection) = self.get(id) {
            let direction = &mut connection.directions[1 - end];
            direction.unread = direction.unread.saturating_sub(bytes);
        }
    }
}

impl RunState {
    /// Begins to open a connection; [`SocketEvent::Opened`] or [`SocketEvent::Refused`] follows, or nothing.
    pub(super) fn connect(&mut self, from: HostId, to: HostId, protocol: Protocol, identity: u64) -> ConnectionId {
        let id = self.network.connections.len();
        let incarnation = self.incarnations[from].number;
        let ends = [End { host: from, incarnation, closed: false }, End { host: to, incarnation: 0, closed: false }];
        let directions = [Direction::default(), Direction::default()];
        self.network.connections.push(Some(Box::new(Connection { protocol, identity, shown: None, ends, directions })));
        self.network.of_host[from].push(id);
        self.post(id, Side::Caller, Packet::Open);
        id
    }

    /// The server lets somebody speak frames, or not.
    pub(super) fn admit(&mut self, id: ConnectionId, admitted: bool) {
        self.post(id, Side::Listener, if admitted { Packet::Upgraded } else { Packet::Unavailable });
        if !admitted && let Some(connection) = self.network.get(id) {
            connection.ends[1].closed = true;
        }
    }

    pub(super) fn send_to_bus(&mut self, id: ConnectionId, frame: Hashed<ToBus>) {
        self.post(id, Side::Caller, Packet::ToBus(frame));
    }

    pub(super) fn send_from_bus(&mut self, id: ConnectionId, frame: Hashed<FromBus>, bytes: usize) {
        if let Some(connection) = self.network.get(id) {
            connection.directions[1].unread += bytes;
        }
        self.post(id, Side::Listener, Packet::FromBus(frame, bytes));
    }

    pub(super) fn request(&mut self, id: ConnectionId, asked: HttpRequest) {
        self.post(id, Side::Caller, Packet::Request(Box::new(asked)));
    }

    /// Answers a request, after which the server is done with the connection.
    pub(super) fn respond(&mut self, id: ConnectionId, response: Response) {
        self.post(id, Side::Listener, Packet::Response(Box::new(response)));
        if let Some(connection) = self.network.get(id) {
            connection.ends[1].closed = true;
        }
    }

    /// A process closes its end after what it has sent.
    pub(super) fn close(&mut self, id: ConnectionId, host: HostId) {
        let Some(end) = self.network.end_of(id, host) else { return };
        self.close_end(id, end);
    }

    fn close_end(&mut self, id: ConnectionId, end: usize) {
        let Some(connection) = self.network.get(id) else { return };
        if std::mem::replace(&mut connection.ends[end].closed, true) {
            return;
        }
        if !connection.ends[1 - end].closed {
            self.post(id, if end == 0 { Side::Caller } else { Side::Listener }, Packet::End);
        }
        self.network.settle(id);
    }

    /// An incarnation is over. Its system closes its connections; if that is gone too, nobody hears a thing.
    pub(super) fn abandon(&mut self, host: HostId, silently: bool) {
        for id in std::mem::take(&mut self.network.of_host[host]) {
            let Some(end) = self.network.end_of(id, host) else { continue };
            if !silently {
                self.close_end(id, end);
            } else if let Some(connection) = self.network.get(id) {
                connection.ends[end].closed = true;
                connection.directions[end].orphaned = true;
                self.network.settle(id);
            }
        }
    }

    /// Breaks off all connections between two hosts: both ends hear of it at once, and what was under way is lost.
    pub(super) fn break_off(&mut self, a: HostId, b: HostId) -> Vec<(HostId, ConnectionId)> {
        let mut affected = Vec::new();
        for id in self.between(a, b) {
            let Some(connection) = self.network.get(id) else { continue };
            for end in &mut connection.ends {
                if !std::mem::replace(&mut end.closed, true) && end.incarnation > 0 {
                    affected.push((end.host, id));
                }
            }
            connection.directions.iter_mut().for_each(|direction| direction.travelling.clear());
            self.network.settle(id);
        }
        affected
    }

    /// All connections of a host with another end there. The other hears nothing of it, and what it sends is swallowed.
    pub(super) fn forget_at(&mut self, host: HostId, unaware: HostId) -> Vec<(HostId, ConnectionId)> {
        let mut affected = Vec::new();
        for id in self.between(host, unaware) {
            let Some(end) = self.network.end_of(id, host) else { continue };
            let Some(connection) = self.network.get(id) else { continue };
            if connection.ends[1].incarnation == 0 || connection.ends.iter().any(|end| end.closed) {
                continue;
            }
            connection.ends[end].closed = true;
            connection.directions[1 - end].swallowed = true;
            connection.directions.iter_mut().for_each(|direction| direction.travelling.clear());
            self.mark(unaware, crate::marks::HALF_OPEN);
            affected.push((host, id));
        }
        affected
    }

    fn between(&mut self, a: HostId, b: HostId) -> Vec<ConnectionId> {
        let mut found: Vec<ConnectionId> = self.network.of_host[a].clone();
        found.extend(&self.network.of_host[b]);
        found.sort_unstable();
        found.dedup();
        found.retain(|id| {
            self.network.get(*id).is_some_and(|connection| {
                let hosts = (connection.ends[0].host, connection.ends[1].host);
                hosts == (a, b) || hosts == (b, a)
            })
        });
        found
    }

    fn post(&mut self, id: ConnectionId, side: Side, packet: Packet) {
        let now_us = self.now_us;
        let Some(connection) = self.network.look(id) else { return };
        let (sender, receiver) = ends_of(side);
        let (from, to) = (connection.ends[sender].host, connection.ends[receiver].host);
        let (identity, number) = (connection.identity, connection.directions[sender].sent);
        let link = self.link(from, to);
        let mut at_us = now_us + link.latency_us + self.jitter_us(link.base_latency_us, &(identity, sender, number));
        let mut resent = 0;
        while link.loss_permille > 0
            && resent < 8
            && self.chance.happens("parcel lost", &(identity, sender, number, resent), link.loss_permille)
        {
            at_us += (RESEND_FIRST_US << resent).min(RESEND_MAX_US);
            resent += 1;
        }
        if resent > 0 {
            self.mark(from, crate::marks::PARCEL_LOST);
        }
        let Some(connection) = self.network.get(id) else { return };
        let direction = &mut connection.directions[sender];
        direction.sent += 1;
        if direction.swallowed {
            return;
        }
        at_us = at_us.max(direction.last_us);
        direction.last_us = at_us;
        direction.travelling.push_back((at_us, packet));
        if direction.travelling.len() == 1 {
            // Nothing is stalled that has nothing to wait with.
            self.queue.put(at_us, Event::Arrive(id, side));
        }
    }

    /// Up to a fifth of the standing latency, and now and then much more.
    fn jitter_us(&self, base_latency_us: u64, identity: &(u64, usize, u64)) -> u64 {
        let drawn = self.chance.number("parcel jitter", identity);
        if drawn.is_multiple_of(SLOW_TAIL_ONE_IN) {
            return (drawn >> 32) % SLOW_TAIL_US;
        }
        (drawn >> 32) % (base_latency_us / 5 + 1)
    }

    /// The first packet of a way has come to where it can be heard, or not. Who hears what.
    pub(super) fn arrive(&mut self, id: ConnectionId, side: Side) -> Option<(HostId, SocketEvent)> {
        let now_us = self.now_us;
        let (sender, receiver) = ends_of(side);
        let connection = self.network.look(id)?;
        let direction = &connection.directions[sender];
        if direction.stalled_us.is_some() || direction.travelling.front().is_none_or(|(at_us, _)| *at_us > now_us) {
            return None;
        }
        let (from, to) = (connection.ends[sender].host, connection.ends[receiver].host);
        let state = self.link(from, to).state;
        let passes = state == LinkState::Open;
        let there = self.incarnations[to].reachable != Reachability::Gone;
        let connection = self.network.get(id)?;
        let direction = &mut connection.directions[sender];
        if (!passes || !there) && direction.orphaned {
            direction.travelling.clear();
            self.network.settle(id);
            return None;
        }
        if !passes {
            direction.stalled_us = Some(now_us);
            direction.was_cut = state == LinkState::Cut;
            self.network.stalled.push((id, side));
            return None;
        }
        if !there {
            if connection.ends[sender].closed {
                direction.travelling.clear();
                self.network.settle(id);
                return None;
            }
            let wait_us = (RESEND_FIRST_US << direction.resent.min(8)).min(RESEND_MAX_US);
            direction.resent += 1;
            if let Some((at_us, _)) = direction.travelling.front_mut() {
                *at_us = now_us + wait_us;
                direction.last_us = direction.last_us.max(*at_us);
            }
            self.queue.put(now_us + wait_us, Event::Arrive(id, side));
            return None;
        }
        direction.resent = 0;
        let (_, packet) = direction.travelling.pop_front()?;
        if let Some((at_us, _)) = direction.travelling.front() {
            self.queue.put((*at_us).max(now_us), Event::Arrive(id, side));
        }
        let event = self.unpack(id, side, to, packet);
        self.network.settle(id);
        event.map(|event| (to, event))
    }

    fn unpack(&mut self, id: ConnectionId, side: Side, to: HostId, packet: Packet) -> Option<SocketEvent> {
        if matches!(packet, Packet::Open) {
            self.greet(id, to);
            return None;
        }
        let (sender, receiver) = ends_of(side);
        let connection = self.network.get(id)?;
        let end = &mut connection.ends[receiver];
        if end.closed {
            // A machine that does not know the connection says so to whoever goes on talking.
            let is_last = matches!(packet, Packet::End | Packet::Reset | Packet::Refused | Packet::Unavailable);
            if !is_last && !connection.ends[sender].closed {
                self.post(id, side.other(), Packet::Reset);
            }
            return None;
        }
        Some(match packet {
            Packet::Open => return None,
            Packet::Opened if connection.protocol == Protocol::Http => SocketEvent::Opened,
            Packet::Opened => {
                self.post(id, Side::Caller, Packet::Upgrade);
                return None;
            }
            Packet::Refused => {
                end.closed = true;
                connection.ends[sender].closed = true;
                SocketEvent::Refused("it refuses connections")
            }
            Packet::Unavailable => {
                end.closed = true;
                SocketEvent::Refused("it answered 503")
            }
            Packet::Upgrade => SocketEvent::Upgrade,
            Packet::Upgraded => SocketEvent::Opened,
            Packet::ToBus(frame) => SocketEvent::ToBus(frame),
            Packet::FromBus(frame, bytes) => SocketEvent::FromBus(frame, bytes),
            Packet::Request(asked) => SocketEvent::Request(asked),
            Packet::Response(response) => {
                // The last that is said: the client closes.
                end.closed = true;
                SocketEvent::Response(response)
            }
            Packet::End | Packet::Reset => {
                end.closed = true;
                SocketEvent::Ended
            }
        })
    }

    /// Somebody wants a connection.
    fn greet(&mut self, id: ConnectionId, to: HostId) {
        let (refuses, incarnation) = (self.view(to).refuses, self.incarnations[to].number);
        match (refuses, self.incarnations[to].reachable) {
            (Some(true), _) => {}
            (None, Reachability::Runs) => {
                let Some(connection) = self.network.get(id) else { return };
                connection.ends[1].incarnation = incarnation;
                self.network.of_host[to].push(id);
                self.post(id, Side::Listener, Packet::Opened);
            }
            _ => self.post(id, Side::Listener, Packet::Refused),
        }
    }

    /// Lets go on what waited for a link that has opened.
    pub(super) fn resume_links(&mut self) {
        let now_us = self.now_us;
        for (id, side) in std::mem::take(&mut self.network.stalled) {
            let Some(connection) = self.network.look(id) else { continue };
            let (sender, receiver) = ends_of(side);
            let (from, to) = (connection.ends[sender].host, connection.ends[receiver].host);
            let link = self.link(from, to);
            let Some(connection) = self.network.get(id) else { continue };
            let direction = &mut connection.directions[sender];
            let Some(since_us) = direction.stalled_us else { continue };
            if link.state != LinkState::Open {
                direction.was_cut |= link.state == LinkState::Cut;
                self.network.stalled.push((id, side));
                continue;
            }
            direction.stalled_us = None;
            let at_us = if std::mem::take(&mut direction.was_cut) {
                next_resend_us(since_us, now_us) + link.latency_us
            } else {
                now_us
            };
            if let Some((first_us, _)) = direction.travelling.front_mut() {
                *first_us = at_us;
                direction.last_us = direction.last_us.max(at_us);
                self.queue.put(at_us, Event::Arrive(id, side));
            }
        }
    }
}

/// When what was lost at one time is sent again, not before another.
fn next_resend_us(lost_us: u64, not_before_us: u64) -> u64 {
    let (mut at_us, mut wait_us) = (lost_us, RESEND_FIRST_US);
    while at_us < not_before_us {
        at_us += wait_us;
        wait_us = (wait_us * 2).min(RESEND_MAX_US);
    }
    at_us
}

/// An identity of a connection for draws.
pub(super) fn identity<I: std::hash::Hash>(of: &I) -> u64 {
    digest_of(0, of)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_lost_is_sent_again_after_waits_that_double() {
        assert_eq!(next_resend_us(100, 101), 200_100);
        assert_eq!(next_resend_us(100, 200_101), 600_100);
        assert_eq!(next_resend_us(0, 5_000_000), 5_400_000, "never more than a second apart");
    }
}
