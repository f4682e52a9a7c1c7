//! Personal values in a SQLite store. A store gets their tables with its first declaration, value or [annex](annexes).
//!
//! SQLite may leave a copy of a row behind when it moves it to another page, also with `secure_delete`. So values are only
//! appended, and a forgotten one is overwritten by as many zeros: neither moves a row.

pub(super) mod annexes;
pub(super) mod backup;
pub(super) mod cleaning;

use std::{collections::BTreeSet, sync::Arc};

use dacapo_core::{
    Event, Key, Position,
    limits::FORGETTING_KEYS_MAX,
    personal::{self, AffectedKeys, Change, Expiry, annex::Lifetime},
    store::StoreError,
};
use rusqlite::Connection;

use super::{error, rows::row, schema};

pub(super) const TABLES: &str = "
-- The id is 65536 times the event's position, plus the number of the value in it. Zeros fill up salt and value.
CREATE TABLE personal_values (id INTEGER PRIMARY KEY, salted BLOB NOT NULL) STRICT;

-- Whose the values are that are not forgotten.
CREATE TABLE personal_about (person TEXT NOT NULL, id INTEGER NOT NULL, PRIMARY KEY (person, id)) STRICT, WITHOUT ROWID;

-- One row while the files beside the store have not followed the last forgetting, declaration or expiry.
CREATE TABLE personal_cleaning (due INTEGER PRIMARY KEY CHECK (due = 1)) STRICT;
";

/// A value is padded to a multiple of this length, so that its zeros do not reveal how long a name was.
const BLOCK_BYTES: usize = 128;

/// Whether the store has the tables. SQLite answers from its cached schema, without reading.
pub(super) fn has_tables(connection: &Connection) -> Result<bool, StoreError> {
    connection.table_exists(Some("main"), "personal_values").map_err(error::map)
}

/// The tables with values that a file has.
pub(super) fn value_tables(connection: &Connection) -> rusqlite::Result<Vec<&'static str>> {
    let of_annexes = annexes::has_tables(connection)?.then(|| Lifetime::ALL.map(annexes::table));
    Ok(["personal_values"].into_iter().chain(of_annexes.into_iter().flatten()).collect())
}

/// The table of the value with this id. The low 16 bits of an id are the value's number in its event.
pub(super) fn table_of(id: i64) -> &'static str {
    Lifetime::of_part(id as u16).map_or("personal_values", annexes::table)
}

/// Writes the personal values of a commit's events, and erases what those forget or let expire. The events must have their rows.
pub(super) fn write(connection: &Connection, events: &[Arc<Event>]) -> Result<(), StoreError> {
    let mut is_prepared = false;
    for event in events {
        let (change, expiry) = (Change::of(event), Expiry::of(event));
        let has_annexes = || annexes::has_tables(connection).map_err(error::map);
        if (change.is_none() && personal::parts(event).is_empty()) && (expiry.is_none() || !has_annexes()?) {
            continue;
        }
        if !std::mem::replace(&mut is_prepared, true) {
            delete_securely(connection).map_err(error::map)?;
            if !has_tables(connection)? {
                connection.execute_batch(TABLES).map_err(error::map)?;
                schema::raise_version(connection, schema::PERSONAL)?;
            }
        }
        if Lifetime::of(event).is_some() && !has_annexes()? {
            annexes::add_tables(connection).and_then(|()| annexes::mark_as_store(connection)).map_err(error::map)?;
            schema::raise_version(connection, schema::ANNEXES)?;
        }
        write_rows(connection, event).map_err(error::map)?;
        if change.is_some() || expiry.is_some() {
            erase(connection, change.as_ref(), expiry).map_err(error::map)?;
        }
    }
    Ok(())
}

/// Fills the personal values into a stored event that has personal fields or an annex.
pub(super) fn with_values(connection: &Connection, stored: Event) -> Result<Event, StoreError> {
    let text_of =
        |(id, row): (i64, Vec<u8>)| (id as u16, String::from_utf8_lossy(&row).trim_end_matches('\0').to_owned());
    if personal::has_annex(&stored) {
        let row = annexes::read(connection, stored.position).map_err(error::map)?;
        return personal::shown(stored, row.map(text_of));
    }
    let ids = [value_id(stored.position, 0), value_id(stored.position, u16::MAX)];
    let rows: Vec<(i64, Vec<u8>)> = connection
        .prepare_cached("SELECT id, salted FROM personal_values WHERE id BETWEEN ?1 AND ?2")
        .and_then(|mut statement| statement.query_map(ids, |row| row.try_into())?.collect())
        .map_err(error::map)?;
    // A forgotten value is all zeros, and is left out.
    personal::shown(stored, rows.into_iter().map(text_of).filter(|(_, salted)| !salted.is_empty()))
}

/// The ids of the values that are forgotten with a person or a handle. The handle of an annex names its key, and has no row.
pub(super) fn ids_about(connection: &Connection, name: &str) -> rusqlite::Result<Vec<i64>> {
    let mut about = connection.prepare_cached("SELECT id FROM personal_about WHERE person = ?1")?;
    let mut ids: Vec<i64> = about.query_map([name], |row| row.get(0))?.collect::<Result<_, _>>()?;
    if let Some(key) = personal::record_key_of(name)
        && annexes::has_tables(connection)?
    {
        let sql = "SELECT position FROM keys JOIN events ON events.key = keys.id WHERE keys.key = ?1";
        for position in connection.prepare_cached(sql)?.query_map([key], |row| row.get::<_, i64>(0))? {
            let position = Position(position? as u64);
            ids.extend(Lifetime::ALL.map(|lifetime| value_id(position, lifetime.part())));
        }
    }
    Ok(ids)
}

/// Overwrites a value with zeros, unless it has expired.
pub(super) fn forget_value(connection: &Connection, id: i64) -> rusqlite::Result<()> {
    let (table, is_expired) = (table_of(id), annexes::IS_EXPIRED);
    let sql = format!("UPDATE {table} SET salted = zeroblob(length(salted)) WHERE id = ?1 AND NOT {is_expired}");
    connection.prepare_cached(&sql)?.execute([id]).map(drop)
}

/// The keys whose events have values of these persons. It stops once it has found more than `FORGETTING_KEYS_MAX`.
pub(super) fn keys_about(connection: &Connection, persons: &[Key]) -> Result<AffectedKeys, StoreError> {
    let mut affected = AffectedKeys::new(BTreeSet::new(), row::end(connection)?);
    if !has_tables(connection)? {
        return Ok(affected);
    }
    let sql = "SELECT DISTINCT k.key FROM personal_about a JOIN events e ON e.position = a.id >> 16 JOIN keys k ON k.id = e.key
               WHERE a.person = ?1 UNION ALL SELECT key FROM keys WHERE key = ?3 LIMIT ?2";
    let mut statement = connection.prepare_cached(sql).map_err(error::map)?;
    for person in persons {
        let parameters = (person.as_str(), FORGETTING_KEYS_MAX as i64 + 1, personal::record_key_of(person.as_str()));
        let found = statement.query_map(parameters, |row| row.get::<_, String>(0));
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

fn write_rows(connection: &Connection, event: &Event) -> rusqlite::Result<()> {
    for value in personal::rows(event) {
        let (id, mut row) = (value_id(event.position, value.part), value.salted.as_bytes().to_vec());
        row.resize(row.len().max(1).next_multiple_of(BLOCK_BYTES), 0);
        connection.prepare_cached(&format!("INSERT INTO {} VALUES (?1, ?2)", table_of(id)))?.execute((id, row))?;
        let has_row = |name: &&Key| personal::record_key_of(name.as_str()) != Some(event.key.as_str());
        for person in value.about.iter().filter(has_row) {
            connection.prepare_cached("INSERT INTO personal_about VALUES (?1, ?2)")?.execute((person.as_str(), id))?;
        }
    }
    Ok(())
}

/// Erases what an event forgets or lets expire, and marks cleaning as due.
fn erase(connection: &Connection, change: Option<&Change>, expiry: Option<Expiry>) -> rusqlite::Result<()> {
    if let Some(Change::Forgotten(persons)) = change {
        for person in persons {
            ids_about(connection, person.as_str())?.into_iter().try_for_each(|id| forget_value(connection, id))?;
            connection.prepare_cached("DELETE FROM personal_about WHERE person = ?1")?.execute([person.as_str()])?;
        }
    }
    expiry.into_iter().flat_map(last_expired_ids).try_for_each(|id| annexes::expire(connection, id))?;
    connection.execute("INSERT OR IGNORE INTO personal_cleaning VALUES (1)", []).map(drop)
}

/// For each table of annexes, the id up to which they have expired.
pub(super) fn last_expired_ids(expiry: Expiry) -> [i64; 2] {
    Lifetime::ALL.map(|lifetime| value_id(expiry.through(lifetime), lifetime.part()))
}

/// Makes SQLite overwrite what it frees from now on, such as a table's first page when the table outgrows it.
pub(super) fn delete_securely(connection: &Connection) -> rusqlite::Result<()> {
    connection.pragma_update(None, "secure_delete", true)
}

/// The row id of the value with the number `part` in the event at this position.
pub(super) fn value_id(position: Position, part: u16) -> i64 {
    (position.0 << 16 | u64::from(part)) as i64
}
