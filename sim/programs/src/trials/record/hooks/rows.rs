//! The tables that a test has at the moment. Thousands of cases have mostly the same rows, so equal tables are kept once.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::digest::digest_of;
use dacapo_harness::plan::TableRows;

use crate::trials::record::{Resize, Resized, Rows};

/// About what a value takes in memory besides its text.
const VALUE_BYTES: usize = 48;

/// All versions of all tables, by their digests.
#[derive(Debug, Default)]
pub(super) struct Versions {
    all: BTreeMap<u64, Arc<TableRows>>,
    pub(super) bytes: usize,
}

/// The latest version of each table that one source has told.
#[derive(Debug, Default)]
pub(super) struct Tables(BTreeMap<[String; 5], Arc<TableRows>>);

impl Versions {
    pub(super) fn share(&mut self, table: TableRows) -> Arc<TableRows> {
        let text = serde_json::to_string(&table).unwrap_or_default();
        let digest = digest_of(0, &text);
        if let Some(known) = self.all.get(&digest).filter(|known| ***known == table) {
            return Arc::clone(known);
        }
        self.bytes += text.len() + table.rows.len() * table.columns.len() * VALUE_BYTES;
        let table = Arc::new(table);
        self.all.insert(digest, Arc::clone(&table));
        table
    }
}

impl Tables {
    pub(super) fn set(&mut self, table: Arc<TableRows>) {
        self.0.insert(key(&table), table);
    }

    pub(super) fn remove(&mut self, table: &TableRows) {
        self.0.remove(&key(table));
    }

    pub(super) fn all(&self) -> Rows {
        self.0.values().cloned().collect()
    }

    /// Its tables of these databases, and those that Dacapo has dumped. A dumped table with the name of one of its own is
    /// left out, since it is the service's copy or lacks what is not committed.
    pub(super) fn seen_with(&self, databases: &[String], dumped: &Self) -> Rows {
        let own = self.0.values().filter(|it| databases.contains(&it.database));
        let names: BTreeSet<&str> = own.clone().map(|it| it.table.as_str()).collect();
        let others = dumped.0.values().filter(|it| !names.contains(it.table.as_str()));
        own.chain(others).cloned().collect()
    }

    /// These rows, with its tables of one database in place of those with the same names.
    pub(super) fn added_to(&self, rows: &Rows, database: &str) -> Rows {
        let earlier = Self(rows.iter().map(|table| (key(table), Arc::clone(table))).collect());
        self.seen_with(&[database.to_owned()], &earlier)
    }
}

/// The names of the tables whose rows differ, and those with more or fewer rows.
pub(super) fn written(before: &Rows, after: &Rows) -> (BTreeSet<String>, Resized) {
    let (mut names, mut resized) = (BTreeSet::new(), Resized::new());
    for table in after.iter().filter(|table| !before.iter().any(|it| Arc::ptr_eq(it, table))) {
        let earlier = before.iter().find(|it| it.table == table.table && key(it) == key(table));
        if earlier.map_or(!table.rows.is_empty(), |it| it.rows != table.rows) {
            names.insert(table.table.to_lowercase());
        }
        let earlier_rows = earlier.map_or(0, |it| it.rows.len());
        if table.rows.len() != earlier_rows {
            let resize = if table.rows.len() > earlier_rows { Resize::Grown } else { Resize::Shrunk };
            resized.insert(table.table.to_lowercase(), resize);
        }
    }
    (names, resized)
}

fn key(table: &TableRows) -> [String; 5] {
    [&table.kind, &table.service, &table.database, &table.schema, &table.table].map(String::clone)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_resizes_no_table() {
        let jars = |ids: &[u32]| {
            let mut table = TableRows::default();
            (table.table, table.rows) = ("Jars".into(), ids.iter().map(|id| vec![(*id).into()]).collect());
            vec![Arc::new(table)]
        };
        let resize = |after: &[u32]| written(&jars(&[1]), &jars(after)).1.remove("jars");
        assert_eq!([resize(&[1, 2]), resize(&[2]), resize(&[])], [Some(Resize::Grown), None, Some(Resize::Shrunk)]);
    }
}
