//! Following the log live, across lost connections and restarts of the bus.
//!
//! A separate task reads the stream, so that waiting for the next event can be cancelled at any moment.

use std::{sync::Arc, time::Duration};

use dacapo_core::{Event, store::Query};
use hyper::{
    StatusCode,
    header::{ACCEPT, CONTENT_TYPE, HeaderName, HeaderValue},
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    task::JoinSet,
    time::timeout,
};

use super::{
    Client, ClientError, Place,
    event_stream::{EventStream, Message},
    http::{Ask, BackOff, MIN_POSITION, Streaming, TAKEN_OVER, problem},
    targets,
};

/// The bus sends a comment every few seconds, so a connection that is silent for this long is dead.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// How many events are read ahead.
const READ_AHEAD_MAX: usize = 128;

/// The same, in bytes: several events of the largest size.
const READ_AHEAD_BYTES_MAX: usize = 8 << 20;

const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// What [`Follow::next`] returns.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "nearly all that comes are events")]
pub enum Followed {
    /// The next event.
    Event(Event),
    /// The log was replaced, for instance by a restored backup. Discard what was computed from the old one: the new log
    /// follows, from its beginning.
    LogReplaced,
}

/// A live stream of events; made by [`Client::follow`].
#[derive(Debug)]
pub struct Follow {
    place: Place,
    /// Each with its share of the bytes that may be read ahead.
    updates: mpsc::Receiver<(Result<Update, ClientError>, OwnedSemaphorePermit)>,
    _task: JoinSet<()>,
}

/// The stream's new place, and the event there if it matches the query.
#[derive(Debug)]
struct Update {
    place: Place,
    followed: Option<Followed>,
}

impl Follow {
    /// Starts following after `place`, or from now on. Returns once the stream has begun.
    pub(super) async fn start(client: Client, query: Query, place: Option<Place>) -> Result<Self, ClientError> {
        let mut reader = Reader { client, query, place, open: None, back_off: BackOff::default() };
        // The first message says where the stream begins.
        let within = reader.client.http.deadlines.total;
        let Ok(first) = timeout(within, reader.next()).await else {
            let why = "the stream of events did not begin in time".to_owned();
            return Err(reader.client.http.unanswered(&Ask::get(String::new()), why));
        };
        let first = first?;
        let place = first.place.clone();
        let (sender, updates) = mpsc::channel(READ_AHEAD_MAX);
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut next = Ok(first);
            let room = Arc::new(Semaphore::new(READ_AHEAD_BYTES_MAX));
            loop {
                let is_last = next.is_err();
                let bytes = match &next {
                    Ok(Update { followed: Some(Followed::Event(event)), .. }) => {
                        event.bytes().min(READ_AHEAD_BYTES_MAX)
                    }
                    _ => 0,
                };
                let Ok(share) = Arc::clone(&room).acquire_many_owned(bytes as u32).await else { return };
                if sender.send((next, share)).await.is_err() || is_last {
                    return;
                }
                next = reader.next().await;
            }
        });
        Ok(Self { place, updates, _task: task })
    }

    /// How far [`next`](Self::next) has come. Save it, and continue with [`Client::follow_after`] after a restart of
    /// the program.
    pub fn place(&self) -> &Place {
        &self.place
    }

    /// Waits for the next event. Lost connections are restored here; an error is one that a retry cannot fix, such as a
    /// revoked token, and ends the stream: then `next` returns `None`.
    ///
    /// Cancel-safe: if the future is dropped, no event is lost.
    pub async fn next(&mut self) -> Option<Result<Followed, ClientError>> {
        loop {
            match self.updates.recv().await?.0 {
                Ok(Update { place, followed }) => {
                    self.place = place;
                    if let Some(followed) = followed {
                        return Some(Ok(followed));
                    }
                }
                Err(error) => return Some(Err(error)),
            }
        }
    }
}

/// Reads the stream, and reopens it when it ends.
struct Reader {
    client: Client,
    query: Query,
    /// How far the stream has been read. It is `None` until the bus has said where the stream begins.
    place: Option<Place>,
    open: Option<(Streaming, EventStream)>,
    back_off: BackOff,
}

impl Reader {
    async fn next(&mut self) -> Result<Update, ClientError> {
        loop {
            let (streaming, messages) = match &mut self.open {
                Some(open) => open,
                None => {
                    self.open.insert(open(&self.client, &self.query, self.place.as_ref(), &mut self.back_off).await?)
                }
            };
            // The arms that keep the stream open return or continue. The others say why it has ended.
            let why = match messages.next() {
                // The bus ends the stream for now, for instance because it cannot read its store.
                Some(Message { event: Some(event), data, .. }) if event == "error" => data.unwrap_or_default(),
                Some(message) => {
                    if let Some(update) = decode(&self.client, self.place.as_ref(), message)? {
                        self.place = Some(update.place.clone());
                        if update.followed.is_some() {
                            self.back_off = BackOff::default();
                        }
                        return Ok(update);
                    }
                    continue;
                }
                None => match timeout(SILENCE_MAX, next_chunk(&self.client, streaming)).await {
                    Ok(Ok(Some(piece))) => {
                        messages.feed(&piece);
                        continue;
                    }
                    Ok(Ok(None)) => "the bus closed it".to_owned(),
                    Ok(Err(error)) => error,
                    Err(_) => format!("silence for {} s", SILENCE_MAX.as_secs()),
                },
            };
            tracing::info!(bus = self.client.http.server(), why, "the stream of events has ended; reconnecting");
            self.client.http.buses.leave(&streaming.from);
            self.open = None;
            self.back_off.wait(self.client.http.buses.are_several()).await;
        }
    }
}

/// Reads the next chunk of the stream, or fails when another bus takes over: a frozen bus is as silent as an idle one.
async fn next_chunk(client: &Client, streaming: &mut Streaming) -> Result<Option<bytes::Bytes>, String> {
    let from = Arc::clone(&streaming.from);
    tokio::select! {
        biased;
        piece = streaming.chunk() => piece,
        () = client.http.buses.takeover(&from) => Err(TAKEN_OVER.to_owned()),
    }
}

/// Decodes a message. Returns `None` if it has no meaning for a follower.
fn decode(client: &Client, previous: Option<&Place>, message: Message) -> Result<Option<Update>, ClientError> {
    let followed = match (message.event.as_deref(), message.data) {
        (None, Some(data)) => {
            let event: Event = serde_json::from_str(&data).map_err(|error| client.not_a_bus(&error))?;
            client.http.record_seen(event.position);
            Some(Followed::Event(event))
        }
        (Some("reset"), _) => {
            client.http.forget_seen();
            Some(Followed::LogReplaced)
        }
        _ => None,
    };
    let place = message.id.map(Place::new).or_else(|| previous.cloned());
    Ok(place.map(|place| Update { place, followed }))
}

/// Opens the stream, and retries until it is open. An error is one that a retry cannot fix.
async fn open(
    client: &Client,
    query: &Query,
    place: Option<&Place>,
    back_off: &mut BackOff,
) -> Result<(Streaming, EventStream), ClientError> {
    let http = &client.http;
    let mut ask = Ask::get(targets::follow(query, client.asks_for_requests));
    ask.headers.insert(ACCEPT, HeaderValue::from_static("text/event-stream"));
    if let Some(place) = place {
        ask = ask.with_header(LAST_EVENT_ID, place.as_str()).map_err(|why| client.not_a_bus(&why))?;
        // A standby that is behind this place would otherwise mistake it for a place in another log.
        if let Some(position) = place.position() {
            ask.headers.insert(MIN_POSITION, position.0.into());
        }
    }
    loop {
        let why = match http.send(&ask, http.deadlines.attempt).await {
            Ok(streaming) => {
                let kind = streaming.response.headers().get(CONTENT_TYPE);
                let is_stream = kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream"));
                match streaming.response.status() {
                    StatusCode::OK if is_stream => return Ok((streaming, EventStream::default())),
                    StatusCode::OK => return Err(client.not_a_bus(&"the response is not a stream of events")),
                    status if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS => {
                        let (from, body) = (Arc::clone(&streaming.from), streaming.rest().await);
                        http.fail_over(&from, status, &body).await;
                        format!("it responded with {}: {}", status.as_u16(), problem(&body).0)
                    }
                    status => return Err(client.status_error(status, &streaming.rest().await)),
                }
            }
            Err(failure) if !http.may_retry(&ask, &failure) => return Err(http.error(&ask, failure)),
            Err(failure) => failure.why,
        };
        tracing::debug!(bus = http.server(), why, "cannot open the stream of events; retrying");
        back_off.wait(http.buses.are_several()).await;
    }
}
