//! What travels over a connection. Nothing of it is lost: a cut link delays, and what is behind waits too, as with TCP.

mod steering;

use std::collections::VecDeque;

use dacapo_harness::engine::faults::LinkState;
use rustix::{
    event::epoll,
    io::Errno,
    net::{RecvFlags, SendFlags, Shutdown, recv, send, shutdown},
};

use super::{Connection, Event, Host, MS_NS, Network, News, Packet, SECOND_NS, World, breaks};

/// The first wait before something lost is sent again; it doubles.
const AGAIN_NS: u64 = 200 * MS_NS;
/// The longest such wait.
const AGAIN_MAX_NS: u64 = 3 * SECOND_NS;

/// For so long something is sent again, unless the program has set another time: `tcp_retries2`.
const UNANSWERED_MAX_NS: u64 = 924 * SECOND_NS;

const TIME_WAIT_NS: u64 = 60 * SECOND_NS;

/// The buffers of sender and receiver, unless they name others. The real sockets add some hundred kB.
const SEND_BYTES: usize = 3 << 20;
const RECEIVE_BYTES: usize = 1 << 20;

/// What a packet carries on Ethernet.
const SEGMENT: usize = 1_448;

#[derive(Debug)]
enum Part {
    Bytes(Vec<u8>),
    End,
    /// The sender has closed without reading all.
    Reset,
}

#[derive(Debug)]
struct InFlight {
    part: Part,
    sent_ns: u64,
    due_ns: u64,
    nth: u64,
    tries: u32,
    /// What is told if it arrives without the rest of what was sent with it.
    piece: Option<News>,
}

/// One direction of a connection.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own: how far both ends are")]
pub(super) struct Flow {
    travelling: VecDeque<InFlight>,
    travelling_bytes: usize,
    /// All bytes that were taken from the sender, and those of them that have arrived.
    taken_bytes: usize,
    arrived_bytes: usize,
    /// Parts sent.
    sent: u64,
    /// How long the last one takes, and when it arrives.
    takes_ns: u64,
    pub(super) last_ns: u64,
    /// Arrived, and not yet in the receiver's real socket.
    unread: VecDeque<u8>,
    /// Nothing is taken from the sender, until there is room.
    is_full: bool,
    /// All has been taken from the sender.
    ended: bool,
    /// When that was, if the other side's end had not arrived by then.
    ended_first_ns: Option<u64>,
    /// Its end is a reset.
    pub(super) is_aborted: bool,
    /// The end has arrived.
    over: bool,
    /// The receiver was told.
    pub(super) closed: bool,
    /// A trial holds all that follows so many bytes.
    held_from: Option<usize>,
    /// A trial drops all that the sender sends.
    is_muted: bool,
}

impl Flow {
    /// Whether the sender waits for an acknowledgement.
    pub(super) fn is_busy(&self) -> bool {
        !self.travelling.is_empty()
    }

    fn is_held(&self) -> bool {
        self.held_from.is_some_and(|from| self.arrived_bytes >= from)
    }

    pub(super) const fn is_full(&self) -> bool {
        self.is_full
    }

    /// Whether the sender's port is in use because of it.
    pub(super) fn keeps_port(&self, now_ns: u64) -> bool {
        !self.ended || self.ended_first_ns.is_some_and(|ended_ns| now_ns < ended_ns + TIME_WAIT_NS)
    }

    /// Nothing arrives of what is under way.
    pub(super) fn give_up(&mut self) {
        self.travelling.clear();
        self.travelling_bytes = 0;
    }

    /// Nobody will read what has arrived.
    pub(super) fn drop_unread(&mut self) {
        self.unread.clear();
    }
}

impl Connection {
    /// How many more bytes the buffers of a way take.
    fn room(&self, way: usize, world: &World<'_>) -> usize {
        let (flow, tuning) = (&self.flows[way], |way: usize| self.ends[way].as_ref().map(|end| end.tuning));
        let sender = tuning(way).map(|it| it.send_bytes as usize).filter(|bytes| *bytes > 0).unwrap_or(SEND_BYTES);
        // A buffer that the receiver has named is that of its real socket.
        let receiver = if tuning(1 - way).is_some_and(|it| it.receive_bytes > 0) { 0 } else { RECEIVE_BYTES };
        let travelling = if world.behaviour.linux_network { flow.travelling_bytes } else { 0 };
        sender.saturating_sub(travelling + flow.unread.len().saturating_sub(receiver))
    }

    /// If so many bytes that are sent now arrive in two pieces: the variation's id, the length of the first, and the time
    /// between both. Only a packet's end divides them. What follows closely on other bytes may share a packet with those.
    fn pieces(&self, way: usize, bytes: usize, world: &World<'_>) -> Option<(u32, usize, u64)> {
        let linux = world
            .linux
            .filter(|linux| linux.pieces_permille > 0 && !world.are_together(self.hosts[0], self.hosts[1]))?;
        let (flow, chance) = (&self.flows[way], world.chance);
        let first = SEGMENT - flow.travelling_bytes % SEGMENT;
        let further = bytes.checked_sub(first + 1)? / SEGMENT;
        // The same for all connections to a port, so that taking one out of a plan changes nothing for the others.
        let place = (self.ports[1], way, flow.sent);
        let id = chance.number("piece", &place) as u32;
        let packets = chance.between("packets", &(place, bytes), (0, 2 * further as u64)) as usize;
        let gap_ns = chance.between("gap between pieces", &place, (20, 2_000)) * 1_000;
        (chance.happens("pieces", &place, linux.pieces_permille) && linux.allows(id)).then_some((
            id,
            first + packets.saturating_sub(further) * SEGMENT,
            gap_ns,
        ))
    }
}

impl Network {
    /// The latest connection from this host and port to that host.
    pub(in crate::supervisor) fn connection_from(&self, caller: Host, port: u16, listener: Host) -> Option<u64> {
        let is_it = |it: &Connection| it.hosts == [caller, listener] && it.ports[0] == u32::from(port);
        self.connections.iter().rev().find(|(_, it)| is_it(it)).map(|(id, _)| *id)
    }

    /// How many bytes the listener's end of a connection has sent, and how many of them have arrived.
    pub(in crate::supervisor) fn answered_bytes(&self, id: u64) -> Option<(usize, usize)> {
        self.connections.get(&id).map(|it| (it.flows[1].taken_bytes, it.flows[1].arrived_bytes))
    }

    /// What the program writes to this end is taken from now on.
    pub(super) fn watch(&self, id: u64, way: usize) {
        if let Some(end) = self.connections.get(&id).and_then(|connection| connection.ends[way].as_ref()) {
            let data = epoll::EventData::new_u64(id << 1 | way as u64);
            // It is not watched yet.
            let _ = epoll::add(&self.epoll, &end.fd, data, epoll::EventFlags::IN);
        }
    }

    /// Takes what processes have written since this was last called.
    pub(in crate::supervisor) fn collect(&mut self, world: &World<'_>) {
        let mut events = [const { std::mem::MaybeUninit::uninit() }; 64];
        let now = rustix::time::Timespec { tv_sec: 0, tv_nsec: 0 };
        while let Ok((ready @ [_, ..], _)) = epoll::wait(&self.epoll, &mut events, Some(&now)) {
            let mut ready: Vec<u64> = ready.iter().map(|event| event.data.u64()).collect();
            ready.sort_unstable();
            let taken = ready.into_iter().filter(|way| self.take(way >> 1, (way & 1) as usize, world));
            if taken.count() == 0 {
                return;
            }
        }
    }

    /// Returns whether anything has changed.
    fn take(&mut self, id: u64, way: usize, world: &World<'_>) -> bool {
        let Some(connection) = self.connections.get_mut(&id) else { return false };
        let room = connection.room(way, world).min(self.buffer.len());
        let has_other_ended = connection.flows[1 - way].over;
        let (Some(end), flow) = (&connection.ends[way], &mut connection.flows[way]) else { return false };
        // Either way it would be ready for ever.
        let unwatch = || _ = epoll::delete(&self.epoll, &end.fd);
        if room == 0 {
            unwatch();
            flow.is_full = true;
            return true;
        }
        let part = match recv(&end.fd, &mut self.buffer[..room], RecvFlags::DONTWAIT) {
            Ok((count @ 1.., _)) => Part::Bytes(self.buffer[..count].to_vec()),
            Err(Errno::AGAIN | Errno::INTR) => return false,
            other => {
                unwatch();
                // Who has ended TLS need not read the answer to that.
                let has_unread =
                    other.is_err() && !(way == 0 && connection.tls.as_ref().is_some_and(|tls| tls.is_over));
                let is_reset = has_unread || flow.is_aborted;
                (flow.ended, flow.ended_first_ns) = (true, (!is_reset && !has_other_ended).then_some(world.now_ns));
                if is_reset { Part::Reset } else { Part::End }
            }
        };
        if let Some(part) = if way == 0 { self.decrypted(id, part, world) } else { Some(part) } {
            self.send(id, way, part, world);
        }
        true
    }

    /// What travels on of something that a caller has sent. What concerns only TLS is answered here.
    fn decrypted(&mut self, id: u64, part: Part, world: &World<'_>) -> Option<Part> {
        let Connection { tls, flows, ends, .. } = self.connections.get_mut(&id)?;
        let (Some(tls), Part::Bytes(bytes), Some(end)) = (tls, &part, &ends[0]) else { return Some(part) };
        let plain = tls.decrypt(bytes).map_err(|text| self.news.push(News::Remark { from: end.socket.0, text }));
        let reply = tls.encrypt(&[]);
        if tls.is_over && flows[1].unread.is_empty() {
            // The caller may have closed its socket already.
            let _ = send(&end.fd, &reply, SendFlags::DONTWAIT | SendFlags::NOSIGNAL);
            self.touched.insert(end.socket.0);
        } else if !reply.is_empty() && !flows[1].closed {
            flows[1].unread.extend(reply);
            self.flush(id, 1, world);
        }
        plain.ok().filter(|plain| !plain.is_empty()).map(Part::Bytes)
    }

    fn send(&mut self, id: u64, way: usize, part: Part, world: &World<'_>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (from, to) = (connection.hosts[way], connection.hosts[1 - way]);
        if way == 0 {
            let closes = !matches!(part, Part::Bytes(_));
            if closes {
                let is_paused = world.faults.paused_until(&world.hosts[to].name).is_some();
                if is_paused || connection.flows[1].travelling_bytes > 0 || !connection.is_answered(way, world) {
                    self.exchanges.gives_up(
                        from,
                        id,
                        world.now_ns.saturating_sub(connection.received_ns),
                        world.now_ns,
                    );
                }
            }
            self.exchanges.sends(from, id, closes, world.now_ns);
        }
        if let Some(sent) = &mut self.sent {
            let bytes = if let Part::Bytes(bytes) = &part { bytes.clone() } else { Vec::new() };
            sent.push(Packet { connection: id, hosts: connection.hosts, ports: connection.ports, way, bytes });
        }
        if !connection.flows[way].is_muted {
            self.set_out(id, way, part, world);
        }
    }

    /// A part begins to travel.
    fn set_out(&mut self, id: u64, way: usize, mut part: Part, world: &World<'_>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (from, to) = (connection.hosts[way], connection.hosts[1 - way]);
        let (mut rest, mut piece) = (None, None);
        if let Part::Bytes(bytes) = &mut part {
            if let Some(line) = first_line(bytes) {
                let [from, to] = [way, 1 - way].map(|end| self.lanes.at(connection.hosts[end], connection.ports[end]));
                self.news.push(News::Message { from, to, line });
            }
            self.messages.push([from, to]);
            if way == 0 && connection.flows[0].sent == 0 {
                self.mysql_users.extend(crate::tables::mysql::user_of(bytes).map(|user| (to, user)));
            }
            let of = bytes.len();
            if let Some((id, first, gap_ns)) = connection.pieces(way, of, world) {
                rest = Some((bytes.split_off(first), gap_ns));
                let is_recorded = world.linux.is_some_and(dacapo_harness::plan::Linux::is_recorded);
                piece = is_recorded.then_some(News::Piece { id, from, to, bytes: first, of });
            }
            connection.flows[way].travelling_bytes += of;
            connection.flows[way].taken_bytes += of;
        }
        let flow = &mut connection.flows[way];
        flow.sent += 1;
        let (nth, sent_ns, is_first) = (flow.sent * 2 + way as u64, world.now_ns, !flow.is_busy());
        flow.takes_ns = world.latency_ns(from, to, connection.identity, nth);
        let due_ns = (sent_ns + flow.takes_ns).max(flow.last_ns);
        flow.last_ns = due_ns;
        flow.travelling.push_back(InFlight { part, sent_ns, due_ns, nth, tries: 0, piece });
        if let Some((bytes, gap_ns)) = rest {
            flow.last_ns += gap_ns;
            let (part, due_ns) = (Part::Bytes(bytes), flow.last_ns);
            flow.travelling.push_back(InFlight { part, sent_ns, due_ns, nth: !nth, tries: 0, piece: None });
        }
        if is_first {
            self.at(due_ns, Event::Arrival { connection: id, way });
        }
    }

    /// The first part of a flow is due.
    pub(super) fn arrived(&mut self, id: u64, way: usize, world: &World<'_>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (from, to, is_gone) = (connection.hosts[way], connection.hosts[1 - way], connection.gone[1 - way]);
        let has_caller_ended = connection.flows[0].ended;
        let is_swallowed = is_gone && !connection.is_answered(way, world);
        let (flow, now_ns) = (&mut connection.flows[way], world.now_ns);
        let Some(first) = flow.travelling.front().filter(|_| !flow.is_held()) else { return };
        let link = world.link(from, to);
        if link != LinkState::Open || world.loses(from, to, connection.identity, first.nth, first.tries) || is_swallowed
        {
            return self.is_sent_again(id, way, link == LinkState::Held, world);
        }
        if is_gone {
            let due_ns = now_ns + flow.takes_ns;
            flow.give_up();
            return self.at(due_ns, Event::Reset { connection: id, end: way });
        }
        connection.received_ns = now_ns;
        connection.ends.iter_mut().flatten().for_each(|end| end.probes = 0);
        let mut last_piece = None;
        while flow.travelling.front().is_some_and(|first| first.due_ns <= now_ns)
            && !flow.is_held()
            && let Some(InFlight { part, piece, .. }) = flow.travelling.pop_front()
        {
            last_piece = piece;
            if way == 1 {
                self.exchanges.receives(
                    [to, from],
                    id,
                    if let Part::Bytes(bytes) = &part { bytes } else { &[] },
                    now_ns,
                );
            }
            let tls = connection.tls.as_mut().filter(|_| way == 1);
            match part {
                Part::Bytes(bytes) => {
                    flow.travelling_bytes -= bytes.len();
                    flow.arrived_bytes += bytes.len();
                    if way == 0 && self.sent.is_some() {
                        self.arrived_bytes.insert(id, flow.arrived_bytes);
                    }
                    flow.unread.extend(tls.map(|tls| tls.encrypt(&bytes)).unwrap_or(bytes));
                }
                Part::End => {
                    flow.over = true;
                    if let Some(tls) = tls.filter(|_| !has_caller_ended) {
                        tls.close();
                        flow.unread.extend(tls.encrypt(&[]));
                    }
                }
                Part::Reset => {
                    self.flush(id, way, world);
                    return self.at(now_ns, Event::Reset { connection: id, end: 1 - way });
                }
            }
        }
        self.news.extend(last_piece);
        if let Some(due_ns) = flow.travelling.front().map(|first| first.due_ns) {
            self.at(due_ns, Event::Arrival { connection: id, way });
        }
        self.flush(id, way, world);
    }

    /// The first part of a flow is held, or lost.
    fn is_sent_again(&mut self, id: u64, way: usize, is_held: bool, world: &World<'_>) {
        let Some(Connection { ends, flows, gone, .. }) = self.connections.get_mut(&id) else { return };
        if gone[way] && !is_held {
            return flows[way].give_up();
        }
        let Some(first) = flows[way].travelling.front_mut() else { return };
        let timeout_ns = ends[way].as_ref().and_then(|end| breaks::timeout_ns(end.tuning));
        let ends_ns = first.sent_ns + timeout_ns.unwrap_or(UNANSWERED_MAX_NS);
        if world.now_ns >= ends_ns {
            return self.times_out(id, way, world);
        }
        let again_ns = if is_held { 5 * MS_NS } else { (AGAIN_NS << first.tries.min(4)).min(AGAIN_MAX_NS) };
        first.tries += 1;
        first.due_ns = (world.now_ns + again_ns).min(ends_ns);
        let due_ns = first.due_ns;
        self.at(due_ns, Event::Arrival { connection: id, way });
    }

    /// Puts what has arrived into the receiver's real socket, as far as there is room.
    fn flush(&mut self, id: u64, way: usize, world: &World<'_>) {
        let Some(Connection { ends, flows, ports, .. }) = self.connections.get_mut(&id) else { return };
        let Some(end) = &ends[1 - way] else { return };
        let flow = &mut flows[way];
        self.touched.insert(end.socket.0);
        self.has_room |= flow.is_full;
        while !flow.unread.is_empty() {
            match send(&end.fd, flow.unread.as_slices().0, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
                Ok(count) => drop(flow.unread.drain(..count)),
                Err(Errno::AGAIN) => break,
                Err(_) => {
                    flow.unread.clear();
                    // Behind everything that is on its way there.
                    let due_ns = (world.now_ns + flow.takes_ns).max(flows[1 - way].last_ns);
                    return self.at(due_ns, Event::Reset { connection: id, end: way });
                }
            }
        }
        if flow.over && flow.unread.is_empty() && !flow.closed {
            flow.closed = true;
            // The receiver may have closed its end long ago.
            let _ = shutdown(&end.fd, Shutdown::Write);
        }
        if flows.iter().all(|flow| flow.closed) {
            for ((end, flow), port) in ends.iter().zip(flows).zip(ports) {
                if let Some(end) = end.as_ref().filter(|_| flow.keeps_port(world.now_ns)) {
                    self.time_waits.insert((end.socket.0, *port), world.now_ns + TIME_WAIT_NS);
                }
            }
            self.connections.remove(&id);
        }
    }

    /// A host may have read, and so made room.
    pub(super) fn flush_to(&mut self, host: Host, world: &World<'_>) {
        let reads = |it: &Connection, way: usize| it.ends[1 - way].as_ref().is_some_and(|end| end.socket.0 == host);
        for (id, way) in self.ways(|it, way| !it.flows[way].unread.is_empty() && reads(it, way)) {
            self.flush(id, way, world);
        }
    }

    /// Takes more from the senders whose buffers were full, and no longer are.
    pub(super) fn use_room(&mut self, world: &World<'_>) {
        if !std::mem::take(&mut self.has_room) {
            return;
        }
        for (id, way) in self.ways(|it, way| it.flows[way].is_full && it.room(way, world) > 0) {
            self.watch(id, way);
            if let Some(Connection { ends, flows, .. }) = self.connections.get_mut(&id) {
                flows[way].is_full = false;
                self.touched.extend(ends[way].as_ref().map(|end| end.socket.0));
            }
        }
        self.collect(world);
    }

    fn ways(&self, is_meant: impl Fn(&Connection, usize) -> bool) -> Vec<(u64, usize)> {
        let all = self.connections.iter().flat_map(|(id, connection)| [0, 1].map(|way| (*id, connection, way)));
        all.filter(|(_, connection, way)| is_meant(connection, *way)).map(|(id, _, way)| (id, way)).collect()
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
