//! Following the log live.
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
    /// Everything up to here has been looked at.
    after: Position,
    page: VecDeque<Arc<Event>>,
    /// When something was last said.
    sent_at: Timestamp,
    failed: bool,
    /// [`Shared::losses`] when it began.
    losses: u64,
}

/// What a follower comes upon.
pub(super) enum FollowItem {
    /// An event that was asked for.
    Event(Arc<Event>),
    /// Nothing for a while, up to this position.
    Nothing(Position),
    /// The log cannot be read; nothing comes after this.
    Failed(HttpError),
}

impl Follower {
    /// After `Last-Event-ID`, else after the cursor, else from now on. If the log does not hold that place, from its
    /// beginning, and the reason is told beside it.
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
        let losses = shared.losses();
        // The store is asked, since a page may have told of its end before the driver has.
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
            after,
            page: VecDeque::new(),
            sent_at: shared.world.clock.now().monotonic,
            failed: false,
            losses,
        };
        Ok((follower, other))
    }

    /// Everything up to here has been looked at, if nothing was taken yet.
    pub(super) fn after(&self) -> Position {
        self.after
    }

    /// What comes next; none when the stream ends. Dropping the future loses nothing.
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
            let answer = ReadFilter::of(&self.shared, &self.permit.speaker).query(&self.shared, query).await;
            match answer {
                Ok(answer) => {
                    // Without a next page, everything up to where the log ended has been looked at.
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
