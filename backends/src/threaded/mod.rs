//! The [`StorePort`] of production: blocking stores on threads of their own.
//!
//! One thread writes, since a store has one writer anyway. Reads of the bus, queries from outside and backups have
//! different threads, so that a flood of expensive queries never delays a look-up that a publish waits for. Dropping
//! the port ends the threads, after the calls under way; only a backup is not finished first. A panic on a thread also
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
    backup_lag::{BackupNote, LatestBackup},
    port::{Pending, Pieces, Size, Space, StorePort},
};

/// What is read at once of a backup that is sent.
const PIECE_BYTES: usize = 256 << 10;

/// A blocking store behind threads.
pub struct ThreadedStore {
    writer: Queue<dyn Store>,
    inside: Queue<dyn Reader>,
    outside: Queue<dyn Reader>,
    /// For what may take minutes.
    keeper: Queue<dyn Reader>,
    /// The one that writes is the last.
    threads: Vec<JoinHandle<()>>,
    /// Where the store is, if that was told.
    path: Option<PathBuf>,
    /// Beside the store, if its place was told.
    backup_note: Option<Arc<BackupNote>>,
    /// What can be told without asking a thread.
    quick: Option<Arc<dyn QuickLookUp>>,
    /// The port is being dropped.
    ending: Arc<AtomicBool>,
}

impl ThreadedStore {
    /// Starts the threads: one that writes, `readers` for the bus, and as many for questions from outside.
    pub fn start(store: impl Store + 'static, readers: usize) -> Result<Self, StoreError> {
        assert!(readers > 0, "a store that nobody can read serves no bus");
        let mut threads = Vec::with_capacity(2 + 2 * readers);
        let mut read_with = |whose: &str, count: usize| {
            let queue = Queue::default();
            for number in 0..count {
                threads.push(queue.add_thread(format!("dacapo-store-{whose}-{number}"), store.reader()?)?);
            }
            Ok::<_, StoreError>(queue)
        };
        let (inside, outside, keeper) =
            (read_with("inside", readers)?, read_with("outside", readers)?, read_with("keeper", 1)?);
        let quick = store.glance();
        let writer = Queue::<dyn Store>::default();
        threads.push(writer.add_thread("dacapo-store-writer".to_owned(), Box::new(store))?);
        Ok(Self {
            writer,
            inside,
            outside,
            keeper,
            threads,
            path: None,
            backup_note: None,
            quick,
            ending: Arc::default(),
        })
    }

    /// Tells where the store is, so that its size and the lag of its backup can be told.
    #[must_use]
    pub fn at(mut self, path: impl Into<PathBuf>) -> Self {
        let path = path.into();
        self.backup_note = Some(Arc::new(BackupNote::open(&path)));
        self.path = Some(path);
        self
    }
}

impl StorePort for ThreadedStore {
    fn recover(&self) -> Pending<Recovered> {
        let keeper = self.keeper.clone();
        let ending = Arc::clone(&self.ending);
        self.writer.ask(move |store| {
            let recovered = store.recover()?;
            drop(keeper.ask(move |reader| {
                if let Err(error) = reader.warm_up(&|| !ending.load(Ordering::Relaxed)) {
                    tracing::warn!(%error, "the store could not be read ahead; responses take a little longer");
                }
                Ok(())
            }));
            Ok(recovered)
        })
    }

    fn commit(&self, commit: Arc<Commit>) -> Pending<()> {
        self.writer.ask(move |store| store.commit(&commit))
    }

    fn look_up(&self, look_up: Arc<LookUp>) -> Pending<Found> {
        if let Some(found) = self.quick.as_ref().and_then(|quick| quick.look_up(&look_up)) {
            return Box::pin(ready(Ok(found)));
        }
        self.inside.ask(move |reader| reader.look_up(&look_up))
    }

    fn read(&self, read: Arc<Read>) -> Pending<Page> {
        self.inside.ask(move |reader| reader.read(&read))
    }

    fn query(&self, query: Query) -> Pending<QueryPage> {
        self.outside.ask(move |reader| reader.query(&query))
    }

    fn completions(&self, positions: Vec<Position>) -> Pending<Vec<Completion>> {
        self.outside.ask(move |reader| reader.completions(&positions))
    }

    fn current_term(&self) -> Pending<Term> {
        self.inside.ask(Reader::current_term)
    }

    fn keys_about(&self, persons: Vec<Key>) -> Pending<Option<AffectedKeys>> {
        self.outside.ask(move |reader| reader.keys_about(&persons))
    }

    fn changes(&self, request: String) -> Pending<Vec<u8>> {
        self.outside.ask(move |reader| reader.changes(&request))
    }

    fn note_changes(&self) -> Pending<()> {
        self.writer.ask(Store::note_changes)
    }

    fn clean(&self) -> Pending<Cleaning> {
        self.writer.ask(Store::clean)
    }

    fn size(&self) -> Option<Size> {
        let path = self.path.as_deref()?;
        let mut wal = path.as_os_str().to_owned();
        wal.push("-wal");
        // The length alone: a file that is opened here and closed again would take SQLite's locks with it.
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
            drop(self.outside.ask(move |_| {
                note.save();
                Ok(())
            }));
        }
    }

    fn back_up(&self, bytes_per_second: Option<u64>) -> Pending<BackedUp> {
        // Gone with the future, whether or not that was ever polled.
        let waiting = Arc::new(());
        let (waits, ending) = (Arc::downgrade(&waiting), Arc::clone(&self.ending));
        let go_on: GoOn = Arc::new(move || waits.strong_count() > 0 && !ending.load(Ordering::Relaxed));
        let made = self.keeper.ask(move |reader| {
            reader.back_up_while(None, bytes_per_second, &go_on).map(|backed_up| BackupGuard(Some(backed_up)))
        });
        Box::pin(async move {
            let made = made.await.map(BackupGuard::take);
            drop(waiting);
            made
        })
    }

    fn take_backup(&self, backed_up: &BackedUp) -> io::Result<Pieces> {
        let opened = File::open(&backed_up.path);
        fs::remove_file(&backed_up.path)?;
        Ok(stream::unfold(Some(opened?), |file| async { next_piece(file?).await }).boxed())
    }
}

/// A backup that was made, and is removed if whoever asked for it has gone: nobody else would take it.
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

/// Reads on, on a thread that may wait for a disk.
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
        // The runtime ends.
        Err(_) => None,
    }
}

impl Drop for ThreadedStore {
    fn drop(&mut self) {
        self.ending.store(true, Ordering::Relaxed);
        let join = |thread: JoinHandle<()>| {
            if thread.join().is_err() {
                tracing::error!("a thread of the store panicked");
            }
        };
        // The queues end first, or the threads would wait for ever; a file is closed when the port is gone. Who writes
        // is the last, for only a store that nobody reads any more can be brought into one file.
        let writer = self.threads.pop();
        (self.inside, self.outside, self.keeper) = Default::default();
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
