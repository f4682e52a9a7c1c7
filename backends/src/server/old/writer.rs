//! Writes to the WebSocket of one old client: the responses in their order, the client's events, and pings.

use std::{convert::Infallible, sync::atomic::Ordering, time::Duration};

use dacapo_core::{Event, Position, Timestamp, limits::PAGE_BYTES_MAX, store};
use futures_util::{sink::SinkExt as _, stream::SplitSink};
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite::{
    Bytes, Message,
    protocol::frame::{
        Frame,
        coding::{CloseCode, Data, OpCode},
    },
};

use super::{
    messages::{self, Query, Serial},
    socket::{Ending, Items, Session, Socket},
};
use crate::server::read_filter::ReadFilter;

/// A ping is sent after this many events, so that a client that works through a full buffer finds one now and then.
const EVENTS_PER_PING: u32 = 32;

/// How often the token of an idle connection is checked. Otherwise it is checked with every message.
const TOKEN_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) enum Answer {
    Text(String),
    /// A receipt, and the number of the last event that it covers.
    Receipt(String, u64),
    /// A query for past events, and the end of the log at the time of the query.
    Rebuild(Query, Position),
    End(Ending),
}

impl Answer {
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Text(text) | Self::Receipt(text, _) | Self::End(Ending(_, text)) => text.len(),
            Self::Rebuild(query, _) => query.types.0.iter().map(|it| size_of_val(it) + it.as_str().len()).sum(),
        }
    }
}

/// Why writing ends. It is `None` if the socket is broken.
type Stop = Option<Ending>;

pub(super) async fn run(sink: &mut SplitSink<Socket, Message>, session: &Session, answers: Items<Answer>) -> Stop {
    let mut writer = Writer { sink, session, last_ping: session.now().monotonic, events_since_ping: 0, receipted: 0 };
    let Err(stop) = writer.write_all(answers).await;
    stop
}

struct Writer<'a> {
    sink: &'a mut SplitSink<Socket, Message>,
    session: &'a Session,
    last_ping: Timestamp,
    events_since_ping: u32,
    /// The client has got receipts for its own events up to this number.
    receipted: u64,
}

impl Writer<'_> {
    async fn write_all(&mut self, mut answers: Items<Answer>) -> Result<Infallible, Stop> {
        let session = self.session;
        loop {
            self.ping_and_check_token().await?;
            // A waiting answer goes before any event. If there is neither, wait for one, or until a ping or a token check is due.
            let mut answer = answers.try_recv().ok();
            if answer.is_none() {
                if let Some(event) = session.membership.take_event(session.now().monotonic, |it| self.may_send(it)) {
                    self.events_since_ping += 1;
                    session.sent_since_received.fetch_add(1, Ordering::Relaxed);
                    self.send(Message::text(messages::event("event", &event))).await?;
                    continue;
                }
                answer = tokio::select! {
                    biased;
                    answer = answers.recv() => answer,
                    () = session.membership.wait_for_events() => None,
                    () = sleep(TOKEN_CHECK_INTERVAL.min(self.ping_interval())) => None,
                };
            }
            let Some((answer, _room)) = answer else { continue };
            match answer {
                Answer::Text(text) => self.send(Message::text(text)).await?,
                Answer::Receipt(text, through) => {
                    self.receipted = self.receipted.max(through);
                    self.send(Message::text(text)).await?;
                }
                Answer::Rebuild(query, end) => self.send_rebuild(&query, end).await?,
                Answer::End(ending) => return Err(Some(ending)),
            }
        }
    }

    /// Holds back an event that the client has published itself until its receipt is sent. Also limits the events in the
    /// buffers of a client that hangs: it must not get more than are retained for the next client.
    fn may_send(&self, event: &Event) -> bool {
        let sent_max = (self.session.shared.config.limits.service_pending_max as u64 / 2).max(EVENTS_PER_PING.into());
        self.session.sent_since_received.load(Ordering::Relaxed) < sent_max && !self.awaits_receipt(event)
    }

    fn awaits_receipt(&self, event: &Event) -> bool {
        let awaited = self.receipted + 1..=self.session.last_published.load(Ordering::Relaxed);
        Serial::parse(&event.id).is_some_and(|it| it.session == self.session.id && awaited.contains(&it.number))
    }

    /// Answers a query with one message, however long the log is. It goes in fragments, so that only a page is in memory.
    async fn send_rebuild(&mut self, Query { types, from }: &Query, end: Position) -> Result<(), Stop> {
        let mut text = r#"{"message_type":"rebuild","events":["#.to_owned();
        let mut kind = Data::Text;
        let mut separator = "";
        let listed = if types.is_all() { Vec::new() } else { types.0.clone() };
        // To the store, an empty list of types would mean all types, so it is not asked at all.
        let mut cursor = (!types.0.is_empty()).then_some(Position::ZERO);
        while cursor.is_some_and(|cursor| cursor < end) {
            let query = store::Query { cursor, types: listed.clone(), from: *from, ..store::Query::default() };
            let page = ReadFilter::of(&self.session.shared, &self.session.permit.speaker)
                .query(&self.session.shared, query)
                .await;
            let page = page.map_err(|error| Ending(CloseCode::Error, error.to_string()))?;
            self.ping_and_check_token().await?;
            for event in page.events.iter().filter(|event| event.position <= end && types.contains(&event.event_type)) {
                text += std::mem::replace(&mut separator, ",");
                text += &messages::event("rebuild", event);
            }
            // Send a fragment. Only the first has the kind `Text`, and only the last one, below, is marked as final.
            if text.len() >= PAGE_BYTES_MAX {
                let opcode = OpCode::Data(std::mem::replace(&mut kind, Data::Continue));
                self.send(Message::Frame(Frame::message(std::mem::take(&mut text), opcode, false))).await?;
            }
            cursor = page.next;
        }
        self.send(Message::Frame(Frame::message(text + "]}", OpCode::Data(kind), true))).await
    }

    /// Short enough for a client to get several pings before its silence ends the connection.
    fn ping_interval(&self) -> Duration {
        self.session.silence_max() / 6
    }

    /// Sends a ping if one is due, and stops the writer if the token is no longer valid.
    async fn ping_and_check_token(&mut self) -> Result<(), Stop> {
        let now = self.session.now().monotonic;
        if now.since(self.last_ping) >= self.ping_interval() || self.events_since_ping >= EVENTS_PER_PING {
            (self.last_ping, self.events_since_ping) = (now, 0);
            self.send(Message::Ping(Bytes::new())).await?;
        }
        self.session.check_token().map_err(|denied| Some(Ending(CloseCode::Policy, denied.to_string())))
    }

    async fn send(&mut self, message: Message) -> Result<(), Stop> {
        use tokio_tungstenite::tungstenite::Error;
        let shared = &self.session.shared;
        match timeout(shared.config.write_deadline, self.sink.send(message)).await {
            Ok(Ok(())) => return Ok(()),
            // A timeout, the socket's or ours, means that the client does not read.
            Ok(Err(Error::Io(error))) if error.kind() == std::io::ErrorKind::TimedOut => {}
            Err(_) => {}
            Ok(Err(_)) => return Err(None),
        }
        shared.metrics.readers_slow.add(1);
        Err(Some(Ending(CloseCode::Policy, "it does not read what is sent to it".to_owned())))
    }
}
