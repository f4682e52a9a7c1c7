//! Serves the WebSocket of one old client. Reading, handling requests and writing run concurrently, with bounded queues.
//!
//! A wrong message is logged and answered with an error, and the connection stays open. It is closed when the client
//! loses its rights, answers no ping, or breaks the WebSocket protocol.

use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use dacapo_core::{Now, access::Denied, limits::FRAME_BYTES_MAX};
use futures_util::{
    future::join,
    sink::SinkExt as _,
    stream::{SplitStream, StreamExt as _},
};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    time::{sleep, timeout},
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        self, Message,
        protocol::{CloseFrame, frame::coding::CloseCode},
    },
};

use super::{
    Groups,
    groups::Membership,
    messages::{self, FromClient, Request, Serial},
    requests,
    writer::{self, Answer},
};
use crate::server::{permit::Permit, rate::RateLimits, shared::Shared, socket::wait_for_rate};

/// The memory that an item of a queue takes besides its text.
const ITEM_OVERHEAD_BYTES: usize = 256;

/// Errors are cut to this length, since they may quote the message that they are about.
const ERROR_CHARS_MAX: usize = 1_000;

pub(in crate::server) type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Why the bus ends a connection.
pub(super) struct Ending(pub(super) CloseCode, pub(super) String);

/// What the parts of a connection share.
pub(super) struct Session {
    pub(super) shared: Arc<Shared>,
    pub(super) permit: Permit,
    /// A random number that is part of the ids of the client's events.
    pub(super) id: u64,
    pub(super) membership: Membership,
    /// The number of the client's last event that has gone to the bus.
    pub(super) last_published: AtomicU64,
    /// How many events were sent to the client since anything was last received from it.
    pub(super) sent_since_received: AtomicU64,
    /// The client has left. What it has sent is still published.
    pub(super) is_gone: AtomicBool,
    answers: Queue<Answer>,
    errors_sent: AtomicU64,
}

impl Session {
    pub(super) fn now(&self) -> Now {
        self.shared.world.clock.now()
    }

    /// How long a client may leave pings unanswered. It gets at least as long as for a delivery, because many clients handle
    /// events and pings on one thread, and none reconnects by itself.
    pub(super) fn silence_max(&self) -> Duration {
        self.shared.config.limits.heartbeat_deadline.max(self.shared.config.limits.delivery_deadline)
    }

    /// Fails if the client's token is revoked or has expired.
    pub(super) fn check_token(&self) -> Result<(), Denied> {
        if !self.shared.access.is_current(&self.permit.speaker) {
            return Err(Denied::UnknownToken);
        }
        self.permit.speaker.may_publish(self.now().wall, &[])
    }

    pub(super) async fn queue_answer(&self, answer: Answer) {
        let bytes = answer.bytes();
        self.answers.push(answer, bytes).await;
    }

    /// Sends an error to the client. The first few errors are also logged.
    pub(super) async fn send_error(&self, message: &str) {
        let message: String = message.chars().take(ERROR_CHARS_MAX).collect();
        if self.errors_sent.fetch_add(1, Ordering::Relaxed) < u64::from(self.shared.config.malformed_messages_max) {
            let peer = self.permit.peer.map(|peer| tracing::field::display(peer.ip()));
            tracing::warn!(peer, reason = message, "a message of an old client is refused");
        }
        self.queue_answer(Answer::Text(messages::error(&message))).await;
    }
}

/// The receiving end of a [`Queue`]. An item counts against the queue's limit until its permit is dropped.
pub(super) type Items<T> = mpsc::UnboundedReceiver<(T, OwnedSemaphorePermit)>;

/// A queue whose limit is in bytes.
struct Queue<T> {
    sender: mpsc::UnboundedSender<(T, OwnedSemaphorePermit)>,
    free_bytes: Arc<Semaphore>,
    bytes_max: usize,
}

impl<T> Queue<T> {
    fn new(bytes_max: usize) -> (Self, Items<T>) {
        let bytes_max = bytes_max.min(u32::MAX as usize).min(Semaphore::MAX_PERMITS);
        let (sender, items) = mpsc::unbounded_channel();
        (Self { sender, free_bytes: Arc::new(Semaphore::new(bytes_max)), bytes_max }, items)
    }

    async fn push(&self, item: T, bytes: usize) {
        let bytes = (bytes + ITEM_OVERHEAD_BYTES).min(self.bytes_max) as u32;
        if let Ok(room) = Arc::clone(&self.free_bytes).acquire_many_owned(bytes).await {
            // Without a receiver the connection is ending.
            let _ = self.sender.send((item, room));
        }
    }
}

/// Runs a connection to its end.
pub(in crate::server) async fn run(socket: Socket, shared: Arc<Shared>, groups: Arc<Groups>, permit: Permit) {
    let _socket_count = shared.count_socket();
    let (answers, to_write) = Queue::new(shared.config.limits.send_queue_bytes_max);
    let (requests, to_answer) = Queue::new(FRAME_BYTES_MAX);
    let session = Session {
        id: shared.world.entropy.next_u64(),
        membership: Membership::new(shared.next_conn().0, groups),
        shared,
        permit,
        last_published: AtomicU64::new(0),
        sent_since_received: AtomicU64::new(0),
        is_gone: AtomicBool::new(false),
        answers,
        errors_sent: AtomicU64::new(0),
    };
    tokio::select! {
        biased;
        () = session.shared.dead() => {}
        _ = join(read_and_write(socket, &session, requests, to_write), requests::serve(&session, to_answer)) => {}
    }
}

async fn read_and_write(socket: Socket, session: &Session, requests: Queue<Request>, answers: Items<Answer>) {
    let (mut sink, mut stream) = socket.split();
    let writing = async {
        match writer::run(&mut sink, session, answers).await {
            Some(ending) => ending,
            // What the client sent before it went away is still read.
            None => pending().await,
        }
    };
    let ending = tokio::select! {
        biased;
        ending = read(&mut stream, session, requests) => ending,
        ending = writing => Some(ending),
    };
    session.is_gone.store(true, Ordering::Relaxed);
    session.membership.leave();
    let Some(Ending(code, message)) = ending else { return };
    if code != CloseCode::Away {
        let peer = session.permit.peer.map(|peer| tracing::field::display(peer.ip()));
        tracing::warn!(peer, reason = message, "an old client is disconnected");
    }
    let close_deadline = session.shared.config.close_deadline;
    let close = async {
        // A control frame holds 125 bytes.
        let reason: String = message.char_indices().take_while(|(at, _)| *at < 120).map(|(_, it)| it).collect();
        if sink.send(Message::Close(Some(CloseFrame { code, reason: reason.into() }))).await.is_ok() {
            // Closing over unread bytes would reset the connection.
            while stream.next().await.is_some() {}
            if code == CloseCode::Size {
                sleep(close_deadline).await;
            }
        }
    };
    let _ = timeout(close_deadline, close).await;
}

/// Reads messages until the connection must be closed, and returns why. Returns `None` if the client has left by itself.
async fn read(stream: &mut SplitStream<Socket>, session: &Session, requests: Queue<Request>) -> Option<Ending> {
    let Session { shared, permit, .. } = session;
    let limits = RateLimits::new(shared.config.limits.frames_per_second_max, shared.config.limits.bytes_per_second_max);
    let mut ids = Serial { session: session.id, number: 0 };
    loop {
        let Ok(received) = timeout(session.silence_max(), stream.next()).await else {
            return Some(Ending(CloseCode::Policy, format!("it answered no ping for {:?}", session.silence_max())));
        };
        session.sent_since_received.store(0, Ordering::Relaxed);
        let message = match received? {
            Ok(message @ (Message::Text(_) | Message::Binary(_))) => message.into_data(),
            Ok(_) => continue,
            Err(tungstenite::Error::Capacity(_)) => {
                return Some(Ending(CloseCode::Size, format!("a message has more than {FRAME_BYTES_MAX} bytes")));
            }
            Err(error) => {
                tracing::debug!(%error, "the connection of an old client is broken");
                return None;
            }
        };
        wait_for_rate(shared, &limits, permit.token_share.as_deref(), 1, message.len()).await;
        if let Err(denied) = session.check_token() {
            return Some(Ending(CloseCode::Policy, denied.to_string()));
        }
        match messages::decode(&message, &mut ids) {
            Ok(FromClient::Ack(key, version)) => session.membership.acknowledge(session.now().monotonic, key, version),
            Ok(FromClient::Request(request)) => requests.push(request, message.len()).await,
            Err(message) => {
                shared.metrics.messages_malformed.add(1);
                session.send_error(&message).await;
            }
        }
    }
}
