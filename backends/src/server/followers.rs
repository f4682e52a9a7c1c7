//! Lets followers (`dacapo backup --follow`) catch up when the bus shuts down gracefully.
//!
//! After its last commit, the bus goes on answering followers, and nobody else. A follower's next request shows what it
//! holds durably. A bus that no backup follows ends at once.

use std::{collections::BTreeMap, time::Duration};

use dacapo_core::{Position, Timestamp};
use tokio::time::timeout;

use super::shared::Shared;
use crate::sqlite::following::{Outcome, Request, Summary};

/// A follower that has sent no request for this long is not waited for. A running one sends three per second.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// Beyond this many followers, the one that has been silent for the longest is forgotten.
const FOLLOWERS_MAX: usize = 16;

/// The followers that a server knows of.
#[derive(Debug, Clone, Default)]
pub(super) struct Followers {
    by_name: BTreeMap<String, Follower>,
    /// The server waits for none of them any more.
    are_dismissed: bool,
}

#[derive(Debug, Clone)]
struct Follower {
    position: Position,
    awaited_until: Timestamp,
    /// Its last request. `None` if it has only contacted a previous bus.
    request: Option<Request>,
}

impl Follower {
    fn holds(&self, store: &Summary) -> bool {
        self.request.as_ref().is_some_and(|request| request.is_current_with(store))
    }

    /// Describes what its backup lacks of a log that ends at `end`.
    fn describe_gap(&self, end: Position) -> String {
        match &self.request {
            // Its position may be one of a log that this one has replaced.
            None => format!("has not followed this bus, and may lack any event of its log, which ends at {end}"),
            // A follower reports no lag until it has caught up once.
            Some(request) if request.lag_ms.is_none() => format!("has not caught up with the log, which ends at {end}"),
            _ if self.position < end => format!("may lack the events at positions {} to {end}", self.position.next()),
            _ => "has all events, but may lack what services have done with them".to_owned(),
        }
    }
}

impl Followers {
    /// The followers that were heard from recently or, if there are none, the one that was heard from last.
    fn relevant(&self, now: Timestamp) -> impl Iterator<Item = (&String, &Follower)> {
        let latest = self.by_name.values().map(|follower| follower.awaited_until).max().unwrap_or(now);
        self.by_name.iter().filter(move |(_, follower)| follower.awaited_until >= latest.min(now))
    }

    fn have_caught_up(&self, store: &Summary, now: Timestamp) -> bool {
        self.by_name.values().all(|follower| follower.awaited_until <= now || follower.holds(store))
    }
}

impl Shared {
    /// Registers the previous bus's follower, which may not have contacted this bus by the time that it stops.
    pub(super) fn expect_follower(&self) {
        let Some(backup) = self.port.latest_backup() else { return };
        let now = self.world.clock.now();
        let awaited_until = now.monotonic + SILENCE_MAX.saturating_sub(backup.lag(now.wall));
        let follower = Follower { position: backup.position, awaited_until, request: None };
        self.followers.update(|followers| {
            followers.by_name.entry(backup.name).or_insert(follower);
        });
    }

    /// Records a follower's request that was answered with rows.
    pub(super) fn record_follower(&self, request: Request) {
        let (name, awaited_until) = (request.name.clone(), self.world.clock.now().monotonic + SILENCE_MAX);
        let follower = Follower { position: request.position(), awaited_until, request: Some(request) };
        self.followers.update(|Followers { by_name, .. }| {
            by_name.insert(name, follower);
            if by_name.len() > FOLLOWERS_MAX {
                let earliest = by_name.values().map(|follower| follower.awaited_until).min();
                by_name.retain(|_, follower| Some(follower.awaited_until) != earliest);
            }
        });
    }

    pub(super) fn has_followers(&self) -> bool {
        !self.followers.get().by_name.is_empty()
    }

    /// Returns when the server takes nothing new, not even from followers.
    pub(super) async fn closing_to_followers(&self) {
        self.closing().await;
        if self.has_followers() {
            self.followers.wait_until(|followers| followers.are_dismissed).await;
        }
    }

    /// Waits for the followers after the last commit, and warns of each that has not caught up in time.
    pub(super) async fn await_followers(&self) {
        if !self.has_followers() {
            return;
        }
        let now = self.world.clock.now().monotonic;
        let mut store = None;
        let catching_up = async {
            store = self.summary().await;
            if let Some(store) = &store {
                self.followers.wait_until(|followers| followers.have_caught_up(store, now)).await;
            }
        };
        // The outcome is logged below.
        let _ = timeout(self.config.shutdown_deadline, catching_up).await;
        let (followers, end) = (self.followers.get(), self.position.get());
        for (name, follower) in followers.relevant(now) {
            if store.as_ref().is_some_and(|store| follower.holds(store)) {
                tracing::info!("the backup {name} holds everything, up to position {end}");
            } else {
                tracing::warn!(
                    "the backup {name} {}; keep this store until its follower has caught up with a bus, or copy it with \
                     `dacapo backup --db`",
                    follower.describe_gap(end)
                );
            }
        }
    }

    pub(super) fn dismiss_followers(&self) {
        self.followers.update(|followers| followers.are_dismissed = true);
    }

    /// Asks the store how far it has come, by the smallest request that a follower could make.
    async fn summary(&self) -> Option<Summary> {
        let reply = self.port.changes(Request::default().to_json()).await.ok()?;
        match Outcome::of(&reply).ok()? {
            Outcome::Rows(summary) => Some(summary),
            _ => None,
        }
    }
}
