//! Personal values in a SQLite store. A store gets their tables with its first declaration or value.
//!
//! SQLite may leave a copy of a row behind when it moves it to another page, also with `secure_delete`. So values are only
//! appended, and a forgotten one is overwritten by as many zeros: neither moves a row.

pub(super) mod backup;
pub(super) mod cleaning;

use std::collections::BTreeSet;

use dacapo_core::{
    Event, Key, Position,
    limits::FORGETTING_KEYS_MAX,
    personal::{self, AffectedKeys, Change},
    store::StoreError,
};
use rusqlite::Connection;

use super::{error, rows::row, schema};

pub(super) const TABLES: &str = "
-- The id is 65536 times the event's position, plus the number of the value in it. Zeros fill up salt and value.
CREATE TABLE personal_values (id INTEGER PRIMARY KEY, salted BLOB NOT NULL) STRICT;

-- Whose the values are that are not forgotten.
CREATE TABLE personal_about (person TEXT NOT NULL, id INTEGER NOT NULL, PRIMARY KEY (person, id)) STRICT, WITHOUT ROWID;

-- One row while the files beside the store have not followed the last event on `$personal`.
CREATE TABLE personal_cleaning (due INTEGER PRIMARY KEY CHECK (due = 1)) STRICT;
";

/// A value is padded to a multiple of this length, so that its zeros do not reveal how long a name was.
const BLOCK_BYTES: usize = 128;

/// Whether the store has the tables. SQLite answers from its cached schema, without reading.
pub(super) fn has_tables(connection: &Connection) -> Result<bool, StoreError> {
    connection.table_exists(Some("main"), "personal_values").map_err(error::map)
}

/// Writes an event's personal values, and erases those of the persons that it forgets.
pub(super) fn write(connection: &Connection, event: &Event) -> Result<(), StoreError> {
    let change = Change::of(event);
    if change.is_none() && personal::parts(event).is_empty() {
        return Ok(());
    }
    if !has_tables(connection)? {
        connection.execute_batch(TABLES).map_err(error::map)?;
        schema::raise_version(connection, schema::PERSONAL)?;
    }
    write_rows(connection, event, change.as_ref()).map_err(error::map)
}

/// Fills the personal values into a stored event that has personal fields.
pub(super) fn with_values(connection: &Connection, stored: Event) -> Result<Event, StoreError> {
    let ids = [value_id(stored.position, 0), value_id(stored.position, u16::MAX)];
    let rows: Vec<(i64, Vec<u8>)> = connection
        .prepare_cached("SELECT id, salted FROM personal_values WHERE id BETWEEN ?1 AND ?2")
        .and_then(|mut statement| statement.query_map(ids, |row| row.try_into())?.collect())
        .map_err(error::map)?;
    // The low 16 bits of an id are the value's number in the event. A forgotten value is all zeros, and is left out.
    let values =
        rows.iter().map(|(id, row)| (*id as u16, String::from_utf8_lossy(row).trim_end_matches('\0').to_owned()));
    personal::shown(stored, values.filter(|(_, salted)| !salted.is_empty()))
}

/// The keys whose events have values of these persons. It stops once it has found more than `FORGETTING_KEYS_MAX`.
pub(super) fn keys_about(connection: &Connection, persons: &[Key]) -> Result<AffectedKeys, StoreError> {
    let mut affected = AffectedKeys::new(BTreeSet::new(), row::end(connection)?);
    if !has_tables(connection)? {
        return Ok(affected);
    }
    let sql = "SELECT DISTINCT k.key FROM personal_about a JOIN events e ON e.position = a.id >> 16 JOIN keys k ON k.id = e.key
               WHERE a.person = ?1 LIMIT ?2";
    let mut statement = connection.prepare_cached(sql).map_err(error::map)?;
    for person in persons {
        let found =
            statement.query_map((person.as_str(), FORGETTING_KEYS_MAX as i64 + 1), |row| row.get::<_, String>(0));
        for key in found.map_err(error::map)? {
            let key = Key::new(key.map_err(error::map)?);
            affected.keys.insert(key.map_err(|error| StoreError::Damaged(format!("a key is invalid: {error}")))?);
        }
        if affected.keys.len() > FORGETTING_KEYS_MAX {
            break;
        }
    }
    Ok(affected)
}

fn write_rows(connection: &Connection, event: &Event, change: Option<&Change>) -> rusqlite::Result<()> {
    delete_securely(connection)?;
    for value in personal::values(event) {
        let (id, mut row) = (value_id(event.position, value.part), value.salted.as_bytes().to_vec());
        row.resize(row.len().next_multiple_of(BLOCK_BYTES), 0);
        connection.prepare_cached("INSERT INTO personal_values VALUES (?1, ?2)")?.execute((id, row))?;
        for person in value.about {
            connection.prepare_cached("INSERT INTO personal_about VALUES (?1, ?2)")?.execute((person.as_str(), id))?;
        }
    }
    if let Some(Change::Forgotten(persons)) = change {
        let overwrite = "UPDATE personal_values SET salted = zeroblob(length(salted))
                         WHERE id IN (SELECT id FROM personal_about WHERE person = ?1)";
        for person in persons {
            connection.prepare_cached(overwrite)?.execute([person.as_str()])?;
            connection.prepare_cached("DELETE FROM personal_about WHERE person = ?1")?.execute([person.as_str()])?;
        }
    }
    if change.is_some() {
        connection.execute("INSERT OR IGNORE INTO personal_cleaning VALUES (1)", [])?;
    }
    Ok(())
}

/// Makes SQLite overwrite what it frees from now on, such as a table's first page when the table outgrows it.
pub(super) fn delete_securely(connection: &Connection) -> rusqlite::Result<()> {
    connection.pragma_update(None, "secure_delete", true)
}

/// The row id of the value with the number `part` in the event at this position.
pub(super) fn value_id(position: Position, part: u16) -> i64 {
    (position.0 << 16 | u64::from(part)) as i64
}
