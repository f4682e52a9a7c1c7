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
use dacapo_harness::runs::engine::faults::LinkState;
use dacapo_service::Response;

use super::{
    queue::{ConnectionId, Event, HostId},
    run_state::{Reachability, RunState},
};
use crate::engine::side::Side;

/// The first wait before a lost packet is sent again; it doubles.
const RESEND_FIRST_US: u64 = 200_000;
/// The longest wait. TCP's own is two minutes, which hardly any simulated process would live to see.
const RESEND_MAX_US: u64 = 1_000_000;
/// One packet in this many gets a much longer delay.
const SLOW_TAIL_ONE_IN: u64 = 1_000;
/// The most that such a packet is delayed.
const SLOW_TAIL_US: u64 = 60_000;
/// What the receive buffer and the send buffer together hold for a peer that does not read. It is small, so that the bus's
/// own send queue fills even with the little that a run sends.
pub(super) const WINDOW_BYTES: usize = 4 << 10;

/// The indices of a connection's ends, and of the directions in which they send. The peer of `end` is `1 - end`.
const CALLER: usize = 0;
const LISTENER: usize = 1;

/// The protocol of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    /// Frames, between an instance and the bus.
    Frames,
    /// One request and its response.
    Http,
}

/// An HTTP request.
#[derive(Debug, Clone)]
pub(super) enum HttpRequest {
    /// From a customer to a service.
    Service {
        method: String,
        path: String,
        body: String,
        idempotency_key: String,
        caller: String,
        at_least: Option<dacapo_core::Position>,
    },
    /// From an administrator to the bus.
    Bus(Admin),
    /// A read of the log from the bus.
    Log,
}

/// What travels on a connection.
#[derive(Debug)]
enum Packet {
    Open,
    Opened,
    Refused,
    /// Asks to switch from HTTP to frames.
    Upgrade,
    /// The bus accepts the switch to frames.
    Upgraded,
    /// The bus refuses it.
    Unavailable,
    ToBus(Hashed<ToBus>),
    FromBus(Hashed<FromBus>, usize),
    Request(Box<HttpRequest>),
    Response(Box<Response>),
    End,
    Reset,
}

/// What a process learns about a connection.
#[derive(Debug)]
pub(super) enum SocketEvent {
    /// A client asks to switch to frames.
    Upgrade,
    /// The connection that this process has asked for is open.
    Opened,
    /// The connection is refused, for this reason.
    Refused(&'static str),
    ToBus(Hashed<ToBus>),
    /// A frame, with its size in bytes.
    FromBus(Hashed<FromBus>, usize),
    Request(Box<HttpRequest>),
    Response(Box<Response>),
    /// The peer closed it, or it broke.
    Ended,
}

#[derive(Debug)]
struct End {
    host: HostId,
    /// The incarnation of the host's process. It is 0 for a listener that has not accepted the connection yet.
    incarnation: u64,
    closed: bool,
}

#[derive(Debug, Default)]
struct Direction {
    /// The packets in flight, each with its time of arrival.
    in_flight: VecDeque<(u64, Packet)>,
    last_arrival_us: u64,
    sent: u64,
    /// Since when the first packet has been waiting for the link to open.
    stalled_us: Option<u64>,
    /// Whether the link was cut rather than held, so that the packet was lost and must be sent again.
    was_cut: bool,
    /// How often the first packet was sent again because the receiving machine was down.
    resent: u32,
    /// Bytes that the receiver has not read.
    unread: usize,
    /// Whatever is sent in this direction is dropped silently.
    swallowed: bool,
    /// The sender has lost power, and so resends nothing.
    orphaned: bool,
}

#[derive(Debug)]
struct Connection {
    protocol: Protocol,
    identity: u64,
    /// The token that the client presents with its first request.
    token: Option<Secret>,
    ends: [End; 2],
    directions: [Direction; 2],
}

/// The indices in `ends` of a sender and its receiver. The sender's index is also that of its direction.
fn ends_of(sender: Side) -> (usize, usize) {
    match sender {
        Side::Caller => (CALLER, LISTENER),
        Side::Listener => (LISTENER, CALLER),
    }
}

impl Connection {
    fn is_over(&self) -> bool {
        self.ends.iter().all(|end| end.closed) && self.directions.iter().all(|direction| direction.in_flight.is_empty())
    }
}

/// All connections of a run.
#[derive(Debug, Default)]
pub(super) struct Network {
    connections: Vec<Option<Box<Connection>>>,
    /// The open connections of each host. Some may have ended.
    of_host: Vec<Vec<ConnectionId>>,
    stalled: Vec<(ConnectionId, Side)>,
}

impl Network {
    pub(super) fn new(hosts: usize) -> Self {
        Self { connections: Vec::new(), of_host: vec![Vec::new(); hosts], stalled: Vec::new() }
    }

    fn get_mut(&mut self, id: ConnectionId) -> Option<&mut Connection> {
        self.connections.get_mut(id)?.as_deref_mut()
    }

    fn get_ref(&self, id: ConnectionId) -> Option<&Connection> {
        self.connections.get(id)?.as_deref()
    }

    fn drop_if_over(&mut self, id: ConnectionId) {
        if self.connections[id].as_ref().is_some_and(|connection| connection.is_over()) {
            self.connections[id] = None;
        }
    }

    /// The host's index in `ends`.
    fn end_of(&self, id: ConnectionId, host: HostId) -> Option<usize> {
        let connection = self.get_ref(id)?;
        (0..2).find(|end| connection.ends[*end].host == host)
    }

    /// Sets the token that the client of this connection presents.
    pub(super) fn set_token(&mut self, id: ConnectionId, token: Option<Secret>) {
        if let Some(connection) = self.get_mut(id) {
            connection.token = token;
        }
    }

    pub(super) fn token(&self, id: ConnectionId) -> Option<&Secret> {
        self.get_ref(id)?.token.as_ref()
    }

    /// The bytes that the host's peer has not read.
    pub(super) fn unread(&self, id: ConnectionId, host: HostId) -> usize {
        let Some(end) = self.end_of(id, host) else { return 0 };
        self.get_ref(id).map_or(0, |connection| connection.directions[end].unread)
    }

    /// Records that the host has read this many bytes.
    pub(super) fn read(&mut self, id: ConnectionId, host: HostId, bytes: usize) {
        let Some(end) = self.end_of(id, host) else { return };
        if let Some(connection) = self.get_mut(id) {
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
        self.network.connections.push(Some(Box::new(Connection { protocol, identity, token: None, ends, directions })));
        self.network.of_host[from].push(id);
        self.send_packet(id, Side::Caller, Packet::Open);
        id
    }

    /// The server accepts or refuses the upgrade to frames.
    pub(super) fn admit(&mut self, id: ConnectionId, admitted: bool) {
        self.send_packet(id, Side::Listener, if admitted { Packet::Upgraded } else { Packet::Unavailable });
        if !admitted && let Some(connection) = self.network.get_mut(id) {
            connection.ends[LISTENER].closed = true;
        }
    }

    pub(super) fn send_to_bus(&mut self, id: ConnectionId, frame: Hashed<ToBus>) {
        self.send_packet(id, Side::Caller, Packet::ToBus(frame));
    }

    pub(super) fn send_from_bus(&mut self, id: ConnectionId, frame: Hashed<FromBus>, bytes: usize) {
        if let Some(connection) = self.network.get_mut(id) {
            connection.directions[LISTENER].unread += bytes;
        }
        self.send_packet(id, Side::Listener, Packet::FromBus(frame, bytes));
    }

    pub(super) fn request(&mut self, id: ConnectionId, request: HttpRequest) {
        self.send_packet(id, Side::Caller, Packet::Request(Box::new(request)));
    }

    /// Answers a request, after which the server is done with the connection.
    pub(super) fn respond(&mut self, id: ConnectionId, response: Response) {
        self.send_packet(id, Side::Listener, Packet::Response(Box::new(response)));
        if let Some(connection) = self.network.get_mut(id) {
            connection.ends[LISTENER].closed = true;
        }
    }

    /// A process closes its end after what it has sent.
    pub(super) fn close(&mut self, id: ConnectionId, host: HostId) {
        let Some(end) = self.network.end_of(id, host) else { return };
        self.close_end(id, end);
    }

    fn close_end(&mut self, id: ConnectionId, end: usize) {
        let Some(connection) = self.network.get_mut(id) else { return };
        if std::mem::replace(&mut connection.ends[end].closed, true) {
            return;
        }
        if !connection.ends[1 - end].closed {
            self.send_packet(id, if end == CALLER { Side::Caller } else { Side::Listener }, Packet::End);
        }
        self.network.drop_if_over(id);
    }

    /// Closes the connections of an incarnation that has ended. If `silently`, as after a power cut, the peers are not told.
    pub(super) fn abandon(&mut self, host: HostId, silently: bool) {
        for id in std::mem::take(&mut self.network.of_host[host]) {
            let Some(end) = self.network.end_of(id, host) else { continue };
            if !silently {
                self.close_end(id, end);
            } else if let Some(connection) = self.network.get_mut(id) {
                connection.ends[end].closed = true;
                connection.directions[end].orphaned = true;
                self.network.drop_if_over(id);
            }
        }
    }

    /// Resets all connections between two hosts, and drops their packets. Returns the ends that must be told so at once.
    pub(super) fn reset_between(&mut self, a: HostId, b: HostId) -> Vec<(HostId, ConnectionId)> {
        let mut affected = Vec::new();
        for id in self.between(a, b) {
            let Some(connection) = self.network.get_mut(id) else { continue };
            for end in &mut connection.ends {
                let was_closed = std::mem::replace(&mut end.closed, true);
                let knows_connection = end.incarnation > 0;
                if !was_closed && knows_connection {
                    affected.push((end.host, id));
                }
            }
            connection.directions.iter_mut().for_each(|direction| direction.in_flight.clear());
            self.network.drop_if_over(id);
        }
        affected
    }

    /// Makes the connections between two hosts half-open: they end at `host`, while `unaware` is not told, and what it sends is lost.
    pub(super) fn make_half_open(&mut self, host: HostId, unaware: HostId) -> Vec<(HostId, ConnectionId)> {
        let mut affected = Vec::new();
        for id in self.between(host, unaware) {
            let Some(end) = self.network.end_of(id, host) else { continue };
            let Some(connection) = self.network.get_mut(id) else { continue };
            let is_accepted = connection.ends[LISTENER].incarnation > 0;
            if !is_accepted || connection.ends.iter().any(|end| end.closed) {
                continue;
            }
            connection.ends[end].closed = true;
            connection.directions[1 - end].swallowed = true;
            connection.directions.iter_mut().for_each(|direction| direction.in_flight.clear());
            self.mark(unaware, dacapo_harness::runs::marks::HALF_OPEN);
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
            self.network.get_mut(*id).is_some_and(|connection| {
                let hosts = (connection.ends[CALLER].host, connection.ends[LISTENER].host);
                hosts == (a, b) || hosts == (b, a)
            })
        });
        found
    }

    fn send_packet(&mut self, id: ConnectionId, side: Side, packet: Packet) {
        let now_us = self.now_us;
        let Some(connection) = self.network.get_ref(id) else { return };
        let (sender, receiver) = ends_of(side);
        let (from, to) = (connection.ends[sender].host, connection.ends[receiver].host);
        let (identity, number) = (connection.identity, connection.directions[sender].sent);
        let link = self.link(from, to);
        let mut at_us = now_us + link.latency_us + self.jitter_us(link.base_latency_us, &(identity, sender, number));
        // On a link with loss, each loss only delays the packet by the wait for its resend. It is lost 8 times at most.
        let mut resent = 0;
        while link.loss_permille > 0
            && resent < 8
            && self.chance.happens("parcel lost", &(identity, sender, number, resent), link.loss_permille)
        {
            at_us += (RESEND_FIRST_US << resent).min(RESEND_MAX_US);
            resent += 1;
        }
        if resent > 0 {
            self.mark(from, dacapo_harness::runs::marks::PACKET_LOST);
        }
        let Some(connection) = self.network.get_mut(id) else { return };
        let direction = &mut connection.directions[sender];
        direction.sent += 1;
        if direction.swallowed {
            return;
        }
        at_us = at_us.max(direction.last_arrival_us);
        direction.last_arrival_us = at_us;
        direction.in_flight.push_back((at_us, packet));
        if direction.in_flight.len() == 1 {
            // The queue was empty, so this direction cannot be stalled.
            self.queue.push(at_us, Event::Arrive(id, side));
        }
    }

    /// Draws a packet's extra delay: up to a fifth of the base latency, and now and then much more.
    fn jitter_us(&self, base_latency_us: u64, identity: &(u64, usize, u64)) -> u64 {
        let drawn = self.chance.number("parcel jitter", identity);
        if drawn.is_multiple_of(SLOW_TAIL_ONE_IN) {
            return (drawn >> 32) % SLOW_TAIL_US;
        }
        (drawn >> 32) % (base_latency_us / 5 + 1)
    }

    /// Tries to deliver the first packet that `side` has sent. Returns the receiver and its event, if there is one.
    pub(super) fn arrive(&mut self, id: ConnectionId, side: Side) -> Option<(HostId, SocketEvent)> {
        let now_us = self.now_us;
        let (sender, receiver) = ends_of(side);
        let connection = self.network.get_ref(id)?;
        let direction = &connection.directions[sender];
        if direction.stalled_us.is_some() || direction.in_flight.front().is_none_or(|(at_us, _)| *at_us > now_us) {
            return None;
        }
        let (from, to) = (connection.ends[sender].host, connection.ends[receiver].host);
        let state = self.link(from, to).state;
        let is_open = state == LinkState::Open;
        let is_up = self.incarnations[to].reachable != Reachability::Gone;
        let connection = self.network.get_mut(id)?;
        let direction = &mut connection.directions[sender];
        // The packet cannot arrive now. If nobody is left to send it again, it is dropped with all behind it.
        if (!is_open || !is_up) && direction.orphaned {
            direction.in_flight.clear();
            self.network.drop_if_over(id);
            return None;
        }
        if !is_open {
            direction.stalled_us = Some(now_us);
            direction.was_cut = state == LinkState::Cut;
            self.network.stalled.push((id, side));
            return None;
        }
        if !is_up {
            if connection.ends[sender].closed {
                direction.in_flight.clear();
                self.network.drop_if_over(id);
                return None;
            }
            let wait_us = (RESEND_FIRST_US << direction.resent.min(8)).min(RESEND_MAX_US);
            direction.resent += 1;
            if let Some((at_us, _)) = direction.in_flight.front_mut() {
                *at_us = now_us + wait_us;
                direction.last_arrival_us = direction.last_arrival_us.max(*at_us);
            }
            self.queue.push(now_us + wait_us, Event::Arrive(id, side));
            return None;
        }
        direction.resent = 0;
        let (_, packet) = direction.in_flight.pop_front()?;
        if let Some((at_us, _)) = direction.in_flight.front() {
            self.queue.push((*at_us).max(now_us), Event::Arrive(id, side));
        }
        let event = self.handle_packet(id, side, to, packet);
        self.network.drop_if_over(id);
        event.map(|event| (to, event))
    }

    fn handle_packet(&mut self, id: ConnectionId, side: Side, to: HostId, packet: Packet) -> Option<SocketEvent> {
        if matches!(packet, Packet::Open) {
            self.handle_open(id, to);
            return None;
        }
        let (sender, receiver) = ends_of(side);
        let connection = self.network.get_mut(id)?;
        let end = &mut connection.ends[receiver];
        if end.closed {
            // A machine that does not know the connection answers further packets with a reset.
            let is_last = matches!(packet, Packet::End | Packet::Reset | Packet::Refused | Packet::Unavailable);
            if !is_last && !connection.ends[sender].closed {
                self.send_packet(id, side.other(), Packet::Reset);
            }
            return None;
        }
        Some(match packet {
            Packet::Open => return None,
            Packet::Opened if connection.protocol == Protocol::Http => SocketEvent::Opened,
            Packet::Opened => {
                self.send_packet(id, Side::Caller, Packet::Upgrade);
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
            Packet::Request(request) => SocketEvent::Request(request),
            Packet::Response(response) => {
                // The response is the last packet, so the client closes.
                end.closed = true;
                SocketEvent::Response(response)
            }
            Packet::End | Packet::Reset => {
                end.closed = true;
                SocketEvent::Ended
            }
        })
    }

    /// Accepts, refuses or ignores a request to open a connection.
    fn handle_open(&mut self, id: ConnectionId, to: HostId) {
        let refuses_silently = self.host_faults(to).refuses;
        let incarnation = self.incarnations[to].number;
        match (refuses_silently, self.incarnations[to].reachable) {
            // A fault makes the host ignore the request. `Some(false)` refuses it openly, and `None` is no such fault.
            (Some(true), _) => {}
            (None, Reachability::Runs) => {
                let Some(connection) = self.network.get_mut(id) else { return };
                connection.ends[LISTENER].incarnation = incarnation;
                self.network.of_host[to].push(id);
                self.send_packet(id, Side::Listener, Packet::Opened);
            }
            _ => self.send_packet(id, Side::Listener, Packet::Refused),
        }
    }

    /// Releases the packets that have waited for a link which is open again.
    pub(super) fn resume_links(&mut self) {
        let now_us = self.now_us;
        for (id, side) in std::mem::take(&mut self.network.stalled) {
            let Some(connection) = self.network.get_ref(id) else { continue };
            let (sender, receiver) = ends_of(side);
            let (from, to) = (connection.ends[sender].host, connection.ends[receiver].host);
            let link = self.link(from, to);
            let Some(connection) = self.network.get_mut(id) else { continue };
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
            if let Some((first_us, _)) = direction.in_flight.front_mut() {
                *first_us = at_us;
                direction.last_arrival_us = direction.last_arrival_us.max(at_us);
                self.queue.push(at_us, Event::Arrive(id, side));
            }
        }
    }
}

/// The time of the first resend, at or after `not_before_us`, of a packet that was lost at `lost_us`.
fn next_resend_us(lost_us: u64, not_before_us: u64) -> u64 {
    let (mut at_us, mut wait_us) = (lost_us, RESEND_FIRST_US);
    while at_us < not_before_us {
        at_us += wait_us;
        wait_us = (wait_us * 2).min(RESEND_MAX_US);
    }
    at_us
}

/// Hashes a value into a connection's identity, on which its random draws depend.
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
