//! Carries the data of TCP connections. No data is lost: a cut link delays it, and later data waits behind it.
//! A `side` is 0 for the caller and 1 for the listener. The flow of a side is what that side sends.

mod steering;

use std::collections::VecDeque;

use dacapo_harness::runs::engine::faults::LinkState;
use rustix::{
    event::epoll,
    io::Errno,
    net::{RecvFlags, SendFlags, Shutdown, recv, send, shutdown},
};

use super::{Connection, Event, Host, MS_NS, Network, News, Packet, SECOND_NS, World, breaks};

/// The first delay before lost data is retransmitted. It doubles each time.
const RESEND_NS: u64 = 200 * MS_NS;
/// The longest such wait.
const RESEND_MAX_NS: u64 = 3 * SECOND_NS;

/// Data is retransmitted for this long, as by `tcp_retries2`, unless the program has set another time-out.
const UNANSWERED_MAX_NS: u64 = 924 * SECOND_NS;

const TIME_WAIT_NS: u64 = 60 * SECOND_NS;

/// The default buffer sizes of sender and receiver. The real sockets add a few hundred kB.
const SEND_BYTES: usize = 3 << 20;
const RECEIVE_BYTES: usize = 1 << 20;

/// What a packet carries on Ethernet.
const SEGMENT: usize = 1_448;

#[derive(Debug)]
enum Part {
    Bytes(Vec<u8>),
    End,
    /// The sender has closed without reading everything.
    Reset,
}

#[derive(Debug)]
struct InFlight {
    part: Part,
    sent_ns: u64,
    due_ns: u64,
    /// With the connection's identity, the key from which its latency and its losses are drawn.
    nth: u64,
    tries: u32,
    /// What is reported if this part arrives without the rest of what was sent with it.
    piece: Option<News>,
}

/// One direction of a connection.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own: how far both ends are")]
pub(super) struct Flow {
    in_flight: VecDeque<InFlight>,
    in_flight_bytes: usize,
    /// All bytes that were taken from the sender, and those of them that have arrived.
    taken_bytes: usize,
    arrived_bytes: usize,
    /// The number of parts sent.
    sent: u64,
    /// The latency of the last part, and its arrival time.
    latency_ns: u64,
    pub(super) last_ns: u64,
    /// Arrived, and not yet in the receiver's real socket.
    unread: VecDeque<u8>,
    /// The buffers are full, so nothing is read from the sender.
    is_full: bool,
    /// The sender has closed, and all its data has been read from it.
    ended: bool,
    /// When the sender closed, if it was the first to close. Its port is then in `TIME_WAIT`.
    ended_first_ns: Option<u64>,
    /// The flow ends with a reset.
    pub(super) is_aborted: bool,
    /// The sender's close has arrived.
    end_arrived: bool,
    /// The close has been passed on to the receiver's real socket.
    pub(super) closed: bool,
    /// A trial holds back everything after this many bytes.
    held_from: Option<usize>,
    /// A trial drops all that the sender sends.
    is_muted: bool,
}

impl Flow {
    /// Whether the sender waits for an acknowledgement.
    pub(super) fn is_busy(&self) -> bool {
        !self.in_flight.is_empty()
    }

    fn is_held(&self) -> bool {
        self.held_from.is_some_and(|from| self.arrived_bytes >= from)
    }

    pub(super) const fn is_full(&self) -> bool {
        self.is_full
    }

    /// Whether this flow keeps the sender's port in use.
    pub(super) fn keeps_port(&self, now_ns: u64) -> bool {
        !self.ended || self.ended_first_ns.is_some_and(|ended_ns| now_ns < ended_ns + TIME_WAIT_NS)
    }

    /// Discards everything in flight.
    pub(super) fn drop_in_flight(&mut self) {
        self.in_flight.clear();
        self.in_flight_bytes = 0;
    }

    /// Discards what has arrived, since nobody will read it.
    pub(super) fn drop_unread(&mut self) {
        self.unread.clear();
    }
}

impl Connection {
    /// How many more bytes the buffers of a side's flow can take.
    fn room(&self, side: usize, world: &World<'_>) -> usize {
        let (flow, tuning) = (&self.flows[side], |side: usize| self.ends[side].as_ref().map(|end| end.tuning));
        let sender = tuning(side).map(|it| it.send_bytes as usize).filter(|bytes| *bytes > 0).unwrap_or(SEND_BYTES);
        // If the receiver has set a buffer size, its real socket is that buffer.
        let receiver = if tuning(1 - side).is_some_and(|it| it.receive_bytes > 0) { 0 } else { RECEIVE_BYTES };
        let in_flight = if world.has_quirks { flow.in_flight_bytes } else { 0 };
        sender.saturating_sub(in_flight + flow.unread.len().saturating_sub(receiver))
    }

    /// Decides whether a send of `bytes` arrives in two pieces. If so, returns the variation's id, the first piece's length, and
    /// the gap between the two. The split is at a packet boundary, and bytes that closely follow others may share their packet.
    fn split(&self, side: usize, bytes: usize, world: &World<'_>) -> Option<(u32, usize, u64)> {
        let linux = world
            .linux
            .filter(|linux| linux.pieces_permille > 0 && !world.are_together(self.hosts[0], self.hosts[1]))?;
        let (flow, chance) = (&self.flows[side], world.chance);
        let first_packet = SEGMENT - flow.in_flight_bytes % SEGMENT;
        // How many whole packets the first piece can have beyond that, if a byte is to be left for the second.
        let further = bytes.checked_sub(first_packet + 1)? / SEGMENT;
        // This key is equal for all connections to a port, so that removing one from a plan changes nothing for the others.
        let key = (self.ports[1], side, flow.sent);
        let id = chance.number("piece", &key) as u32;
        // About half of all draws add no packet.
        let packets = chance.between("packets", &(key, bytes), (0, 2 * further as u64)) as usize;
        let first_piece = first_packet + packets.saturating_sub(further) * SEGMENT;
        let gap_ns = chance.between("gap between pieces", &key, (20, 2_000)) * 1_000;
        let is_split = chance.happens("pieces", &key, linux.pieces_permille) && linux.allows(id);
        is_split.then_some((id, first_piece, gap_ns))
    }
}

impl Network {
    /// The latest connection from this host and port to that host.
    pub(in crate::supervisor) fn connection_from(&self, caller: Host, port: u16, listener: Host) -> Option<u64> {
        let is_match = |it: &Connection| it.hosts == [caller, listener] && it.ports[0] == u32::from(port);
        self.connections.iter().rev().find(|(_, it)| is_match(it)).map(|(id, _)| *id)
    }

    /// How many bytes the listener's end of a connection has sent, and how many of them have arrived.
    pub(in crate::supervisor) fn answered_bytes(&self, id: u64) -> Option<(usize, usize)> {
        self.connections.get(&id).map(|it| (it.flows[1].taken_bytes, it.flows[1].arrived_bytes))
    }

    /// Starts reading what the program writes to this end.
    pub(super) fn watch(&self, id: u64, side: usize) {
        if let Some(end) = self.connections.get(&id).and_then(|connection| connection.ends[side].as_ref()) {
            let data = epoll::EventData::new_u64(id << 1 | side as u64);
            // This cannot fail, because the end is not watched yet.
            let _ = epoll::add(&self.epoll, &end.fd, data, epoll::EventFlags::IN);
        }
    }

    /// Reads and sends off what processes have written since the previous call.
    pub(in crate::supervisor) fn collect(&mut self, world: &World<'_>) {
        let mut events = [const { std::mem::MaybeUninit::uninit() }; 64];
        let now = rustix::time::Timespec { tv_sec: 0, tv_nsec: 0 };
        while let Ok((ready @ [_, ..], _)) = epoll::wait(&self.epoll, &mut events, Some(&now)) {
            let mut ready: Vec<u64> = ready.iter().map(|event| event.data.u64()).collect();
            ready.sort_unstable();
            let taken = ready.into_iter().filter(|token| self.read_side(token >> 1, (token & 1) as usize, world));
            if taken.count() == 0 {
                return;
            }
        }
    }

    /// Reads once from a side, and sends that off. Returns whether anything has changed.
    fn read_side(&mut self, id: u64, side: usize, world: &World<'_>) -> bool {
        let Some(connection) = self.connections.get_mut(&id) else { return false };
        let room = connection.room(side, world).min(self.buffer.len());
        let has_other_ended = connection.flows[1 - side].end_arrived;
        let (Some(end), flow) = (&connection.ends[side], &mut connection.flows[side]) else { return false };
        // A socket that is closed, or whose flow is full, would be reported as ready for ever.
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
                // An error means that the program has closed with data unread. But it need not read the reply to closing its TLS session.
                let has_closed_tls = side == 0 && connection.tls.as_ref().is_some_and(|tls| tls.is_over);
                let is_reset = (other.is_err() && !has_closed_tls) || flow.is_aborted;
                flow.ended = true;
                flow.ended_first_ns = (!is_reset && !has_other_ended).then_some(world.now_ns);
                if is_reset { Part::Reset } else { Part::End }
            }
        };
        if let Some(part) = if side == 0 { self.decrypted(id, part, world) } else { Some(part) } {
            self.send(id, side, part, world);
        }
        true
    }

    /// Decrypts what a caller has sent, and returns the part to forward. Pure TLS messages are answered here.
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

    fn send(&mut self, id: u64, side: usize, part: Part, world: &World<'_>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (from, to) = (connection.hosts[side], connection.hosts[1 - side]);
        if side == 0 {
            let closes = !matches!(part, Part::Bytes(_));
            if closes {
                let is_paused = world.faults.paused_until(&world.hosts[to].name).is_some();
                if is_paused || connection.flows[1].in_flight_bytes > 0 || !connection.is_answered(side, world) {
                    let quiet_ns = world.now_ns.saturating_sub(connection.received_ns);
                    self.exchanges.on_give_up(from, id, quiet_ns, world.now_ns);
                }
            }
            self.exchanges.on_send(from, id, closes, world.now_ns);
        }
        if let Some(sent) = &mut self.sent {
            let bytes = if let Part::Bytes(bytes) = &part { bytes.clone() } else { Vec::new() };
            sent.push(Packet { connection: id, hosts: connection.hosts, ports: connection.ports, way: side, bytes });
        }
        if !connection.flows[side].is_muted {
            self.transmit(id, side, part, world);
        }
    }

    /// Puts a part in flight.
    fn transmit(&mut self, id: u64, side: usize, mut part: Part, world: &World<'_>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (from, to) = (connection.hosts[side], connection.hosts[1 - side]);
        let (mut rest, mut piece) = (None, None);
        if let Part::Bytes(bytes) = &mut part {
            if let Some(line) = first_line(bytes) {
                let [from, to] =
                    [side, 1 - side].map(|end| self.lanes.at(connection.hosts[end], connection.ports[end]));
                self.news.push(News::Message { from, to, line });
            }
            self.messages.push([from, to]);
            if side == 0 && connection.flows[0].sent == 0 {
                self.mysql_users.extend(crate::tables::mysql::user_of(bytes).map(|user| (to, user)));
            }
            let of = bytes.len();
            if let Some((id, first, gap_ns)) = connection.split(side, of, world) {
                rest = Some((bytes.split_off(first), gap_ns));
                let is_recorded = world.linux.is_some_and(dacapo_harness::plans::plan::Linux::is_recorded);
                piece = is_recorded.then_some(News::Piece { id, from, to, bytes: first, of });
            }
            connection.flows[side].in_flight_bytes += of;
            connection.flows[side].taken_bytes += of;
        }
        let flow = &mut connection.flows[side];
        flow.sent += 1;
        let nth = flow.sent * 2 + side as u64;
        let sent_ns = world.now_ns;
        let is_first = !flow.is_busy();
        flow.latency_ns = world.latency_ns(from, to, connection.identity, nth);
        let due_ns = (sent_ns + flow.latency_ns).max(flow.last_ns);
        flow.last_ns = due_ns;
        flow.in_flight.push_back(InFlight { part, sent_ns, due_ns, nth, tries: 0, piece });
        // The second piece gets a key of its own, by inverting the bits of `nth`.
        if let Some((bytes, gap_ns)) = rest {
            flow.last_ns += gap_ns;
            let (part, due_ns) = (Part::Bytes(bytes), flow.last_ns);
            flow.in_flight.push_back(InFlight { part, sent_ns, due_ns, nth: !nth, tries: 0, piece: None });
        }
        if is_first {
            self.schedule(due_ns, Event::Arrival { connection: id, side });
        }
    }

    /// Handles the first part of a flow, which is due: it arrives, or is retransmitted.
    pub(super) fn deliver_parts(&mut self, id: u64, side: usize, world: &World<'_>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (from, to) = (connection.hosts[side], connection.hosts[1 - side]);
        // The receiver's machine has forgotten the connection. It answers with a reset, or else swallows the data.
        let is_gone = connection.gone[1 - side];
        let has_caller_ended = connection.flows[0].ended;
        let is_swallowed = is_gone && !connection.is_answered(side, world);
        let (flow, now_ns) = (&mut connection.flows[side], world.now_ns);
        let Some(first) = flow.in_flight.front().filter(|_| !flow.is_held()) else { return };
        let link = world.link(from, to);
        let is_lost = link != LinkState::Open || world.loses(from, to, connection.identity, first.nth, first.tries);
        if is_lost || is_swallowed {
            return self.retransmit(id, side, link == LinkState::Held, world);
        }
        if is_gone {
            let due_ns = now_ns + flow.latency_ns;
            flow.drop_in_flight();
            return self.schedule(due_ns, Event::Reset { connection: id, end: side });
        }
        connection.received_ns = now_ns;
        connection.ends.iter_mut().flatten().for_each(|end| end.probes = 0);
        let mut last_piece = None;
        while flow.in_flight.front().is_some_and(|first| first.due_ns <= now_ns)
            && !flow.is_held()
            && let Some(InFlight { part, piece, .. }) = flow.in_flight.pop_front()
        {
            last_piece = piece;
            if side == 1 {
                let bytes: &[u8] = if let Part::Bytes(bytes) = &part { bytes } else { &[] };
                self.exchanges.on_receive([to, from], id, bytes, now_ns);
            }
            let tls = connection.tls.as_mut().filter(|_| side == 1);
            match part {
                Part::Bytes(bytes) => {
                    flow.in_flight_bytes -= bytes.len();
                    flow.arrived_bytes += bytes.len();
                    if side == 0 && self.sent.is_some() {
                        self.arrived_bytes.insert(id, flow.arrived_bytes);
                    }
                    flow.unread.extend(tls.map(|tls| tls.encrypt(&bytes)).unwrap_or(bytes));
                }
                Part::End => {
                    flow.end_arrived = true;
                    if let Some(tls) = tls.filter(|_| !has_caller_ended) {
                        tls.close();
                        flow.unread.extend(tls.encrypt(&[]));
                    }
                }
                Part::Reset => {
                    self.flush(id, side, world);
                    return self.schedule(now_ns, Event::Reset { connection: id, end: 1 - side });
                }
            }
        }
        self.news.extend(last_piece);
        if let Some(due_ns) = flow.in_flight.front().map(|first| first.due_ns) {
            self.schedule(due_ns, Event::Arrival { connection: id, side });
        }
        self.flush(id, side, world);
    }

    /// Schedules another try for the first part of a flow, which is held or lost, or times the connection out.
    fn retransmit(&mut self, id: u64, side: usize, is_held: bool, world: &World<'_>) {
        let Some(Connection { ends, flows, gone, .. }) = self.connections.get_mut(&id) else { return };
        if gone[side] && !is_held {
            return flows[side].drop_in_flight();
        }
        let Some(first) = flows[side].in_flight.front_mut() else { return };
        let timeout_ns = ends[side].as_ref().and_then(|end| breaks::timeout_ns(end.tuning));
        let ends_ns = first.sent_ns + timeout_ns.unwrap_or(UNANSWERED_MAX_NS);
        if world.now_ns >= ends_ns {
            return self.time_out(id, side, world);
        }
        let again_ns = if is_held { 5 * MS_NS } else { (RESEND_NS << first.tries.min(4)).min(RESEND_MAX_NS) };
        first.tries += 1;
        first.due_ns = (world.now_ns + again_ns).min(ends_ns);
        let due_ns = first.due_ns;
        self.schedule(due_ns, Event::Arrival { connection: id, side });
    }

    /// Puts what has arrived into the receiver's real socket, as far as there is room.
    fn flush(&mut self, id: u64, side: usize, world: &World<'_>) {
        let Some(Connection { ends, flows, ports, .. }) = self.connections.get_mut(&id) else { return };
        let Some(end) = &ends[1 - side] else { return };
        let flow = &mut flows[side];
        self.touched.insert(end.socket.0);
        self.has_room |= flow.is_full;
        while !flow.unread.is_empty() {
            match send(&end.fd, flow.unread.as_slices().0, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
                Ok(count) => drop(flow.unread.drain(..count)),
                Err(Errno::AGAIN) => break,
                Err(_) => {
                    flow.unread.clear();
                    // The reset arrives after everything that is in flight to the sender.
                    let due_ns = (world.now_ns + flow.latency_ns).max(flows[1 - side].last_ns);
                    return self.schedule(due_ns, Event::Reset { connection: id, end: side });
                }
            }
        }
        if flow.end_arrived && flow.unread.is_empty() && !flow.closed {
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

    /// Flushes the flows to a host, which may have read and so made room.
    pub(super) fn flush_to(&mut self, host: Host, world: &World<'_>) {
        let reads = |it: &Connection, side: usize| it.ends[1 - side].as_ref().is_some_and(|end| end.socket.0 == host);
        for (id, side) in self.find_flows(|it, side| !it.flows[side].unread.is_empty() && reads(it, side)) {
            self.flush(id, side, world);
        }
    }

    /// Resumes reading from the senders whose buffers were full and have room again.
    pub(super) fn resume_senders(&mut self, world: &World<'_>) {
        if !std::mem::take(&mut self.has_room) {
            return;
        }
        for (id, side) in self.find_flows(|it, side| it.flows[side].is_full && it.room(side, world) > 0) {
            self.watch(id, side);
            if let Some(Connection { ends, flows, .. }) = self.connections.get_mut(&id) {
                flows[side].is_full = false;
                self.touched.extend(ends[side].as_ref().map(|end| end.socket.0));
            }
        }
        self.collect(world);
    }

    fn find_flows(&self, is_wanted: impl Fn(&Connection, usize) -> bool) -> Vec<(u64, usize)> {
        let all = self.connections.iter().flat_map(|(id, connection)| [0, 1].map(|side| (*id, connection, side)));
        all.filter(|(_, connection, side)| is_wanted(connection, *side)).map(|(id, _, side)| (id, side)).collect()
    }
}

/// The first line of an HTTP request or response.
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
