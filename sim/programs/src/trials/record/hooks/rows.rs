//! Tracks the current tables of a test. Thousands of cases have mostly the same rows, so equal tables are stored once.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::digest::digest_of;
use dacapo_harness::plans::plan::TableRows;

use crate::trials::record::{Resize, Resizes, Rows};

/// Roughly the memory that a value takes besides its text.
const VALUE_BYTES: usize = 48;

/// All versions of all tables, by their digests.
#[derive(Debug, Default)]
pub(crate) struct Versions {
    all: BTreeMap<u64, Arc<TableRows>>,
    pub(super) bytes: usize,
}

/// The latest version of each table that one source has reported.
#[derive(Debug, Default)]
pub(super) struct Tables(BTreeMap<[String; 5], Arc<TableRows>>);

impl Versions {
    pub(crate) fn share(&mut self, table: TableRows) -> Arc<TableRows> {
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

    /// Its tables of these databases.
    pub(super) fn of(&self, databases: &[String]) -> Rows {
        self.0.values().filter(|it| databases.contains(&it.database)).cloned().collect()
    }
}

/// Adds `others` to `own`, except tables whose name is already there. Such a table is the service's copy, or lacks the
/// uncommitted rows.
pub(super) fn joined(mut own: Rows, mut others: Rows) -> Rows {
    let names: BTreeSet<&str> = own.iter().map(|it| it.table.as_str()).collect();
    others.retain(|it| !names.contains(it.table.as_str()));
    own.append(&mut others);
    own
}

/// The names of the tables whose rows differ, and those with more or fewer rows.
pub(super) fn written(before: &Rows, after: &Rows) -> (BTreeSet<String>, Resizes) {
    let (mut names, mut resized) = (BTreeSet::new(), Resizes::new());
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
