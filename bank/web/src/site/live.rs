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
const GATHER: Duration = Duration::from_millis(25);
/// How often a page receives a heartbeat, and its session is checked.
const SIGN: Duration = Duration::from_secs(10);
/// A page sends nothing but heartbeats.
const MESSAGE_BYTES_MAX: usize = 1_024;

#[derive(Deserialize)]
pub(super) struct LiveQuery {
    /// The position up to which the page knows everything; 0: nothing.
    #[serde(default)]
    after: u64,
    /// The user's mark there. A page of an older version says none, and is believed.
    mark: Option<String>,
}

/// What a page is told.
#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum LiveMessage<'a> {
    /// Everything.
    State {
        #[serde(flatten)]
        view: View,
        mark: String,
    },
    /// What has changed.
    News { position: Position, news: Vec<News>, mark: String },
    /// The ledger is being rebuilt; the page may show old data.
    Reading,
    /// Faults.
    Weather(&'a Report),
    /// The connection holds.
    Here,
    /// The session has ended.
    Ended,
}

pub(super) async fn live(
    State(site): State<Arc<Site>>,
    visitor: Visitor,
    Query(asked): Query<LiveQuery>,
    upgrade: WebSocketUpgrade,
) -> Response {
    let Ok(user) = visitor.user() else { return upgrade.on_upgrade(turn_away) };
    let user = user.id.clone();
    let Ok(permit) = Arc::clone(&site.sockets).try_acquire_owned() else {
        return (StatusCode::SERVICE_UNAVAILABLE, "too many pages are open; close some\n").into_response();
    };
    let kept = visitor.secret.kept();
    upgrade.max_message_size(MESSAGE_BYTES_MAX).on_upgrade(async move |socket| {
        let _permit = permit;
        let (at, mark) = (Position(asked.after), asked.mark);
        let mut channel = Channel { site, user, kept, socket, generation: None, at, mark, is_reading: false };
        // Whoever closes the page ends it this way.
        let _ = channel.run().await;
    })
}

/// Tells a page that its session has ended: a handshake that is refused would not say why.
async fn turn_away(mut socket: WebSocket) {
    let text = serde_json::to_string(&LiveMessage::Ended).expect("what is told can be JSON");
    // Whoever has gone needs not be told.
    let _ = socket.send(Message::text(text)).await;
}

struct Channel {
    site: Arc<Site>,
    user: UserId,
    kept: SecretHash,
    socket: WebSocket,
    /// The number of the ledger that the page has data of; none at the beginning.
    generation: Option<u64>,
    /// The page knows everything up to here.
    at: Position,
    /// What the page says that the user's mark was there, until it was told anything.
    mark: Option<String>,
    is_reading: bool,
}

/// The connection or the session has ended.
struct ConnectionClosed;

impl Channel {
    async fn run(&mut self) -> Result<(), ConnectionClosed> {
        let mut moved = self.site.ledger.watch();
        let mut left = self.site.left.subscribe();
        let mut cuts = self.site.cuts.subscribe();
        let mut weather = self.site.config.weather.as_ref().map(crate::chaos::ChaosStatus::watch);
        let mut signs = interval(SIGN);
        moved.mark_changed();
        if let Some(reports) = &mut weather {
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
                Ok(()) = left.changed() => self.look_at_session().await?,
                Ok(()) = moved.changed() => {
                    sleep(GATHER).await;
                    moved.mark_unchanged();
                    self.send_changes().await?;
                }
                Some(report) = report(&mut weather) => self.send_update(&LiveMessage::Weather(&report)).await?,
                _ = signs.tick() => {
                    self.look_at_session().await?;
                    let sign = if self.is_reading { LiveMessage::Reading } else { LiveMessage::Here };
                    self.send_update(&sign).await?;
                }
            }
        }
    }

    async fn look_at_session(&mut self) -> Result<(), ConnectionClosed> {
        if matches!(self.site.vault.who(self.kept).await, Ok(None)) {
            self.send_update(&LiveMessage::Ended).await?;
            return Err(ConnectionClosed);
        }
        Ok(())
    }

    async fn send_changes(&mut self) -> Result<(), ConnectionClosed> {
        let (user, at, known, mark) = (&self.user, self.at, self.generation, self.mark.as_deref());
        let read = self.site.ledger.read(|generation, ledger| {
            let is_other = known.is_some_and(|known| known != generation);
            let news = match mark {
                _ if is_other || at == Position::ZERO || at > ledger.position() => None,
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
        let Some((generation, position, update)) = read else {
            if !std::mem::replace(&mut self.is_reading, true) {
                self.send_update(&LiveMessage::Reading).await?;
            }
            return Ok(());
        };
        let was_reading = std::mem::take(&mut self.is_reading);
        self.generation = Some(generation);
        self.at = position;
        self.mark = None;
        match &update {
            // The page says that the ledger is being rebuilt until it is told anything else.
            LiveMessage::News { news, .. } if news.is_empty() && was_reading => {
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

async fn report(weather: &mut Option<tokio::sync::watch::Receiver<Report>>) -> Option<Report> {
    let Some(reports) = weather else { return std::future::pending().await };
    if reports.changed().await.is_err() {
        // The demo is ending; nothing more will be told.
        *weather = None;
        return None;
    }
    Some(reports.borrow_and_update().clone())
}
