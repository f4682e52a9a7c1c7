//! Finds the tables of a dump that a recording does not have yet.

use std::collections::BTreeMap;

use dacapo_core::digest::digest_of;
use dacapo_harness::plans::plan::TableRows;

use super::{DatabaseDump, DatabaseName, TableName, name_of};

#[derive(Debug, Default)]
pub(crate) struct TableDigests(BTreeMap<DatabaseName, BTreeMap<TableName, Digests>>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Digests {
    rows: u64,
    /// The digest of its next ids and its definition.
    rest: u64,
}

/// Which differences make a table count as changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Any,
    /// Only its rows. An id that was issued and not used is not an effect of a request.
    OfRows,
}

impl TableDigests {
    pub(crate) fn has(&self, database: &DatabaseName) -> bool {
        self.0.contains_key(database)
    }

    /// Returns the tables that have changed since the previous call. A dropped table is returned as empty.
    pub(crate) fn changed(&mut self, database: &DatabaseName, dump: DatabaseDump, change: Change) -> Vec<TableRows> {
        let mut tables: BTreeMap<_, _> = dump.tables.into_iter().map(|table| (name_of(&table), table)).collect();
        let digests = self.0.entry(database.clone()).or_default();
        for name in digests.keys().filter(|name| !dump.too_large.contains(name)) {
            tables.entry(name.clone()).or_default();
        }
        let mut changed = Vec::new();
        for (name, mut table) in tables {
            let now = Digests::of(&table);
            let counts_as_changed = |old: &Digests| old.rows != now.rows || (change == Change::Any && *old != now);
            if digests.get(&name).is_none_or(counts_as_changed) {
                digests.insert(name.clone(), now);
                (table.schema, table.table) = name;
                DatabaseName { kind: table.kind, service: table.service, name: table.database } = database.clone();
                changed.push(table);
            }
        }
        changed
    }
}

impl DatabaseDump {
    pub(crate) fn digest(&self) -> u64 {
        digest_of(0, &self.tables.iter().map(|table| (name_of(table), Digests::of(table))).collect::<Vec<_>>())
    }
}

impl Digests {
    /// The order of rows does not count.
    fn of(table: &TableRows) -> Self {
        let rows = table.rows.iter().map(|row| digest_of(0, row)).fold(digest_of(0, &table.columns), u64::wrapping_add);
        Self { rows, rest: digest_of(0, &(&table.next_ids, &table.definition)) }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::ROWS_MAX, *};

    #[test]
    fn only_changed_tables_are_told() {
        let mut digests = TableDigests::default();
        let mut news = |name: &str, tables: &[(&str, &[u8])]| {
            let mut dump = DatabaseDump::default();
            for (table, rows) in tables {
                let rows = rows.iter().map(|n| vec![(*n).into()]).collect();
                dump.add((String::new(), (*table).to_owned()), vec!["n".to_owned()], rows);
            }
            let database = DatabaseName { kind: "sqlite".to_owned(), service: String::new(), name: name.to_owned() };
            let all = digests.changed(&database, dump, Change::Any);
            all.iter().map(|it| format!("{}.{} {}", it.database, it.table, it.rows.len())).collect::<Vec<_>>()
        };
        assert_eq!(news("one", &[("a", &[1, 2]), ("b", &[]), ("large", &[0; ROWS_MAX + 1])]), ["one.a 2", "one.b 0"]);
        assert_eq!(news("one", &[("a", &[2, 1]), ("b", &[3])]), ["one.b 1"]);
        assert_eq!(news("one", &[("b", &[3])]), ["one.a 0"]);
    }
}
