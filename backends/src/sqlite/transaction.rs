//! A transaction whose `BEGIN` and `COMMIT` are compiled once. Those of `rusqlite` are compiled each time, which costs as
//! much as a small read.

use dacapo_core::store::StoreError;
use rusqlite::Connection;

use super::error;

/// An open transaction. It is rolled back on drop unless it was committed.
pub(super) struct Transaction<'a>(&'a Connection);

impl<'a> Transaction<'a> {
    pub(super) fn begin_read(connection: &'a Connection) -> Result<Self, StoreError> {
        execute(connection, "BEGIN").map(|()| Self(connection))
    }

    pub(super) fn begin_write(connection: &'a Connection) -> Result<Self, StoreError> {
        execute(connection, "BEGIN IMMEDIATE").map(|()| Self(connection))
    }

    pub(super) fn commit(self) -> Result<(), StoreError> {
        execute(self.0, "COMMIT")
    }
}

impl Drop for Transaction<'_> {
    fn drop(&mut self) {
        if !self.0.is_autocommit() {
            // If this fails, so does the next `BEGIN`.
            let _ = execute(self.0, "ROLLBACK");
        }
    }
}

fn execute(connection: &Connection, sql: &str) -> Result<(), StoreError> {
    connection.prepare_cached(sql).and_then(|mut statement| statement.execute([])).map(drop).map_err(error::map)
}
