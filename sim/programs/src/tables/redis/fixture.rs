//! The keys of one database as tables of a plan, and how they are loaded. The database is named `PORT/NUMBER`.
//!
//! | table | rows |
//! |---|---|
//! | `keys` | a key with its type, value and time to live; without a type it is deleted. Each is a table, so fixtures share it |
//! | `copies` | the other numbers that get the keys, since the service may use any of them |
//! | `spared` | the services' own keys. With this table, all other keys that are newer than the first fixture are deleted |

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::plans::plan::TableRows;
use serde_json::{Value, json};

use super::{Address, Content, Key, Session, wire::encoded};
use crate::tables::{
    copying::{Source, text_or_bytes},
    stream::Failure,
    values::from_hex,
};

/// The kind of these tables.
pub(crate) const REDIS: &str = "redis";

const KEYS: &str = "keys";
const COPIES: &str = "copies";
const SPARED: &str = "spared";

/// One database of a fixture.
#[derive(Debug)]
pub(crate) struct KeyFixture {
    pub(crate) server: Address,
    pub(crate) copies: BTreeSet<u32>,
    database: u32,
    spared: Option<BTreeSet<Vec<u8>>>,
    commands: Vec<Vec<u8>>,
}

/// The keys that a server had before the first fixture of a run.
#[derive(Debug, Default)]
pub(crate) struct OwnKeys(Option<BTreeSet<Key>>);

impl Address {
    pub(crate) fn key_table(&self, key: &Key, content: Option<&Content>, ttl_ms: Option<u64>) -> TableRows {
        let (kind, value) = content.map(|it| (&it.kind, &it.value)).unzip();
        let row = vec![text_or_bytes(&key.name), json!(kind), json!(value), json!(ttl_ms)];
        self.table(key.database, KEYS, &["name", "type", "value", "ttl_ms"], vec![row])
    }

    pub(crate) fn copies_table(&self, database: u32, copies: impl Iterator<Item = u32>) -> TableRows {
        // A bare number would count as a value that the rows have.
        self.table(database, COPIES, &["database"], copies.map(|it| vec![format!("db{it}").into()]).collect())
    }

    pub(crate) fn spared_table(&self, database: u32, names: &BTreeSet<&[u8]>) -> TableRows {
        self.table(database, SPARED, &["name"], names.iter().map(|name| vec![text_or_bytes(name)]).collect())
    }

    fn table(&self, database: u32, name: &str, columns: &[&str], rows: Vec<Vec<Value>>) -> TableRows {
        let mut table = TableRows::default();
        (table.kind, table.service) = (REDIS.to_owned(), self.host.clone());
        (table.database, table.table) = (format!("{}/{database}", self.port), name.to_owned());
        (table.columns, table.rows) = (columns.iter().map(|it| (*it).to_owned()).collect(), rows);
        table
    }
}

impl KeyFixture {
    /// Returns `None` if the tables are damaged.
    pub(crate) fn of(source: &Source<'_>) -> Option<Self> {
        let (port, database) = source.name.name.split_once('/')?;
        let server = Address { host: source.name.service.clone(), port: port.parse().ok()? };
        let (mut copies, mut spared, mut commands) = (BTreeSet::new(), None, Vec::new());
        let number = |row: &Vec<Value>| row.first()?.as_str()?.strip_prefix("db")?.parse().ok();
        for table in &source.tables {
            let rows = table.rows.iter();
            match table.table.as_str() {
                KEYS => commands.extend(rows.map(|row| command_of(row)).collect::<Option<Vec<_>>>()?),
                COPIES => copies = rows.map(number).collect::<Option<_>>()?,
                SPARED => spared = Some(rows.map(|row| bytes_of(row.first()?)).collect::<Option<_>>()?),
                _ => return None,
            }
        }
        Some(Self { server, copies, database: database.parse().ok()?, spared, commands })
    }

    fn goes_to(&self, database: u32) -> bool {
        self.database == database || self.copies.contains(&database)
    }
}

/// Whether a table of a fixture leaves the keys in place that earlier test cases have created.
pub(crate) fn allows_borrowing(table: &TableRows) -> bool {
    table.kind != REDIS || table.table != SPARED
}

/// Loads these databases into a server.
pub(crate) fn load(session: &mut Session<'_>, fixtures: &[&KeyFixture], own: &mut OwnKeys) -> Result<(), Failure> {
    let present = all_keys(session)?;
    let mut commands: BTreeMap<u32, Vec<Vec<u8>>> = BTreeMap::new();
    // Delete each key that is newer than the first fixture, if a fixture for its database has a `spared` table without it.
    for Key { database, name } in present.difference(own.0.get_or_insert_with(|| present.clone())) {
        let mut spared = fixtures.iter().filter(|it| it.goes_to(*database)).flat_map(|it| &it.spared);
        if spared.any(|names| !names.contains(name)) {
            commands.entry(*database).or_default().push(encoded(&[b"DEL", name]));
        }
    }
    for fixture in fixtures.iter().filter(|it| !it.commands.is_empty()) {
        for database in fixture.copies.iter().chain([&fixture.database]) {
            commands.entry(*database).or_default().extend_from_slice(&fixture.commands);
        }
    }
    for (database, commands) in commands {
        match session.select(database) {
            // A server may have fewer databases than usual.
            Err(Failure::Refused(_)) if fixtures.iter().all(|it| it.database != database) => continue,
            other => other?,
        }
        session.pipeline(&commands)?;
    }
    Ok(())
}

fn all_keys(session: &mut Session<'_>) -> Result<BTreeSet<Key>, Failure> {
    let mut keys = BTreeSet::new();
    for database in session.sizes()?.into_keys() {
        session.select(database)?;
        keys.extend(session.names()?.into_iter().map(|name| Key { database, name }));
    }
    Ok(keys)
}

/// The command that applies a row of `keys`.
fn command_of(row: &[Value]) -> Option<Vec<u8>> {
    let [name, kind, value, ttl_ms] = row else { return None };
    let (name, ttl) = (bytes_of(name)?, ttl_ms.as_u64().unwrap_or(0).to_string());
    Some(match kind.as_str() {
        None => encoded(&[b"DEL", &name]),
        Some("string") if ttl_ms.is_null() => encoded(&[b"SET", &name, &bytes_of(value)?]),
        Some("string") => encoded(&[b"SET", &name, &bytes_of(value)?, b"PX", ttl.as_bytes()]),
        Some(_) => encoded(&[b"RESTORE", &name, ttl.as_bytes(), &bytes_of(value)?, b"REPLACE"]),
    })
}

fn bytes_of(value: &Value) -> Option<Vec<u8>> {
    value.as_str().map(|text| text.as_bytes().to_vec()).or_else(|| value["hex"].as_str().map(from_hex))
}
