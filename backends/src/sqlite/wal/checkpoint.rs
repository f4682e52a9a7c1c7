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

/// How long the write-ahead log has become, and when that is too long.
#[derive(Debug)]
pub(in crate::sqlite) struct LogLength {
    pages: Arc<AtomicU32>,
    checkpoint_pages: u32,
    /// None where commits are not synced, since it is then unknown how much of the log is on the disk.
    mark: Option<Mark>,
}

impl LogLength {
    /// Has this connection tell how long the log is, and leave checkpoints to its holder.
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

    /// All of the log is in the file, and the next commit begins it anew.
    pub(in crate::sqlite) fn emptied(&self) -> Result<(), StoreError> {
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

    /// Brings as much of the log into the file as readers allow, if it is time. All of the log must be on the disk.
    pub(in crate::sqlite) fn checkpoint_if_due(&self, connection: &Connection) -> Result<(), StoreError> {
        if self.pages() < self.checkpoint_pages { Ok(()) } else { self.checkpoint(connection) }
    }

    /// Brings all of the log into the file and empties it; says no if readers are in the way.
    pub(in crate::sqlite) fn empty(&self, connection: &Connection) -> Result<bool, StoreError> {
        self.checkpoint(connection)?;
        truncate(connection)
    }

    fn checkpoint(&self, connection: &Connection) -> Result<(), StoreError> {
        let pages = self.pages();
        let begun = self.mark.as_ref().map(|mark| mark.begin(u64::from(pages))).transpose()?;
        let (there, taken): (i64, i64) = connection
            .query_row("PRAGMA wal_checkpoint(PASSIVE)", [], |row| Ok((row.get(1)?, row.get(2)?)))
            .map_err(error::map)?;
        // Readers that are in the way are no failure: the log goes on growing, and the next commit tries again.
        match begun {
            Some(begun) if there == taken => begun.end(),
            _ => Ok(()),
        }
    }
}

/// Brings the whole log into the file, syncs both, and empties the log.
pub(in crate::sqlite) fn all(connection: &Connection) -> Result<(), StoreError> {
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
