//! The server's asynchronous interface to its store. It lets the bus keep deciding while a commit is in flight.
//!
//! A call takes effect, or is queued, **when the method is called**; the future only yields the answer. So effects
//! happen in the order of the calls, and dropping a future loses the answer, not the effect: exactly what a crash
//! between a commit and its acknowledgement does.
//!
//! In production the port is [`ThreadedStore`](crate::threaded::ThreadedStore). The simulator has its own, which calls
//! the store at once and answers after a random delay.

use std::{future::Future, io, pin::Pin, sync::Arc};

use axum::body::Bytes;
use dacapo_core::{
    names::{Key, Position, Term},
    personal::AffectedKeys,
    store::{
        BackedUp, Cleaning, Commit, Completion, Found, LookUp, Page, Query, QueryPage, Read, Recovered, StoreError,
    },
};
use futures_util::stream::BoxStream;

use crate::{backup_lag::LatestBackup, cluster::Member};

/// The future result of a store operation.
pub type Pending<T> = Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send + 'static>>;

/// The content of a file, as a stream of chunks.
pub type Pieces = BoxStream<'static, io::Result<Bytes>>;

/// How large a store is on disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Size {
    /// The file itself.
    pub store_bytes: u64,
    /// Its write-ahead log.
    pub wal_bytes: u64,
}

/// The file system that holds a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Space {
    /// The space that is still available to the bus.
    pub free_bytes: u64,
    pub size_bytes: u64,
}

/// An asynchronous wrapper of a store. Each method corresponds to the method of the same name in
/// [`Store`](dacapo_core::store::Store) or [`Reader`](dacapo_core::store::Reader).
pub trait StorePort: Send + Sync + 'static {
    /// Starts a new term, and returns the state that a bus begins with.
    fn recover(&self) -> Pending<Recovered>;
    /// Makes a commit durable. Commits take effect in the order of the calls.
    fn commit(&self, commit: Arc<Commit>) -> Pending<()>;
    /// Answers a look-up, having seen every commit that was answered before the call.
    fn look_up(&self, look_up: Arc<LookUp>) -> Pending<Found>;
    /// Reads a page, having seen every commit that was answered before the call.
    fn read(&self, read: Arc<Read>) -> Pending<Page>;
    /// Answers a question from outside.
    fn query(&self, query: Query) -> Pending<QueryPage>;
    /// Returns the completions of these events.
    fn completions(&self, positions: Vec<Position>) -> Pending<Vec<Completion>>;
    /// The newest term that was handed out.
    fn current_term(&self) -> Pending<Term>;
    /// The keys whose events hold personal values of these persons. `None` if the store cannot find that out.
    fn keys_about(&self, persons: Vec<Key>) -> Pending<Option<AffectedKeys>> {
        drop(persons);
        Box::pin(std::future::ready(Ok(None)))
    }
    /// Answers the request of a following backup.
    fn changes(&self, request: String) -> Pending<Vec<u8>> {
        drop(request);
        Box::pin(std::future::ready(Err(StoreError::cannot_be_followed())))
    }
    /// Starts recording what each commit changes, for followers.
    fn note_changes(&self) -> Pending<()> {
        Box::pin(std::future::ready(Err(StoreError::cannot_be_followed())))
    }
    /// Removes what is left of forgotten values.
    fn clean(&self) -> Pending<Cleaning> {
        Box::pin(std::future::ready(Err(Cleaning::unsupported())))
    }

    /// The store's size on disk, or `None` if it is not on disk. Never blocks, whatever the store is doing.
    fn size(&self) -> Option<Size> {
        None
    }
    /// The space on the store's file system, or `None` if the store is not a file. Never blocks.
    fn space(&self) -> Option<Space> {
        None
    }
    /// When a follower last held everything, even if that was before this process started. Never blocks.
    fn latest_backup(&self) -> Option<LatestBackup> {
        None
    }
    /// Sets what [`latest_backup`](Self::latest_backup) returns. It does not wait for a disk.
    fn note_backup(&self, _latest: LatestBackup) {}
    /// The cluster member behind this port, if any. With one, the server is a standby until `recover` completes.
    fn member(&self) -> Option<&Member> {
        None
    }
    /// Makes a backup beside the store. If the future is dropped, the backup may be stopped early, and is not kept.
    fn back_up(&self, bytes_per_second: Option<u64>) -> Pending<BackedUp> {
        let _ = bytes_per_second;
        let message = "this kind of store cannot be backed up while it is in use".to_owned();
        Box::pin(std::future::ready(Err(StoreError::NotAStore(message))))
    }
    /// Streams the content of a finished backup, and unlinks its file.
    fn take_backup(&self, backed_up: &BackedUp) -> io::Result<Pieces> {
        Err(io::Error::new(
            io::ErrorKind::Unsupported,
            format!("{} is not a file of this store", backed_up.path.display()),
        ))
    }
}
