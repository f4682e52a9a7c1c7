//! Admission, rights and queue overflow: what happens between the connections of a server and its bus.
//!
//! This module does no IO and reads no clock. The server runs it on WebSockets and the simulator's event engine on its
//! model of a network, each through a [`Transport`], so that simulated runs test the decisions that are deployed.

mod held_reads;
mod queue;
mod refusals;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use dacapo_core::{
    Event, Limits, Position, TokenName, WallTime,
    access::{Denied, Judgement, Speaker},
    bus::{Admin, AdminAnswer, Bus, ConnId, Input},
    hashed::Hashed,
    trace::{Frame, What},
    wire::{Closing, Error, ErrorCode, Events, FromBus, Hello, ToBus},
};

use self::held_reads::{Draining, HeldReads};
pub(super) use self::queue::FRAME;
pub use super::access::Access;
use super::read_filter::{FrameReader, ReadFilter, change_refused};
pub(crate) use {
    self::queue::weight_of,
    self::refusals::{answer_while_full, closing_while_full},
};
pub use {
    self::queue::{Full, charge, waiting_weight},
    self::refusals::status_of,
};

/// How often a driver calls [`Connections::resume_reads`] while reads are held.
pub const RESUME_EVERY: Duration = Duration::from_millis(5);

/// What [`Connections`] needs of the process around it.
pub trait Transport {
    /// The handle through which one connection is written to.
    type Socket;

    /// The wall clock, by which tokens and retired types expire.
    fn now(&mut self) -> WallTime;

    /// The end of what is durable.
    fn durable(&self) -> Position;

    /// Whether a trace is recorded. If not, records that are expensive to build are left out.
    fn is_recording(&self) -> bool;

    /// Adds a record to the trace.
    fn record(&mut self, what: What);

    /// Records a frame and queues it as [`charge`] says. The frame that exceeds the limit is queued too.
    fn send(&mut self, conn: ConnId, to: &Self::Socket, frame: FromBus) -> Result<(), Full>;

    /// The bytes in a connection's queue. A transport that overrides this must call [`Connections::resume_reads`].
    fn queued(&self, _socket: &Self::Socket) -> usize {
        0
    }

    /// Queues the answer to an administrator.
    fn answer(&mut self, conn: ConnId, to: &Self::Socket, answer: AdminAnswer) -> Result<(), Full>;

    /// Closes a connection after what is queued has been sent.
    fn close(&mut self, conn: ConnId, socket: &Self::Socket, ending: Ending);

    /// Called for every frame before it is judged.
    fn received(&mut self, _conn: ConnId, _frame: &ToBus) {}

    /// Called for every frame that was refused for lack of rights.
    fn denied(&mut self) {}

    /// Called for every connection that has ended.
    fn left(&mut self, _conn: ConnId) {}
}

/// A frame as a transport holds it. A simulation hashes a frame once, however many records contain it.
pub trait Received {
    /// Wraps a frame.
    fn of(frame: ToBus) -> Self;

    /// The frame.
    fn frame(&self) -> &ToBus;

    /// The frame for a record.
    fn recorded(&self) -> Frame;

    /// The frame for the bus.
    fn into_frame(self) -> ToBus;
}

/// Why the server closes a connection.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Ending {
    /// The bus wants it closed.
    ByTheBus,
    /// The client may not continue, and has been sent the reason.
    NotAllowed,
    /// Its queue has exceeded the limit. The error is sent after all that is queued.
    SlowReader(Error),
    /// The bus ends, or the next one begins.
    Closing,
}

/// What the server can do at present.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mode {
    /// Its bus writes the log.
    Leading,
    /// Another bus leads. This one answers reads up to a position.
    Standby(Position),
    /// There is no bus, because none can start on a full disk.
    DiskFull,
}

/// The connections that one incarnation of a bus knows. Frames from any others are left over from an earlier incarnation.
pub struct Connections<S> {
    access: Arc<Access>,
    mode: Mode,
    queue_bytes_max: usize,
    reads_max: usize,
    /// The connections whose reads are held until their queue is empty.
    full: BTreeMap<ConnId, Draining>,
    peers: BTreeMap<ConnId, Peer<S>>,
    caused: VecDeque<Input>,
}

/// The client at the other end of a connection.
struct Peer<S> {
    socket: S,
    speaker: Speaker,
    reader: FrameReader,
    reads: HeldReads,
}

impl<S> Connections<S> {
    /// No connections yet.
    pub fn new(access: &Arc<Access>, limits: &Limits, mode: Mode) -> Self {
        let (access, queue_bytes_max) = (Arc::clone(access), limits.send_queue_bytes_max);
        Self {
            access,
            mode,
            queue_bytes_max,
            reads_max: limits.reads_per_connection_max,
            full: BTreeMap::new(),
            peers: BTreeMap::new(),
            caused: VecDeque::new(),
        }
    }

    /// All open connections, in the order in which they were opened.
    pub fn open(&self) -> Vec<ConnId> {
        self.peers.keys().copied().collect()
    }

    /// The next input that the server itself has caused. The bus must get these before any other.
    pub fn poll_caused(&mut self) -> Option<Input> {
        self.caused.pop_front()
    }

    /// Adds a connection whose speaker [`Access::speaker`] has admitted.
    pub fn connect(&mut self, io: &mut impl Transport<Socket = S>, conn: ConnId, socket: S, speaker: Speaker) -> Input {
        io.record(What::Connected { connection: conn.0 });
        if self.mode != Mode::DiskFull {
            record_speaker(io, conn, &speaker);
        }
        self.peers.insert(conn, Peer { socket, speaker, reader: FrameReader::default(), reads: HeldReads::default() });
        Input::Connected { conn }
    }

    /// Forgets a connection that its client has ended.
    pub fn disconnect(&mut self, io: &mut impl Transport<Socket = S>, conn: ConnId) -> Option<Input> {
        self.peers.remove(&conn)?;
        self.full.remove(&conn);
        io.left(conn);
        io.record(What::Disconnected { connection: conn.0 });
        Some(Input::Disconnected { conn })
    }

    /// Judges a frame. Returns it as an input if the bus may receive it, and answers it otherwise.
    pub fn receive(
        &mut self,
        io: &mut impl Transport<Socket = S>,
        bus: &Bus,
        conn: ConnId,
        received: impl Received,
    ) -> Option<Input> {
        let peer = self.peers.get_mut(&conn)?;
        io.received(conn, received.frame());
        let judgement = peer.judge(io, &self.access, bus, received.frame());
        if matches!(received.frame(), ToBus::Hello(_)) {
            record_speaker(io, conn, &peer.speaker);
        }
        if let ToBus::Read(read) = received.frame() {
            peer.reads.asked(read);
        }
        let received = record_received(io, conn, received);
        if let Mode::Standby(shown) = self.mode
            && let Some(error) = refusals::standby_error(received.frame(), shown)
        {
            self.reject(io, conn, received.frame().asked().answer(error));
            return None;
        }
        match judgement {
            Judgement::Pass => return Some(Input::Frame { conn, frame: received.into_frame() }),
            Judgement::Answer(answer) => self.send(io, conn, answer),
            Judgement::End(error) => self.reject(io, conn, received.frame().asked().answer(error)),
        }
        io.denied();
        None
    }

    /// Answers a frame while the disk is full. No answer needs a right, because none shows or changes the log.
    pub fn receive_while_full(&mut self, io: &mut impl Transport<Socket = S>, conn: ConnId, received: impl Received) {
        if !self.peers.contains_key(&conn) {
            return;
        }
        io.received(conn, received.frame());
        match answer_while_full(record_received(io, conn, received).frame()) {
            Some(answer) => self.send(io, conn, answer),
            None => self.dismiss(io, conn, Some(closing_while_full().into())),
        }
    }

    /// Judges an administrator's request, whose rights the route has checked. Returns it as an input if the bus may receive it.
    pub fn admin(
        &mut self,
        io: &mut impl Transport<Socket = S>,
        bus: &Bus,
        conn: ConnId,
        admin: Admin,
        by: Option<TokenName>,
    ) -> Option<Input> {
        self.peers.get(&conn)?;
        let refusal = match self.mode {
            Mode::Standby(_) => Some(refusals::leader_only()),
            Mode::Leading | Mode::DiskFull => change_refused(&self.access, bus, &admin),
        };
        let Some(error) = refusal else { return Some(Input::Admin { conn, admin, by }) };
        self.answer(io, conn, AdminAnswer::Error(error));
        None
    }

    /// Answers an administrator while the disk is full.
    pub fn admin_while_full(&mut self, io: &mut impl Transport<Socket = S>, conn: ConnId) {
        self.answer(io, conn, AdminAnswer::Error(refusals::disk_full(None)));
    }

    /// Sends a frame. A page is filtered for its reader.
    pub fn send(&mut self, io: &mut impl Transport<Socket = S>, conn: ConnId, mut frame: FromBus) {
        // A hung client neither reads nor pings. Its queue was full first, so report that, whichever deadline is noticed first.
        if matches!(frame, FromBus::Error(Error { code: ErrorCode::Silent, .. })) && self.full.contains_key(&conn) {
            return self.close(io, conn, Ending::SlowReader(queue::slow_reader(self.queue_bytes_max)));
        }
        let Some(Peer { socket, speaker, reader, reads }) = self.peers.get_mut(&conn) else { return };
        if let FromBus::Events(Events { request, .. }) | FromBus::Error(Error { request: Some(request), .. }) = frame
            && let Some(read) = reads.answered(request)
        {
            // Half of the queue stays free for what cannot wait. A page beyond that is dropped, and read again later.
            let queued = if matches!(frame, FromBus::Events(_)) { io.queued(socket) } else { 0 };
            let is_too_much = queued > 0 && queued + weight_of(&frame) > self.queue_bytes_max / 2;
            if is_too_much && reads.hold(read, self.reads_max) {
                self.full.entry(conn).or_insert_with(|| Draining::new(queued, io.now()));
                return;
            }
            // Each answer to a read releases the next one that is held.
            self.caused.extend(reads.next().map(|read| Input::Frame { conn, frame: read.into() }));
        }
        reader.withhold_requests(|| ReadFilter::new(&self.access, speaker, io.now()), &mut frame);
        // If filtering leaves nothing of a page that has a sequel, the bus reads on instead.
        if let FromBus::Events(page) = &mut frame
            && !page.events.is_empty()
            && let Some(read) = reader.show(&ReadFilter::new(&self.access, speaker, io.now()), page)
        {
            reads.asked(&read);
            return self.cause(Input::Frame { conn, frame: read.into() });
        }
        if io.send(conn, socket, frame).is_err() {
            let ending = match self.mode {
                Mode::DiskFull => Ending::Closing,
                Mode::Leading | Mode::Standby(_) => Ending::SlowReader(queue::slow_reader(self.queue_bytes_max)),
            };
            self.close(io, conn, ending);
        }
    }

    /// Whether reads wait for room in the queue of their connection.
    pub fn holds_reads(&self) -> bool {
        !self.full.is_empty()
    }

    /// Resumes the reads of connections whose queues have become empty. Each answer then triggers the next read.
    /// A connection that has stopped reading is closed.
    pub fn resume_reads(&mut self, io: &mut impl Transport<Socket = S>) {
        for (conn, mut draining) in std::mem::take(&mut self.full) {
            let Some(peer) = self.peers.get_mut(&conn) else { continue };
            match io.queued(&peer.socket) {
                0 => self.caused.extend(peer.reads.next().map(|read| Input::Frame { conn, frame: read.into() })),
                queued if draining.is_reading(queued, io.now()) => _ = self.full.insert(conn, draining),
                _ => self.close(io, conn, Ending::SlowReader(queue::slow_reader(self.queue_bytes_max))),
            }
        }
    }

    /// Sends the answer to an administrator.
    pub fn answer(&mut self, io: &mut impl Transport<Socket = S>, conn: ConnId, answer: AdminAnswer) {
        if let Some(peer) = self.peers.get(&conn)
            && io.answer(conn, &peer.socket, answer).is_err()
        {
            self.leave(io, conn);
        }
    }

    /// Closes a connection, and lets the bus know.
    pub fn close(&mut self, io: &mut impl Transport<Socket = S>, conn: ConnId, ending: Ending) {
        if let Some(peer) = self.peers.get(&conn) {
            io.close(conn, &peer.socket, ending);
            self.leave(io, conn);
        }
    }

    /// Closes a connection because the bus ends or the next one begins. A fault may have lost the `closing` frame.
    pub fn dismiss(&mut self, io: &mut impl Transport<Socket = S>, conn: ConnId, closing: Option<FromBus>) {
        if let Some(closing) = closing {
            self.send(io, conn, closing);
        }
        self.close(io, conn, Ending::Closing);
    }

    /// Closes all connections that were opened while the disk was full, since the next bus knows none of them.
    pub fn dismiss_all_after_full_disk(&mut self, io: &mut impl Transport<Socket = S>) {
        for conn in self.open() {
            self.dismiss(io, conn, Some(closing_while_full().into()));
        }
    }

    /// Applies committed events. A revoked token is invalid from the moment at which its revocation is durable.
    pub fn committed(&mut self, io: &mut impl Transport<Socket = S>, events: &[Arc<Event>]) {
        if self.access.apply(events) {
            self.disconnect_revoked(io);
        }
    }

    /// Records that a standby shows the log up to `shown`, and has read the tokens up to there.
    pub(super) fn show_up_to(&mut self, io: &mut impl Transport<Socket = S>, shown: Position) {
        self.mode = Mode::Standby(shown);
        self.disconnect_revoked(io);
    }

    /// On a standby, the position up to which it shows the log.
    pub(super) fn shown(&self) -> Option<Position> {
        match self.mode {
            Mode::Standby(shown) => Some(shown),
            Mode::Leading | Mode::DiskFull => None,
        }
    }

    /// Adds an input for [`poll_caused`](Self::poll_caused), unless there is no bus to take it.
    pub(super) fn cause(&mut self, input: Input) {
        if self.mode != Mode::DiskFull {
            self.caused.push_back(input);
        }
    }

    fn disconnect_revoked(&mut self, io: &mut impl Transport<Socket = S>) {
        let stale = self.peers.iter().filter(|(_, peer)| !self.access.is_current(&peer.speaker));
        let stale: Vec<ConnId> = stale.map(|(conn, _)| *conn).collect();
        for conn in stale {
            self.reject(io, conn, Denied::UnknownToken.to_frame(None));
        }
    }

    /// Ends a connection that may not continue, and sends it the reason.
    fn reject(&mut self, io: &mut impl Transport<Socket = S>, conn: ConnId, error: Error) {
        let reason = error.message.clone();
        self.send(io, conn, error.into());
        self.send(io, conn, Closing { reason }.into());
        self.close(io, conn, Ending::NotAllowed);
    }

    fn leave(&mut self, io: &mut impl Transport<Socket = S>, conn: ConnId) {
        if let Some(input) = self.disconnect(io, conn) {
            self.cause(input);
        }
    }
}

impl<S> Peer<S> {
    /// Most frames need neither the clock nor a lock, so those are used only where they matter.
    fn judge(&mut self, io: &mut impl Transport, access: &Access, bus: &Bus, frame: &ToBus) -> Judgement {
        let by_rights = match self.speaker {
            Speaker::Anyone => Judgement::Pass,
            _ => self.speaker.admit(&access.book(), frame, io.now()),
        };
        match (by_rights, frame) {
            (Judgement::Pass, ToBus::Publish(publish)) => access.judge_timers(publish),
            (Judgement::Pass, ToBus::Hello(_) | ToBus::Read(_) | ToBus::Rebuild(_)) => {
                self.reader.judge(&ReadFilter::new(access, &self.speaker, io.now()), bus, frame, io.durable())
            }
            (judgement, _) => judgement,
        }
    }
}

impl Received for ToBus {
    fn of(frame: ToBus) -> Self {
        frame
    }

    fn frame(&self) -> &ToBus {
        self
    }

    fn recorded(&self) -> Frame {
        self.clone().into()
    }

    fn into_frame(self) -> ToBus {
        self
    }
}

impl Received for Hashed<ToBus> {
    fn of(frame: ToBus) -> Self {
        Self::new(frame)
    }

    #[inline]
    fn frame(&self) -> &ToBus {
        self
    }

    #[inline]
    fn recorded(&self) -> Frame {
        Frame::ToBus(self.clone())
    }

    #[inline]
    fn into_frame(self) -> ToBus {
        self.into_inner()
    }
}

fn record_speaker(io: &mut impl Transport, conn: ConnId, speaker: &Speaker) {
    if io.is_recording()
        && let Some(what) = speaker.recorded(conn.0)
    {
        io.record(what);
    }
}

/// Records a received frame. It first removes the token from a hello, so that neither a record nor the bus ever holds one.
fn record_received<R: Received>(io: &mut impl Transport, conn: ConnId, mut received: R) -> R {
    if let ToBus::Hello(hello @ Hello { bearer: Some(_), .. }) = received.frame() {
        received = R::of(Hello { bearer: None, ..hello.clone() }.into());
    }
    if io.is_recording() {
        io.record(What::FrameReceived { connection: conn.0, frame: received.recorded() });
    }
    received
}
