//! Erases all traces of replaced values from a state in SQLite, while reads continue.
//!
//! SQLite zeroes what is deleted, but a page may keep an old copy of a row that has moved. Only a new table has none. `VACUUM` would
//! block all reads, so the rows are copied and the old table is emptied in slices. The caller is the only writer.

use std::{
    sync::{Mutex, PoisonError},
    thread,
    time::Duration,
};

use rusqlite::{Connection, Result};

/// The table that the rows are copied to. It exists only during a scrub, or after a crash.
pub(super) const SPARE_TABLE: &str = "spare";

const SLICE_ROWS: usize = 512;

/// Lets a reader take the connection between two slices.
const PAUSE: Duration = Duration::from_micros(100);

pub(super) fn scrub(connection: &Mutex<Connection>) -> Result<()> {
    let lock = || connection.lock().unwrap_or_else(PoisonError::into_inner);
    let in_slices = |statement: String| {
        while lock().prepare_cached(&statement)?.execute([])? > 0 {
            thread::park_timeout(PAUSE);
        }
        Ok::<(), rusqlite::Error>(())
    };
    lock().execute_batch(&format!(
        "DROP TABLE IF EXISTS {SPARE_TABLE};
         CREATE TABLE {SPARE_TABLE} (key TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;
         INSERT INTO {SPARE_TABLE} SELECT * FROM state ORDER BY key LIMIT 1"
    ))?;
    in_slices(format!(
        "INSERT INTO {SPARE_TABLE} SELECT * FROM state WHERE key > (SELECT max(key) FROM {SPARE_TABLE}) ORDER BY key LIMIT {SLICE_ROWS}"
    ))?;
    {
        let mut connection = lock();
        let swap = connection.transaction()?;
        swap.execute_batch(&format!(
            "ALTER TABLE state RENAME TO former; ALTER TABLE {SPARE_TABLE} RENAME TO state; ALTER TABLE former RENAME TO {SPARE_TABLE}"
        ))?;
        swap.commit()?;
    }
    in_slices(format!("DELETE FROM {SPARE_TABLE} WHERE key IN (SELECT key FROM {SPARE_TABLE} LIMIT {SLICE_ROWS})"))?;
    lock().execute_batch(&format!("DROP TABLE {SPARE_TABLE}"))?;
    lock().query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(()))
}
