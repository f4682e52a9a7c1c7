//! The *spare* is a copy of the write-ahead log, which is made when a store is opened, before the log is trusted.
//!
//! A process whose sync failed may die before it recovers. The next one then reads from the system's cache what is not
//! on the disk, and cannot tell the difference. If it merged that into the file and the power failed, file and log
//! would no longer fit together. What is written again and synced is certainly on the disk. So:
//!
//! 1. the log is copied to the spare; once that is synced, an empty file, the *seal*, marks the spare as complete;
//! 2. the log is merged into the file and emptied; both are synced;
//! 3. the seal is removed, and only then is anything appended to the log.
//!
//! An opening that finds a complete spare puts it in the log's place and continues with step 2. Every process that has
//! the store open holds a shared lock on the spare, and filling it takes an exclusive one: so a spare is never older
//! than what a running bus has written. A process that opens a store beside a running bus needs none, since SQLite's
//! index of the log exists and knows what failed. All this costs an opening after a crash one write of the log and a
//! few syncs; after an orderly shutdown there is no log.

use std::{
    hash::Hasher as _,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    sync::Arc,
};

use dacapo_core::{digest::StableHasher, store::StoreError};

use super::{log::WalContent, mark::Mark};
use crate::sqlite::{
    files::{Files, Held},
    page_one::{self, PageOne},
};

/// The suffixes of a store's other files: the write-ahead log, its index, the journal for a change of the first page,
/// the spare, its seal, the mark, and a backup that is being sent.
pub(in crate::sqlite) const SUFFIXES: &[&str] =
    &["-wal", "-shm", "-journal", "-spare", "-spare-whole", "-mark", "-backup"];

/// What a spare begins with.
const MAGIC: &[u8; 8] = b"dacapo-s";

/// Eight bytes each for the magic, the log's length and its checksum.
const HEADER: usize = 24;

/// The spare of a store.
#[derive(Debug)]
pub(in crate::sqlite) struct Spare {
    files: Arc<dyn Files>,
    store: PathBuf,
    /// SQLite's rollback journal, which exists while the first page changes: when the store is opened, and when it is closed.
    journal: PathBuf,
    log: PathBuf,
    copy: PathBuf,
    /// This file exists if the copy is complete and on the disk.
    seal: PathBuf,
    mark: Mark,
}

impl Spare {
    pub(in crate::sqlite) fn new(store: &Path, files: Arc<dyn Files>) -> Self {
        let mark = Mark::new(store, Arc::clone(&files));
        Self {
            files,
            store: store.to_owned(),
            journal: beside(store, "-journal"),
            log: beside(store, "-wal"),
            copy: beside(store, "-spare"),
            seal: beside(store, "-spare-whole"),
            mark,
        }
    }

    /// Call this before SQLite opens the store. It makes sure that the log is on the disk as it is in the system's cache.
    /// Returns `None` if another process has the store open, in which case that is not needed.
    pub(in crate::sqlite) fn prepare(&self) -> Result<Option<ExclusiveLock<'_>>, StoreError> {
        let Some(held) = self.try_lock()? else {
            return if self.files.exists(&self.store) { Ok(None) } else { Err(self.moved_error()) };
        };
        // SQLite is about to restore the first page from the journal. Like the log, that may be only in the system's cache.
        if let Some(journal) = self.read(&self.journal)?.filter(|journal| !journal.is_empty()) {
            self.overwrite(&self.journal, &journal)?;
        }
        if self.read(&self.seal)?.is_some() {
            let copy = self.read(&self.copy)?.unwrap_or_default();
            // The copy was on the disk before its seal was, so an invalid copy is damage.
            let log = decode(&copy).ok_or_else(|| damaged_spare(&self.copy))?;
            self.check_store(&self.copy, log)?;
            // The seal may be in the cache alone.
            self.overwrite(&self.seal, &[])?;
            self.overwrite(&self.log, log)?;
        } else {
            let log = self.read(&self.log)?.unwrap_or_default();
            self.check_store(&self.log, &log)?;
            self.mark.check(&log)?;
            if !log.is_empty() {
                self.overwrite(&self.copy, &encode(&log))?;
                self.overwrite(&self.seal, &[])?;
            }
        }
        Ok(Some(ExclusiveLock { spare: self, _held: held }))
    }

    /// Takes the exclusive lock. Returns `None` if another process has the store open.
    pub(in crate::sqlite) fn try_lock(&self) -> Result<Option<Held>, StoreError> {
        self.files.hold_alone(&self.copy).map_err(|error| io_error(&self.copy, &error))
    }

    /// Refuses a store's file that did not write this log. A new store would discard the log. Another store, or another
    /// state of this one, would be mixed with it.
    fn check_store(&self, path: &Path, log: &[u8]) -> Result<(), StoreError> {
        let Some(found) = WalContent::read(log).filter(|log| log.frames > 0) else { return Ok(()) };
        let (shown, log_shown) = (self.store.display(), path.display());
        let page =
            self.files.read_at(&self.store, 0, page_one::LENGTH).map_err(|error| io_error(&self.store, &error))?;
        let Some(page) = page.filter(|page| !page.is_empty()) else {
            return Err(StoreError::NotAStore(format!(
                "{shown} is not there, and {log_shown} is: the log of a store, with what was written to it last; put the \
                 store's file back beside it, or move everything away that begins with {shown}, to begin a new store"
            )));
        };
        // A page that cannot be read is refused by SQLite.
        let Some(page) = PageOne::read(&page) else { return Ok(()) };
        // Many logs do not change the first page. But the header says WAL mode before anything is written to a log.
        // Only an interrupted opening may have undone that, and then the log comes from a sealed spare.
        let expects_no_log = !page.has_log && path == self.log;
        let contradicts_log = found.page_one.is_some_and(|(first, last)| !page.matches_log(&first, &last));
        if expects_no_log || contradicts_log {
            return Err(StoreError::NotAStore(format!(
                "{log_shown} is not the log of what is in {shown}: the file was replaced, and the log of the former one was \
                 left; move {log_shown} away to go on without it, or put the former file back. `dacapo restore` replaces a \
                 store with all its files"
            )));
        }
        Ok(())
    }

    fn moved_error(&self) -> StoreError {
        let shown = self.store.display();
        StoreError::NotAStore(format!(
            "{shown} is not there, and a bus has it open: it was moved or deleted a moment ago; that bus ends by itself, and \
             then {shown} can be put back"
        ))
    }

    /// Call this when the whole log is merged and empty. It syncs the empty log, so that it stays empty, and clears the mark.
    pub(in crate::sqlite) fn sync_empty_log(&self) -> Result<(), StoreError> {
        self.overwrite(&self.log, &[])?;
        self.mark.clear()
    }

    /// Syncs the empty log, and overwrites the copy of an earlier log with zeros. The file stays, since the locks are on it.
    pub(in crate::sqlite) fn wipe(&self) -> Result<(), StoreError> {
        self.sync_empty_log()?;
        let length = self.read(&self.copy)?.map_or(0, |copy| copy.len());
        self.overwrite(&self.copy, &vec![0; length])
    }

    /// Removes the mark, the seal and the spare of a store that was closed cleanly.
    pub(in crate::sqlite) fn remove(&self, lock: Held) -> Result<(), StoreError> {
        for path in [self.mark.path(), &self.seal, &self.copy] {
            if self.files.exists(path) {
                self.files.remove(path).map_err(|error| io_error(path, &error))?;
            }
        }
        drop(lock);
        Ok(())
    }

    /// The mark, which checkpoints write for the next opening.
    pub(in crate::sqlite) fn mark(&self) -> &Mark {
        &self.mark
    }

    /// Takes the shared lock that a process holds for as long as it has the store open.
    pub(in crate::sqlite) fn share(&self) -> Result<Held, StoreError> {
        self.files.hold_together(&self.copy).map_err(|error| io_error(&self.copy, &error))
    }

    fn read(&self, path: &Path) -> Result<Option<Vec<u8>>, StoreError> {
        self.files.read(path).map_err(|error| io_error(path, &error))
    }

    fn overwrite(&self, path: &Path, content: &[u8]) -> Result<(), StoreError> {
        self.files.overwrite(path, content).map_err(|error| io_error(path, &error))
    }
}

/// While this lives, no other process has the store open, or can open it.
#[derive(Debug)]
pub(in crate::sqlite) struct ExclusiveLock<'a> {
    spare: &'a Spare,
    _held: Held,
}

impl ExclusiveLock<'_> {
    /// Call this when the whole log is merged. It makes that durable, and then removes the seal.
    pub(in crate::sqlite) fn end(self) -> Result<(), StoreError> {
        let Spare { files, seal, .. } = self.spare;
        self.spare.sync_empty_log()?;
        files.remove(seal).map_err(|error| io_error(seal, &error))
    }
}

/// The store's path with a suffix appended.
pub(in crate::sqlite) fn beside(store: &Path, suffix: &str) -> PathBuf {
    let mut path = store.as_os_str().to_owned();
    path.push(suffix);
    path.into()
}

pub(in crate::sqlite) fn io_error(path: &Path, error: &io::Error) -> StoreError {
    let is_denied = error.kind() == ErrorKind::PermissionDenied;
    let help = if is_denied { "check its permissions and those of its directory" } else { "see to the disk" };
    let message = format!("{}: {error}; {help} and start again", path.display());
    if error.kind() == ErrorKind::StorageFull { StoreError::Full(message) } else { StoreError::Io(message) }
}

fn damaged_spare(copy: &Path) -> StoreError {
    StoreError::Damaged(format!(
        "{} was whole and is not any more; see to the disk, and restore the newest backup",
        copy.display()
    ))
}

fn encode(content: &[u8]) -> Vec<u8> {
    let mut sealed = Vec::with_capacity(HEADER + content.len());
    sealed.extend_from_slice(MAGIC);
    sealed.extend_from_slice(&(content.len() as u64).to_le_bytes());
    sealed.extend_from_slice(&checksum(content).to_le_bytes());
    sealed.extend_from_slice(content);
    sealed
}

/// The log that a spare holds. `None` if the spare is incomplete or damaged.
fn decode(spare: &[u8]) -> Option<&[u8]> {
    let (header, rest) = spare.split_at_checked(HEADER)?;
    let number = |at: usize| header.get(at..at + 8).and_then(|bytes| bytes.try_into().ok()).map(u64::from_le_bytes);
    let length = number(8)?;
    let content = rest.get(..usize::try_from(length).ok()?)?;
    (header.starts_with(MAGIC) && number(16)? == checksum(content)).then_some(content)
}

pub(in crate::sqlite) fn checksum(content: &[u8]) -> u64 {
    let mut hasher = StableHasher::new(content.len() as u64);
    hasher.write(content);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spares_never_change_since_an_opening_that_was_cut_short_leaves_one() {
        let spare = encode(b"dacapo");
        let mut bytes = b"dacapo-s".to_vec();
        bytes.extend_from_slice(&6_u64.to_le_bytes());
        bytes.extend_from_slice(&7_121_161_904_453_174_839_u64.to_le_bytes());
        bytes.extend_from_slice(b"dacapo");
        assert_eq!(spare, bytes);
        assert_eq!(decode(&[&spare[..], b"what a longer one left"].concat()), Some(&b"dacapo"[..]));
        assert_eq!(decode(&spare[..spare.len() - 1]), None);
        assert_eq!(checksum(b""), 8_223_516_363_026_293_502);
    }
}
