//! The [annexes](dacapo_core::personal::annex) of recorded requests, in a store or in the file of a backup's personal values.
//!
//! Each lifetime has a table, which grows at its end and expires from its beginning. Deleting a row moves its neighbours, and
//! may leave copies of them. So an expired row is first overwritten with dashes, and deleted only when its neighbours are too.
//! A forgotten annex is overwritten with zeros, like any value.

use std::path::Path;

use dacapo_core::personal::annex::Lifetime;
use rusqlite::{Connection, OptionalExtension as _, Result};

use super::value_id;

/// This many expired rows stay in front of the first that is not. They fill more than the three pages that a deletion balances.
const EXPIRED_ROWS_KEPT: u32 = 256;

/// The condition for an expired row. No salt begins with a dash.
pub(in crate::sqlite) const IS_EXPIRED: &str = "substr(salted, 1, 1) = x'2d'";

pub(in crate::sqlite) const fn table(lifetime: Lifetime) -> &'static str {
    match lifetime {
        Lifetime::Secret => "secret_annexes",
        Lifetime::Request => "annexes",
    }
}

pub(in crate::sqlite) fn has_tables(connection: &Connection) -> Result<bool> {
    connection.table_exists(Some("main"), table(Lifetime::Request))
}

/// Creates the tables, unless they exist. Their ids are those of `personal_values`.
pub(in crate::sqlite) fn add_tables(connection: &Connection) -> Result<()> {
    if has_tables(connection)? {
        return Ok(());
    }
    // The table that `has_tables` asks for comes last.
    Lifetime::ALL.map(table).iter().try_for_each(|table| {
        let columns = "id INTEGER PRIMARY KEY, salted BLOB NOT NULL";
        connection.execute_batch(&format!("CREATE TABLE IF NOT EXISTS {table} ({columns}) STRICT"))
    })
}

/// Adds an expired row of no event. So the tables are all empty only in a backup, whose annexes were moved out.
pub(super) fn mark_as_store(connection: &Connection) -> Result<()> {
    connection.execute_batch("INSERT OR IGNORE INTO annexes VALUES (0, x'2d')")
}

/// The row of the annex at a position. `None` if it has expired.
pub(super) fn read(connection: &Connection, position: dacapo_core::Position) -> Result<Option<(i64, Vec<u8>)>> {
    let sql =
        "SELECT id, salted FROM annexes WHERE id = ?1 UNION ALL SELECT id, salted FROM secret_annexes WHERE id = ?2";
    let ids = [Lifetime::Request, Lifetime::Secret].map(|lifetime| value_id(position, lifetime.part()));
    let row: Option<(i64, Vec<u8>)> =
        connection.prepare_cached(sql)?.query_row(ids, |row| row.try_into()).optional()?;
    Ok(row.filter(|(_, salted)| !salted.starts_with(b"-")))
}

/// Erases the annexes up to this id, in the table that the id belongs to.
pub(in crate::sqlite) fn expire(connection: &Connection, last_id: i64) -> Result<()> {
    let table = super::table_of(last_id);
    let dashes = "CAST(printf('%.*c', length(salted), '-') AS BLOB)";
    connection
        .execute(&format!("UPDATE {table} SET salted = {dashes} WHERE id <= ?1 AND NOT {IS_EXPIRED}"), [last_id])?;
    let first_kept =
        format!("SELECT id FROM {table} WHERE id <= ?1 ORDER BY id DESC LIMIT 1 OFFSET {EXPIRED_ROWS_KEPT} - 1");
    connection.execute(&format!("DELETE FROM {table} WHERE id < ({first_kept})"), [last_id]).map(drop)
}

/// The id of the last row that has expired, if any has.
pub(in crate::sqlite) fn last_expired(connection: &Connection, lifetime: Lifetime) -> Result<Option<i64>> {
    let first_rows = format!("SELECT * FROM {} ORDER BY id LIMIT {EXPIRED_ROWS_KEPT}", table(lifetime));
    connection.query_row(&format!("SELECT max(id) FROM ({first_rows}) WHERE {IS_EXPIRED}"), [], |row| row.get(0))
}

/// Lets a connection that reads a backup find its annexes in this file.
pub(super) fn read_from(backup: &Connection, file: &Path) -> Result<()> {
    backup.execute("ATTACH ?1 AS beside", [file.to_string_lossy()])?;
    // A temporary name hides that of the backup's empty table.
    Lifetime::ALL.map(table).iter().try_for_each(|table| {
        backup.execute_batch(&format!("CREATE TEMP VIEW {table} AS SELECT * FROM beside.{table}"))
    })
}

#[cfg(test)]
mod tests {
    use dacapo_core::{Position, digest::digest_of};

    use super::*;

    #[test]
    fn no_byte_of_an_expired_annex_stays_and_its_room_is_used_again() {
        let scratch = dacapo_testkit::Scratch::new("annexes");
        let (path, id) = (scratch.join("store"), |position| value_id(Position(position), u16::MAX));
        let store = Connection::open(&path).unwrap();
        store.execute_batch("PRAGMA secure_delete = on; PRAGMA synchronous = off").unwrap();
        add_tables(&store).unwrap();
        let (mut end, mut expired) = (0, 0);
        for round in 0..60_u64 {
            store.execute_batch("BEGIN").unwrap();
            for _ in 0..digest_of(1, &round) % 200 {
                end += 1;
                let blocks = [1, 1, 1, 2, 3, 9, 40][digest_of(2, &end) as usize % 7];
                let row = format!("<{end:06}>").repeat(16 * blocks).into_bytes();
                store.execute("INSERT INTO annexes VALUES (?1, ?2)", (id(end), row)).unwrap();
            }
            expired += digest_of(3, &round) % (end - expired + 1);
            expire(&store, id(expired)).unwrap();
            store.execute_batch("COMMIT").unwrap();
            let file = std::fs::read(&path).unwrap();
            let marks = file.split(|byte| *byte == b'<').filter_map(|rest| rest.get(..7)?.strip_suffix(b">"));
            let oldest = marks.filter_map(|digits| str::from_utf8(digits).ok()?.parse::<u64>().ok()).min();
            assert_eq!(oldest, (expired < end).then_some(expired + 1), "round {round}");
            assert_eq!(last_expired(&store, Lifetime::Request).unwrap(), (expired > 0).then(|| id(expired)));
        }
        let rows: i64 = store.query_row("SELECT count(*) FROM annexes", [], |row| row.get(0)).unwrap();
        assert_eq!(rows as u64, end - expired + u64::from(EXPIRED_ROWS_KEPT));
    }
}
