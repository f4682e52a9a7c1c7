//! A simulated disk, with the real SQLite on it.
//!
//! A run uses the store of production. Below it is a VFS whose files are sectors in memory, and the simulator decides
//! what reaches the disk and when. This module does not know the content of the files. [`dacapo_disk`] decides what is left of
//! them after a power cut.
//!
//! | module | content |
//! |---|---|
//! | `locks` | file locks |
//! | `faults` | the current faults of the disk |
//! | `model` | the disk as a whole |
//! | `ffi` | the VFS: the only unsafe code |
//! | `files` | file operations outside SQLite |
//! | `expected` | the expected content of a store |
//! | `older` | stores with older schemas |
//! | `restored` | restoring a backup |
//! | `follower` | a following backup, on a disk of its own |
//!
//! SQLite has one random number generator for the whole process. Its numbers are used as salts of write-ahead logs,
//! which affect nothing but whether two frames belong together. So runs in several threads can share the generator and
//! still behave the same. If only one run uses the process at a time, even the bytes are the same, since each run seeds
//! the generator.

pub mod expected;
mod faults;
mod ffi;
mod files;
pub mod follower;
mod locks;
mod model;
pub mod older;
pub mod restored;

use std::sync::{MutexGuard, OnceLock};

use dacapo_backends::{
    SqliteStore,
    sqlite::{Options, Pace, former},
};
use dacapo_core::store::{Commit, Store as _, StoreError};
use rusqlite::{Connection, OpenFlags};

pub use self::faults::DiskCondition;
pub(crate) use self::faults::DiskCounts;
pub use self::model::Omissions;
use dacapo_disk::Cut;
use dacapo_harness::runs::engine::chance::Chance;

use self::{ffi::Vfs, model::Model};

/// The name of the store's file.
pub const FILE: &str = "store.db";
/// The name of a backup beside the store.
pub const BACKUP: &str = "store.db-backup";
/// The files that make up the store.
const STORE_FILES: &[&str] = &[FILE, "store.db-wal", "store.db-mark"];
/// The files that an unfinished backup may leave behind.
pub const UNFINISHED: &[&str] = &["store.db-backup.partial", "store.db-backup.partial-journal"];

/// A disk, which outlives the processes that use it.
pub struct Disk {
    vfs: Vfs,
}

impl Disk {
    /// An empty disk.
    pub fn new(chance: &Chance, omissions: Omissions) -> Self {
        let vfs = Vfs::register(Model::new(chance.clone(), omissions));
        ffi::seed_generator(chance.number("generator", &0));
        Self { vfs }
    }

    /// A disk with a store on it that nobody has written to yet.
    pub fn with_store(chance: &Chance, omissions: Omissions) -> Self {
        /// All runs share one empty store: making the tables costs as much as a few hundred events.
        static TEMPLATE: OnceLock<Vec<(String, Vec<u8>)>> = OnceLock::new();
        let template = TEMPLATE.get_or_init(|| {
            let disk = Self::new(&Chance::new(0, None), Omissions::default());
            drop(disk.open(&Options::default()).expect("a healthy disk takes a store"));
            disk.model().files()
        });
        let disk = Self::new(chance, omissions);
        disk.model().load(template);
        disk
    }

    /// A disk with a store of an older schema on it, which holds [`older::content`].
    pub fn with_older_store(chance: &Chance, omissions: Omissions, schema: i32) -> Self {
        let disk = Self::new(chance, omissions);
        disk.model().load(older::files(schema));
        disk
    }

    /// Raises the schema version in the store's file, as if a later build had written it.
    pub fn mark_as_newer(&self) -> Result<(), String> {
        let newer = || -> rusqlite::Result<()> {
            let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
            let connection = Connection::open_with_flags_and_vfs(FILE, flags, self.vfs.for_store().name.as_str())?;
            connection.pragma_update(None, "user_version", former::SCHEMA + 1)
        };
        newer().map_err(|error| error.to_string())
    }

    /// The bytes of the files that are the store.
    pub fn store_files(&self) -> Vec<Option<Vec<u8>>> {
        STORE_FILES.iter().map(|name| self.file(name)).collect()
    }

    /// Replaces the store by this file, and deletes all files that belonged to the previous store. All of it is synced.
    pub(crate) fn replace_store(&self, store: Vec<u8>) {
        let mut model = self.model();
        let old_files: Vec<String> =
            model.files().into_iter().map(|(name, _)| name).filter(|name| name.starts_with(FILE)).collect();
        for name in old_files {
            // This fails only if the process is dead.
            let _ = model.delete(&name, false);
        }
        model.load(&[(FILE.to_owned(), store)]);
    }

    /// Replaces the store by one that holds this commit. That store is written on a healthy disk, and then copied.
    pub(crate) fn begin_with(&self, past: &Commit) -> Result<(), StoreError> {
        let healthy = Self::new(&Chance::new(0, None), Omissions::default());
        let mut store = healthy.open(&Options::default())?;
        store.recover()?;
        store.commit(past)?;
        drop(store);
        self.replace_store(healthy.file(FILE).unwrap_or_default());
        let mut side_files = healthy.model().files();
        side_files.retain(|(name, _)| name != FILE);
        self.model().load(&side_files);
        Ok(())
    }

    /// A disk with this file as its store, and nothing else.
    fn restored(store: &[u8]) -> Self {
        let disk = Self::new(&Chance::new(0, None), Omissions::default());
        disk.model().load(&[(FILE.to_owned(), store.to_vec())]);
        disk
    }

    /// The state of the simulated disk.
    pub fn model(&self) -> MutexGuard<'_, Model> {
        self.vfs.model()
    }

    /// Opens the store on it, as a process would.
    pub fn open(&self, options: &Options) -> Result<SqliteStore, StoreError> {
        SqliteStore::open_with(FILE, self.options(options))
    }

    /// Returns these options, changed so that the store is opened on this disk.
    pub fn options(&self, options: &Options) -> Options {
        Options { vfs: Some(self.vfs.for_store()), ..options.clone() }
    }

    /// A file as processes see it.
    pub fn file(&self, name: &str) -> Option<Vec<u8>> {
        self.model().file(name).map(<[u8]>::to_vec)
    }

    /// Removes a file, if there is one.
    pub fn remove(&self, name: &str) {
        // This fails only if the process is dead.
        let _ = self.model().delete(name, true);
    }

    /// During the next backup, runs `others` after every `steps` steps of SQLite's virtual machine, to simulate concurrent work.
    pub fn during_next_backup(&self, steps: i32, others: impl FnMut() + Send + 'static) {
        self.vfs.set_during_backup(Pace { steps, between: Box::new(others) });
    }

    /// Sets what goes wrong from now on.
    pub fn set_faults(&self, trouble: DiskCondition, now_us: u64) {
        self.model().set_faults(trouble, now_us);
    }

    /// Names the operation that the next disk calls belong to. Random draws depend on it.
    pub fn set_context(&self, context: u64) {
        self.model().set_context(context);
    }

    /// Returns the counts of calls and faults since the last time, and resets them.
    pub fn take_counts(&self) -> DiskCounts {
        self.model().take_counts()
    }

    /// Cancels any planned death in the middle of a call, until faults are set again.
    pub fn disarm(&self) {
        self.model().disarm();
    }

    /// Whether the process died in the middle of a call.
    pub fn is_frozen(&self) -> bool {
        self.model().is_frozen()
    }

    /// The total size of all files, in bytes.
    pub(crate) fn size(&self) -> u64 {
        self.model().size()
    }

    /// Kills the process. What it has written stays with the operating system, synced or not.
    pub fn kill(&self) {
        self.model().end_incarnation();
    }

    /// Cuts the power. What was not synced survives only by chance.
    pub fn cut(&self, cut: Cut) {
        self.model().cut(cut);
    }

    /// Flips one bit, which is drawn by `identity`. Returns the file's name and the byte's offset.
    pub fn rot(&self, identity: u64) -> Option<(String, usize)> {
        self.model().rot(identity)
    }
}
