//! Closing a store: the write-ahead log is merged into the file, and the files beside it are removed.
//!
//! The file then says that it needs no log. So a copy of it is complete, it can be read on a read-only disk, and it can
//! be told from a copy that somebody made of a running store without its log.

use std::{path::PathBuf, sync::Arc, time::Duration};

use dacapo_core::store::StoreError;
use rusqlite::{Connection, config::DbConfig};

use super::{
    Options, Shared, Synchronous, error,
    files::Files,
    moved::{FileProblem, OpenFiles},
    open,
    wal::{checkpoint, spare::Spare},
};

/// How long to wait for others who are reading an old state of the store. Then the log stays, and the next start takes
/// it.
const READERS_WAIT: Duration = Duration::from_secs(1);

/// What is done when the last handle on a store goes.
#[derive(Debug)]
pub(super) struct Ending {
    pub(super) db: Shared,
    pub(super) path: PathBuf,
    pub(super) options: Options,
    /// None where the store is on no file system of the operating system's.
    pub(super) files: Option<Arc<OpenFiles>>,
    /// Nothing is left to be done.
    pub(super) is_over: bool,
}

impl Drop for Ending {
    fn drop(&mut self) {
        if !self.is_over
            && let Err(error) = self.end()
        {
            let store = self.path.display();
            tracing::warn!(%store, %error, "the store was not merged into one file; the next start does it");
        }
    }
}

impl Ending {
    /// Ends it now, and tells what came of it.
    pub(super) fn conclude(mut self) -> Result<(), StoreError> {
        self.is_over = true;
        self.end()
    }

    fn end(&self) -> Result<(), StoreError> {
        let mut db = self.db.lock();
        let files: Arc<dyn Files> = self.options.files();
        let spare = Spare::of(&self.path, Arc::clone(&files));
        match self.files.as_ref().map_or(Ok(()), |files| files.are_whole(|| db.pages_seen())) {
            Ok(()) => {}
            Err(FileProblem::Away(why)) => {
                // By what it has open, SQLite still reaches the file, wherever it is; by names, nothing may be touched.
                checkpoint::all(&db.connection)?;
                tracing::warn!(%why, "if the file was moved, it has all accepted events");
                return Ok(());
            }
            Err(FileProblem::Overwritten(why)) => {
                keep_log(&db.connection)?;
                let aside = self.files.as_ref().map(|files| files.put_log_aside()).transpose()?.flatten();
                let log = aside.unwrap_or_default();
                tracing::warn!(%why, log = %log.display(), "the write-ahead log of the former file was moved aside");
                return Ok(());
            }
            Err(FileProblem::Unknown(error)) => return Err(error),
        }
        if db.unknown_ground.is_some() {
            // An opening does not believe it before it is written anew.
            return keep_log(&db.connection);
        }
        db.hold = None;
        // Others who have the store open close it.
        let Some(alone) = spare.alone()? else { return Ok(()) };
        db.connection.busy_timeout(READERS_WAIT).map_err(error::map)?;
        checkpoint::all(&db.connection)?;
        if self.options.synchronous != Synchronous::Off {
            spare.log_is_empty()?;
        }
        db.connection.busy_timeout(Duration::ZERO).map_err(error::map)?;
        match open::set_journal_mode(&db.connection, "delete") {
            Ok(_) => {}
            // Somebody looks on: the empty log is theirs.
            Err(error) if error.sqlite_error_code() == Some(rusqlite::ErrorCode::DatabaseBusy) => {}
            Err(error) => return Err(error::map(error)),
        }
        spare.remove(alone)
    }
}

/// Has SQLite leave the log where it is when the connection is closed.
fn keep_log(connection: &Connection) -> Result<(), StoreError> {
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true).map(drop).map_err(error::map)
}
