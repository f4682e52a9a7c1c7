//! The store on PostgreSQL 15 and later: a [`Database`] for the buses of a [cluster](crate::cluster).
//!
//! Each log is a schema of its own, for which `@` stands in SQL text. Every call is one unnamed statement that calls a
//! function there. So it is one round trip and one transaction, and needs no session state, which a pooler could lose.
//!
//! | module | what lives there |
//! |---|---|
//! | `connect` | addresses, passwords, TLS, connections, and which host is the primary |
//! | `sql` | the tables and functions |
//! | `schema` | creating a log, and migrating an older one |
//! | `write` | a commit as the arguments of one call |
//! | `read`, `line` | reads as calls, and decoding their results |
//! | `replication` | which replicas a commit waits for |
//! | `verify`, `verify_timers` | checking a whole log |
//! | `copying` | a log as the source or the target of a copy |
//! | `restored` | detecting that a log was restored from a dump |
//! | `unfinished` | the marks of a restore that was interrupted |
//! | `inspect` | servers and plans, for operators |

mod connect;
pub(crate) mod copying;
mod error;
mod inspect;
mod line;
mod read;
mod replication;
mod restored;
mod schema;
mod sql;
mod timers;
mod unfinished;
mod verify;
mod verify_timers;
mod write;

use std::{
    fmt,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use dacapo_core::{
    Key, Position, Term, WallTime,
    personal::AffectedKeys,
    store::{Commit, Completion, Found, LookUp, Page, Query, QueryPage, Read, Recovered, StoreError},
};

pub use connect::Address;
use connect::{Hosts, Purpose};
pub use inspect::Server;

use crate::{
    cluster::{Acknowledged, Database, Replication, Row, Sight, Snapshot, Written},
    port::Pending,
};

/// Opening needs a deadline: creating a log is a commit, which hangs while a synchronous replica is missing.
const OPENING_DEADLINE: Duration = Duration::from_secs(20);

/// One log in PostgreSQL. Clones share their connections, which belong to the runtime that opened it.
#[derive(Clone)]
pub struct Postgres(Arc<Log>);

struct Log {
    address: Address,
    hosts: Hosts,
    /// The row that this process wrote last, and the hash at its end, so that the next commit need not read that hash.
    written: Mutex<Option<(Row, [u8; 32])>>,
    /// Whether this is the handle that copies into the log. No other one can use it meanwhile.
    is_copying: bool,
    /// Whether the stored functions were up to date when the log was opened.
    has_current_functions: AtomicBool,
    /// The primary was seen to have the table of timers.
    has_timers: AtomicBool,
    /// Whether the log is known to have the version for annexes.
    allows_annexes: AtomicBool,
    /// This process has found the [witness](restored) in its place.
    has_seen_witness: AtomicBool,
}

impl Postgres {
    /// Opens the log, after creating or migrating it if that is needed. A log that was restored from a dump gets the
    /// term of a restore.
    ///
    /// # Errors
    /// [`StoreError::Io`] if it may work later, [`StoreError::NotAStore`] if a person must correct something.
    pub async fn open(address: &Address) -> Result<Self, StoreError> {
        Log::new(address, false)?.open().await
    }

    /// Opens a log without writing anything, so a replica is enough. Returns `None` if the database has no such log.
    pub async fn find(address: &Address) -> Result<Option<Self>, StoreError> {
        let log = Log::new(address, false)?;
        Ok(log.timed(log.exists()).await?.then(|| Self(Arc::new(log))))
    }

    /// Asks the primary whether [`open`](Self::open) would make a new log.
    #[doc(hidden)]
    pub async fn is_missing(address: &Address) -> Result<bool, StoreError> {
        let log = Log::new(address, false)?;
        Ok(matches!(log.timed(log.version(Sight::End)).await?, None | Some(0)))
    }

    /// Asks the primary for its replicas, without making a log.
    #[doc(hidden)]
    pub async fn replication_at(address: &Address) -> Result<Replication, StoreError> {
        let log = Log::new(address, false)?;
        log.timed(log.replication()).await
    }

    /// As [`find`](Self::find), for a log that must be there.
    pub async fn open_existing(address: &Address) -> Result<Self, StoreError> {
        Self::find(address).await?.ok_or_else(|| {
            StoreError::NotAStore(format!(
                "there is no log {:?} at {address}; name another one with ?log=NAME, or let `dacapo serve` make it",
                address.log()
            ))
        })
    }

    /// Deletes a log for good, with its schema and all else that is in it.
    pub async fn remove(address: &Address) -> Result<(), StoreError> {
        let log = Log::new(address, false)?;
        log.timed(log.script(Sight::End, Purpose::Lead, "DROP SCHEMA IF EXISTS @ CASCADE")).await.map(drop)
    }

    /// Whether its stored functions are those of this build or a later one. A bus replaces older ones when it starts.
    pub fn has_current_functions(&self) -> bool {
        self.0.has_current_functions.load(Ordering::Relaxed)
    }

    /// Boxes a call, and makes its errors retryable. Once a log is open, even a refused password may be fixed while the bus waits.
    fn pending<T, F>(&self, call: impl FnOnce(Arc<Log>) -> F) -> Pending<T>
    where
        F: Future<Output = Result<T, StoreError>> + Send + 'static,
    {
        let call = call(Arc::clone(&self.0));
        Box::pin(async move {
            call.await.map_err(|error| match error {
                StoreError::NotAStore(message) => StoreError::Io(message),
                error => error,
            })
        })
    }
}

impl Log {
    fn new(address: &Address, is_copying: bool) -> Result<Self, StoreError> {
        Ok(Self {
            address: address.clone(),
            hosts: Hosts::new(address)?,
            written: Mutex::default(),
            is_copying,
            has_current_functions: AtomicBool::new(false),
            has_timers: AtomicBool::new(false),
            allows_annexes: AtomicBool::new(false),
            has_seen_witness: AtomicBool::new(false),
        })
    }

    async fn open(self) -> Result<Postgres, StoreError> {
        self.timed(self.migrate()).await?;
        if !self.is_copying {
            self.timed(self.notice_restore()).await?;
        }
        Ok(Postgres(Arc::new(self)))
    }

    async fn timed<T>(&self, opening: impl Future<Output = Result<T, StoreError>>) -> Result<T, StoreError> {
        tokio::time::timeout(OPENING_DEADLINE, Box::pin(opening)).await.unwrap_or_else(|_| {
            let address = &self.address;
            Err(StoreError::Io(format!(
                "{address} did not respond within {OPENING_DEADLINE:?}; it may be waiting for a synchronous replica"
            )))
        })
    }
}

impl fmt::Debug for Postgres {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Postgres").field(&self.0.address).finish()
    }
}

impl Database for Postgres {
    fn row(&self) -> Pending<Row> {
        self.pending(|log| async move { Ok(log.lead(Sight::End).await?.row) })
    }

    fn write(&self, seen: Row, next: Row, commit: Option<Arc<Commit>>) -> Pending<Written> {
        self.pending(|log| async move { log.write(&seen, next, &commit.unwrap_or_default()).await })
    }

    fn halt(&self, seen: Row, lost: Acknowledged) -> Pending<Written> {
        self.pending(|log| async move { log.halt(&seen, lost).await })
    }

    fn last_row(&self, term: Term) -> Pending<Snapshot<Option<Row>>> {
        self.pending(|log| async move { log.last_row(term).await })
    }

    fn recovered(&self) -> Pending<Snapshot<Recovered>> {
        self.pending(|log| async move { log.recovered().await })
    }

    fn look_up(&self, sight: Sight, look_up: Arc<LookUp>) -> Pending<Snapshot<Found>> {
        self.pending(|log| async move { log.look_up(sight, &look_up).await })
    }

    fn read(&self, sight: Sight, read: Arc<Read>) -> Pending<Snapshot<Page>> {
        self.pending(|log| async move { log.read(sight, &read).await })
    }

    fn query(&self, sight: Sight, query: Query) -> Pending<Snapshot<QueryPage>> {
        self.pending(|log| async move { log.query(sight, &query).await })
    }

    fn completions(&self, sight: Sight, positions: Vec<Position>) -> Pending<Snapshot<Vec<Completion>>> {
        self.pending(|log| async move { log.completions(sight, &positions, u64::MAX).await })
    }

    fn replication(&self) -> Pending<Replication> {
        self.pending(|log| async move { log.replication().await })
    }

    fn time(&self) -> Pending<Option<WallTime>> {
        self.pending(|log| async move { log.time().await.map(Some) })
    }

    fn keys_about(&self, persons: Vec<Key>) -> Pending<Option<AffectedKeys>> {
        self.pending(|log| async move { log.keys_about(&persons).await.map(Some) })
    }

    fn may_be_restored(&self) -> Pending<bool> {
        self.pending(|log| async move { log.may_be_restored().await })
    }

    fn vouch_for(&self, row: Row) -> Pending<()> {
        self.pending(|log| async move { log.vouch_for(&row).await })
    }

    fn lets_beats_pass(&self) -> bool {
        self.has_current_functions()
    }
}
