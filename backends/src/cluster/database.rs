//! What a cluster needs from its database. An implementation holds the SQL, but none of the rules of leadership.

use std::sync::Arc;

use dacapo_core::{
    Key, Position, Term, WallTime,
    personal::AffectedKeys,
    store::{Commit, Completion, Found, LookUp, Page, Query, QueryPage, Read, Recovered},
};
use serde::Serialize;

use super::row::{Acknowledged, Row};
use crate::port::Pending;

/// The prefix of a [`StoreError::Io`](dacapo_core::store::StoreError::Io) that reports a table locked by another session.
/// Nothing was written, and the call may be repeated.
pub(crate) const LOCKED: &str = "a table of the log is locked";

/// One log in a replicated database, as one process reaches it.
///
/// A call may take for ever: the caller enforces the deadline and drops the future. A write may still take effect after
/// that, and later calls must not wait behind it on the same connection. No call cancels or repeats a write, or leaves a
/// transaction open, since a paused process would keep its locks.
pub trait Database: Send + Sync + 'static {
    /// Reads the row from the primary.
    fn row(&self) -> Pending<Row>;
    /// Replaces the row if it is still `seen`, and applies the commit with it: all or nothing. If the tenure changes,
    /// `seen` is kept for [`last_row`](Self::last_row). After [`StoreError::Io`](dacapo_core::store::StoreError::Io)
    /// the outcome is unknown.
    fn write(&self, seen: Row, next: Row, commit: Option<Arc<Commit>>) -> Pending<Written>;
    /// Sets [`Row::lost`], if the row has none, has the tenure of `seen`, and does not [cover](Row::covers) `lost`.
    /// It does not compare the whole row, so it can also stop a leader that writes all the time.
    fn halt(&self, seen: Row, lost: Acknowledged) -> Pending<Written>;
    /// The row with which a term ended, on the primary.
    fn last_row(&self, term: Term) -> Pending<Snapshot<Option<Row>>>;
    /// Reads the state that a bus begins with from the primary.
    fn recovered(&self) -> Pending<Snapshot<Recovered>>;
    /// Answers a look-up.
    fn look_up(&self, sight: Sight, look_up: Arc<LookUp>) -> Pending<Snapshot<Found>>;
    /// Reads a page.
    fn read(&self, sight: Sight, read: Arc<Read>) -> Pending<Snapshot<Page>>;
    /// Answers a question from outside. Many of them must not delay the other calls.
    fn query(&self, sight: Sight, query: Query) -> Pending<Snapshot<QueryPage>>;
    /// Returns the completions of these events.
    fn completions(&self, sight: Sight, positions: Vec<Position>) -> Pending<Snapshot<Vec<Completion>>>;
    /// How the primary replicates.
    fn replication(&self) -> Pending<Replication>;
    /// The primary's wall clock, or `None` if this kind of database has none. Timers wait for this clock, too.
    fn time(&self) -> Pending<Option<WallTime>> {
        Box::pin(std::future::ready(Ok(None)))
    }
    /// The keys whose events hold personal values of these persons, read on the primary. `None` if the database cannot say.
    fn keys_about(&self, persons: Vec<Key>) -> Pending<Option<AffectedKeys>> {
        drop(persons);
        Box::pin(std::future::ready(Ok(None)))
    }
    /// Whether the rows were inserted anew while this process was not watching: by maintenance, or by a restore of data.
    fn may_be_restored(&self) -> Pending<bool> {
        Box::pin(std::future::ready(Ok(false)))
    }
    /// Clears `may_be_restored` for all processes, if the log has come at least as far as this row, which its leader wrote.
    fn vouch_for(&self, row: Row) -> Pending<()> {
        drop(row);
        Box::pin(std::future::ready(Ok(())))
    }
    /// Whether a write within a tenure still succeeds if the row differs from `seen` only by a higher [`Row::writes`], which
    /// is below that of `next`. If so, a leader can send heartbeats while a large commit is in flight.
    fn lets_beats_pass(&self) -> bool {
        false
    }
}

/// Where a read is answered, and where the log ends for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Sight {
    /// On the primary, up to [`Row::end`]: for the leader.
    End,
    /// On the primary, with events, heads and completions as they were at [`Row::shown`].
    Shown,
    /// On a replica, as [`Sight::Shown`] sees it; on the primary if there is no replica.
    Replica,
}

/// An answer, and the row at the same moment on the same server.
#[derive(Debug, Clone, PartialEq)]
pub struct Snapshot<T> {
    /// The row.
    pub row: Row,
    /// The answer.
    pub answer: T,
}

/// The outcome of a write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Written {
    /// It is durable, on every replica that the database waits for.
    Acknowledged,
    /// The database reported success with this warning, as it does when the wait for a replica is cancelled.
    Warned(String),
    /// The row had changed, so nothing was written.
    TooLate,
}

/// How a primary replicates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Replication {
    /// For how many replicas a commit waits.
    pub awaited: usize,
    /// The replicas that are connected.
    pub replicas: Vec<Replica>,
    /// A setting with which even a restart can lose commits, such as `fsync = off`.
    pub unsafe_setting: Option<String>,
}

/// A replica, as its primary sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Replica {
    /// Its name.
    pub name: String,
    /// Whether it is one of those that commits wait for.
    pub is_synchronous: bool,
    /// How much it has not replayed yet, or `None` if the database does not report that.
    pub lag_bytes: Option<u64>,
}

impl Replication {
    /// How many synchronous replicas are missing. Commits hang while one is.
    pub fn missing(&self) -> usize {
        self.awaited.saturating_sub(self.replicas.iter().filter(|replica| replica.is_synchronous).count())
    }

    /// Why acknowledged events could be lost, if they could.
    pub fn risk(&self) -> Option<String> {
        if let Some(setting) = &self.unsafe_setting {
            return Some(format!("the database runs with {setting}, so a crash can lose acknowledged events"));
        }
        let replica = self.replicas.first().filter(|_| self.awaited == 0)?;
        Some(format!("the replica {:?} is asynchronous, so a failover can lose acknowledged events", replica.name))
    }
}
