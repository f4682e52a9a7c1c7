//! Copies whole tables: out of the databases of a test that is recorded, and into those of the services in a trial.
//!
//! * Values travel as the database's own text, so no type needs code of its own.
//! * A table that a fixture lists gets exactly its rows, in one durable transaction. No trigger fires, and no foreign key is
//!   checked, since the rows already are the result of both.
//! * Tables and columns are matched by name. Missing tables are created if the fixture defines them. What is still missing is
//!   left out: the check of each request shows whether it mattered.
//! * The next ids depend only on the fixture, and not on what was loaded before.
//!
//! | module | content |
//! |---|---|
//! | `activity` | which thread of a test uses which database |
//! | `placing` | which database of the services gets the rows of which database of the test |
//! | `server`, `postgres`, `mysql` | what is the same for all servers; the statements of each |
//! | `sqlite` | loads a file, in a process of the service's host |
//! | `digests` | which dumped tables have changed |

pub(crate) mod activity;
pub(crate) mod digests;
mod mysql;
pub(crate) mod placing;
mod postgres;
mod server;
#[cfg(feature = "sqlite")]
pub(crate) mod sqlite;

#[cfg(not(feature = "sqlite"))]
pub(crate) mod sqlite {
    pub(crate) fn load(_: &std::path::Path, _: &super::Source<'_>) -> Result<(), String> {
        Err("this build cannot write SQLite; give `dacapo-programs` the feature `sqlite`".to_owned())
    }
}

use std::{borrow::Cow, collections::BTreeSet};

use dacapo_harness::plans::plan::TableRows;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub(crate) use self::server::{Access, SchemaCache, database_of_client};
use super::values;
use crate::{root::MountSpec, system::HostSpec};

/// A table with more rows is left out of fixtures, because each plan holds its fixtures, and each run loads them.
pub(crate) const ROWS_MAX: usize = 5_000;

/// The values of `kind` in [`TableRows`].
pub(crate) const SQLITE: &str = "sqlite";
const POSTGRES: &str = "postgres";
const MYSQL: &str = "mysql";

/// The schema, which is empty for the default one, and the name.
pub(crate) type TableName = (String, String);

/// Identifies a database. See the fields of [`TableRows`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct DatabaseName {
    pub(crate) kind: String,
    pub(crate) service: String,
    pub(crate) name: String,
}

/// One database of a fixture.
pub(crate) struct Source<'a> {
    pub(crate) name: DatabaseName,
    pub(super) tables: Vec<&'a TableRows>,
}

/// What was read of one database. The fields of its tables that name the database are not filled in yet.
#[derive(Debug, Default)]
pub(crate) struct DatabaseDump {
    pub(crate) tables: Vec<TableRows>,
    /// The tables that have more than [`ROWS_MAX`] rows.
    pub(crate) too_large: BTreeSet<TableName>,
}

/// The disk of a service on which a test has to run, because the test opens an SQLite file there.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ServiceDisk {
    pub(crate) machine: String,
    /// The mount that makes the file visible to the test, if the service has it at another path.
    pub(crate) mount: Option<MountSpec>,
}

/// A value of a fixture.
enum Cell<'a> {
    Null,
    Number(serde_json::Number),
    Text(Cow<'a, str>),
    Bytes(Vec<u8>),
}

impl<'a> Source<'a> {
    /// Groups the tables of a fixture.
    pub(crate) fn all(tables: &[&'a TableRows]) -> Vec<Self> {
        let mut sources: Vec<Self> = Vec::new();
        for &table in tables {
            let name =
                DatabaseName { kind: table.kind.clone(), service: table.service.clone(), name: table.database.clone() };
            match sources.iter_mut().find(|source| source.name == name) {
                Some(source) => source.tables.push(table),
                None => sources.push(Self { name, tables: vec![table] }),
            }
        }
        sources
    }

    pub(crate) fn to_tables(&self) -> Vec<TableRows> {
        self.tables.iter().copied().cloned().collect()
    }

    /// The statements that create its tables in a database of this kind.
    fn definitions(&self, kind: &str) -> Vec<&'a String> {
        self.tables.iter().filter(|table| table.kind == kind).flat_map(|table| &table.definition).collect()
    }
}

impl DatabaseDump {
    pub(super) fn add(
        &mut self,
        name: TableName,
        columns: Vec<String>,
        rows: Vec<Vec<Value>>,
    ) -> Option<&mut TableRows> {
        if rows.len() > ROWS_MAX {
            self.too_large.insert(name);
            return None;
        }
        let mut table = TableRows::default();
        (table.schema, table.table) = name;
        if !rows.is_empty() {
            (table.columns, table.rows) = (columns, rows);
        }
        self.tables.push(table);
        self.tables.last_mut()
    }

    /// The first table carries the statements for all, since their order matters.
    pub(super) fn define(&mut self, statements: Vec<String>) {
        if let Some(first) = self.tables.first_mut() {
            first.definition = statements;
        }
    }
}

impl ServiceDisk {
    /// Moves the host of a test to this disk.
    pub(crate) fn move_test(self, mut test: HostSpec, others: &[HostSpec]) -> HostSpec {
        for neighbour in others.iter().filter(|other| other.machine == self.machine && other.root.is_none()) {
            // A second copy would undo the preparation.
            test.program.copies.retain(|copy| !neighbour.copies.contains(copy));
        }
        test.program.mounts.extend(self.mount);
        HostSpec { machine: self.machine, ..test }
    }
}

impl<'a> Cell<'a> {
    fn of(value: Option<&'a Value>) -> Self {
        match value {
            None | Some(Value::Null) => Self::Null,
            Some(Value::Bool(is_true)) => Self::Number(u8::from(*is_true).into()),
            Some(Value::Number(number)) => Self::Number(number.clone()),
            Some(Value::String(text)) => Self::Text(text.into()),
            Some(other) => match other["hex"].as_str() {
                Some(digits) => Self::Bytes(values::from_hex(digits)),
                None => Self::Text(other.to_string().into()),
            },
        }
    }
}

/// Bytes as a value of a fixture.
pub(super) fn bytes_value(bytes: &[u8]) -> Value {
    json!({ "hex": values::hex(bytes) })
}

/// Bytes as a value of a fixture: a string if they are UTF-8 without NUL, and otherwise hex.
pub(super) fn text_or_bytes(bytes: &[u8]) -> Value {
    match str::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => text.into(),
        _ => bytes_value(bytes),
    }
}

fn name_of(table: &TableRows) -> TableName {
    (table.schema.clone(), table.table.clone())
}

/// The number that a column issues after these rows. A text such as `INV-7` counts by its last digits.
fn next_id(table: &TableRows, column: &str) -> i64 {
    if let Some(next) = table.next_ids.get(column) {
        return *next;
    }
    let Some(index) = table.columns.iter().position(|name| name == column) else { return 1 };
    let number = |row: &Vec<Value>| match row.get(index)? {
        Value::String(text) => {
            text.parse().ok().or_else(|| text.rsplit(|it: char| !it.is_ascii_digit()).next()?.parse().ok())
        }
        other => other.as_i64(),
    };
    table.rows.iter().filter_map(number).fold(0, i64::max).saturating_add(1)
}

/// A name as PostgreSQL and SQLite quote it.
fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
