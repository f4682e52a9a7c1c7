//! Two copies of a SQLite file that take turns: the *named* copy has the file's real name, and only its *twin* is written.
//!
//! A file that SQLite writes is consistent only together with its journal. The named copy never has one, so it can be
//! copied or restored alone, after any crash. A process that opened it may still be reading when it has become the
//! twin. The follower then waits for about as long as copying a new twin would take, and copies one if the reader is still there.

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

/// The suffix of the twin.
pub(super) const TWIN_SUFFIX: &str = ".next";
/// The suffix of the twin during a first copy, while no copy has the real name.
const FIRST_COPY_SUFFIX: &str = ".partial";
/// The suffix of a new twin, until it is complete.
const COPYING_SUFFIX: &str = ".copying";
/// The suffix of the named copy during a swap, before it becomes the twin.
const SWAP_SUFFIX: &str = ".former";
/// The suffix of a damaged copy that is kept aside. Further ones also get a number.
const DAMAGED: &str = ".damaged";

/// The follower waits for a reader for this many steps, plus one for each [`BYTES_PER_WAIT`] of the file.
const WAITS_MIN: u64 = 3;
const BYTES_PER_WAIT: u64 = 32 << 20;

#[derive(Debug)]
pub(super) struct Twins {
    pub(super) path: PathBuf,
    /// Whether a copy has the real name. A damaged or missing one does not count while it is copied from the bus again.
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
        twins.remove(&beside(&twins.path, COPYING_SUFFIX))?;
        let (swapping, twin) = (beside(&twins.path, SWAP_SUFFIX), beside(&twins.path, TWIN_SUFFIX));
        // A swap was interrupted: before the twin got the real name if it still exists, or else after that.
        if twins.files.exists(&swapping) {
            if !twins.files.exists(&twin) {
                twins.with_path(twins.files.rename(&swapping, &twin))?;
            } else if twins.is_missing() {
                twins.with_path(twins.files.rename(&swapping, &twins.path))?;
            } else {
                twins.remove(&swapping)?;
            }
        }
        twins.is_named = twins.was_named();
        Ok(twins)
    }

    /// Whether the copy that should have the name is gone.
    pub(super) fn is_missing(&self) -> bool {
        !self.files.exists(&self.path)
    }

    pub(super) fn has_damaged_copy(&self) -> bool {
        self.files.exists(&beside(&self.path, DAMAGED))
    }

    /// Keeps the named copy under a second name, where it survives being replaced. Returns that path, or `None` if it is missing.
    pub(super) fn keep_aside(&self) -> Result<Option<PathBuf>, StoreError> {
        if self.is_missing() {
            return Ok(None);
        }
        let (mut aside, mut number) = (beside(&self.path, DAMAGED), 1);
        while self.files.exists(&aside) {
            number += 1;
            aside = beside(&self.path, &format!("{DAMAGED}-{number}"));
        }
        match self.files.link(&self.path, &aside) {
            Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                self.with_path(self.files.copy(&self.path, &aside))?;
            }
            linked => self.with_path(linked)?,
        }
        Ok(Some(aside))
    }

    /// Returns the paths that exist only after the first copy has got the real name.
    pub(super) fn final_paths(&self) -> [PathBuf; 2] {
        [self.path.clone(), beside(&self.path, TWIN_SUFFIX)]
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

    /// Opens the twin for writing. A missing twin is created: as a copy of the named file, or else empty.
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

    /// Swaps the two copies. The twin must be closed. At any moment the real name leads to one of the two.
    /// Without hard links it is missing between two renames, and a restore takes the twin then.
    pub(super) fn swap(&mut self) -> Result<(), StoreError> {
        if !self.is_named {
            // A damaged file may have left its twin.
            self.discard_if_exists(TWIN_SUFFIX)?;
            return self.promote_twin();
        }
        let swapping = beside(&self.path, SWAP_SUFFIX);
        self.with_path(self.files.give_name(&self.path, &swapping))?;
        self.promote_twin()?;
        self.with_path(self.files.rename(&swapping, &self.twin()))
    }

    /// Gives the real name to the twin, and drops the copy that had it.
    pub(super) fn promote_twin(&mut self) -> Result<(), StoreError> {
        self.with_path(self.files.rename(&self.twin(), &self.path))?;
        self.is_named = true;
        Ok(())
    }

    pub(super) fn discard_twin(&self) -> Result<(), StoreError> {
        self.remove(&self.twin())?;
        self.remove(&beside(&self.twin(), "-journal"))
    }

    /// Removes a fresh copy from the bus that was begun because of damage, and is no longer needed.
    pub(super) fn discard_first_copy(&self) -> Result<(), StoreError> {
        self.discard_if_exists(FIRST_COPY_SUFFIX)
    }

    /// Abandons a fresh copy from the bus, and goes back to the copies that it was to replace.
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
    pub(super) fn drop_from_cache(&self) {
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
        beside(&self.path, if self.is_named { TWIN_SUFFIX } else { FIRST_COPY_SUFFIX })
    }

    fn was_named(&self) -> bool {
        self.final_paths().iter().any(|name| self.files.exists(name))
    }

    fn copy_to_twin(&self, file: &Path) -> Result<(), StoreError> {
        let copying = beside(&self.path, COPYING_SUFFIX);
        self.with_path(self.files.copy(file, &copying))?;
        self.with_path(self.files.rename(&copying, &self.twin()))
    }

    fn discard_if_exists(&self, suffix: &str) -> Result<(), StoreError> {
        let path = beside(&self.path, suffix);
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
