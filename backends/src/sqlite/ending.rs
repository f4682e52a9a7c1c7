//! Closing a store: the write-ahead log is merged into the file, and the files beside it are removed.
//!
//! The file's header then says that it needs no log. So a copy of the file is complete, can be read on a read-only disk, and
//! can be distinguished from a copy that somebody made of a running store without its log.

use std::{path::PathBuf, sync::Arc, time::Duration};

use dacapo_core::store::StoreError;
use rusqlite::{Connection, config::DbConfig};

use super::{
    Options, SharedDb, Synchronous, error,
    files::Files,
    moved::{FileProblem, OpenFiles},
    open,
    wal::{checkpoint, spare::Spare},
};

/// How long to wait for readers of an old state of the store. After that the log stays, and the next start merges it.
const READERS_TIMEOUT: Duration = Duration::from_secs(1);

/// Closes the store when its last handle is dropped.
#[derive(Debug)]
pub(super) struct Closer {
    pub(super) db: SharedDb,
    pub(super) path: PathBuf,
    pub(super) options: Options,
    /// `None` for a store on a custom file system.
    pub(super) files: Option<Arc<OpenFiles>>,
    pub(super) is_closed: bool,
}

impl Drop for Closer {
    fn drop(&mut self) {
        if !self.is_closed
            && let Err(error) = self.merge_and_clean_up()
        {
            let store = self.path.display();
            tracing::warn!(%store, %error, "the store was not merged into one file; the next start does it");
        }
    }
}

impl Closer {
    /// Closes the store now, and returns the result, which `drop` can only log.
    pub(super) fn close(mut self) -> Result<(), StoreError> {
        self.is_closed = true;
        self.merge_and_clean_up()
    }

    fn merge_and_clean_up(&self) -> Result<(), StoreError> {
        let mut db = self.db.lock();
        let files: Arc<dyn Files> = self.options.files();
        let spare = Spare::new(&self.path, Arc::clone(&files));
        match self.files.as_ref().map_or(Ok(()), |files| files.are_whole(|| db.pages_seen())) {
            Ok(()) => {}
            Err(FileProblem::Moved(why)) => {
                // SQLite still reaches the file through its open descriptors, wherever it is. Nothing may be touched by path.
                checkpoint::merge_all(&db.connection)?;
                tracing::warn!(%why, "if the file was moved, it has all accepted events");
                return Ok(());
            }
            Err(FileProblem::Overwritten(why)) => {
                keep_log(&db.connection)?;
                let aside = self.files.as_ref().map(|files| files.move_log_aside()).transpose()?.flatten();
                let log = aside.unwrap_or_default();
                tracing::warn!(%why, log = %log.display(), "the write-ahead log of the former file was moved aside");
                return Ok(());
            }
            Err(FileProblem::Unknown(error)) => return Err(error),
        }
        if db.needs_recovery.is_some() {
            // The last commit's outcome is unknown. The next opening trusts the log only after it has written it again.
            return keep_log(&db.connection);
        }
        // Every process that has the store open holds a shared lock on the *spare*, a copy of the log. Release ours.
        db.hold = None;
        // If another process has the store open, that one closes it.
        let Some(exclusive) = spare.try_lock()? else { return Ok(()) };
        db.connection.busy_timeout(READERS_TIMEOUT).map_err(error::map)?;
        checkpoint::merge_all(&db.connection)?;
        if self.options.synchronous != Synchronous::Off {
            spare.sync_empty_log()?;
        }
        db.connection.busy_timeout(Duration::ZERO).map_err(error::map)?;
        match open::set_journal_mode(&db.connection, "delete") {
            Ok(_) => {}
            // A reader is still connected, so leave the empty log to it.
            Err(error) if error.sqlite_error_code() == Some(rusqlite::ErrorCode::DatabaseBusy) => {}
            Err(error) => return Err(error::map(error)),
        }
        spare.remove(exclusive)
    }
}

/// Makes SQLite leave the write-ahead log as it is when the connection is closed.
fn keep_log(connection: &Connection) -> Result<(), StoreError> {
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true).map(drop).map_err(error::map)
}
