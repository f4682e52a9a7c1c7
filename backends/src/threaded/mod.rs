//! The [`StorePort`] of production: blocking stores on threads of their own.
//!
//! One thread writes, since a store has one writer anyway. Reads of the bus, queries from outside and backups have
//! different threads, so that a flood of expensive queries never delays a look-up that a publish waits for. Dropping
//! the port ends the threads after the calls in flight; only a backup is cancelled. A panic on a thread also
//! reaches its callers: a store that broke its own rules must not be used again.

mod queue;

use std::{
    fmt,
    fs::{self, File},
    future::ready,
    io::{self, Read as _},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
};

use axum::body::Bytes;
use dacapo_core::{
    Key,
    names::{Position, Term},
    personal::AffectedKeys,
    store::{
        BackedUp, Cleaning, Commit, Completion, Found, GoOn, LookUp, Page, Query, QueryPage, QuickLookUp, Read, Reader,
        Recovered, Store, StoreError,
    },
};
use futures_util::stream::{self, StreamExt as _};

use self::queue::Queue;
use crate::{
    backup_lag::{BackupTracker, LatestBackup},
    port::{Pending, Pieces, Size, Space, StorePort},
};

/// A backup is sent in pieces of this size.
const PIECE_BYTES: usize = 256 << 10;

/// A blocking store behind threads.
pub struct ThreadedStore {
    writer: Queue<dyn Store>,
    /// The readers for the bus's own reads, and those for queries from outside.
    for_bus: Queue<dyn Reader>,
    for_queries: Queue<dyn Reader>,
    /// The reader for work that may take minutes: backups and warming up.
    slow: Queue<dyn Reader>,
    /// The writer's thread is the last.
    threads: Vec<JoinHandle<()>>,
    /// The store's path, if it was given.
    path: Option<PathBuf>,
    /// Records the latest backup, in a file beside the store. Only set if the path was given.
    backup_note: Option<Arc<BackupTracker>>,
    /// Answers some look-ups without going to a thread.
    quick: Option<Arc<dyn QuickLookUp>>,
    /// The port is being dropped.
    closing: Arc<AtomicBool>,
}

impl ThreadedStore {
    /// Starts the threads: one that writes, `readers` for the bus, and as many for queries from outside.
    pub fn start(store: impl Store + 'static, readers: usize) -> Result<Self, StoreError> {
        assert!(readers > 0, "a store that nobody can read serves no bus");
        let mut threads = Vec::with_capacity(2 + 2 * readers);
        let mut start_readers = |role: &str, count: usize| {
            let queue = Queue::default();
            for number in 0..count {
                threads.push(queue.add_thread(format!("dacapo-store-{role}-{number}"), store.reader()?)?);
            }
            Ok::<_, StoreError>(queue)
        };
        let (for_bus, for_queries, slow) =
            (start_readers("inside", readers)?, start_readers("outside", readers)?, start_readers("keeper", 1)?);
        let quick = store.glance();
        let writer = Queue::<dyn Store>::default();
        threads.push(writer.add_thread("dacapo-store-writer".to_owned(), Box::new(store))?);
        Ok(Self {
            writer,
            for_bus,
            for_queries,
            slow,
            threads,
            path: None,
            backup_note: None,
            quick,
            closing: Arc::default(),
        })
    }

    /// Sets the store's path, so that its size and the lag of its backup can be reported.
    #[must_use]
    pub fn at(mut self, path: impl Into<PathBuf>) -> Self {
        let path = path.into();
        self.backup_note = Some(Arc::new(BackupTracker::open(&path)));
        self.path = Some(path);
        self
    }
}

impl StorePort for ThreadedStore {
    fn recover(&self) -> Pending<Recovered> {
        let slow = self.slow.clone();
        let closing = Arc::clone(&self.closing);
        self.writer.run(move |store| {
            let recovered = store.recover()?;
            drop(slow.run(move |reader| {
                if let Err(error) = reader.warm_up(&|| !closing.load(Ordering::Relaxed)) {
                    tracing::warn!(%error, "the store could not be read ahead; responses take a little longer");
                }
                Ok(())
            }));
            Ok(recovered)
        })
    }

    fn commit(&self, commit: Arc<Commit>) -> Pending<()> {
        self.writer.run(move |store| store.commit(&commit))
    }

    fn look_up(&self, look_up: Arc<LookUp>) -> Pending<Found> {
        if let Some(found) = self.quick.as_ref().and_then(|quick| quick.look_up(&look_up)) {
            return Box::pin(ready(Ok(found)));
        }
        self.for_bus.run(move |reader| reader.look_up(&look_up))
    }

    fn read(&self, read: Arc<Read>) -> Pending<Page> {
        self.for_bus.run(move |reader| reader.read(&read))
    }

    fn query(&self, query: Query) -> Pending<QueryPage> {
        self.for_queries.run(move |reader| reader.query(&query))
    }

    fn completions(&self, positions: Vec<Position>) -> Pending<Vec<Completion>> {
        self.for_queries.run(move |reader| reader.completions(&positions))
    }

    fn current_term(&self) -> Pending<Term> {
        self.for_bus.run(Reader::current_term)
    }

    fn keys_about(&self, persons: Vec<Key>) -> Pending<Option<AffectedKeys>> {
        self.for_queries.run(move |reader| reader.keys_about(&persons))
    }

    fn changes(&self, request: String) -> Pending<Vec<u8>> {
        self.for_queries.run(move |reader| reader.changes(&request))
    }

    fn note_changes(&self) -> Pending<()> {
        self.writer.run(Store::note_changes)
    }

    fn clean(&self) -> Pending<Cleaning> {
        self.writer.run(Store::clean)
    }

    fn size(&self) -> Option<Size> {
        let path = self.path.as_deref()?;
        let mut wal = path.as_os_str().to_owned();
        wal.push("-wal");
        // Use only the metadata: opening and closing the file here would release SQLite's locks.
        let bytes = |path: &Path| std::fs::metadata(path).map_or(0, |file| file.len());
        Some(Size { store_bytes: bytes(path), wal_bytes: bytes(Path::new(&wal)) })
    }

    #[cfg(unix)]
    fn space(&self) -> Option<Space> {
        let volume = rustix::fs::statvfs(self.path.as_deref()?).ok()?;
        let bytes = |blocks: u64| blocks.saturating_mul(volume.f_frsize);
        Some(Space { free_bytes: bytes(volume.f_bavail), size_bytes: bytes(volume.f_blocks) })
    }

    fn latest_backup(&self) -> Option<LatestBackup> {
        self.backup_note.as_ref()?.latest()
    }

    fn note_backup(&self, latest: LatestBackup) {
        if let Some(note) = self.backup_note.clone()
            && note.update(latest)
        {
            drop(self.for_queries.run(move |_| {
                note.save();
                Ok(())
            }));
        }
    }

    fn back_up(&self, bytes_per_second: Option<u64>) -> Pending<BackedUp> {
        // This is dropped with the future, even if that was never polled. The backup then stops.
        let waiting = Arc::new(());
        let (waiter, closing) = (Arc::downgrade(&waiting), Arc::clone(&self.closing));
        let go_on: GoOn = Arc::new(move || waiter.strong_count() > 0 && !closing.load(Ordering::Relaxed));
        let backup = self.slow.run(move |reader| {
            reader.back_up_while(None, bytes_per_second, &go_on).map(|backed_up| BackupGuard(Some(backed_up)))
        });
        Box::pin(async move {
            let backup = backup.await.map(BackupGuard::take);
            drop(waiting);
            backup
        })
    }

    fn take_backup(&self, backed_up: &BackedUp) -> io::Result<Pieces> {
        let opened = File::open(&backed_up.path);
        fs::remove_file(&backed_up.path)?;
        Ok(stream::unfold(Some(opened?), |file| async { next_piece(file?).await }).boxed())
    }
}

/// A finished backup. It is removed if its requester has gone, since nobody else would take it.
struct BackupGuard(Option<BackedUp>);

impl BackupGuard {
    fn take(mut self) -> BackedUp {
        self.0.take().expect("it is taken once")
    }
}

impl Drop for BackupGuard {
    fn drop(&mut self) {
        if let Some(backed_up) = &self.0
            && let Err(error) = fs::remove_file(&backed_up.path)
        {
            tracing::warn!(%error, backup = %backed_up.path.display(), "a backup that nobody takes cannot be removed");
        }
    }
}

/// Reads the next piece, on a thread that may block on the disk. With it comes the file to go on with, or none after an error.
async fn next_piece(mut file: File) -> Option<(io::Result<Bytes>, Option<File>)> {
    #[expect(clippy::disallowed_methods, reason = "a store in a simulation is none of threads, and of no such file")]
    let read = tokio::task::spawn_blocking(move || {
        let mut piece = Vec::with_capacity(PIECE_BYTES);
        (&mut file).take(PIECE_BYTES as u64).read_to_end(&mut piece).map(|_| (piece, file))
    });
    match read.await {
        Ok(Ok((piece, _))) if piece.is_empty() => None,
        Ok(Ok((piece, file))) => Some((Ok(Bytes::from(piece)), Some(file))),
        Ok(Err(error)) => Some((Err(error), None)),
        // The runtime is shutting down.
        Err(_) => None,
    }
}

impl Drop for ThreadedStore {
    fn drop(&mut self) {
        self.closing.store(true, Ordering::Relaxed);
        let join = |thread: JoinHandle<()>| {
            if thread.join().is_err() {
                tracing::error!("a thread of the store panicked");
            }
        };
        // Drop the queues first, or the threads would wait for ever. Join them, so that the file is closed when the port is gone.
        // The writer is last, since only a store without readers can be merged into one file.
        let writer = self.threads.pop();
        (self.for_bus, self.for_queries, self.slow) = Default::default();
        self.threads.drain(..).for_each(join);
        self.writer = Queue::default();
        writer.into_iter().for_each(join);
    }
}

impl fmt::Debug for ThreadedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ThreadedStore").field("threads", &self.threads.len()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use dacapo_core::{
        CorrelationId, Event, EventId, EventType, Key, NewEvent, Source, Version, WallTime, store::ServiceRecord,
    };
    use tokio::time::timeout;

    use super::*;
    use crate::{MemoryStore, SqliteStore};

    fn commit(term: Term, sequence: u64) -> Arc<Commit> {
        let name = dacapo_core::ServiceName::of(format!("service-{sequence}"));
        let services = vec![ServiceRecord { name, types: Vec::new(), frontier: Position::ZERO }];
        Arc::new(Commit { sequence, term, services, ..Commit::default() })
    }

    fn event(position: u64, data: &str) -> Arc<Event> {
        let id = EventId::of(format!("event-{position}"));
        let event = NewEvent::new(id, EventType::of("Paid"), Key::of("acc-1"), data)
            .with_correlation(CorrelationId::of("c-1"))
            .with_source(Source::of("till"));
        Arc::new(event.accepted(Position(position), Version(position), WallTime(1)))
    }

    #[tokio::test]
    async fn commits_take_effect_in_the_order_of_the_calls_though_nobody_waits() {
        let store = ThreadedStore::start(MemoryStore::new(), 2).expect("starts");
        let term = store.recover().await.expect("recovers").term;
        drop(store.commit(commit(term, 1)));
        drop(store.commit(commit(term, 2)));
        store.commit(commit(term, 3)).await.expect("commits");
        let recovered = store.recover().await.expect("recovers");
        assert_eq!(recovered.services.len(), 3);
        assert_eq!(store.current_term().await, Ok(recovered.term), "the readers see it");
        let fenced = store.commit(commit(term, 4)).await;
        assert!(matches!(fenced, Err(StoreError::Fenced { .. })), "{fenced:?}");
    }

    #[tokio::test]
    async fn a_backup_that_nobody_waits_for_any_more_is_removed() {
        let directory = dacapo_testkit::Scratch::new("untaken");
        let path = directory.join("bank.db");
        let store = ThreadedStore::start(SqliteStore::open(&path).expect("opens"), 1).expect("starts");
        store.recover().await.expect("recovers");
        let backed_up = store.back_up(None).await.expect("is made");
        assert!(backed_up.path.exists(), "whoever waits gets it");
        drop(store.take_backup(&backed_up).expect("is there"));
        drop(store.back_up(None));
        drop(store);
        let left: Vec<_> = fs::read_dir(&directory).expect("is there").flatten().map(|file| file.file_name()).collect();
        assert_eq!(left, ["bank.db"]);
    }

    #[tokio::test]
    async fn a_backup_is_stopped_once_nobody_waits_for_it_and_when_the_port_is_dropped() {
        let directory = dacapo_testkit::Scratch::new("stopped");
        let path = directory.join("bank.db");
        let store = ThreadedStore::start(SqliteStore::open(&path).expect("opens"), 1).expect("starts");
        let term = store.recover().await.expect("recovers").term;
        // More than SQLite keeps back of a copy.
        let events = (1..=200).map(|at| event(at, &"x".repeat(5_000))).collect();
        store.commit(Arc::new(Commit { sequence: 1, term, events, ..Commit::default() })).await.expect("commits");

        let partial = directory.join(format!("bank.db-backup.{}.partial", std::process::id()));
        // At this rate it would take twenty seconds.
        let slowly = || store.back_up(Some(50_000));
        let has_begun = async || {
            while fs::metadata(&partial).map_or(0, |file| file.len()) == 0 {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        let abandoned = slowly();
        has_begun().await;
        drop(abandoned);
        let next = timeout(Duration::from_secs(10), store.back_up(None)).await.expect("the thread is free again");
        drop(store.take_backup(&next.expect("is made")).expect("is there"));
        let last = slowly();
        has_begun().await;
        drop(store);
        let message = last.await.expect_err("is not finished").to_string();
        assert!(message.contains("the backup was stopped"), "{message}");
        let left: Vec<_> = fs::read_dir(&directory).expect("is there").flatten().map(|file| file.file_name()).collect();
        assert_eq!(left, ["bank.db"]);
    }

    #[tokio::test]
    async fn dropping_the_port_finishes_what_is_queued_and_closes_the_file() {
        let scratch = dacapo_testkit::Scratch::new("threaded");
        let path = scratch.join("bus.db");
        let store = ThreadedStore::start(SqliteStore::open(&path).expect("opens"), 2).expect("starts");
        let term = store.recover().await.expect("recovers").term;
        for sequence in 1..=20 {
            drop(store.commit(commit(term, sequence)));
        }
        drop(store);
        let mut store = SqliteStore::open(&path).expect("opens again");
        assert_eq!(store.recover().expect("recovers").services.len(), 20);
        drop(store);
    }
}
