//! The markers of an [unfinished restore](crate::unfinished) on SQLite: a file beside the store, or a table in it.

use std::path::{Path, PathBuf};

use dacapo_core::store::StoreError;

use super::{Db, SqliteReader, SqliteStore, error, files, wal::spare::beside};
use crate::unfinished::{RestoreMark, TABLE, UnfinishedRestore};

/// Whether a restore has begun to put a backup in this store's place, and has not finished.
#[doc(hidden)]
pub fn is_being_replaced(store: &Path) -> bool {
    marker_path(&files::resolve(store)).exists()
}

/// The file that marks [`UnfinishedRestore::Backup`].
pub(super) fn marker_path(store: &Path) -> PathBuf {
    beside(store, ".unfinished-restore")
}

impl RestoreMark for SqliteStore {
    fn unfinished_restore(&self) -> Result<Option<UnfinishedRestore>, StoreError> {
        self.db.lock().unfinished_restore()
    }

    fn mark_unfinished(&mut self) -> Result<(), StoreError> {
        let sql = format!("CREATE TABLE IF NOT EXISTS {TABLE} (one INTEGER PRIMARY KEY) STRICT");
        self.db.lock().connection.execute_batch(&sql).map_err(error::map)
    }

    fn mark_finished(&mut self) -> Result<(), StoreError> {
        self.db.lock().connection.execute_batch(&format!("DROP TABLE IF EXISTS {TABLE}")).map_err(error::map)
    }
}

impl SqliteReader {
    pub(crate) fn unfinished_restore(&self) -> Result<Option<UnfinishedRestore>, StoreError> {
        self.db.lock().unfinished_restore()
    }
}

impl Db {
    fn unfinished_restore(&self) -> Result<Option<UnfinishedRestore>, StoreError> {
        let sql = "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = ?1)";
        let is_marked: bool = self.connection.query_row(sql, [TABLE], |row| row.get(0)).map_err(error::map)?;
        Ok(is_marked.then_some(UnfinishedRestore::LostEvents))
    }
}
