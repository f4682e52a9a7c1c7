//! The spare: a copy of the write-ahead log that an opening makes before it trusts the log.
//!
//! A process whose sync failed may die before it recovers. The next one then reads from the system's cache what is not
//! on the disk, and cannot tell the difference. If it merged that into the file and the power failed, file and log
//! would no longer fit together. What is written again and synced is certainly on the disk. So:
//!
//! 1. the log is written anew, beside itself; once that is synced, a second file says that the spare is complete;
//! 2. the log is merged into the file and emptied; both are synced;
//! 3. the second file is removed, and only then is anything appended to the log.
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

/// How the names of a store's files go on beside its own: the log and its index, a journal of a change of the first
/// page, the spare and what says that it is whole, the mark, a backup that is sent.
pub(in crate::sqlite) const BESIDE: &[&str] =
    &["-wal", "-shm", "-journal", "-spare", "-spare-whole", "-mark", "-backup"];

/// What a spare begins with.
const MAGIC: &[u8; 8] = b"dacapo-s";

/// Magic, length and checksum.
const HEADER: usize = 24;

/// The spare of a store.
#[derive(Debug)]
pub(in crate::sqlite) struct Spare {
    files: Arc<dyn Files>,
    store: PathBuf,
    /// What SQLite keeps while the first page changes: when the store is opened, and when it is closed.
    journal: PathBuf,
    log: PathBuf,
    copy: PathBuf,
    /// It is there if the copy is whole, and on the disk.
    seal: PathBuf,
    mark: Mark,
}

impl Spare {
    pub(in crate::sqlite) fn of(store: &Path, files: Arc<dyn Files>) -> Self {
        let mark = Mark::of(store, Arc::clone(&files));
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

    /// Before SQLite opens the store: makes sure that its log is on the disk as it is in the system's cache.
    /// Nothing, and no need, where others have the store open.
    pub(in crate::sqlite) fn make(&self) -> Result<Option<ExclusiveLock<'_>>, StoreError> {
        let Some(held) = self.alone()? else {
            return if self.files.exists(&self.store) { Ok(None) } else { Err(self.is_open_elsewhere()) };
        };
        // SQLite is about to bring back from it what the first page was. It may be in the system's cache alone, like
        // the log.
        if let Some(journal) = self.read(&self.journal)?.filter(|journal| !journal.is_empty()) {
            self.overwrite(&self.journal, &journal)?;
        }
        if self.read(&self.seal)?.is_some() {
            let copy = self.read(&self.copy)?.unwrap_or_default();
            // It was on the disk before its seal was.
            let log = content(&copy).ok_or_else(|| rotten(&self.copy))?;
            self.check_store(&self.copy, log)?;
            // The seal may be in the cache alone.
            self.overwrite(&self.seal, &[])?;
            self.overwrite(&self.log, log)?;
        } else {
            let log = self.read(&self.log)?.unwrap_or_default();
            self.check_store(&self.log, &log)?;
            self.mark.check(&log)?;
            if !log.is_empty() {
                self.overwrite(&self.copy, &sealed(&log))?;
                self.overwrite(&self.seal, &[])?;
            }
        }
        Ok(Some(ExclusiveLock { spare: self, _held: held }))
    }

    /// An exclusive lock; none if another process has the store open.
    pub(in crate::sqlite) fn alone(&self) -> Result<Option<Held>, StoreError> {
        self.files.hold_alone(&self.copy).map_err(|error| io_error(&self.copy, &error))
    }

    /// Refuses a store that is not the one which wrote this log: a new one would throw the log away, and another one,
    /// or another state of the same, would be mixed with it.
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
        // Many logs do not change the first page. But a file says that it has a log before anything is written to one.
        // Only an opening that was cut short may have taken that back, and then the log is sealed.
        let has_none = !page.has_log && path == self.log;
        if has_none || found.page_one.is_some_and(|(first, last)| !page.has_changed_in(&first, &last)) {
            return Err(StoreError::NotAStore(format!(
                "{log_shown} is not the log of what is in {shown}: the file was replaced, and the log of the former one was \
                 left; move {log_shown} away to go on without it, or put the former file back. `dacapo restore` replaces a \
                 store with all its files"
            )));
        }
        Ok(())
    }

    fn is_open_elsewhere(&self) -> StoreError {
        let shown = self.store.display();
        StoreError::NotAStore(format!(
            "{shown} is not there, and a bus has it open: it was moved or deleted a moment ago; that bus ends by itself, and \
             then {shown} can be put back"
        ))
    }

    /// All of the log is in the file, and the log is empty; so that it stays so, that is synced, and so is that nothing
    /// is expected of the log any more.
    pub(in crate::sqlite) fn log_is_empty(&self) -> Result<(), StoreError> {
        self.overwrite(&self.log, &[])?;
        self.mark.clear()
    }

    /// Notes that the log is empty, and overwrites the copy of an earlier log. The file stays: it bears the locks.
    pub(in crate::sqlite) fn wipe(&self) -> Result<(), StoreError> {
        self.log_is_empty()?;
        let length = self.read(&self.copy)?.map_or(0, |copy| copy.len());
        self.overwrite(&self.copy, &vec![0; length])
    }

    /// Removes what lies beside a store that was closed in order.
    pub(in crate::sqlite) fn remove(&self, alone: Held) -> Result<(), StoreError> {
        for path in [self.mark.path(), &self.seal, &self.copy] {
            if self.files.exists(path) {
                self.files.remove(path).map_err(|error| io_error(path, &error))?;
            }
        }
        drop(alone);
        Ok(())
    }

    /// What checkpoints leave for the next opening.
    pub(in crate::sqlite) fn mark(&self) -> &Mark {
        &self.mark
    }

    /// For as long as the store is open.
    pub(in crate::sqlite) fn hold(&self) -> Result<Held, StoreError> {
        self.files.hold_together(&self.copy).map_err(|error| io_error(&self.copy, &error))
    }

    fn read(&self, path: &Path) -> Result<Option<Vec<u8>>, StoreError> {
        self.files.read(path).map_err(|error| io_error(path, &error))
    }

    fn overwrite(&self, path: &Path, content: &[u8]) -> Result<(), StoreError> {
        self.files.overwrite(path, content).map_err(|error| io_error(path, &error))
    }
}

/// No other process has the store open, or can open it.
#[derive(Debug)]
pub(in crate::sqlite) struct ExclusiveLock<'a> {
    spare: &'a Spare,
    _held: Held,
}

impl ExclusiveLock<'_> {
    /// All of the log is in the file: that is durable before the spare goes.
    pub(in crate::sqlite) fn end(self) -> Result<(), StoreError> {
        let Spare { files, seal, .. } = self.spare;
        self.spare.log_is_empty()?;
        files.remove(seal).map_err(|error| io_error(seal, &error))
    }
}

/// A file of the store beside it.
pub(in crate::sqlite) fn beside(store: &Path, ending: &str) -> PathBuf {
    let mut path = store.as_os_str().to_owned();
    path.push(ending);
    path.into()
}

pub(in crate::sqlite) fn io_error(path: &Path, error: &io::Error) -> StoreError {
    let is_denied = error.kind() == ErrorKind::PermissionDenied;
    let help = if is_denied { "check its permissions and those of its directory" } else { "see to the disk" };
    let message = format!("{}: {error}; {help} and start again", path.display());
    if error.kind() == ErrorKind::StorageFull { StoreError::Full(message) } else { StoreError::Io(message) }
}

fn rotten(copy: &Path) -> StoreError {
    StoreError::Damaged(format!(
        "{} was whole and is not any more; see to the disk, and restore the newest backup",
        copy.display()
    ))
}

fn sealed(content: &[u8]) -> Vec<u8> {
    let mut sealed = Vec::with_capacity(HEADER + content.len());
    sealed.extend_from_slice(MAGIC);
    sealed.extend_from_slice(&(content.len() as u64).to_le_bytes());
    sealed.extend_from_slice(&checksum(content).to_le_bytes());
    sealed.extend_from_slice(content);
    sealed
}

/// What a spare holds; none if it was not finished.
fn content(spare: &[u8]) -> Option<&[u8]> {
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
        let spare = sealed(b"dacapo");
        let mut bytes = b"dacapo-s".to_vec();
        bytes.extend_from_slice(&6_u64.to_le_bytes());
        bytes.extend_from_slice(&7_121_161_904_453_174_839_u64.to_le_bytes());
        bytes.extend_from_slice(b"dacapo");
        assert_eq!(spare, bytes);
        assert_eq!(content(&[&spare[..], b"what a longer one left"].concat()), Some(&b"dacapo"[..]));
        assert_eq!(content(&spare[..spare.len() - 1]), None);
        assert_eq!(checksum(b""), 8_223_516_363_026_293_502);
    }
}
