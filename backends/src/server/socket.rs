//! One WebSocket: incoming messages are decoded and handed to the driver, frames in the outbox are written.
//!
//! A message that is not a frame is answered with an error frame, and the connection stays open, since later messages
//! may be right. It is closed after several in a row, and after any violation of the WebSocket protocol.
//!
//! The close codes are those of RFC 6455: 1000 normal, 1002 protocol error, 1003 unsupported data, 1007 invalid payload,
//! 1008 policy violation, 1009 too big.

use std::sync::Arc;

use axum::extract::ws::{CloseFrame, Message, Utf8Bytes, WebSocket};
use dacapo_core::{
    bus::ConnId,
    limits::{self, Limits},
    trace::What,
    wire::{DecodeError, Error, ErrorCode, FromBus, ToBus},
};
use futures_util::{
    future::join,
    sink::{Sink, SinkExt},
    stream::{Stream, StreamExt},
};
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite;

use super::{
    outbox::{CloseReason, Item, Outbox, weight},
    permit::Permit,
    rate::{RateLimits, TokenShare},
    shared::{Arrival, DriverGone, Shared},
};

/// Frames that are ready together are sent as one message of about this size. That saves system calls, and one page of
/// events still does not wait for another.
const MESSAGE_BYTES: usize = 64 << 10;

/// Runs a connection to its end.
pub(super) async fn run(socket: WebSocket, shared: Arc<Shared>, permit: Permit) {
    let _counted = shared.count_socket();
    tokio::select! {
        biased;
        // A dead process sends nothing more, so the socket is dropped without a closing handshake.
        () = shared.dead() => {}
        () = serve(socket, &shared, &permit) => {}
    }
}

async fn serve(socket: WebSocket, shared: &Arc<Shared>, permit: &Permit) {
    let conn = shared.register_conn(permit);
    let outbox = Arc::new(Outbox::new(shared.config.limits.send_queue_bytes_max));
    let speaker = permit.speaker.clone();
    if shared.hand_in(Arrival::Connected { conn, outbox: Arc::clone(&outbox), speaker }).await.is_err() {
        return;
    }
    let (mut sink, mut stream) = socket.split();
    let ending = tokio::select! {
        biased;
        written = write(&mut sink, &outbox) => written,
        () = read(&mut stream, shared, conn, &outbox, permit) => Err(WriteFailure),
        () = close_timeout(shared, &outbox) => Err(WriteFailure),
    };
    // These run concurrently, because the inbox may be full until another bus has recovered.
    let notified = shared.hand_in(Arrival::Disconnected { conn });
    let closed = async {
        if let Ok(end) = ending {
            // A peer that does not finish the closing handshake in time is cut off.
            let _ = timeout(shared.config.close_deadline, close_socket(&mut sink, &mut stream, end, shared)).await;
        }
    };
    if join(closed, notified).await.1.is_err() {
        tracing::debug!(conn = conn.0, "a connection was still open when the bus ended");
    }
}

/// Sends the close frame, and waits until the peer has closed too, so that what was written is read and not reset.
async fn close_socket<S>(sink: &mut (impl Sink<Message> + Unpin), stream: &mut S, end: CloseReason, shared: &Shared)
where
    S: Stream<Item = Result<Message, axum::Error>> + Unpin,
{
    let close = CloseFrame { code: end.code, reason: Utf8Bytes::from_static(end.reason) };
    if sink.send(Message::Close(Some(close))).await.is_err() {
        return;
    }
    while let Some(received) = stream.next().await {
        if received.is_err() {
            // The peer's close frame cannot be read any more. Wait anyway, since closing with unread bytes resets the connection.
            sleep(shared.config.close_deadline).await;
        }
    }
}

/// Returns some time after the connection was told to end: a peer that does not read is not waited for.
async fn close_timeout(shared: &Shared, outbox: &Outbox) {
    outbox.ended().await;
    sleep(shared.config.close_deadline).await;
}

/// The connection cannot be written to any more.
struct WriteFailure;

/// Writes the queued items. Once all are written, returns how the connection is to end.
async fn write(sink: &mut (impl Sink<Message> + Unpin), outbox: &Outbox) -> Result<CloseReason, WriteFailure> {
    while let Some(items) = outbox.next(MESSAGE_BYTES).await {
        let message = encode(&items);
        if !message.is_empty() {
            sink.send(Message::Text(message.into())).await.map_err(|_| WriteFailure)?;
        }
    }
    Ok(outbox.end().unwrap_or(CloseReason { code: 1_000, reason: "" }))
}

/// One frame as itself, several as an array.
fn encode(items: &[Item]) -> String {
    let frames = items.iter().filter(|item| !matches!(item, Item::Answer(_)));
    let is_array = frames.clone().nth(1).is_some();
    let mut text = Vec::with_capacity(items.iter().map(weight).sum());
    for (index, frame) in frames.enumerate() {
        if is_array {
            text.push(if index == 0 { b'[' } else { b',' });
        }
        match frame {
            Item::Frame(frame) => frame.encode_to(&mut text),
            Item::Answer(_) => {}
        }
    }
    if is_array {
        text.push(b']');
    }
    String::from_utf8(text).unwrap_or_default()
}

/// Passes incoming messages to the driver, and returns when no more can come. After it has closed the outbox, it never
/// returns, and leaves the rest of the stream to `close_socket`.
async fn read<S>(stream: &mut S, shared: &Shared, conn: ConnId, outbox: &Outbox, permit: &Permit)
where
    S: Stream<Item = Result<Message, axum::Error>> + Unpin,
{
    let mut malformed_messages = 0;
    let rates = RateLimits::new(limits_of(shared).frames_per_second_max, limits_of(shared).bytes_per_second_max);
    let mut share = permit.token_share.clone();
    while let Some(message) = stream.next().await {
        // A valid message ends its pass here. Any other gives the errors to send, and perhaps a reason to close.
        let (errors, end) = match message {
            Ok(Message::Text(text)) => match ToBus::decode(&text) {
                Ok(frames) => {
                    malformed_messages = 0;
                    match token_of(shared, &frames) {
                        // Without a hello that presents a token, the connection keeps its slot.
                        Ok(None) => {}
                        Ok(new_share) => share = new_share,
                        Err(error) => {
                            send_refusal(shared, conn, outbox, error, None);
                            outbox.close(CloseReason { code: 1_008, reason: "too many connections" });
                            return std::future::pending().await;
                        }
                    }
                    wait_for_rate(shared, &rates, share.as_deref(), frames.len(), text.len()).await;
                    if hand_in(shared, conn, frames, text.len()).await.is_err() {
                        return;
                    }
                    continue;
                }
                Err(error) => {
                    malformed_messages += 1;
                    let enough = malformed_messages >= shared.config.malformed_messages_max;
                    (
                        ToBus::refuse(&text, &error),
                        enough.then_some(CloseReason { code: 1_008, reason: "too many malformed messages" }),
                    )
                }
            },
            Ok(Message::Binary(_)) => {
                let error =
                    malformed("a binary message arrived, and only text messages are supported", "send JSON as text");
                (vec![error], Some(CloseReason { code: 1_003, reason: "only text messages are supported" }))
            }
            // Pings are answered, and the closing handshake is finished, by reading on.
            Ok(Message::Ping(_) | Message::Pong(_) | Message::Close(_)) => continue,
            Err(error) => match protocol_error(error) {
                Some((error, end)) => (vec![error], Some(end)),
                None => return,
            },
        };
        shared.metrics.messages_malformed.add(1);
        for error in errors {
            send_refusal(shared, conn, outbox, error, end.as_ref());
        }
        if let Some(end) = end {
            outbox.close(end);
            // The writer ends the connection.
            return std::future::pending().await;
        }
    }
}

fn limits_of(shared: &Shared) -> &Limits {
    &shared.config.limits
}

/// Takes a slot of the token that a hello presents. The driver decides whether that token is valid.
fn token_of(shared: &Shared, frames: &[ToBus]) -> Result<Option<Arc<TokenShare>>, Error> {
    let token = frames.iter().find_map(|frame| match frame {
        ToBus::Hello(hello) => hello.bearer.as_ref(),
        _ => None,
    });
    let Some(Ok(speaker)) = token.map(|token| shared.access.speaker(Some(token), shared.world.clock.now().wall)) else {
        return Ok(None);
    };
    shared.access.share(&shared.metrics, &speaker).map_err(|error| {
        Error::new(ErrorCode::LimitReached, error.to_string(), "close some, or use a token for each program")
    })
}

/// Waits until the rate limits allow more: a client that is too fast is read more slowly, and loses nothing.
pub(super) async fn wait_for_rate(
    shared: &Shared,
    rates: &RateLimits,
    share: Option<&TokenShare>,
    frames: usize,
    bytes: usize,
) {
    let now = shared.world.clock.now().monotonic;
    let mut wait = rates.take(now, frames as u64, bytes as u64);
    if let Some(share) = share {
        wait = wait.max(share.rates().take(now, frames as u64, bytes as u64));
    }
    if !wait.is_zero() {
        shared.metrics.paced.add(1);
        sleep(wait).await;
    }
}

async fn hand_in(shared: &Shared, conn: ConnId, frames: Vec<ToBus>, bytes: usize) -> Result<(), DriverGone> {
    shared.hand_in(Arrival::Frames { conn, frames, room: shared.room(bytes).await? }).await
}

/// Sends an error of the connection itself, which the bus does not see.
fn send_refusal(shared: &Shared, conn: ConnId, outbox: &Outbox, error: Error, end: Option<&CloseReason>) {
    if shared.world.hooks.recording() {
        let frame = FromBus::from(error.clone()).into();
        shared.world.record(What::FrameSent { connection: conn.0, frame });
    }
    if outbox.push(Item::Frame(error.into())).is_err() && end.is_none() {
        // The peer sends malformed messages, and does not read the answers.
        outbox.close(CloseReason { code: 1_008, reason: "slow_reader" });
    }
}

fn malformed(message: &str, help: &str) -> Error {
    Error::new(ErrorCode::Malformed, message, help)
}

/// The error and close reason for a peer that violated the WebSocket protocol. `None` if the peer is simply gone.
fn protocol_error(error: axum::Error) -> Option<(Error, CloseReason)> {
    use tungstenite::error::{CapacityError, Error as Ws};
    let error = error.into_inner().downcast::<Ws>().ok()?;
    Some(match *error {
        Ws::Capacity(CapacityError::MessageTooLong { size, .. }) => {
            (DecodeError::TooLarge { bytes: size }.to_frame(), CloseReason { code: 1_009, reason: "too_large" })
        }
        Ws::Capacity(_) => (
            DecodeError::TooLarge { bytes: limits::FRAME_BYTES_MAX + 1 }.to_frame(),
            CloseReason { code: 1_009, reason: "too_large" },
        ),
        Ws::Utf8(_) => (
            malformed("a text message is not UTF-8", "encode text as UTF-8"),
            CloseReason { code: 1_007, reason: "not UTF-8" },
        ),
        Ws::Protocol(error) if !matches!(error, tungstenite::error::ProtocolError::ResetWithoutClosingHandshake) => (
            malformed(&format!("the WebSocket protocol is broken: {error}"), "use a WebSocket library"),
            CloseReason { code: 1_002, reason: "protocol error" },
        ),
        _ => return None,
    })
}
