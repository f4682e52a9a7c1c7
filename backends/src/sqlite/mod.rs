//! The embedded store: one SQLite file in WAL mode with `synchronous=EXTRA`, written by one bus, readable by others.
//!
//! The log and the bus's own state live in the same file, so that a commit is one transaction. Every row carries a
//! checksum, since SQLite does not check its pages; a damaged row is an error when it is read. A row that is missing
//! because an index is damaged is found when a small file is opened, or by [`SqliteStore::check`].
//!
//! | module | what lives there |
//! |---|---|
//! | `backup` | a copy of a store that is in use |
//! | `following` | a backup that is kept current |
//! | `unnamed` | a new store that is being filled |
//! | `copying` | a file as the source or the target of a copy between stores |
//! | `former` | files with older schemas, for tests of upgrades |
//! | `schema` | the tables, and how an older file becomes a newer one |
//! | `open` | opening files, and the settings of connections |
//! | `fdatasync` | how the write-ahead log is written and synced |
//! | `moved`, `page_one` | detecting that the files of an open store were replaced |
//! | `ending` | closing: everything goes into one file |
//! | `unwritable` | reading from read-only disks |
//! | [`restore`](restore()) | putting a backup in a store's place |
//! | `aside` | where a restore puts the previous store |
//! | `unfinished` | the marks of a restore that was interrupted |
//! | `wal` | the write-ahead log: checkpoints, and opening after a crash |
//! | `files` | the file system beside SQLite |
//! | `recover` | recovery, which starts a new term |
//! | `commit` | applying a commit as one transaction |
//! | `transaction` | beginning and ending one cheaply |
//! | `reads` | look-ups, pages and queries |
//! | `rows` | what a row holds, and its checksum |
//! | `chain` | tamper evidence: each event's hash over itself and the one before |
//! | `repeats` | takes back what a restore has repeated, before the lost events return |
//! | `personal` | personal values: their tables, erasing them, their file beside a backup |
//! | `verify` | checking a whole file |
//!
//! This module returns only events that it has read from the file. It never retries a commit whose outcome is unknown,
//! and accepts no further commit until a recovery has run.

mod aside;
mod backup;
mod chain;
mod commit;
mod complete;
pub(crate) mod copying;
mod ending;
mod error;
#[cfg(target_os = "linux")]
mod fdatasync;
mod files;
#[doc(hidden)]
pub mod following;
#[cfg(any(test, feature = "testing"))]
pub mod former;
mod moved;
#[cfg(test)]
mod older;
mod open;
mod page_one;
mod personal;
mod reads;
mod recover;
mod repeats;
mod restore;
mod revocations;
mod rows;
mod schema;
#[cfg(test)]
mod tests;
pub(crate) mod timers;
mod transaction;
mod unfinished;
mod unnamed;
mod unwritable;
mod verify;
mod wal;
#[cfg(target_os = "linux")]
mod write_buffer;

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use dacapo_core::{
    Event, Key, Position, Term,
    personal::{AffectedKeys, Expiry},
    store::{
        BackedUp, Cleaning, Commit, Completion, Found, GoOn, LookUp, Page, Query, QueryPage, QuickLookUp, Read, Reader,
        Recovered, Store, StoreError,
    },
};
use rusqlite::Connection;

#[doc(hidden)]
pub use self::{
    backup::check_name as check_backup_name,
    chain::ChainHeadError,
    chain::{Altered, ChainHead, ChainReport, follow as chained},
    files::{Files, Held, Pace, Vfs, give_name},
    personal::backup::{RestoreOptions, move_values_out, values_beside},
    reads::standing::Standing,
    restore::{After, Former, Restored, give_up_replacing, lacks_log, restore, restore_with},
    revocations::Revocations,
    unfinished::is_being_replaced,
};
#[cfg(feature = "postgres")]
pub(crate) use chain::walk as walk_chain;
use ending::Closer;
use files::SystemFiles;
use moved::{OpenFiles, WatchedFile};
use rows::{cache::RowCache, head::Heads, ids::Ids};
use transaction::Transaction;
pub(crate) use unnamed::UnnamedStore;
use unwritable::ImmutableStore;
use wal::{checkpoint::Checkpointer, spare::Spare};

/// If readers have blocked the cleaning of forgotten values, it is retried after this many commits.
const CLEAN_RETRY_COMMITS: u64 = 1_024;

/// How durable a commit is when it returns.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Synchronous {
    /// It survives a power cut, and so do directory entries.
    #[default]
    Extra,
    /// It survives a power cut once the directory entries are on the disk.
    Full,
    /// It survives a crash of the process, not one of the machine: for tests, and imports that can begin again.
    Off,
}

pub(crate) use files::restrict_mode;

/// How a file is opened.
#[derive(Debug, Clone)]
pub struct Options {
    /// What a commit waits for.
    pub synchronous: Synchronous,
    /// The page cache of the connection that writes, in KiB.
    pub writer_cache_kib: u32,
    /// The page cache of each connection that only reads, in KiB.
    pub reader_cache_kib: u32,
    /// The size of the Bloom filter that shows which ids are certainly new, in KiB.
    pub ids_kib: u32,
    /// How long to wait for a lock that another process holds.
    pub busy_timeout: Duration,
    /// The write-ahead log is merged into the file once it has this many pages. More pages make appends
    /// cheaper and recovery slower.
    pub checkpoint_pages: u32,
    /// A file of at most this many KiB is fully checked when it is opened; 0 turns that off. For a larger file, opening
    /// costs the same however long the log is, and [`SqliteStore::check`] checks the rest.
    pub check_kib_max: u64,
    /// Open it only if no other process has it open.
    pub alone: bool,
    /// A custom file system. `None` means the operating system's.
    pub vfs: Option<Vfs>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            synchronous: Synchronous::Extra,
            // To balance an index, SQLite renumbers pages through a page number far beyond the end of the file. The next
            // commit then scans the whole cache for that page. So a larger cache made appends slower, and the operating
            // system's cache behind it is fast anyway.
            writer_cache_kib: 8 << 10,
            reader_cache_kib: 8 << 10,
            // With 10 million ids in the log, about one new id in twenty still needs a look-up.
            ids_kib: 8 << 10,
            busy_timeout: Duration::from_secs(5),
            checkpoint_pages: 4_096,
            // About a tenth of a second.
            check_kib_max: 8 << 10,
            alone: false,
            vfs: None,
        }
    }
}

impl Options {
    /// The file system that the store is on.
    fn files(&self) -> Arc<dyn Files> {
        self.vfs.as_ref().map_or_else(|| Arc::new(SystemFiles) as Arc<dyn Files>, |vfs| Arc::clone(&vfs.files))
    }
}

/// A connection, with its caches and state.
#[derive(Debug)]
struct Db {
    connection: Connection,
    cache: RowCache,
    /// The heads of keys. Only the writing connection uses them.
    heads: Heads,
    /// Why commits are refused until the next recovery: the outcome of an earlier one is unknown.
    needs_recovery: Option<String>,
    /// The last attempt at cleaning did not finish.
    is_cleaning_due: bool,
    /// `None` until this connection has written the list of forgotten persons.
    list_end: Option<personal::cleaning::ListEnd>,
    /// The length of the write-ahead log. Only set on the connection that writes to a file.
    log: Option<Checkpointer>,
    /// The Bloom filter of ids. Only set on the connection that writes to a file.
    ids: Option<Arc<Ids>>,
    /// Only set on a reading connection whose disk or folder is read-only.
    immutable: Option<ImmutableStore>,
    /// All its reads are within one transaction.
    is_frozen: bool,
    /// Notices that the file was replaced. Only set on a reader that is opened on its own, such as in another process.
    watched: Option<WatchedFile>,
    /// The writer's lock on the *spare*, a copy of the write-ahead log. It comes after the connection, to be dropped later.
    hold: Option<Held>,
}

impl Db {
    fn new(connection: Connection) -> Self {
        Self {
            connection,
            cache: RowCache::default(),
            heads: Heads::default(),
            needs_recovery: None,
            is_cleaning_due: false,
            list_end: None,
            log: None,
            ids: None,
            immutable: None,
            is_frozen: false,
            watched: None,
            hold: None,
        }
    }

    /// Switches to the new file if the open one was replaced, as by a restore. Until the new file can be opened,
    /// the old one is read.
    fn reopen_if_replaced(&mut self) {
        let Some(watched) = self.watched.as_ref().filter(|watched| watched.is_replaced()) else { return };
        if let Ok((connection, immutable, watched)) = watched.reopen() {
            (self.connection, self.immutable, self.watched) = (connection, immutable, Some(watched));
            self.cache.clear();
        }
    }

    /// Runs `read` on one consistent state of the log, whatever is committed meanwhile.
    fn snapshot<T>(&mut self, read: impl FnOnce(&mut Snapshot<'_>) -> Result<T, StoreError>) -> Result<T, StoreError> {
        if self.is_frozen {
            if self.immutable.as_ref().is_some_and(ImmutableStore::is_stale) {
                return Err(StoreError::Io("a bus has begun to write to it while it was read".to_owned()));
            }
            return read(&mut Snapshot { connection: &self.connection, cache: &mut self.cache });
        }
        self.reopen_if_replaced();
        if self.watched.is_some() {
            // Only a bus notices that its file was overwritten in place.
            self.cache.clear_events();
        }
        if let Some(immutable) = self.immutable.as_ref().filter(|immutable| immutable.is_stale()) {
            (self.connection, self.immutable) = immutable.reopen()?;
            self.cache.clear();
        }
        let transaction = Transaction::begin_read(&self.connection)?;
        let result = read(&mut Snapshot { connection: &self.connection, cache: &mut self.cache })?;
        transaction.commit()?;
        Ok(result)
    }
}

/// Resolves the path of the store's file. On a custom file system it stays as it is.
fn resolve_path(path: &Path, options: &Options) -> PathBuf {
    if options.vfs.is_none() { files::resolve(path) } else { path.to_owned() }
}

/// One state of the log, to read from.
struct Snapshot<'a> {
    connection: &'a Connection,
    cache: &'a mut RowCache,
}

/// A connection that several handles may share.
#[derive(Debug, Clone)]
struct SharedDb(Arc<Mutex<Db>>);

impl SharedDb {
    fn new(connection: Connection) -> Self {
        Self(Arc::new(Mutex::new(Db::new(connection))))
    }

    /// Ignores poisoning: a holder that panicked has rolled back its transaction while unwinding.
    fn lock(&self) -> MutexGuard<'_, Db> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The version of the SQLite that is compiled in, for those who describe this build.
pub fn version() -> &'static str {
    rusqlite::version()
}

/// Where a store lives.
#[derive(Debug, Clone)]
enum Place {
    Memory,
    File { path: PathBuf, options: Options },
}

/// A store in a SQLite file, or in memory. Clones are handles on the same connection, so that a store in memory can
/// outlive the bus that wrote to it. When the last handle is dropped, everything is in the one file.
#[derive(Debug, Clone)]
pub struct SqliteStore {
    db: SharedDb,
    /// `None` for a store in memory.
    ids: Option<Arc<Ids>>,
    /// `None` for a store in memory or on a custom file system.
    files: Option<Arc<OpenFiles>>,
    place: Place,
    /// Closes the store when the last handle is dropped. `None` for a store in memory.
    closer: Option<Arc<Closer>>,
}

impl SqliteStore {
    /// Opens the store in this file, or makes a new one if there is no such file or it is empty.
    ///
    /// # Errors
    /// [`StoreError::NotAStore`] for any other file and for one of a newer version, [`StoreError::Damaged`] for a
    /// store that can be seen to be damaged without reading all of it. The sentence says what to do.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, StoreError> {
        Self::open_with(path, Options::default())
    }

    /// Opens or makes a store like [`open`](Self::open), with other settings.
    pub fn open_with(path: impl AsRef<Path>, options: Options) -> Result<Self, StoreError> {
        Self::open_file(path.as_ref(), options, false)
    }

    /// Only a restore sets `takes_backup`, which accepts a backup whose personal values are in a file of their own.
    fn open_file(path: &Path, options: Options, takes_backup: bool) -> Result<Self, StoreError> {
        let path = resolve_path(path, &options);
        let spare = Spare::new(&path, options.files());
        let mut connection = open::writer(&path, &options, &spare, takes_backup)?;
        let mark = (options.synchronous != Synchronous::Off).then(|| spare.mark().clone());
        let log = Checkpointer::watch(&mut connection, options.checkpoint_pages, mark)?;
        let ids = Arc::new(Ids::new(options.ids_kib));
        let db = Db { log: Some(log), ids: Some(Arc::clone(&ids)), hold: Some(spare.share()?), ..Db::new(connection) };
        let db = SharedDb(Arc::new(Mutex::new(db)));
        let files = options.vfs.is_none().then(|| OpenFiles::new(&path)).transpose()?.map(Arc::new);
        let closer = Closer {
            db: db.clone(),
            path: path.clone(),
            options: options.clone(),
            files: files.clone(),
            is_closed: false,
        };
        let place = Place::File { path, options };
        Ok(Self { db, ids: Some(ids), files, place, closer: Some(Arc::new(closer)) })
    }

    /// Checks the whole file: its pages, every index against its table, every row against its checksum, every head
    /// against the log. It costs as much as reading all of it.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] with what was found first.
    pub fn check(&self) -> Result<(), StoreError> {
        self.db.lock().verify()
    }

    /// Closes the store, as dropping the last handle does. Returns an error if not everything is in the one file.
    fn close_cleanly(self) -> Result<(), StoreError> {
        let Self { closer, .. } = self;
        match closer.map(Arc::try_unwrap) {
            Some(Ok(closer)) => closer.close(),
            _ => Ok(()),
        }
    }

    /// A store in memory. Its readers share its one connection and wait for it.
    pub fn open_in_memory() -> Result<Self, StoreError> {
        Ok(Self { db: SharedDb::new(open::in_memory()?), ids: None, files: None, place: Place::Memory, closer: None })
    }
}

impl Store for SqliteStore {
    fn recover(&mut self) -> Result<Recovered, StoreError> {
        if let Some(files) = &self.files {
            // Otherwise the log would be written into what has overwritten the store.
            let db = self.db.lock();
            files.are_whole(|| db.pages_seen())?;
        }
        let mut recovered = self.db.lock().recover()?;
        if let Some(files) = &self.files {
            // The write-ahead log is merged into the file now, so any copy that overwrites the file later would be older.
            files.are_whole(|| None)?;
        }
        if let Place::File { path, options: Options { vfs: None, .. } } = &self.place {
            open::sync_directory(path)?;
            let lost = self.db.lock().entries_lost(path)?;
            // Lost events that are being brought back have those entries in their own places.
            if !lost.is_empty() && crate::unfinished::RestoreMark::unfinished_restore(self)?.is_none() {
                tracing::warn!(
                    "the store was set back, and lacks entries of its list of the forgotten; they are repeated"
                );
                crate::personal::write_after(
                    self,
                    &recovered,
                    lost.into_iter().map(|it| (it.time, it.change)),
                    "$restore",
                )?;
                recovered = self.db.lock().recover()?;
            }
        }
        self.clean()?;
        Ok(recovered)
    }

    fn commit(&mut self, commit: &Commit) -> Result<(), StoreError> {
        if let Some(files) = &self.files {
            files.check_paths()?;
        }
        let mut db = self.db.lock();
        db.commit(commit)?;
        let is_retry_due = db.is_cleaning_due && commit.sequence.is_multiple_of(CLEAN_RETRY_COMMITS);
        // These events may make the store erase values, which cleaning removes from the files.
        let erases =
            |event: &Arc<Event>| event.key.as_str() == dacapo_core::personal::KEY || Expiry::of(event).is_some();
        let should_clean = is_retry_due || commit.events.iter().any(erases);
        drop(db);
        // The commit has succeeded, even if cleaning fails.
        if should_clean && let Err(error) = self.clean() {
            tracing::warn!(%error, "the store's files are not cleaned of forgotten values yet");
        }
        Ok(())
    }

    fn clean(&mut self) -> Result<Cleaning, StoreError> {
        match &self.place {
            Place::Memory => Ok(Cleaning::Done(Vec::new())),
            Place::File { path, options } => self.db.lock().clean(path, options),
        }
    }

    fn note_changes(&mut self) -> Result<(), StoreError> {
        if let Some(files) = &self.files {
            files.check_paths()?;
        }
        self.db.lock().begin_notes()
    }

    fn reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        let db = match &self.place {
            Place::Memory => self.db.clone(),
            Place::File { path, options } => SharedDb::new(open::reader(path, options)?),
        };
        Ok(Box::new(SqliteReader { db, ids: self.ids.clone(), files: self.files.clone(), place: self.place.clone() }))
    }

    fn glance(&self) -> Option<Arc<dyn QuickLookUp>> {
        self.ids.clone().map(|ids| ids as Arc<dyn QuickLookUp>)
    }
}

/// Reads a store on a connection of its own, in the bus's process or in another one.
#[derive(Debug)]
pub struct SqliteReader {
    db: SharedDb,
    /// The store's filter of ids, if this reader came from a store in this process.
    ids: Option<Arc<Ids>>,
    /// The store's open files, if this reader came from a store in this process.
    files: Option<Arc<OpenFiles>>,
    place: Place,
}

impl SqliteReader {
    /// Opens the store in this file without ever writing to it, also while a bus writes, be it in this very process.
    ///
    /// # Errors
    /// As [`SqliteStore::open`], and [`StoreError::NotAStore`] for a file that does not exist.
    pub fn open_read_only(path: impl AsRef<Path>) -> Result<Self, StoreError> {
        Self::open_read_only_with(path, &Options::default())
    }

    /// Opens a store like [`open_read_only`](Self::open_read_only), with other settings.
    pub fn open_read_only_with(path: impl AsRef<Path>, options: &Options) -> Result<Self, StoreError> {
        let (path, options) = (resolve_path(path.as_ref(), options), options.clone());
        let watched = options.vfs.is_none().then(|| WatchedFile::new(&path, &options));
        let (connection, immutable) = open::existing_reader(&path, &options)?;
        let db = SharedDb(Arc::new(Mutex::new(Db { immutable, watched, ..Db::new(connection) })));
        Ok(Self { db, ids: None, files: None, place: Place::File { path, options } })
    }

    /// Checks the whole file, as [`SqliteStore::check`] does.
    pub fn check(&mut self) -> Result<(), StoreError> {
        self.db.lock().verify()
    }
}

/// Implements `Reader` for both the store and its readers.
macro_rules! reads {
    ($($handle:ty),*) => {$(
        impl Reader for $handle {
            fn look_up(&mut self, look_up: &LookUp) -> Result<Found, StoreError> {
                if let Some(found) = self.ids.as_ref().and_then(|ids| ids.look_up(look_up)) {
                    return Ok(found);
                }
                self.db.lock().snapshot(|snapshot| snapshot.look_up(look_up))
            }

            fn read(&mut self, read: &Read) -> Result<Page, StoreError> {
                self.db.lock().snapshot(|snapshot| snapshot.read(read))
            }

            fn query(&mut self, query: &Query) -> Result<QueryPage, StoreError> {
                self.db.lock().snapshot(|snapshot| snapshot.query(query))
            }

            fn completions(&mut self, positions: &[Position]) -> Result<Vec<Completion>, StoreError> {
                self.db.lock().snapshot(|snapshot| snapshot.completions(positions))
            }

            fn current_term(&mut self) -> Result<Term, StoreError> {
                let mut db = self.db.lock();
                if let Some(files) = &self.files {
                    files.are_whole(|| db.pages_seen())?;
                }
                db.snapshot(|snapshot| snapshot.current_term())
            }

            fn warm_up(&mut self, go_on: &dyn Fn() -> bool) -> Result<(), StoreError> {
                let Some(mut reading) = self.ids.as_ref().and_then(|ids| ids.reading()) else { return Ok(()) };
                while go_on() && self.db.lock().snapshot(|snapshot| reading.go_on(snapshot))? {}
                Ok(())
            }

            fn keys_about(&mut self, persons: &[Key]) -> Result<Option<AffectedKeys>, StoreError> {
                self.db.lock().snapshot(|snapshot| personal::keys_about(snapshot.connection, persons)).map(Some)
            }

            fn changes(&mut self, request: &str) -> Result<Vec<u8>, StoreError> {
                self.db.lock().snapshot(|snapshot| snapshot.changes(request))
            }

            fn back_up(&mut self, to: Option<&Path>, bytes_per_second: Option<u64>) -> Result<BackedUp, StoreError> {
                self.back_up_while(to, bytes_per_second, &files::always())
            }

            fn back_up_while(
                &mut self,
                to: Option<&Path>,
                bytes_per_second: Option<u64>,
                go_on: &GoOn,
            ) -> Result<BackedUp, StoreError> {
                let Place::File { path, options } = &self.place else {
                    return Err(StoreError::NotAStore(
                        "a store in memory cannot be backed up; give the bus a file".to_owned(),
                    ));
                };
                if let Some(to) = to
                    && options.vfs.is_none()
                {
                    backup::check_name(to)?;
                }
                // A backup that is sent to a client is one file. Its receiver moves the personal values out.
                let apart = to.is_some();
                let to = to.map_or_else(|| backup::name_beside(path, options), Path::to_path_buf);
                backup::back_up(&mut self.db.lock(), (&to, apart), options, bytes_per_second, go_on)
            }
        }
    )*};
}

reads!(SqliteStore, SqliteReader);
