//! Follows the log live, for a client that streams events.
//!
//! The follower pulls: it reads a page once the last one was taken, and then waits for the log to grow. So a slow
//! client holds one page in memory, and no event is ever dropped for it.

use std::{collections::VecDeque, sync::Arc};

use axum::http::HeaderMap;
use dacapo_core::{event::Event, names::Position, store::Query, time::Timestamp};

use super::{
    HttpError,
    fields::Fields,
    place::{OtherLog, Place},
};
use crate::server::{
    permit::Permit,
    read_filter::ReadFilter,
    shared::{Phase, Shared},
};

/// Events that a follower holds at most.
const PAGE_EVENTS: usize = 128;

/// Follows the log, one event after the other.
pub(super) struct Follower {
    shared: Arc<Shared>,
    permit: Permit,
    query: Query,
    asks_for_requests: bool,
    /// The log has been scanned up to this position.
    after: Position,
    /// Whether the client has named no place to start from.
    pub(super) starts_at_end: bool,
    page: VecDeque<Arc<Event>>,
    /// When the last item was yielded.
    sent_at: Timestamp,
    failed: bool,
    /// The value of [`Shared::losses`] when the stream began. The stream ends if the database loses commits after that.
    losses: u64,
}

/// What a follower yields.
pub(super) enum FollowItem {
    /// An event that was asked for.
    Event(Arc<Event>),
    /// No event has matched for a while. The log has been scanned up to this position.
    Nothing(Position),
    /// The log cannot be read; nothing comes after this.
    Failed(HttpError),
}

impl Follower {
    /// Starts after `Last-Event-ID`, or else after the cursor, or else at the end of the log. If the log does not hold that
    /// place, it starts at the beginning, and also returns the reason.
    pub(super) async fn start(
        shared: &Arc<Shared>,
        permit: Permit,
        fields: &Fields,
        query: Query,
        headers: &HeaderMap,
    ) -> Result<(Self, Option<OtherLog>), HttpError> {
        for field in ["limit", "order", "until"] {
            if fields.has(field) {
                return Err(HttpError::bad(format!("a stream has no {field:?}"), "leave it out, or do not follow"));
            }
        }
        ReadFilter::of(shared, &permit.speaker).admit(&query.types)?;
        let resumed = match headers.get("last-event-id").map(|id| id.to_str().unwrap_or_default()) {
            None | Some("") => fields.place("cursor")?,
            Some(id) => Some(Place::read("Last-Event-ID", id)?),
        };
        let (starts_at_end, losses) = (resumed.is_none(), shared.losses());
        // This asks the store, since a client may have read a page's end before the driver learned of it.
        let other = match resumed {
            Some(place) => place.missing_in(shared).await?,
            None => None,
        };
        let after = match resumed {
            _ if other.is_some() => Position::ZERO,
            Some(place) => place.position,
            None => shared.position.get(),
        };
        let follower = Self {
            shared: Arc::clone(shared),
            permit,
            query,
            asks_for_requests: fields.flag("requests")?,
            after,
            starts_at_end,
            page: VecDeque::new(),
            sent_at: shared.world.clock.now().monotonic,
            failed: false,
            losses,
        };
        Ok((follower, other))
    }

    /// The position after which the stream starts. Valid only before the first call of `next`.
    pub(super) fn after(&self) -> Position {
        self.after
    }

    /// The next item, or `None` when the stream ends. Dropping the future loses nothing.
    pub(super) async fn next(&mut self) -> Option<FollowItem> {
        loop {
            if !self.shared.access.may_read(&self.shared.world, &self.permit.speaker) {
                return None;
            }
            let now = self.shared.world.clock.now().monotonic;
            if let Some(event) = self.page.pop_front() {
                self.sent_at = now;
                return Some(FollowItem::Event(event));
            }
            if self.failed || matches!(self.shared.phase(), Phase::Closing | Phase::Dead) {
                return None;
            }
            let after = self.after;
            tokio::select! {
                biased;
                () = self.shared.closing() => return None,
                () = self.shared.lost_since(self.losses) => return None,
                _ = self.shared.position.wait_until(|position| *position > after) => {}
            }
            let query = Query { cursor: Some(after), limit: PAGE_EVENTS, ..self.query.clone() };
            let filter = ReadFilter::of(&self.shared, &self.permit.speaker).with_requests(self.asks_for_requests);
            let answer = filter.query(&self.shared, query).await;
            match answer {
                Ok(answer) => {
                    // Without a next page, the log has been scanned up to its end.
                    self.after = answer.next.unwrap_or(answer.read_at).max(after);
                    self.page = answer.events.into();
                }
                Err(error) => {
                    self.failed = true;
                    return Some(FollowItem::Failed(HttpError::from(error)));
                }
            }
            let now = self.shared.world.clock.now().monotonic;
            if self.page.is_empty() && now.since(self.sent_at) >= self.shared.config.limits.heartbeat_deadline {
                self.sent_at = now;
                return Some(FollowItem::Nothing(self.after));
            }
        }
    }
}
