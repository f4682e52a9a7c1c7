//! Checks pages and indexes, in a time that is linear in the size of the file.
//!
//! SQLite's `integrity_check` looks every row up in every index. Once an index is larger than the cache, each look-up is
//! a read. Here table and index are each scanned once: an index is sound if its entries ascend, and their hashes have
//! the same sum as those of the rows. A table that cannot be proven sound in that way is left to `integrity_check`.

use std::hash::Hasher as _;

use dacapo_core::{digest::StableHasher, store::StoreError};
use rusqlite::{Connection, Row, types::ValueRef};

use crate::sqlite::error;

/// Finds the same damage as `integrity_check`. Call it only within a transaction.
pub(in crate::sqlite) fn check(connection: &Connection) -> Result<(), StoreError> {
    run_pragma(connection, "quick_check(1)")?;
    let tables: Vec<String> = connection
        .prepare("SELECT DISTINCT own.name FROM sqlite_schema AS own, pragma_index_list(own.name) WHERE type = 'table'")
        .and_then(|mut statement| statement.query_map([], |row| row.get(0))?.collect())
        .map_err(error::map)?;
    for table in tables {
        if !is_proven_sound(connection, &table).map_err(error::map)? {
            run_pragma(connection, &format!("integrity_check({})", quoted(&table)))?;
        }
    }
    Ok(())
}

/// Runs one of SQLite's own checks.
pub(super) fn run_pragma(connection: &Connection, pragma: &str) -> Result<(), StoreError> {
    let found: String = connection.query_row(&format!("PRAGMA {pragma}"), [], |row| row.get(0)).map_err(error::map)?;
    if found == "ok" { Ok(()) } else { Err(StoreError::Damaged(found)) }
}

pub(in crate::sqlite) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// An index over whole columns of all rows, in the order of their bytes.
struct Index {
    name: String,
    /// The names of the columns, quoted for SQL.
    columns: Vec<String>,
    is_unique: bool,
}

fn is_proven_sound(connection: &Connection, table: &str) -> rusqlite::Result<bool> {
    let Some(indexes) = indexes_of(connection, table)? else { return Ok(false) };
    let has_rowid: bool =
        connection.query_row("SELECT NOT wr FROM pragma_table_list(?1)", [table], |row| row.get(0))?;
    let table = quoted(table);
    if !has_rowid {
        // Such a table is its own first index, so only its order can be checked. A constant stands in for the rowid.
        let [own] = indexes.as_slice() else { return Ok(false) };
        return Ok(own.checksum(connection, &table, "0")?.is_some());
    }
    let Some(sums) = sums_of_rows(connection, &table, &indexes)? else { return Ok(false) };
    for (index, sum) in indexes.iter().zip(sums) {
        if index.checksum(connection, &table, "_rowid_")? != Some(sum) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The indexes of a table. `None` if one is of a kind that `Index` cannot describe; users may have added their own.
fn indexes_of(connection: &Connection, table: &str) -> rusqlite::Result<Option<Vec<Index>>> {
    // One row for each column of each index. An index is *special* if it is partial, descends, or has another collation.
    let mut statement = connection.prepare(
        "SELECT list.name, list.\"unique\", part.name, list.partial OR part.desc OR part.coll != 'BINARY'
         FROM pragma_index_list(?1) AS list, pragma_index_xinfo(list.name) AS part
         WHERE part.key ORDER BY list.seq, part.seqno",
    )?;
    let mut rows = statement.query([table])?;
    let mut indexes: Vec<Index> = Vec::new();
    while let Some(row) = rows.next()? {
        let (name, is_unique, column, is_special): (String, bool, Option<String>, bool) = row.try_into()?;
        // An index over an expression has no column name.
        let Some(column) = column.filter(|_| !is_special).as_deref().map(quoted) else { return Ok(None) };
        match indexes.last_mut() {
            Some(index) if index.name == name => index.columns.push(column),
            _ => indexes.push(Index { name, columns: vec![column], is_unique }),
        }
    }
    Ok(Some(indexes))
}

/// For each index, the sum of the hashes of the entries that it should have.
fn sums_of_rows(connection: &Connection, table: &str, indexes: &[Index]) -> rusqlite::Result<Option<Vec<u64>>> {
    let columns = indexes.iter().map(|index| index.columns.join(", ")).collect::<Vec<_>>().join(", ");
    let mut statement = connection.prepare(&format!("SELECT _rowid_, {columns} FROM {table} NOT INDEXED"))?;
    let mut rows = statement.query([])?;
    let (mut sums, mut entry) = (vec![0_u64; indexes.len()], Entry::default());
    while let Some(row) = rows.next()? {
        entry.rowid = row.get(0)?;
        let mut first = 1;
        for (index, sum) in indexes.iter().zip(&mut sums) {
            if !entry.read_key(row, first..first + index.columns.len())? {
                return Ok(None);
            }
            *sum = sum.wrapping_add(entry.digest());
            first += index.columns.len();
        }
    }
    Ok(Some(sums))
}

impl Index {
    /// The sum of the hashes of the index's entries. `None` unless they ascend. `rowid` is an SQL expression.
    fn checksum(&self, connection: &Connection, table: &str, rowid: &str) -> rusqlite::Result<Option<u64>> {
        let (columns, name) = (self.columns.join(", "), quoted(&self.name));
        let mut statement = connection.prepare(&format!("SELECT {rowid}, {columns} FROM {table} INDEXED BY {name}"))?;
        let mut rows = statement.query([])?;
        let (mut sum, mut previous, mut entry) = (0_u64, Entry::default(), Entry::default());
        while let Some(row) = rows.next()? {
            let ValueRef::Integer(rowid) = row.get_ref(0)? else { return Ok(None) };
            entry.rowid = rowid;
            let is_encoded = entry.read_key(row, 1..self.columns.len() + 1)?;
            let is_duplicate = self.is_unique && entry.key == previous.key;
            if !is_encoded || entry <= previous || is_duplicate {
                return Ok(None);
            }
            sum = sum.wrapping_add(entry.digest());
            std::mem::swap(&mut previous, &mut entry);
        }
        Ok(Some(sum))
    }
}

/// An entry of an index. These compare as SQLite compares them; the default comes before all.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    key: Vec<u8>,
    rowid: i64,
}

impl Entry {
    /// Encodes the columns as a sortable key. Returns false for any value but an integer or a text without a zero byte,
    /// since a store indexes no others.
    fn read_key(&mut self, row: &Row<'_>, columns: std::ops::Range<usize>) -> rusqlite::Result<bool> {
        self.key.clear();
        for column in columns {
            match row.get_ref(column)? {
                ValueRef::Integer(number) => {
                    // The tag sorts integers before texts. With its sign bit flipped, a number sorts as its bytes do.
                    self.key.push(1);
                    self.key.extend_from_slice(&(number ^ i64::MIN).to_be_bytes());
                }
                ValueRef::Text(text) if !text.contains(&0) => {
                    self.key.push(2);
                    self.key.extend_from_slice(text);
                    self.key.push(0);
                }
                _ => return Ok(false),
            }
        }
        Ok(true)
    }

    fn digest(&self) -> u64 {
        let mut hasher = StableHasher::new(0);
        hasher.write_i64(self.rowid);
        hasher.write(&self.key);
        hasher.finish()
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::digest::digest_of;

    use super::*;
    use crate::sqlite::schema;

    /// The tables of a store on small pages, so that each has several levels.
    fn filled(connection: Connection) -> Connection {
        connection.pragma_update(None, "page_size", 512).unwrap();
        schema::migrate(&connection).unwrap();
        let rows = "WITH RECURSIVE row(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM row WHERE n < 150)";
        for values in [
            "events SELECT n, 'e-' || (n * 37 % 151), n % 3, n % 7, n / 7, -n, NULL, 1, n, '', 0, NULL, NULL",
            "keys SELECT n, 'k' || (n * 53 % 151), 1, n, '', NULL",
            "completions SELECT n / 2, n % 2, 0, NULL, 1, 1, n, '', NULL",
        ] {
            connection.execute_batch(&format!("{rows} INSERT INTO {values} FROM row")).unwrap();
        }
        connection
    }

    #[test]
    fn the_tables_of_a_sound_store_are_proven_without_a_look_up() {
        let connection = filled(Connection::open_in_memory().unwrap());
        for table in ["events", "keys", "correlations", "names", "completions", "services", "lanes"] {
            assert_eq!(is_proven_sound(&connection, table), Ok(true), "{table}");
        }
    }

    #[test]
    fn what_users_have_added_is_left_to_sqlite() {
        for (table, addition) in [
            ("events", "CREATE INDEX \"my \"\"own\"\"\" ON events (time DESC)"),
            ("events", "CREATE INDEX own ON events (causation)"),
            ("events", "CREATE INDEX own ON events (length(data))"),
            ("events", "CREATE INDEX own ON events (time) WHERE type = 1"),
            ("keys", "CREATE INDEX own ON keys (key COLLATE NOCASE)"),
            ("completions", "CREATE INDEX own ON completions (time)"),
            ("a \"b\"", "CREATE TABLE 'a \"b\"' (n UNIQUE); INSERT INTO 'a \"b\"' VALUES (0.5)"),
        ] {
            let connection = filled(Connection::open_in_memory().unwrap());
            connection.execute_batch(addition).unwrap();
            assert_eq!((is_proven_sound(&connection, table), check(&connection)), (Ok(false), Ok(())), "{addition}");
        }
    }

    #[test]
    fn damage_is_found_wherever_sqlite_finds_it() {
        let scratch = dacapo_testkit::Scratch::new("indexes");
        let path = scratch.join("bus.db");
        drop(filled(Connection::open(&path).unwrap()));
        let sound = std::fs::read(&path).unwrap();
        let mut only_in_indexes = 0;
        for seed in 0..1_500_u64 {
            let draw = |what: &str, below: usize| digest_of(seed, what) as usize % below;
            let mut bytes = sound.clone();
            let at = draw("byte", bytes.len());
            if seed % 3 == 0 {
                // Two cells of a leaf change places: all entries are there, but not where they are looked for.
                let cells = at / 512 * 512 + 8;
                bytes[cells..cells + 4].rotate_left(2);
            } else {
                bytes[at] ^= 1 << draw("bit", 8);
            }
            std::fs::write(&path, bytes).unwrap();
            let connection = Connection::open(&path).unwrap();
            let found = run_pragma(&connection, "integrity_check(1)");
            match check(&connection) {
                // SQLite does not mind a column whose name is no text any more.
                Err(StoreError::Damaged(why)) if why.contains("utf-8") => {}
                ours => assert_eq!(ours.is_ok(), found.is_ok(), "seed {seed}: {ours:?}, {found:?}"),
            }
            only_in_indexes += u32::from(found.is_err() && run_pragma(&connection, "quick_check(1)").is_ok());
        }
        std::fs::remove_file(path).unwrap();
        assert!(only_in_indexes > 200, "{only_in_indexes}");
    }
}
