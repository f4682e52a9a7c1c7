//! A simulated disk, with the real SQLite on it.
//!
//! A run uses the store of production. Below it is a VFS whose files are sectors in memory, and the simulator decides
//! what reaches the disk and when. This module does not know the content of the files. What a power cut leaves of them is
//! [`dacapo_disk`]'s to say.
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
//! | [`crash`] | crash runs of the store |
//!
//! SQLite has one random number generator for the whole process. Its numbers are used as salts of write-ahead logs,
//! which affect nothing but whether two frames belong together. So runs in several threads can share the generator and
//! still behave the same. If only one run uses the process at a time, even the bytes are the same, since each run seeds
//! the generator.

pub mod crash;
pub(crate) mod expected;
mod faults;
mod ffi;
mod files;
pub(crate) mod follower;
mod locks;
mod model;
pub(crate) mod older;
pub(crate) mod restored;

use std::sync::{MutexGuard, OnceLock};

use dacapo_backends::{
    SqliteStore,
    sqlite::{Options, Pace, former},
};
use dacapo_core::store::{Commit, Store as _, StoreError};
use rusqlite::{Connection, OpenFlags};

pub(crate) use self::{
    faults::{DiskCounts, Trouble},
    model::Omissions,
};
use self::{ffi::Vfs, model::Model};
use crate::engine::chance::Chance;
pub(crate) use dacapo_disk::Cut;

/// The name of the store's file.
const FILE: &str = "store.db";
/// The file that a backup beside it has.
pub(crate) const BACKUP: &str = "store.db-backup";
/// The files that are the store.
const OF_STORE: &[&str] = &[FILE, "store.db-wal", "store.db-mark"];
/// What a backup that was not finished may be called.
pub(crate) const UNFINISHED: &[&str] = &["store.db-backup.partial", "store.db-backup.partial-journal"];

/// A disk, which outlives the processes that use it.
pub(crate) struct Disk {
    vfs: Vfs,
}

impl Disk {
    /// An empty disk.
    pub(crate) fn new(chance: &Chance, omissions: Omissions) -> Self {
        let vfs = Vfs::register(Model::new(chance.clone(), omissions));
        ffi::seed_generator(chance.number("generator", &0));
        Self { vfs }
    }

    /// A disk with a store on it that nobody has written to yet.
    pub(crate) fn with_store(chance: &Chance, omissions: Omissions) -> Self {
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

    /// A disk with a store of a former schema on it, which holds [`older::content`].
    pub(crate) fn with_older_store(chance: &Chance, omissions: Omissions, schema: i32) -> Self {
        let disk = Self::new(chance, omissions);
        disk.model().load(older::files(schema));
        disk
    }

    /// Has the store's file say that a later build wrote it.
    fn make_newer(&self) -> Result<(), String> {
        let newer = || -> rusqlite::Result<()> {
            let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
            let connection = Connection::open_with_flags_and_vfs(FILE, flags, self.vfs.for_store().name.as_str())?;
            connection.pragma_update(None, "user_version", former::SCHEMA + 1)
        };
        newer().map_err(|error| error.to_string())
    }

    /// The bytes of the files that are the store.
    pub(crate) fn store_files(&self) -> Vec<Option<Vec<u8>>> {
        OF_STORE.iter().map(|name| self.file(name)).collect()
    }

    /// Puts a file in the store's place, and everything aside that belonged to the former one. All of it is synced.
    pub(crate) fn replace_store(&self, store: Vec<u8>) {
        let mut model = self.model();
        let former: Vec<String> =
            model.files().into_iter().map(|(name, _)| name).filter(|name| name.starts_with(FILE)).collect();
        for name in former {
            // Whoever cannot remove it is dead.
            let _ = model.delete(&name, false);
        }
        model.load(&[(FILE.to_owned(), store)]);
    }

    /// Replaces the store by one that holds this. It is written on a healthy disk.
    pub(crate) fn begin_with(&self, past: &Commit) -> Result<(), StoreError> {
        let healthy = Self::new(&Chance::new(0, None), Omissions::default());
        let mut store = healthy.open(&Options::default())?;
        store.recover()?;
        store.commit(past)?;
        drop(store);
        self.replace_store(healthy.file(FILE).unwrap_or_default());
        let mut beside = healthy.model().files();
        beside.retain(|(name, _)| name != FILE);
        self.model().load(&beside);
        Ok(())
    }

    /// A disk with this file as its store, and nothing else.
    fn restored(store: &[u8]) -> Self {
        let disk = Self::new(&Chance::new(0, None), Omissions::default());
        disk.model().load(&[(FILE.to_owned(), store.to_vec())]);
        disk
    }

    /// The machine.
    fn model(&self) -> MutexGuard<'_, Model> {
        self.vfs.model()
    }

    /// Opens the store on it, as a process would.
    pub(crate) fn open(&self, options: &Options) -> Result<SqliteStore, StoreError> {
        SqliteStore::open_with(FILE, self.options(options))
    }

    /// These settings, and that the store is on this disk.
    pub(crate) fn options(&self, options: &Options) -> Options {
        Options { vfs: Some(self.vfs.for_store()), ..options.clone() }
    }

    /// A file as processes see it.
    pub(crate) fn file(&self, name: &str) -> Option<Vec<u8>> {
        self.model().file(name).map(<[u8]>::to_vec)
    }

    /// Removes a file, if there is one.
    pub(crate) fn remove(&self, name: &str) {
        // Whoever cannot remove it is dead.
        let _ = self.model().delete(name, true);
    }

    /// Others do this while the next backup is made, every so many steps of SQLite's machine.
    pub(crate) fn meanwhile(&self, steps: i32, others: impl FnMut() + Send + 'static) {
        self.vfs.set_meanwhile(Pace { steps, between: Box::new(others) });
    }

    /// What goes wrong from now on.
    pub(crate) fn set_faults(&self, trouble: Trouble, now_us: u64) {
        self.model().set_faults(trouble, now_us);
    }

    /// What the next calls are part of; draws depend on it.
    pub(crate) fn begin(&self, context: u64) {
        self.model().begin(context);
    }

    /// What calls have met since it was last asked.
    pub(crate) fn take_counts(&self) -> DiskCounts {
        self.model().take_counts()
    }

    /// No death in the midst of a call until the trouble is set again.
    pub(crate) fn disarm(&self) {
        self.model().disarm();
    }

    /// Whether the process died in the midst of a call.
    pub(crate) fn is_frozen(&self) -> bool {
        self.model().is_frozen()
    }

    /// The bytes of all files.
    pub(crate) fn size(&self) -> u64 {
        self.model().size()
    }

    /// The process is gone; what it had written is in the system's hands.
    pub(crate) fn kill(&self) {
        self.model().end_incarnation();
    }

    /// The power is gone, and with it whatever was not synced and had no luck.
    pub(crate) fn cut(&self, cut: Cut) {
        self.model().cut(cut);
    }

    /// A bit rots; in which file and where.
    pub(crate) fn rot(&self, identity: u64) -> Option<(String, usize)> {
        self.model().rot(identity)
    }
}
