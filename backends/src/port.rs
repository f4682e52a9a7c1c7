//! How the server reaches its store: asynchronously, so that the bus can go on deciding while a commit is under way.
//!
//! A call takes effect, or is queued, **when the method is called**; the future only yields the answer. So effects
//! happen in the order of the calls, and dropping a future loses the answer, not the effect: exactly what a crash
//! between a commit and its acknowledgement does.
//!
//! In production the port is [`ThreadedStore`](crate::threaded::ThreadedStore). The simulator has its own, which calls
//! the store at once and answers after a drawn delay.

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

/// An answer of the store that is still to come.
pub type Pending<T> = Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send + 'static>>;

/// The content of a file, piece by piece.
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
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Space {
    /// What the bus may still write.
    pub free_bytes: u64,
    pub size_bytes: u64,
}

/// A store behind an asynchronous door. Each method is the one of the same name of
/// [`Store`](dacapo_core::store::Store) or [`Reader`](dacapo_core::store::Reader).
pub trait StorePort: Send + Sync + 'static {
    /// Hands out a new term and tells what a bus begins with.
    fn recover(&self) -> Pending<Recovered>;
    /// Makes a commit durable. Commits take effect in the order of the calls.
    fn commit(&self, commit: Arc<Commit>) -> Pending<()>;
    /// Answers a look-up, having seen every commit that was answered before the call.
    fn look_up(&self, look_up: Arc<LookUp>) -> Pending<Found>;
    /// Reads a page, having seen every commit that was answered before the call.
    fn read(&self, read: Arc<Read>) -> Pending<Page>;
    /// Answers a question from outside.
    fn query(&self, query: Query) -> Pending<QueryPage>;
    /// How the services ended these events.
    fn completions(&self, positions: Vec<Position>) -> Pending<Vec<Completion>>;
    /// The newest term that was handed out.
    fn current_term(&self) -> Pending<Term>;
    /// The keys whose events have values of these persons; none if the store cannot tell.
    #[doc(hidden)]
    fn keys_about(&self, persons: Vec<Key>) -> Pending<Option<AffectedKeys>> {
        drop(persons);
        Box::pin(std::future::ready(Ok(None)))
    }
    /// Answers the request of a following backup.
    #[doc(hidden)]
    fn changes(&self, request: String) -> Pending<Vec<u8>> {
        drop(request);
        Box::pin(std::future::ready(Err(StoreError::cannot_be_followed())))
    }
    /// Notes from now on what each commit changes.
    #[doc(hidden)]
    fn note_changes(&self) -> Pending<()> {
        Box::pin(std::future::ready(Err(StoreError::cannot_be_followed())))
    }
    /// Removes what is left of forgotten values.
    fn clean(&self) -> Pending<Cleaning> {
        Box::pin(std::future::ready(Err(Cleaning::unsupported())))
    }

    /// How large the store is on disk; none if it is nowhere. Told at once, whatever the store is doing.
    fn size(&self) -> Option<Size> {
        None
    }
    /// The space around it; none if it is no file. Told at once.
    #[doc(hidden)]
    fn space(&self) -> Option<Space> {
        None
    }
    /// When a following backup last held everything, also before this process began. Told at once.
    #[doc(hidden)]
    fn latest_backup(&self) -> Option<LatestBackup> {
        None
    }
    /// Replaces what [`latest_backup`](Self::latest_backup) tells. It does not wait for a disk.
    #[doc(hidden)]
    fn note_backup(&self, _latest: LatestBackup) {}
    /// The member of a cluster that this port is, if it is one. Then the server stands by while it recovers.
    fn member(&self) -> Option<&Member> {
        None
    }
    /// Makes a backup beside the store. It may be stopped, and is not kept, once the future was dropped.
    fn back_up(&self, bytes_per_second: Option<u64>) -> Pending<BackedUp> {
        let _ = bytes_per_second;
        let sentence = "this kind of store cannot be backed up while it is in use".to_owned();
        Box::pin(std::future::ready(Err(StoreError::NotAStore(sentence))))
    }
    /// The content of a backup that was made, which has no name any more from here on.
    fn take_backup(&self, backed_up: &BackedUp) -> io::Result<Pieces> {
        Err(io::Error::new(
            io::ErrorKind::Unsupported,
            format!("{} is not a file of this store", backed_up.path.display()),
        ))
    }
}
