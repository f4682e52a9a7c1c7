//! Checkpoints: the write-ahead log is merged into the file once it is long enough.
//!
//! SQLite can do this after a commit, but then ignores any error. That loses data after a failed sync: the operating
//! system reports the log's unsynced end (the padding behind the last commit) as written. The next commit would be
//! chained behind it, its own sync would succeed, and a power cut would take both. So the store runs checkpoints
//! itself, and after a failure it appends nothing until a recovery has started the log anew.

use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering},
};

use dacapo_core::store::StoreError;
use rusqlite::{Connection, hooks::Wal};

use super::mark::Mark;
use crate::sqlite::error;

/// Tracks the length of the write-ahead log, and runs a checkpoint when it is too long.
#[derive(Debug)]
pub(in crate::sqlite) struct Checkpointer {
    pages: Arc<AtomicU32>,
    checkpoint_pages: u32,
    /// The file that records how many frames a checkpoint merges. `None` if commits are not synced, since it is then unknown
    /// how much of the log is on the disk.
    mark: Option<Mark>,
}

impl Checkpointer {
    /// Makes the connection report the log's length, and turns off its automatic checkpoints.
    pub(in crate::sqlite) fn watch(
        connection: &mut Connection,
        checkpoint_pages: u32,
        mark: Option<Mark>,
    ) -> Result<Self, StoreError> {
        let pages = Arc::new(AtomicU32::new(0));
        let reported = Arc::clone(&pages);
        // This takes the place of SQLite's own hook, the automatic checkpoint.
        connection
            .wal_hook(Some(move |_: &mut Wal, pages| {
                reported.store(u32::try_from(pages).unwrap_or(0), Ordering::Relaxed);
                Ok(())
            }))
            .map_err(error::map)?;
        Ok(Self { pages, checkpoint_pages, mark })
    }

    /// Records that the whole log is merged into the file, and that the next commit starts it again.
    pub(in crate::sqlite) fn clear_mark(&self) -> Result<(), StoreError> {
        self.mark.as_ref().map_or(Ok(()), Mark::clear)
    }

    /// Whether each commit syncs the log.
    #[cfg(target_os = "linux")]
    pub(in crate::sqlite) fn is_synced(&self) -> bool {
        self.mark.is_some()
    }

    /// Pages in the log after the last commit.
    pub(in crate::sqlite) fn pages(&self) -> u32 {
        self.pages.load(Ordering::Relaxed)
    }

    /// If the log is long enough, merges as much of it as readers allow. All of the log must be on the disk.
    pub(in crate::sqlite) fn checkpoint_if_due(&self, connection: &Connection) -> Result<(), StoreError> {
        if self.pages() < self.checkpoint_pages { Ok(()) } else { self.checkpoint(connection) }
    }

    /// Merges the whole log into the file and empties it. Returns false if readers block that.
    pub(in crate::sqlite) fn empty(&self, connection: &Connection) -> Result<bool, StoreError> {
        self.checkpoint(connection)?;
        truncate(connection)
    }

    fn checkpoint(&self, connection: &Connection) -> Result<(), StoreError> {
        let pages = self.pages();
        let begun = self.mark.as_ref().map(|mark| mark.begin(u64::from(pages))).transpose()?;
        let (in_log, merged): (i64, i64) = connection
            .query_row("PRAGMA wal_checkpoint(PASSIVE)", [], |row| Ok((row.get(1)?, row.get(2)?)))
            .map_err(error::map)?;
        // Blocking readers are not a failure: the log keeps growing, and the next commit tries again.
        match begun {
            Some(begun) if in_log == merged => begun.end(),
            _ => Ok(()),
        }
    }
}

/// Merges the whole log into the file, syncs both, and empties the log.
pub(in crate::sqlite) fn merge_all(connection: &Connection) -> Result<(), StoreError> {
    if truncate(connection)? {
        return Ok(());
    }
    Err(StoreError::Io("another process has been reading an old state of the file for too long; end it".to_owned()))
}

fn truncate(connection: &Connection) -> Result<bool, StoreError> {
    let busy: i64 =
        connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get(0)).map_err(error::map)?;
    Ok(busy == 0)
}
