//! Two copies of a SQLite file that take turns: one has the name, and the other, its twin, is written.
//!
//! A file that SQLite writes is whole only together with its journal. The named copy never has one, so it can be
//! copied or restored alone, after any crash. A process that opened it may still be reading when it has become the
//! twin. The follower then waits for about as long as a new twin would take, and makes one if that was in vain.

use std::{
    fs::File,
    io,
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use dacapo_core::store::StoreError;
use rusqlite::{Connection, OpenFlags};

use crate::sqlite::{
    Files, Options, error, open,
    wal::spare::{beside, io_error},
};

/// The twin.
pub(super) const NEXT: &str = ".next";
/// The twin, as long as no copy has the name.
const FIRST: &str = ".partial";
/// A new twin, until it is complete.
const COPYING: &str = ".copying";
/// The named copy, on its way to become the twin.
const FORMER: &str = ".former";
/// A damaged copy that is kept aside. Further ones get a number.
const DAMAGED: &str = ".damaged";

/// A reader is waited for during so many steps, and one more for each [`BYTES_PER_WAIT`] of the file.
const WAITS_MIN: u64 = 3;
const BYTES_PER_WAIT: u64 = 32 << 20;

#[derive(Debug)]
pub(super) struct Twins {
    pub(super) path: PathBuf,
    /// Whether a copy has got the name. A damaged or missing one does not count while it is copied from the bus again.
    pub(super) is_named: bool,
    /// For how many steps the twin has had a reader.
    waits: u64,
    options: Options,
    files: Arc<dyn Files>,
}

impl Twins {
    /// Finishes what a crash has interrupted. All names are durable afterwards.
    pub(super) fn recover(path: PathBuf, options: &Options) -> Result<Self, StoreError> {
        let files = options.files();
        let mut twins = Self { is_named: false, path, waits: 0, options: options.clone(), files };
        twins.remove(&beside(&twins.path, COPYING))?;
        let (former, next) = (beside(&twins.path, FORMER), beside(&twins.path, NEXT));
        if twins.files.exists(&former) {
            if twins.files.exists(&next) {
                twins.remove(&former)?;
            } else {
                twins.with_path(twins.files.rename(&former, &next))?;
            }
        }
        twins.is_named = twins.was_named();
        Ok(twins)
    }

    /// Whether the copy that should have the name is gone.
    pub(super) fn is_missing(&self) -> bool {
        !self.files.exists(&self.path)
    }

    /// Whether a damaged copy lies aside.
    pub(super) fn has_one_aside(&self) -> bool {
        self.files.exists(&beside(&self.path, DAMAGED))
    }

    /// Gives the named copy a further name, under which it outlasts its replacement. None if it is missing.
    pub(super) fn keep_aside(&self) -> Result<Option<PathBuf>, StoreError> {
        if self.is_missing() {
            return Ok(None);
        }
        let (mut aside, mut number) = (beside(&self.path, DAMAGED), 1);
        while self.files.exists(&aside) {
            number += 1;
            aside = beside(&self.path, &format!("{DAMAGED}-{number}"));
        }
        self.with_path(self.files.link(&self.path, &aside))?;
        Ok(Some(aside))
    }

    /// Returns the names that exist only once a copy was named.
    pub(super) fn lasting_names(&self) -> [PathBuf; 2] {
        [self.path.clone(), beside(&self.path, NEXT)]
    }

    pub(super) fn has_twin(&self) -> bool {
        self.files.exists(&self.twin())
    }

    /// Whether there is a twin that may be written.
    pub(super) fn has_free_twin(&self) -> bool {
        self.has_twin() && !self.files.has_readers(&self.twin())
    }

    /// Whether a reader keeps the twin from being written in this step.
    pub(super) fn must_wait(&mut self) -> Result<bool, StoreError> {
        if self.is_named && self.files.has_readers(&self.twin()) {
            self.waits += 1;
            if self.waits <= WAITS_MIN + self.with_path(self.files.size(&self.path))? / BYTES_PER_WAIT {
                return Ok(true);
            }
            self.discard_twin()?;
        }
        self.waits = 0;
        Ok(false)
    }

    pub(super) fn open_named(&self) -> Result<Connection, StoreError> {
        open::reader(&self.path, &self.options)
    }

    /// Opens the twin for writing. One that is missing is made: as a copy of the named file, or empty.
    pub(super) fn open_twin(&self) -> Result<Connection, StoreError> {
        let twin = self.twin();
        if !self.has_twin() {
            self.remove(&beside(&twin, "-journal"))?;
            if self.is_named {
                self.copy_to_twin(&self.path)?;
            } else {
                create_private(&twin, &self.options)?;
            }
        }
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE;
        let connection = open::connect(&twin, &self.options, flags)?;
        open::configure(&connection, self.options.writer_cache_kib, &self.options)?;
        // A journal that came back after a power cut would be played into the other copy.
        connection.pragma_update(None, "synchronous", "extra").map_err(error::map)?;
        Ok(connection)
    }

    /// Gives the name to the twin, which must be closed. At any moment the name leads to one of the two.
    pub(super) fn swap(&mut self) -> Result<(), StoreError> {
        if !self.is_named {
            // A damaged file may have left its twin.
            self.discard_if_there(NEXT)?;
            return self.replace();
        }
        let former = beside(&self.path, FORMER);
        self.with_path(self.files.link(&self.path, &former))?;
        self.replace()?;
        self.with_path(self.files.rename(&former, &self.twin()))
    }

    /// Gives the name to the twin, and drops the copy that had it.
    pub(super) fn replace(&mut self) -> Result<(), StoreError> {
        self.with_path(self.files.rename(&self.twin(), &self.path))?;
        self.is_named = true;
        Ok(())
    }

    pub(super) fn discard_twin(&self) -> Result<(), StoreError> {
        self.remove(&self.twin())?;
        self.remove(&beside(&self.twin(), "-journal"))
    }

    /// Removes a copy from the bus that was begun for a damage, and is not needed any more.
    pub(super) fn discard_first_copy(&self) -> Result<(), StoreError> {
        self.discard_if_there(FIRST)
    }

    /// Goes back to the copies that a copy from the bus was to replace.
    pub(super) fn give_up_first_copy(&mut self) -> Result<(), StoreError> {
        self.is_named = self.was_named();
        self.discard_first_copy()
    }

    /// Replaces the twin by a copy of a file that nobody writes.
    pub(super) fn make_twin_from(&self, file: &Path) -> Result<(), StoreError> {
        self.discard_twin()?;
        self.copy_to_twin(file)
    }

    /// Asks the system to drop both copies from its cache.
    pub(super) fn evict(&self) {
        #[cfg(target_os = "linux")]
        for path in [&self.path, &self.twin()] {
            if self.options.vfs.is_none()
                && let Ok(file) = File::open(path)
            {
                // It is only advice, which the system may ignore anyway.
                let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
            }
        }
    }

    pub(super) fn discard_both(&mut self) -> Result<(), StoreError> {
        self.discard_twin()?;
        self.is_named = false;
        self.remove(&self.path)
    }

    pub(super) fn twin(&self) -> PathBuf {
        beside(&self.path, if self.is_named { NEXT } else { FIRST })
    }

    fn was_named(&self) -> bool {
        self.lasting_names().iter().any(|name| self.files.exists(name))
    }

    fn copy_to_twin(&self, file: &Path) -> Result<(), StoreError> {
        let copying = beside(&self.path, COPYING);
        self.with_path(self.files.copy(file, &copying))?;
        self.with_path(self.files.rename(&copying, &self.twin()))
    }

    fn discard_if_there(&self, ending: &str) -> Result<(), StoreError> {
        let path = beside(&self.path, ending);
        if self.files.exists(&path) {
            self.remove(&path)?;
            self.remove(&beside(&path, "-journal"))?;
        }
        Ok(())
    }

    fn remove(&self, path: &Path) -> Result<(), StoreError> {
        self.with_path(self.files.remove(path))
    }

    fn with_path<T>(&self, result: io::Result<T>) -> Result<T, StoreError> {
        result.map_err(|error| io_error(&self.path, &error))
    }
}

/// Creates a file that only its owner may read: who may read the store is not known here.
pub(super) fn create_private(path: &Path, options: &Options) -> Result<(), StoreError> {
    if options.vfs.is_none() {
        File::options().write(true).create_new(true).mode(0o600).open(path).map_err(|error| io_error(path, &error))?;
    }
    Ok(())
}
