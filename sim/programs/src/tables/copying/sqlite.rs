//! Loads rows into an SQLite file. This runs as a process of the service's host, so the service's open connections, their
//! locks and caches, and the simulated disk all see an ordinary writer.

use std::{collections::BTreeSet, path::Path};

use dacapo_harness::plans::plan::TableRows;
use rusqlite::{Connection, Params, config::DbConfig, params_from_iter, types::Value};

use super::{Cell, SQLITE, Source, quoted};

/// `CHECK` constraints are ignored, because one may call a function that only the application has.
const BEGIN: &str = "
    pragma busy_timeout = 5000; pragma foreign_keys = off; pragma ignore_check_constraints = on; pragma synchronous = extra;
    begin immediate";

/// Virtual tables are left out, because they keep their rows in other tables.
const TABLES: &str = "select name from sqlite_schema where type = 'table' and rootpage > 0";

pub(crate) fn load(path: &Path, source: &Source<'_>) -> Result<(), String> {
    replace(path, source).map_err(|error| error.to_string())
}

fn replace(path: &Path, source: &Source<'_>) -> rusqlite::Result<()> {
    let database = Connection::open(path)?;
    database.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_TRIGGER, false)?;
    database.execute_batch(BEGIN)?;
    let mut present = names(&database, TABLES, [])?;
    if source.tables.iter().any(|table| !present.contains(&table.table)) {
        for statement in source.definitions(SQLITE) {
            // Statements for objects that already exist fail, which is ignored.
            let _ = database.execute_batch(statement);
        }
        present = names(&database, TABLES, [])?;
    }
    // `sqlite_sequence` has the last id of each table. If the fixture has that table itself, it is filled last, and so prevails.
    let (sequences, tables): (Vec<&TableRows>, _) = source.tables.iter().partition(|it| it.table == "sqlite_sequence");
    for table in tables.into_iter().filter(|table| present.contains(&table.table)) {
        if present.contains("sqlite_sequence") {
            database.execute("delete from sqlite_sequence where name = ?", [&table.table])?;
            for next in table.next_ids.values().take(1) {
                database.execute("insert into sqlite_sequence values (?, ? - 1)", (&table.table, next))?;
            }
        }
        fill(&database, table)?;
    }
    for table in sequences.into_iter().filter(|table| present.contains(&table.table)) {
        fill(&database, table)?;
    }
    database.execute_batch("commit")
}

fn fill(database: &Connection, table: &TableRows) -> rusqlite::Result<()> {
    let name = quoted(&table.table);
    // Without a condition, SQLite would write to the file even for an empty table.
    database.execute(&format!("delete from {name} where 1"), [])?;
    if table.rows.is_empty() {
        return Ok(());
    }
    let writable = names(database, "select name from pragma_table_xinfo(?) where not hidden", [&table.table])?;
    let is_writable = |index: &usize| writable.contains(&table.columns[*index]) || table.columns[*index] == "rowid";
    let indices: Vec<usize> = (0..table.columns.len()).filter(is_writable).collect();
    let columns: Vec<String> = indices.iter().map(|index| quoted(&table.columns[*index])).collect();
    let marks = vec!["?"; indices.len()].join(", ");
    let mut insert = database.prepare(&format!("insert into {name} ({}) values ({marks})", columns.join(", ")))?;
    for row in &table.rows {
        insert.execute(params_from_iter(indices.iter().map(|index| value(Cell::of(row.get(*index))))))?;
    }
    Ok(())
}

fn names(database: &Connection, sql: &str, parameters: impl Params) -> rusqlite::Result<BTreeSet<String>> {
    database.prepare(sql)?.query_map(parameters, |row| row.get(0))?.collect()
}

fn value(cell: Cell<'_>) -> Value {
    match cell {
        Cell::Null => Value::Null,
        Cell::Number(number) => number.as_i64().map_or_else(|| number.as_f64().into(), Value::Integer),
        Cell::Text(text) => Value::Text(text.into_owned()),
        Cell::Bytes(bytes) => Value::Blob(bytes),
    }
}
