//! The personal values of a following backup, in the file that every backup has for them.
//!
//! As in a store, values are only appended, and a forgotten one is overwritten where it is. The file lists those in
//! `erased`, so that its twin finds them. It may be ahead of the backup, so rows may arrive twice.

use dacapo_core::{Position, personal::annex::Lifetime};
use rusqlite::{Connection, Result};

use super::wire::Head;
use crate::sqlite::personal::{self, annexes};

pub(super) fn add_tables(values: &Connection) -> Result<()> {
    values.execute_batch(
        "BEGIN;
         CREATE TABLE IF NOT EXISTS backup (position INTEGER NOT NULL, log INTEGER NOT NULL, hash TEXT NOT NULL) STRICT;
         CREATE TABLE IF NOT EXISTS personal_values (id INTEGER PRIMARY KEY, salted BLOB NOT NULL) STRICT;
         CREATE TABLE IF NOT EXISTS erased (number INTEGER PRIMARY KEY, id INTEGER NOT NULL) STRICT;
         INSERT INTO backup SELECT 0, 0, '' WHERE NOT EXISTS (SELECT 1 FROM backup);
         COMMIT",
    )
}

/// Returns the head of the log up to which the file has the values.
pub(super) fn head(values: &Connection) -> Result<Head> {
    let (position, log, hash) = values.query_row("SELECT position, log, hash FROM backup", [], |row| row.try_into())?;
    Ok(Head { log, position, hash })
}

/// Moves the head forward. Does nothing if it is already further.
pub(super) fn advance(values: &Connection, head: &Head) -> Result<()> {
    let sql = "UPDATE backup SET position = ?1, log = ?2, hash = ?3 WHERE position < ?1";
    values.execute(sql, (head.position, head.log, &head.hash)).map(drop)
}

pub(super) fn add(values: &Connection, id: i64, salted: &[u8]) -> Result<()> {
    let insert = format!("INSERT OR IGNORE INTO {} VALUES (?1, ?2)", personal::table_of(id));
    let added = values.prepare_cached(&insert)?.execute((id, salted))?;
    // The value was forgotten between its two arrivals, so no row will say whose it was. Erase it here.
    if added == 0 && salted.iter().all(|byte| *byte == 0) {
        erase(values, id)?;
    }
    Ok(())
}

pub(super) fn erase(values: &Connection, id: i64) -> Result<()> {
    personal::forget_value(values, id)?;
    values.prepare_cached("INSERT INTO erased (id) VALUES (?1)")?.execute([id]).map(drop)
}

/// Brings into the twin what only the named file has.
pub(super) fn catch_up(twin: &Connection, named: &Connection) -> Result<()> {
    let transaction = twin.unchecked_transaction()?;
    for table in personal::value_tables(named)? {
        let mut added = named.prepare(&format!("SELECT id, salted FROM {table} WHERE id > ?1 ORDER BY id"))?;
        for row in added.query_map([last_value_id(&head(twin)?)], |row| <(i64, Vec<u8>)>::try_from(row))? {
            let (id, salted) = row?;
            add(twin, id, &salted)?;
        }
    }
    if annexes::has_tables(named)? {
        for lifetime in Lifetime::ALL {
            annexes::last_expired(named, lifetime)?.into_iter().try_for_each(|id| annexes::expire(twin, id))?;
        }
    }
    let known: i64 = twin.query_row("SELECT coalesce(max(number), 0) FROM erased", [], |row| row.get(0))?;
    let mut erased = named.prepare("SELECT id FROM erased WHERE number > ?1 ORDER BY number")?;
    for id in erased.query_map([known], |row| row.get(0))? {
        erase(twin, id?)?;
    }
    advance(twin, &head(named)?)?;
    transaction.commit()
}

/// Removes the values of events after `head`.
pub(super) fn truncate(values: &Connection, head: &Head) -> Result<()> {
    let transaction = values.unchecked_transaction()?;
    for table in personal::value_tables(values)? {
        values.execute(&format!("DELETE FROM {table} WHERE id > ?1"), [last_value_id(head)])?;
    }
    values.execute("UPDATE backup SET position = ?1, log = ?2, hash = ?3", (head.position, head.log, &head.hash))?;
    transaction.commit()?;
    // Deleting moves rows, which may leave copies of them that a later erasure would not reach.
    values.execute_batch("VACUUM")
}

fn last_value_id(head: &Head) -> i64 {
    personal::value_id(Position(head.position as u64), u16::MAX)
}
