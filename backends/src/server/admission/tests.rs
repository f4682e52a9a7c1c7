//! The decisions of [`Connections`], on a transport that only writes down what it is told.

use dacapo_core::{
    EventId, EventType, InstanceName, Key, NewEvent, Now, Receipt, ServiceName, Term, Timestamp, Version,
    access::{AccessToken, Rights, Secret, TokenBook},
    bus,
    store::Recovered,
    wire::{Deliver, Ping, Pong, Publish, Read, ReadWhat, Start, Token},
};

use super::*;
use crate::server::{ServerConfig, Tokens};

const CONN: ConnId = ConnId(1);
const QUEUE_BYTES_MAX: usize = 1_000;

/// One connection, whose client never reads.
#[derive(Default)]
struct Unread {
    queued: Option<usize>,
    frames: Vec<FromBus>,
    answers: Vec<AdminAnswer>,
    ending: Option<Ending>,
    records: Vec<What>,
    denied: u32,
}

impl Transport for Unread {
    type Socket = ();

    fn now(&mut self) -> WallTime {
        WallTime(1)
    }

    fn durable(&self) -> Position {
        Position::ZERO
    }

    fn is_recording(&self) -> bool {
        true
    }

    fn record(&mut self, what: What) {
        self.records.push(what);
    }

    fn send(&mut self, _: ConnId, (): &(), frame: FromBus) -> Result<(), Full> {
        let (bytes, fits) = charge(self.queued, waiting_weight(&frame), QUEUE_BYTES_MAX);
        *self.queued.get_or_insert(0) += bytes;
        self.frames.push(frame);
        fits
    }

    fn queued(&self, (): &()) -> usize {
        self.queued.unwrap_or(0)
    }

    fn answer(&mut self, _: ConnId, (): &(), answer: AdminAnswer) -> Result<(), Full> {
        self.answers.push(answer);
        Ok(())
    }

    fn close(&mut self, _: ConnId, (): &(), ending: Ending) {
        self.ending = Some(ending);
    }

    fn denied(&mut self) {
        self.denied += 1;
    }
}

struct Fixture {
    io: Unread,
    access: Arc<Access>,
    connections: Connections<()>,
    bus: Bus,
}

impl Fixture {
    /// A server that demands tokens, and a connection that has shown this one.
    fn new(mode: Mode, shown: Option<&Secret>) -> Self {
        let token = |name: &'static str, secret: Secret, rights| AccessToken {
            name: TokenName::of(name),
            hash: secret.hash(),
            rights,
            expires: None,
            made: WallTime(0),
            revoked: false,
            version: Version(1),
        };
        let tokens = [token("root", root(), Rights::all()), token("guest", guest(), Rights::default())];
        let limits = Limits { send_queue_bytes_max: QUEUE_BYTES_MAX, ..Limits::default() };
        let tokens = Tokens::Fixed(Arc::new(tokens.into_iter().collect()));
        let config = ServerConfig { limits, tokens, ..ServerConfig::default() };
        let access = Arc::new(Access::new(&config));
        let (mut io, mut connections) = (Unread::default(), Connections::new(&access, &config.limits, mode));
        let speaker = access.speaker(shown, WallTime(1)).expect("the token is known");
        connections.connect(&mut io, CONN, (), speaker);
        let now = Now { monotonic: Timestamp::ZERO, wall: WallTime(1) };
        Self { io, access, connections, bus: Bus::new(bus::Config::default(), Recovered::default(), now) }
    }

    fn receive(&mut self, frame: impl Into<ToBus>) -> Option<Input> {
        let frame: ToBus = frame.into();
        self.connections.receive(&mut self.io, &self.bus, CONN, frame)
    }

    fn send_pongs(&mut self, count: u64) {
        for nonce in 0..count {
            self.connections.send(&mut self.io, CONN, Pong { nonce }.into());
        }
    }

    /// The error with which the connection was turned away.
    fn turned_away(&mut self) -> Error {
        let [FromBus::Error(error), FromBus::Closing(closing)] = &self.io.frames[..] else {
            panic!("an error and `closing` are sent: {:?}", self.io.frames);
        };
        assert_eq!((&closing.reason, &self.io.ending), (&error.message, &Some(Ending::NotAllowed)));
        assert!(matches!(self.connections.poll_caused(), Some(Input::Disconnected { conn: CONN })));
        error.clone()
    }
}

fn root() -> Secret {
    Secret::of([1; 32])
}

fn guest() -> Secret {
    Secret::of([2; 32])
}

fn event(data: &str) -> NewEvent {
    NewEvent::new(EventId::of("e-1"), EventType::of("Paid"), Key::of("acc-1"), data)
}

fn publish() -> Publish {
    Publish::new(7, vec![event("")])
}

fn hello(bearer: Secret) -> Hello {
    Hello {
        start: Start::Now,
        bearer: Some(bearer),
        ..Hello::new(ServiceName::of("accounts"), InstanceName::of("one"), 1, Vec::new(), 1)
    }
}

#[test]
fn the_frame_that_passes_the_limit_is_the_last_that_is_sent() {
    let mut it = Fixture::new(Mode::Leading, Some(&root()));
    it.send_pongs(9);
    let sent: Vec<FromBus> = (0..4).map(|nonce| Pong { nonce }.into()).collect();
    assert_eq!(it.io.frames, sent, "1000 bytes hold three frames of 256");
    assert!(matches!(it.io.ending, Some(Ending::SlowReader(Error { code: ErrorCode::SlowReader, .. }))));
    assert!(matches!(it.connections.poll_caused(), Some(Input::Disconnected { conn: CONN })));
    assert!(it.connections.poll_caused().is_none(), "the bus hears of it once");
}

#[test]
fn a_client_that_falls_silent_with_held_reads_is_a_slow_reader() {
    let mut it = Fixture::new(Mode::Leading, Some(&root()));
    it.send_pongs(1);
    it.receive(Read { request: 1, what: ReadWhat::Keys { after: None } });
    let page = Events { request: 1, events: Vec::new(), heads: Vec::new(), position: Position::ZERO, more: false };
    it.connections.send(&mut it.io, CONN, page.into());
    assert!(it.connections.holds_reads() && it.io.ending.is_none());
    let silent = Error::new(ErrorCode::Silent, String::new(), String::new());
    it.connections.send(&mut it.io, CONN, silent.into());
    assert!(matches!(it.io.ending, Some(Ending::SlowReader(_))), "{:?}", it.io.ending);
    assert_eq!(it.io.frames, [Pong { nonce: 0 }.into()]);
}

#[test]
fn a_delivery_counts_the_same_whatever_its_size() {
    let weight = |data: &str| {
        let event = event(data)
            .with_correlation(dacapo_core::CorrelationId::of("c-1"))
            .with_source(dacapo_core::Source::of("till"))
            .accepted(Position(1), Version(1), WallTime(1));
        let token = Token { term: Term(1), session: 1, epoch: 1, attempt: 1 };
        waiting_weight(&Deliver { token, previous: Version::ZERO, event: Arc::new(event) }.into())
    };
    assert_eq!(weight(""), weight(&"x".repeat(60 << 10)));
}

#[test]
fn an_empty_queue_takes_any_frame_and_keeps_half_its_room() {
    assert_eq!(charge(None, 5_000, 1_000), (500, Ok(())));
    assert_eq!(charge(Some(500), 500, 1_000), (500, Ok(())));
    assert_eq!(charge(Some(500), 501, 1_000), (501, Err(Full)));
}

#[test]
fn a_client_without_a_token_is_turned_away_with_the_number_of_its_request() {
    let mut it = Fixture::new(Mode::Leading, None);
    assert!(it.receive(publish()).is_none());
    let error = it.turned_away();
    assert_eq!((error.code, error.request, it.io.denied), (ErrorCode::Unauthorized, Some(7), 1));
}

#[test]
fn a_publish_beyond_the_rights_is_refused_and_the_connection_stays() {
    let mut it = Fixture::new(Mode::Leading, Some(&guest()));
    assert!(it.receive(publish()).is_none());
    let [FromBus::Receipts(receipts)] = &it.io.frames[..] else { panic!("{:?}", it.io.frames) };
    assert!(matches!(receipts.receipts[..], [Receipt::Refused { .. }]));
    assert!(it.receive(Ping { nonce: 1 }).is_some());
}

#[test]
fn the_token_of_a_hello_counts_but_reaches_neither_the_trace_nor_the_bus() {
    let mut it = Fixture::new(Mode::Leading, None);
    let Some(Input::Frame { frame: ToBus::Hello(received), .. }) = it.receive(hello(root())) else {
        panic!("the hello passes: {:?}", it.io.frames);
    };
    assert_eq!(received.bearer, None);
    let [.., What::Showed { token: Some(_), .. }, What::FrameReceived { frame, .. }] = &it.io.records[..] else {
        panic!("the token is recorded by its name, before the frame: {:?}", it.io.records);
    };
    assert_eq!(*frame, Frame::from(ToBus::from(received)));
    assert!(it.receive(publish()).is_some());
}

#[test]
fn what_comes_from_a_connection_that_is_gone_is_ignored() {
    let mut it = Fixture::new(Mode::Leading, Some(&root()));
    assert!(it.connections.disconnect(&mut it.io, CONN).is_some());
    it.io.records.clear();
    assert!(it.receive(publish()).is_none());
    assert!(it.connections.admin(&mut it.io, &it.bus, CONN, Admin::Services, None).is_none());
    assert!(it.connections.disconnect(&mut it.io, CONN).is_none());
    it.send_pongs(1);
    assert!(it.io.records.is_empty() && it.io.frames.is_empty());
}

#[test]
fn a_standby_answers_reads_and_turns_writers_away() {
    let mut it = Fixture::new(Mode::Standby(Position::ZERO), Some(&root()));
    assert!(it.receive(Read { request: 1, what: ReadWhat::Keys { after: None } }).is_some());
    assert!(it.connections.admin(&mut it.io, &it.bus, CONN, Admin::Services, None).is_none());
    assert!(matches!(it.io.answers[..], [AdminAnswer::Error(Error { code: ErrorCode::Unavailable, .. })]));
    assert!(it.receive(publish()).is_none());
    assert_eq!((it.turned_away().code, it.io.denied), (ErrorCode::Unavailable, 0));
}

#[test]
fn a_connection_ends_when_its_token_counts_no_more() {
    let mut it = Fixture::new(Mode::Standby(Position::ZERO), Some(&root()));
    it.connections.show_up_to(&mut it.io, Position(1));
    assert_eq!(it.io.ending, None);
    *it.access.book() = TokenBook::default();
    it.connections.show_up_to(&mut it.io, Position(2));
    assert_eq!(it.turned_away().code, ErrorCode::Unauthorized);
}

#[test]
fn a_full_disk_throttles_publishers_and_dismisses_instances() {
    let mut it = Fixture::new(Mode::DiskFull, None);
    it.connections.receive_while_full(&mut it.io, CONN, ToBus::from(publish()));
    it.connections.receive_while_full(&mut it.io, CONN, Hashed::new(ToBus::from(hello(root()))));
    let [FromBus::Receipts(receipts), FromBus::Closing(_)] = &it.io.frames[..] else { panic!("{:?}", it.io.frames) };
    assert_eq!((&receipts.receipts[..], &it.io.ending), (&[Receipt::Throttled][..], &Some(Ending::Closing)));
    let [.., What::FrameReceived { frame, .. }, What::Disconnected { .. }] = &it.io.records[..] else {
        panic!("{:?}", it.io.records);
    };
    assert_eq!(*frame, Frame::from(ToBus::from(Hello { bearer: None, ..hello(root()) })));
    assert!(it.connections.poll_caused().is_none(), "there is no bus to tell");
}
