//! The hostile client of the full-stack engine.
//!
//! It sends the frames of [`hostile`](crate::engine::hostile), and also invalid bytes: fragmented and incomplete
//! messages, data that is no protocol, huge sizes, idle connections. Answers are checked where the client must be
//! refused. The properties must hold as if it did not exist.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use dacapo_core::{access::Secret, wire::ToBus};
use dacapo_harness::{basics::cast, runs::marks};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    pin,
    time::{sleep, timeout},
};

use super::{
    run_state::{Incarnation, RunState},
    sockets::{BUS_PORT, SimStream, connect},
};
use crate::engine::{
    hostile::{TokenChoice, Visit},
    store::StoreViolation,
};

/// The shortest and the longest pause between two connections.
const PAUSE_MS: (u64, u64) = (5, 120);
/// How long the client waits for a response.
const TIMEOUT: Duration = Duration::from_millis(60);
/// How long it holds a connection after an incomplete message: longer than any timeout of the bus.
const STALL_TIME: Duration = Duration::from_secs(3);
/// How many idle connections it holds.
const HELD_MAX: usize = 16;
/// One connection in this many is held open.
const HOLDS_ONE_IN: u64 = 5;

/// The first bytes of WebSocket frames: an opcode, with or without the bit `LAST`, which marks a message's last fragment.
const CONTINUATION: u8 = 0x00;
const TEXT_BEGUN: u8 = 0x01;
const TEXT: u8 = 0x81;
const BINARY: u8 = 0x82;
const PING: u8 = 0x89;
const LAST: u8 = 0x80;

/// The second byte of a frame holds this bit, and the payload's length if that is below 126.
const MASKED: u8 = 0x80;
/// These two values instead say that the length follows, in 2 or 8 bytes.
const LENGTH_IN_2_BYTES: u8 = 0x7E;
const LENGTH_IN_8_BYTES: u8 = 0x7F;

/// The headers that ask for a WebSocket.
pub(super) const UPGRADE: &str = "connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n\
                                  sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n";

/// Runs until it is dropped. Connections overlap.
pub(crate) async fn run(run_state: Arc<RunState>, incarnation: Arc<Incarnation>) {
    let mut tries = 0_u64;
    let mut held: VecDeque<SimStream> = VecDeque::new();
    let mut visits = FuturesUnordered::new();
    loop {
        tries += 1;
        let identity = (incarnation.number, tries);
        let pause = sleep(Duration::from_millis(run_state.chance.between("stranger pauses", &identity, PAUSE_MS)));
        pin!(pause);
        loop {
            tokio::select! {
                biased;
                () = &mut pause => break,
                Some(stream) = visits.next(), if !visits.is_empty() => held.extend(stream),
            }
        }
        while held.len() > HELD_MAX {
            held.pop_front();
        }
        visits.push(visit(Arc::clone(&run_state), Arc::clone(&incarnation), tries));
    }
}

/// Makes one connection, and returns it if it is to be held open.
async fn visit(run_state: Arc<RunState>, incarnation: Arc<Incarnation>, number: u64) -> Option<SimStream> {
    let connecting = connect(Arc::clone(&run_state), Arc::clone(&incarnation), cast::bus(), BUS_PORT);
    let mut stream = timeout(TIMEOUT, connecting).await.ok()?.ok()?;
    let drawn = run_state.chance.number("stranger tries", &(incarnation.number, number));
    let attempt = Attempt::draw(drawn, number, run_state.plan.settings.guarded);
    // The bus may close at any byte of it.
    stream.write_all(&attempt.opening).await.ok()?;
    attempt.perform(&run_state, &incarnation, &mut stream).await;
    number.is_multiple_of(HOLDS_ONE_IN).then_some(stream)
}

/// Returns what arrives within the timeout, or `None` if the bus has closed the connection.
async fn receive(stream: &mut SimStream) -> Option<Vec<u8>> {
    let mut received = vec![0; 4_096];
    match timeout(TIMEOUT, stream.read(&mut received)).await {
        Ok(Ok(0) | Err(_)) => None,
        Ok(Ok(length)) => {
            received.truncate(length);
            Some(received)
        }
        Err(_) => Some(Vec::new()),
    }
}

/// The status of an HTTP answer, if that is what it is.
fn status(answer: &[u8]) -> Option<u16> {
    let text = answer.strip_prefix(b"HTTP/1.1 ")?.get(..3)?;
    std::str::from_utf8(text).ok()?.parse().ok()
}

/// What the client sends on one connection: `opening` at once, and `payload` after the first response.
#[derive(Clone)]
struct Attempt {
    opening: Vec<u8>,
    payload: Vec<u8>,
    /// Whether the client then stays silent for longer than any timeout of the bus.
    stalls: bool,
    /// Whether the client reads the responses.
    reads: bool,
    /// Whether the bus must refuse this attempt.
    must_be_refused: bool,
}

impl Attempt {
    fn draw(drawn: u64, number: u64, guarded: bool) -> Self {
        let visit = Visit::draw(drawn, number, guarded);
        let token = if guarded { visit.token } else { TokenChoice::Nothing };
        let well_formed = Self {
            opening: request("GET /v1/bus", &upgrade_headers(token), ""),
            payload: visit.frames.iter().flat_map(|frame| text(&frame.encode())).collect(),
            stalls: drawn.is_multiple_of(17),
            reads: visit.reads,
            must_be_refused: guarded && token.is_refused_on_connect(),
        };
        // `raw` sends these bytes after a proper upgrade, `http` a request that lacks the right, and `stalling` only a beginning.
        let raw = |payload: Vec<u8>| Self { payload, reads: true, ..well_formed.clone() };
        let http = |line: &str, body: &str| Self {
            opening: request(line, &authorization(token), body),
            payload: Vec::new(),
            stalls: false,
            reads: true,
            must_be_refused: guarded,
        };
        let stalling = |opening: &[u8]| Self {
            opening: opening.to_vec(),
            payload: Vec::new(),
            stalls: true,
            reads: true,
            must_be_refused: false,
        };
        let first = visit.frames.first().map_or_else(String::new, ToBus::encode);
        // In every fourth visit the client sends what its token allows, which must stay well-formed.
        let is_allowed_visit = number % 4 == 1;
        // Uses the upper bits, since the visit was drawn from the lower ones.
        let kind = if is_allowed_visit { u64::MAX } else { (drawn >> 48) % 40 };
        match kind {
            0 => raw(text(&"[".repeat(2_000))),
            1 => raw(frame(TEXT, &[0xFF, 0xFE, 0x00, 0xC3])),
            2 => raw(frame(BINARY, b"none of this")),
            // The beginning of a message of a hundred megabytes.
            3 => raw([&[TEXT, MASKED | LENGTH_IN_8_BYTES][..], &100_000_000_u64.to_be_bytes(), &[0; 4]].concat()),
            4 => raw(text("{\"kind\":\"hello\",\"service\":7}")),
            // In three pieces, with a ping between two of them.
            5 => raw(in_pieces(first.as_bytes())),
            // A continuation frame without a beginning.
            6 => raw(frame(CONTINUATION | LAST, first.as_bytes())),
            // Two messages that are begun at once.
            7 => raw([frame(TEXT_BEGUN, b"{"), frame(TEXT_BEGUN, b"{")].concat()),
            // An unmasked frame, which no client may send. The next one has an opcode that does not exist.
            8 => raw(vec![TEXT, 2, b'{', b'}']),
            9 => raw(frame(0x83, b"?")),
            // Half a message, and then nothing.
            10 => Self { stalls: true, ..raw(first_half(frame(TEXT, b"{\"kind\":\"ping\",\"nonce\":1}"))) },
            11 => raw((0..200).flat_map(|n: u8| frame(PING, &[n])).collect()),
            12 => raw((0..40).flat_map(|_| text("nonsense")).collect()),
            13 => Self { opening: drawn.to_le_bytes().repeat(50), payload: Vec::new(), ..well_formed.clone() },
            14 => stalling(b"GET /v1/events HTTP/1.1\r\nhost: b"),
            15 => stalling(b""),
            16 => Self {
                opening: request("GET /v1/bus", &format!("x: {}\r\n", "y".repeat(40_000)), ""),
                payload: Vec::new(),
                ..well_formed.clone()
            },
            17 if guarded => http("POST /v1/events", &published("Rumour", "acc-1", number, drawn)),
            18 if guarded => http("POST /v1/services/accounts/lanes/acc-1/skip", ""),
            19 if guarded => http("GET /v1/backup", ""),
            20 if guarded => http("GET /v1/events", ""),
            21 if guarded => http("DELETE /v1/tokens/instances", ""),
            _ => well_formed,
        }
    }

    async fn perform(&self, run_state: &RunState, incarnation: &Incarnation, stream: &mut SimStream) {
        // It becomes `None` if the bus closes the connection at its first response.
        let mut received = Some(Vec::new());
        if !self.payload.is_empty() {
            received = receive(stream).await;
            self.check_response(run_state, incarnation, received.as_deref());
            let _ = stream.write_all(&self.payload).await;
        }
        if !self.reads {
            return sleep(TIMEOUT * 4).await;
        }
        if self.stalls {
            let mut byte = [0];
            let end = async { while let Ok(1..) = stream.read(&mut byte).await {} };
            if timeout(STALL_TIME, end).await.is_ok() {
                run_state.mark(&incarnation.host, marks::DAWDLER_CUT);
            }
        }
        if received.is_some() {
            let received = receive(stream).await;
            self.check_response(run_state, incarnation, received.as_deref());
        }
    }

    /// Checks that a client which must be refused is not admitted, and marks refusals.
    fn check_response(&self, run_state: &RunState, incarnation: &Incarnation, received: Option<&[u8]>) {
        let Some(received) = received else { return };
        let has = |code: &[u8]| received.windows(code.len()).any(|window| window == code);
        if has(b"\"malformed\"") || has(b"\"too_large\"") || matches!(status(received), Some(400 | 413 | 431)) {
            run_state.mark(&incarnation.host, marks::NONSENSE_REFUSED);
        }
        match status(received) {
            Some(401 | 403) if self.must_be_refused => {
                run_state.mark(&incarnation.host, marks::TURNED_AWAY_AT_THE_DOOR);
            }
            Some(status @ (101 | 200..=399)) if self.must_be_refused => {
                let request = String::from_utf8_lossy(&self.opening);
                let line = request.lines().next().unwrap_or_default().to_owned();
                run_state.accuse(StoreViolation {
                    property: "tokens_are_obeyed",
                    sentence: "an unknown or revoked token admits no client, and a valid one allows only what it names",
                    message: format!("the hostile client sent {line} and was answered with {status}"),
                });
            }
            _ => {}
        }
    }
}

fn published(event_type: &str, key: &str, number: u64, drawn: u64) -> String {
    format!(
        "[{{\"id\":\"posted-{number}-{drawn:x}\",\"type\":\"{event_type}\",\"key\":\"{key}\",\"source\":\"stranger\"}}]"
    )
}

fn request(line: &str, headers: &str, body: &str) -> Vec<u8> {
    format!("{line} HTTP/1.1\r\nhost: bus\r\n{headers}content-length: {}\r\n\r\n{body}", body.len()).into_bytes()
}

fn authorization(token: TokenChoice) -> String {
    let header = |secret: Secret| format!("authorization: Bearer {}\r\n", secret.reveal());
    token.secret().map_or_default(header)
}

fn upgrade_headers(token: TokenChoice) -> String {
    format!("{}{UPGRADE}", authorization(token))
}

pub(super) fn text(text: &str) -> Vec<u8> {
    frame(TEXT, text.as_bytes())
}

fn first_half(mut whole: Vec<u8>) -> Vec<u8> {
    whole.truncate(whole.len() / 2);
    whole
}

/// A text in three fragments, with a ping before the last.
fn in_pieces(text: &[u8]) -> Vec<u8> {
    let (head, rest) = text.split_at(text.len() / 3);
    let (middle, tail) = rest.split_at(rest.len() / 2);
    let pieces =
        [frame(TEXT_BEGUN, head), frame(CONTINUATION, middle), frame(PING, b"?"), frame(CONTINUATION | LAST, tail)];
    pieces.concat()
}

/// A WebSocket frame. Clients must mask their frames, so it has a mask of zeros.
fn frame(opcode: u8, payload: &[u8]) -> Vec<u8> {
    let mut bytes = vec![opcode];
    match u16::try_from(payload.len()) {
        Ok(length @ 0..126) => bytes.push(MASKED | length as u8),
        Ok(length) => {
            bytes.push(MASKED | LENGTH_IN_2_BYTES);
            bytes.extend(length.to_be_bytes());
        }
        Err(_) => {
            bytes.push(MASKED | LENGTH_IN_8_BYTES);
            bytes.extend((payload.len() as u64).to_be_bytes());
        }
    }
    bytes.extend([0; 4]);
    bytes.extend(payload);
    bytes
}
