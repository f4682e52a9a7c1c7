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
//! | `former` | files of former schemas, for tests of what becomes of them |
//! | `schema` | the tables, and how an older file becomes a newer one |
//! | `open` | opening files, and the settings of connections |
//! | `fdatasync` | how the write-ahead log is written and synced |
//! | `moved`, `page_one` | detecting that the files of an open store were replaced |
//! | `ending` | closing: everything goes into one file |
//! | `unwritable` | reading from read-only disks |
//! | [`restore`](restore()) | putting a backup in a store's place |
//! | `aside` | where a restore puts the former store |
//! | `unfinished` | the marks of a restore that was interrupted |
//! | `wal` | the write-ahead log: checkpoints, and opening after a crash |
//! | `files` | the file system beside SQLite |
//! | `recover` | handing out a term |
//! | `commit` | applying a commit as one transaction |
//! | `transaction` | beginning and ending one cheaply |
//! | `reads` | look-ups, pages and queries |
//! | `rows` | what a row holds, and its checksum |
//! | `chain` | tamper evidence: each event's hash over itself and the one before |
//! | `personal` | personal values: their tables, cleaning, their file beside a backup |
//! | `verify` | checking a whole file |
//!
//! This module answers with no event that it has not read from the file, never retries a commit whose outcome is unknown,
//! and accepts none after it without a recovery.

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
mod restore;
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

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use dacapo_core::{
    Key, Position, Term,
    personal::AffectedKeys,
    store::{
        BackedUp, Cleaning, Commit, Completion, Found, GoOn, LookUp, Page, Query, QueryPage, QuickLookUp, Read, Reader,
        Recovered, Store, StoreError,
    },
};
use rusqlite::Connection;

pub use backup::check_name as check_backup_name;
#[cfg(feature = "postgres")]
pub(crate) use chain::walk as walk_chain;
pub use chain::{Altered, ChainHead, ChainHeadError, ChainReport, follow as chained};
use ending::Ending;
use files::SystemFiles;
pub use files::{Files, Held, Pace, Vfs};
use moved::{OpenFiles, WatchedFile};
pub use personal::backup::{RestoreOptions, move_values_out, values_beside};
pub use reads::standing::Standing;
pub use restore::{After, Former, Restored, give_up_replacing, lacks_log, restore, restore_with};
use rows::{cache::RowCache, head::Heads, ids::Ids};
use transaction::Transaction;
pub use unfinished::is_being_replaced;
pub(crate) use unnamed::UnnamedStore;
use unwritable::ImmutableStore;
use wal::{checkpoint::LogLength, spare::Spare};

/// After so many commits a cleaning that readers have put off is tried again.
const CLEANING_EVERY: u64 = 1_024;

/// How far a commit has come when it returns.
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

pub(crate) use files::restrict;

/// How a file is opened.
#[derive(Debug, Clone)]
pub struct Options {
    /// What a commit waits for.
    pub synchronous: Synchronous,
    /// The page cache of the connection that writes, in KiB.
    pub writer_cache_kib: u32,
    /// The page cache of each connection that only reads, in KiB.
    pub reader_cache_kib: u32,
    /// What remembers which ids are certainly new, in KiB.
    pub ids_kib: u32,
    /// How long to wait for a lock that another process holds.
    pub busy_timeout: Duration,
    /// The write-ahead log is brought into the file once it has so many pages. More pages make appends
    /// cheaper and recovery slower.
    pub checkpoint_pages: u32,
    /// A file of at most so many KiB is checked whole when it is opened; 0: none is. Beyond it opening costs the same
    /// however long the log is, and [`SqliteStore::check`] checks the rest.
    pub check_kib_max: u64,
    /// Open it only if no other process has it open.
    pub alone: bool,
    /// Another file system; none: the operating system's.
    pub vfs: Option<Vfs>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            synchronous: Synchronous::Extra,
            // A balance of an index numbers its pages anew through a number far behind the end, and the commit after it
            // looks through all that is cached for it: a larger cache made appends slower, the system's behind it is
            // quick.
            writer_cache_kib: 8 << 10,
            reader_cache_kib: 8 << 10,
            // Of 10 million ids one new one in twenty is looked up all the same.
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

/// A connection, with what it has learned.
#[derive(Debug)]
struct Db {
    connection: Connection,
    cache: RowCache,
    /// Of the connection that writes.
    heads: Heads,
    /// Why commits are refused until the next recovery: the outcome of an earlier one is unknown.
    unknown_ground: Option<String>,
    /// The last attempt at cleaning did not come to its end.
    is_cleaning_due: bool,
    /// Of the connection that writes to a file.
    log: Option<LogLength>,
    /// The filter of ids, of the connection that writes to a file.
    ids: Option<Arc<Ids>>,
    /// Of a connection that reads where nothing can be written.
    immutable: Option<ImmutableStore>,
    /// All its reads are within one transaction.
    is_frozen: bool,
    /// Of a connection that reads for another process than the one that writes.
    watched: Option<WatchedFile>,
    /// Of the connection that writes, on the store's spare. After the connection, so that it is dropped later.
    hold: Option<Held>,
}

impl Db {
    fn new(connection: Connection) -> Self {
        Self {
            connection,
            cache: RowCache::default(),
            heads: Heads::default(),
            unknown_ground: None,
            is_cleaning_due: false,
            log: None,
            ids: None,
            immutable: None,
            is_frozen: false,
            watched: None,
            hold: None,
        }
    }

    /// Goes on with the file that took the place of the one that is open, as after a restore. Until that one can be
    /// opened, the former one is read.
    fn follow_name(&mut self) {
        let Some(watched) = self.watched.as_ref().filter(|watched| watched.is_replaced()) else { return };
        if let Ok((connection, immutable, watched)) = watched.again() {
            (self.connection, self.immutable, self.watched) = (connection, immutable, Some(watched));
            self.cache.clear();
        }
    }

    /// Answers from one state of the log, whatever is committed meanwhile.
    fn snapshot<T>(
        &mut self,
        answer: impl FnOnce(&mut Snapshot<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        if self.is_frozen {
            if self.immutable.as_ref().is_some_and(ImmutableStore::is_over) {
                return Err(StoreError::Io("a bus has begun to write to it while it was read".to_owned()));
            }
            return answer(&mut Snapshot { connection: &self.connection, cache: &mut self.cache });
        }
        self.follow_name();
        if self.watched.is_some() {
            // Only a bus notices that its file was overwritten in place.
            self.cache.clear_events();
        }
        if let Some(immutable) = self.immutable.as_ref().filter(|immutable| immutable.is_over()) {
            (self.connection, self.immutable) = immutable.again()?;
            self.cache.clear();
        }
        let transaction = Transaction::to_read(&self.connection)?;
        let answer = answer(&mut Snapshot { connection: &self.connection, cache: &mut self.cache })?;
        transaction.commit()?;
        Ok(answer)
    }
}

/// Where the store's file is, on the file system that it is on.
fn resolved(path: &Path, options: &Options) -> PathBuf {
    if options.vfs.is_none() { files::resolved(path) } else { path.to_owned() }
}

/// One state of the log, to read from.
struct Snapshot<'a> {
    connection: &'a Connection,
    cache: &'a mut RowCache,
}

/// A connection that several handles may share.
#[derive(Debug, Clone)]
struct Shared(Arc<Mutex<Db>>);

impl Shared {
    fn new(connection: Connection) -> Self {
        Self(Arc::new(Mutex::new(Db::new(connection))))
    }

    /// A panic of another holder has rolled its transaction back on its way.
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
    db: Shared,
    /// None in memory.
    ids: Option<Arc<Ids>>,
    /// None in memory, and on other file systems than the operating system's.
    files: Option<Arc<OpenFiles>>,
    place: Place,
    /// None in memory.
    ending: Option<Arc<Ending>>,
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

    fn open_file(path: &Path, options: Options, takes_backup: bool) -> Result<Self, StoreError> {
        let path = resolved(path, &options);
        let spare = Spare::of(&path, options.files());
        let mut connection = open::writer(&path, &options, &spare, takes_backup)?;
        let mark = (options.synchronous != Synchronous::Off).then(|| spare.mark().clone());
        let log = LogLength::watch(&mut connection, options.checkpoint_pages, mark)?;
        let ids = Arc::new(Ids::new(options.ids_kib));
        let db = Db { log: Some(log), ids: Some(Arc::clone(&ids)), hold: Some(spare.hold()?), ..Db::new(connection) };
        let db = Shared(Arc::new(Mutex::new(db)));
        let files = options.vfs.is_none().then(|| OpenFiles::of(&path)).transpose()?.map(Arc::new);
        let ending = Ending {
            db: db.clone(),
            path: path.clone(),
            options: options.clone(),
            files: files.clone(),
            is_over: false,
        };
        let place = Place::File { path, options };
        Ok(Self { db, ids: Some(ids), files, place, ending: Some(Arc::new(ending)) })
    }

    /// Checks the whole file: its pages, every index against its table, every row against its checksum, every head
    /// against the log. It costs as much as reading all of it.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] with what was found first.
    pub fn check(&self) -> Result<(), StoreError> {
        self.db.lock().verify()
    }

    /// Closes it, as dropping the last handle does, and tells whether everything is in the one file.
    fn close_in_order(self) -> Result<(), StoreError> {
        let Self { ending, .. } = self;
        match ending.map(Arc::try_unwrap) {
            Some(Ok(ending)) => ending.conclude(),
            _ => Ok(()),
        }
    }

    /// A store in memory. Its readers share its one connection and wait for it.
    pub fn open_in_memory() -> Result<Self, StoreError> {
        Ok(Self { db: Shared::new(open::in_memory()?), ids: None, files: None, place: Place::Memory, ending: None })
    }
}

impl Store for SqliteStore {
    fn recover(&mut self) -> Result<Recovered, StoreError> {
        if let Some(files) = &self.files {
            // Otherwise the log would be written into what has overwritten the store.
            let db = self.db.lock();
            files.are_whole(|| db.pages_seen())?;
        }
        let recovered = self.db.lock().recover()?;
        if let Some(files) = &self.files {
            // The log is in the file: what overwrites it from here on would be older.
            files.are_whole(|| None)?;
        }
        if let Place::File { path, options: Options { vfs: None, .. } } = &self.place {
            open::sync_directory(path)?;
        }
        self.clean()?;
        Ok(recovered)
    }

    fn commit(&mut self, commit: &Commit) -> Result<(), StoreError> {
        if let Some(files) = &self.files {
            files.are_there()?;
        }
        let mut db = self.db.lock();
        db.commit(commit)?;
        let cleans = (db.is_cleaning_due && commit.sequence.is_multiple_of(CLEANING_EVERY))
            || commit.events.iter().any(|event| event.key.as_str() == dacapo_core::personal::KEY);
        drop(db);
        // The commit stands, whatever becomes of this.
        if cleans && let Err(error) = self.clean() {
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
            files.are_there()?;
        }
        self.db.lock().begin_notes()
    }

    fn reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        let db = match &self.place {
            Place::Memory => self.db.clone(),
            Place::File { path, options } => Shared::new(open::reader(path, options)?),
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
    db: Shared,
    /// Of the store in this process that it belongs to.
    ids: Option<Arc<Ids>>,
    /// The open files of the store in this process that it belongs to.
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
        let (path, options) = (resolved(path.as_ref(), options), options.clone());
        let watched = options.vfs.is_none().then(|| WatchedFile::of(&path, &options));
        let (connection, immutable) = open::existing_reader(&path, &options)?;
        let db = Shared(Arc::new(Mutex::new(Db { immutable, watched, ..Db::new(connection) })));
        Ok(Self { db, ids: None, files: None, place: Place::File { path, options } })
    }

    /// Checks the whole file, as [`SqliteStore::check`] does.
    pub fn check(&mut self) -> Result<(), StoreError> {
        self.db.lock().verify()
    }
}

/// Both ends read alike.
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
                // One that is sent is one file: its receiver moves the values out.
                let apart = to.is_some();
                let to = to.map_or_else(|| backup::name_beside(path, options), Path::to_path_buf);
                backup::back_up(&mut self.db.lock(), (&to, apart), options, bytes_per_second, go_on)
            }
        }
    )*};
}

reads!(SqliteStore, SqliteReader);
