//! Reads single rows of a state in SQLite, while its writer continues.
//!
//! A read that fails finds nothing, and is recorded. From then on nothing is saved or sent, and the instance exits.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, OnceLock, PoisonError},
};

use dacapo_core::{Key, Version};
use rusqlite::{Connection, OptionalExtension as _, types::FromSql};
use serde_json::Value;

use super::{StoreError, writer::Writer};

/// The most rows (values, versions and marks) that an instance holds in memory before it reads them from the file instead.
pub(in crate::lua) const ROWS_IN_MEMORY_MAX: usize = 8_192;

/// The same, in bytes. The instance then waits for the writer, so this bounds the writer's queue too.
pub(in crate::lua) const BYTES_IN_MEMORY_MAX: usize = 32 << 20;

/// Why the state store of a running instance could not be read.
pub(in crate::lua) type ReadFailure = Arc<OnceLock<StoreError>>;

pub(in crate::lua) struct SavedRows {
    pub(super) connection: Arc<Mutex<Connection>>,
    pub(super) writer: Arc<Writer>,
    pub(super) failure: ReadFailure,
}

impl SavedRows {
    /// Waits until the file has every change so far. False if that takes too long.
    pub(in crate::lua) fn flush(&self) -> bool {
        self.writer.flush()
    }

    pub(in crate::lua) fn value(&self, name: &str) -> Option<Arc<Value>> {
        let text: String = self.query_one("SELECT value FROM state WHERE key = ?1", name)?;
        self.ok_or_record(crate::lua::state_numbers::from_json(&text).map_err(StoreError::from)).map(Arc::new)
    }

    pub(in crate::lua) fn version(&self, key: &Key) -> Option<Version> {
        let version: i64 = self.query_one("SELECT version FROM versions WHERE key = ?1", key.as_str())?;
        Some(Version(version as u64))
    }

    pub(in crate::lua) fn is_foreign(&self, name: &str) -> bool {
        // The table `gathered` lists the *foreign* names: those that events of another key write.
        self.query_one("SELECT 1 FROM gathered WHERE key = ?1", name).unwrap_or(false)
    }

    pub(in crate::lua) fn has_foreign(&self) -> bool {
        self.query_one("SELECT 1 FROM gathered WHERE key >= ?1 LIMIT 1", "").unwrap_or(false)
    }

    pub(in crate::lua) fn names(&self, prefix: &str) -> BTreeSet<String> {
        let names = self.read(|connection| {
            let mut select = connection.prepare_cached("SELECT key FROM state WHERE key >= ?1 ORDER BY key")?;
            let rows = select.query_map([prefix], |row| row.get::<_, String>(0))?;
            rows.take_while(|row| row.as_ref().map_or(true, |name| name.starts_with(prefix))).collect()
        });
        names.unwrap_or_default()
    }

    fn query_one<T: FromSql>(&self, select: &str, name: &str) -> Option<T> {
        self.read(|connection| connection.prepare_cached(select)?.query_row([name], |row| row.get(0)).optional())?
    }

    fn read<T>(&self, read: impl FnOnce(&Connection) -> rusqlite::Result<T>) -> Option<T> {
        let connection = self.connection.lock().unwrap_or_else(PoisonError::into_inner);
        self.ok_or_record(read(&connection).map_err(StoreError::from))
    }

    fn ok_or_record<T>(&self, result: Result<T, StoreError>) -> Option<T> {
        result.map_err(|error| self.failure.get_or_init(|| error)).ok()
    }
}
