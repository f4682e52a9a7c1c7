//! Turns what a run has read of a server into the rows that differ from the fixtures.
//!
//! A server no longer has the old versions of its rows. So the same tables are read, with the same conditions, in a run in
//! which only that server starts. The result serves all runs of a campaign.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{logins::Login, server::Server, values};
use crate::script::{Part, Reading, Table};

/// A reading as the supervisor reports it. The tables of servers are still in `dumps`, and not yet in `reading`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RawReading {
    pub(crate) reading: Reading,
    pub(crate) dumps: Vec<Dump>,
}

/// A database of a server, and the login that works for it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Database {
    pub(crate) server: Server,
    pub(super) name: String,
    pub(super) login: Login,
}

/// What was read of a database. Tables are named as in SQL statements. A table that is missing has no rows.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Dump {
    pub(super) database: Database,
    /// The database was there when the run began.
    pub(super) has_fixtures: bool,
    pub(super) scans: BTreeMap<String, Scan>,
    /// The tables that did not have to be read.
    pub(super) skipped: BTreeSet<String>,
}

/// What was read of a table.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Scan {
    /// All rows that meet the condition count as added.
    pub(super) table: Table,
    pub(super) condition: Option<String>,
    /// The value of each column in rows that are older than that column.
    pub(super) defaults: Vec<Value>,
    /// Why the table could not be read.
    pub(super) failure: Option<String>,
}

/// Which fixtures a run is to read.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct FixtureQuery {
    pub(crate) database: Database,
    pub(super) selection: Selection,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Selection {
    /// All rows that may differ from the fixtures.
    Changed,
    SmallTables,
    /// These tables, each with its condition.
    Tables(BTreeMap<String, Option<String>>),
}

/// Some fixtures, or why they cannot be read.
pub(crate) type Fixtures = Result<Arc<Dump>, String>;

impl RawReading {
    pub(crate) const fn empty(part: Part) -> Self {
        Self { reading: Reading { part, tables: Vec::new(), unread: Vec::new() }, dumps: Vec::new() }
    }

    pub(crate) fn finish(self, fixtures: &dyn Fn(FixtureQuery) -> Fixtures) -> Reading {
        let Self { mut reading, dumps } = self;
        for mut dump in dumps {
            match dump.subtract(fixtures) {
                Ok(()) => dump.add_to(&mut reading),
                Err(reason) => reading.unread.push((dump.database.store(), reason)),
            }
        }
        reading
    }
}

impl Database {
    pub(super) fn store(&self) -> String {
        format!("{}/{}", self.server.name, self.name)
    }
}

impl Dump {
    pub(crate) fn row_count(&self) -> usize {
        self.scans.values().map(|scan| scan.table.added.len()).sum()
    }

    /// Whether no table had to be read.
    pub(crate) fn is_untouched(&self) -> bool {
        self.scans.is_empty()
    }

    /// Adds the rows of the fixtures as `removed` to each table that was read, so that unchanged rows cancel out.
    fn subtract(&mut self, fixtures: &dyn Fn(FixtureQuery) -> Fixtures) -> Result<(), String> {
        if !self.has_fixtures {
            return Ok(());
        }
        let database = self.database.clone();
        let small = fixtures(FixtureQuery { database: database.clone(), selection: Selection::SmallTables })?;
        // Tables that were skipped as large there, but not here, are read from the fixtures with the same conditions.
        let mut large = BTreeMap::new();
        for name in small.skipped.difference(&self.skipped) {
            match self.scans.get(name) {
                Some(Scan { failure: Some(_), .. }) => {}
                scan => drop(large.insert(name.clone(), scan.and_then(|scan| scan.condition.clone()))),
            }
        }
        self.add_as_removed(&small);
        if !large.is_empty() {
            self.add_as_removed(&*fixtures(FixtureQuery { database, selection: Selection::Tables(large) })?);
        }
        Ok(())
    }

    fn add_as_removed(&mut self, fixtures: &Self) {
        for (name, old) in fixtures.scans.iter().filter(|(name, _)| !self.skipped.contains(*name)) {
            let Scan { table, defaults, failure, .. } = self.scans.entry(name.clone()).or_insert_with(|| {
                let mut emptied = old.clone();
                emptied.table.added.clear();
                emptied
            });
            *failure = failure.take().or_else(|| old.failure.clone());
            for row in &old.table.added {
                table.removed.push(values::migrated(row, &old.table.columns, &table.columns, defaults));
            }
        }
    }

    /// Adds the net change of each table to a reading. The partitions of a table are merged.
    fn add_to(self, reading: &mut Reading) {
        let mut tables: Vec<Table> = Vec::new();
        for Scan { table, failure, .. } in self.scans.into_values() {
            if let Some(reason) = failure {
                reading.unread.push((format!("{}/{}", table.store, table.name), reason));
            } else if let Some(whole) = tables.iter_mut().find(|it| it.name == table.name && it.store == table.store) {
                whole.added.extend(table.added);
                whole.removed.extend(table.removed);
            } else {
                tables.push(table);
            }
        }
        reading.tables.extend(tables.into_iter().filter_map(values::net_change));
    }
}
