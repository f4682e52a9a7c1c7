//! The live connection: a WebSocket that sends a user the changes of their accounts and payments.
//!
//! A page says up to which position of the log it knows everything, with the mark (a hash of the user's changes) at
//! that position. It receives the changes since then. If some of these are not kept any more, or the mark belongs to
//! another log, it receives the whole state. So a page misses nothing after a reconnect, and drops what a restored log
//! does not contain. Nothing is queued: changes are read from the ledger when the connection can send.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::{
        Query, State, WebSocketUpgrade,
        ws::{Message, WebSocket},
    },
    http::StatusCode,
    response::{IntoResponse as _, Response},
};
use dacapo_bank::ids::UserId;
use dacapo_core::Position;
use serde::{Deserialize, Serialize};
use tokio::time::{interval, sleep};

use super::{Site, visitor::Visitor};
use crate::{
    chaos::Report,
    ledger::{News, View},
    secrets::SecretHash,
};

/// Changes within this time are sent together.
const BATCH_DELAY: Duration = Duration::from_millis(25);
/// How often a page receives a heartbeat, and its session is checked.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
/// A page sends nothing but heartbeats.
const MESSAGE_BYTES_MAX: usize = 1_024;

#[derive(Deserialize)]
pub(super) struct LiveQuery {
    /// The position up to which the page knows everything. It is 0 if the page knows nothing.
    #[serde(default)]
    after: u64,
    /// The user's mark at that position. Without it, the page gets the whole state.
    #[serde(default)]
    mark: String,
}

/// A message to the page.
#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum LiveMessage<'a> {
    /// The whole state.
    State {
        #[serde(flatten)]
        view: View,
        mark: String,
    },
    /// What has changed.
    News { position: Position, news: Vec<News>, mark: String },
    /// The ledger is being rebuilt; the page may show old data.
    Reading,
    /// The latest fault and audit.
    Weather(&'a Report),
    /// A heartbeat.
    Here,
    /// The session has ended.
    Ended,
}

pub(super) async fn live(
    State(site): State<Arc<Site>>,
    visitor: Visitor,
    Query(query): Query<LiveQuery>,
    upgrade: WebSocketUpgrade,
) -> Response {
    let Ok(user) = visitor.user() else { return upgrade.on_upgrade(send_session_ended) };
    let user = user.id.clone();
    let Ok(permit) = Arc::clone(&site.sockets).try_acquire_owned() else {
        return (StatusCode::SERVICE_UNAVAILABLE, "too many pages are open; close some\n").into_response();
    };
    let session = visitor.secret.session_hash();
    upgrade.max_message_size(MESSAGE_BYTES_MAX).on_upgrade(async move |socket| {
        let _permit = permit;
        let (at, mark) = (Position(query.after), Some(query.mark));
        let mut channel =
            LiveConnection { site, user, session, socket, generation: None, at, mark, is_rebuilding: false };
        // An error only means that the page was closed.
        let _ = channel.run().await;
    })
}

/// Tells a page that its session has ended. A refused handshake could not say why.
async fn send_session_ended(mut socket: WebSocket) {
    let text = serde_json::to_string(&LiveMessage::Ended).expect("what is told can be JSON");
    // If the page has gone, it does not need the message.
    let _ = socket.send(Message::text(text)).await;
}

struct LiveConnection {
    site: Arc<Site>,
    user: UserId,
    session: SecretHash,
    socket: WebSocket,
    /// The generation of the ledger, which counts its rebuilds, from which the page has its data. `None` at the beginning.
    generation: Option<u64>,
    /// The page knows everything up to this position.
    at: Position,
    /// The mark that the page claims for that position. It is cleared once the page is brought up to date.
    mark: Option<String>,
    is_rebuilding: bool,
}

/// The connection or the session has ended.
struct ConnectionClosed;

impl LiveConnection {
    async fn run(&mut self) -> Result<(), ConnectionClosed> {
        let mut changes = self.site.ledger.watch();
        let mut sessions_ended = self.site.sessions_ended.subscribe();
        let mut cuts = self.site.cuts.subscribe();
        let mut chaos = self.site.config.weather.as_ref().map(crate::chaos::ChaosStatus::watch);
        let mut heartbeats = interval(HEARTBEAT_INTERVAL);
        changes.mark_changed();
        if let Some(reports) = &mut chaos {
            reports.mark_changed();
        }
        loop {
            tokio::select! {
                biased;
                message = self.socket.recv() => match message {
                    Some(Ok(Message::Close(_)) | Err(_)) | None => return Err(ConnectionClosed),
                    Some(Ok(_)) => {}
                },
                Ok(()) = cuts.changed() => return Err(ConnectionClosed),
                Ok(()) = sessions_ended.changed() => self.check_session().await?,
                Ok(()) = changes.changed() => {
                    sleep(BATCH_DELAY).await;
                    changes.mark_unchanged();
                    self.send_changes().await?;
                }
                Some(report) = next_report(&mut chaos) => self.send_update(&LiveMessage::Weather(&report)).await?,
                _ = heartbeats.tick() => {
                    self.check_session().await?;
                    let heartbeat = if self.is_rebuilding { LiveMessage::Reading } else { LiveMessage::Here };
                    self.send_update(&heartbeat).await?;
                }
            }
        }
    }

    async fn check_session(&mut self) -> Result<(), ConnectionClosed> {
        if matches!(self.site.vault.session_user(self.session).await, Ok(None)) {
            self.send_update(&LiveMessage::Ended).await?;
            return Err(ConnectionClosed);
        }
        Ok(())
    }

    async fn send_changes(&mut self) -> Result<(), ConnectionClosed> {
        let (user, at, page_generation, page_mark) = (&self.user, self.at, self.generation, self.mark.as_deref());
        let read = self.site.ledger.read(|generation, ledger| {
            let was_rebuilt = page_generation.is_some_and(|known| known != generation);
            let needs_whole_state = was_rebuilt || at == Position::ZERO || at > ledger.position();
            let news = match page_mark {
                _ if needs_whole_state => None,
                Some(mark) => ledger.news_since(user, at, mark),
                None => ledger.news(user, at),
            };
            let mark = ledger.mark(user);
            let update = match news {
                Some(news) => LiveMessage::News { position: ledger.position(), news, mark },
                None => LiveMessage::State { view: ledger.view(user), mark },
            };
            (generation, ledger.position(), update)
        });
        // The ledger cannot be read while it is rebuilt. The page is told so once.
        let Some((generation, position, update)) = read else {
            if !std::mem::replace(&mut self.is_rebuilding, true) {
                self.send_update(&LiveMessage::Reading).await?;
            }
            return Ok(());
        };
        let was_rebuilding = std::mem::take(&mut self.is_rebuilding);
        self.generation = Some(generation);
        self.at = position;
        self.mark = None;
        match &update {
            // The page shows that the ledger is being rebuilt until it receives any other message.
            LiveMessage::News { news, .. } if news.is_empty() && was_rebuilding => {
                self.send_update(&LiveMessage::Here).await
            }
            LiveMessage::News { news, .. } if news.is_empty() => Ok(()),
            update => self.send_update(update).await,
        }
    }

    async fn send_update(&mut self, update: &LiveMessage<'_>) -> Result<(), ConnectionClosed> {
        let text = serde_json::to_string(update).expect("what is told can be JSON");
        self.socket.send(Message::text(text)).await.map_err(|_| ConnectionClosed)
    }
}

async fn next_report(chaos: &mut Option<tokio::sync::watch::Receiver<Report>>) -> Option<Report> {
    let Some(reports) = chaos else { return std::future::pending().await };
    if reports.changed().await.is_err() {
        // The demo is ending, so no more reports will come.
        *chaos = None;
        return None;
    }
    Some(reports.borrow_and_update().clone())
}
