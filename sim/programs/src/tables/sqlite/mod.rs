//! Finds the rows in which an SQLite file differs from its original. Only pages that differ are decoded, and no lock is taken.

mod dump;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use serde_json::Value;

pub(crate) use self::dump::{dump, table_names};
use super::{FileState, Files, ROWS_MAX, too_many_rows, values};
use crate::observe::sqlite::{
    format::{Field, Page, fields},
    pages::{Object, Pages as _},
    schema::Definition,
    snapshot::{self, Snapshot},
};
use crate::script::{Reading, Role, Table};

/// The tables in which FTS and R*Tree keep the index of a virtual table. Their rows depend on the order of writes.
const INDEX_SUFFIXES: [&str; 9] = ["data", "idx", "docsize", "segments", "segdir", "stat", "node", "parent", "rowid"];

const DAMAGED: &str = "its file is damaged";

/// Whether a file is a database that a program has opened.
pub(crate) fn is_database(file: &FileState) -> bool {
    matches!(file, FileState::Opened { real, bytes: bytes @ 1.. }
        if bytes.is_multiple_of(512) && snapshot::with_header(real).is_some())
}

/// Adds the changed tables of a database to a reading.
pub(crate) fn read(files: &dyn Files, path: &Path, store: &str, reading: &mut Reading) {
    let Some(comparison) = Comparison::of(files, path) else {
        return reading.unread.push((store.to_owned(), DAMAGED.to_owned()));
    };
    let names: BTreeSet<&String> = comparison.old.tables.keys().chain(comparison.new.tables.keys()).collect();
    for name in names {
        match comparison.table(name) {
            Ok(table) => reading.tables.extend(table.map(|table| Table { store: store.to_owned(), ..table })),
            Err(why) => reading.unread.push((format!("{store}/{name}"), why)),
        }
    }
}

struct Comparison {
    old: Database,
    new: Database,
    /// The pages of both whose rows may differ.
    changed: BTreeSet<u32>,
}

struct Database {
    snapshot: Snapshot,
    /// By their names in lower case.
    tables: BTreeMap<String, Tree>,
}

struct Tree {
    sql: String,
    /// The pages of its B-tree, the root first.
    pages: Vec<u32>,
}

/// A row that is not decoded yet.
struct Record {
    rowid: i64,
    bytes: Vec<u8>,
}

impl Comparison {
    fn of(files: &dyn Files, path: &Path) -> Option<Self> {
        let old = Database::of(Snapshot::open(path, &|path| files.original(path))?)?;
        let new = Database::of(Snapshot::open(path, &|path| files.current(path))?)?;
        let mut changed = old.snapshot.differing_pages(&new.snapshot);
        changed.extend(old.owners_of_overflow(&changed)?);
        Some(Self { old, new, changed })
    }

    fn table(&self, name: &str) -> Result<Option<Table>, String> {
        let [old_pages, new_pages] = [self.old.pages(name), self.new.pages(name)];
        let [removed, added] = self.unshared(old_pages, new_pages);
        let [removed, added] = [self.old.records(&removed)?, self.new.records(&added)?];
        if removed.is_empty() && added.is_empty() {
            return Ok(None);
        }
        let last = if new_pages.is_empty() { &self.old } else { &self.new };
        let present = last.definition(name).ok_or("its CREATE TABLE is not understood")?;
        // Records stay as they are when a column is added or renamed. Other schema changes rewrite all of them.
        let is_rebuilt =
            |it: &Definition| old_pages.first() != new_pages.first() || it.columns.len() > present.columns.len();
        let earlier = self.old.definition(name).filter(is_rebuilt);
        let old_row = |record| match &earlier {
            Some(it) => values::migrated(&self.old.row(record, it), &it.columns, &present.columns, &present.defaults),
            None => self.old.row(record, &present),
        };
        Ok(values::net_change(Table {
            name: name.to_owned(),
            removed: removed.iter().map(old_row).collect(),
            added: added.iter().map(|record| self.new.row(record, &present)).collect(),
            columns: present.columns,
            ..Table::default()
        }))
    }

    /// The pages of each version of a table, without those that both have unchanged.
    fn unshared(&self, old: &[u32], new: &[u32]) -> [Vec<u32>; 2] {
        [(old, new), (new, old)].map(|(own, others)| {
            let mut is_shared =
                vec![false; self.old.snapshot.page_count.max(self.new.snapshot.page_count) as usize + 1];
            for &number in others {
                is_shared[number as usize] = true;
            }
            for &number in &self.changed {
                is_shared[number as usize] = false;
            }
            own.iter().copied().filter(|number| !is_shared[*number as usize]).collect()
        })
    }
}

impl Database {
    fn of(snapshot: Snapshot) -> Option<Self> {
        let (mut database, mut indexes) = (Self { snapshot, tables: BTreeMap::new() }, Vec::new());
        for object in database.objects()? {
            let name = object.name.to_lowercase();
            if object.has_rows() {
                database
                    .tables
                    .insert(name, Tree { sql: object.sql, pages: database.snapshot.whole_tree(object.root)? });
            } else if object.kind == "table" && object.root == 0 {
                // A table without pages is a virtual one.
                indexes.extend(INDEX_SUFFIXES.map(|suffix| format!("{name}_{suffix}")));
            }
        }
        database.tables.retain(|name, _| !indexes.contains(name));
        Some(database)
    }

    /// All objects in the schema, in the order of their creation.
    fn objects(&self) -> Option<Vec<Object>> {
        if self.snapshot.page_count == 0 { Some(Vec::new()) } else { self.snapshot.catalogue().into_iter().collect() }
    }

    fn pages(&self, table: &str) -> &[u32] {
        self.tables.get(table).map_or(&[], |tree| &tree.pages)
    }

    /// The definition of a table, with the target column of each foreign key resolved to its declared name.
    fn definition(&self, table: &str) -> Option<Definition> {
        let declared = |table: &str| Definition::of(&self.tables.get(table)?.sql);
        let mut definition = declared(table)?;
        for own in &mut definition.columns {
            if let Role::Reference { table, column } = &mut own.role
                && let Some(target) = declared(table)
                && let Some(found) = target
                    .columns
                    .into_iter()
                    .find(|it| if column.is_empty() { it.is_key } else { it.name.eq_ignore_ascii_case(column) })
            {
                *column = found.name;
            }
        }
        Some(definition)
    }

    fn records(&self, pages: &[u32]) -> Result<Vec<Record>, String> {
        let mut records = Vec::new();
        for &number in pages {
            let page = self.snapshot.page(number).ok_or(DAMAGED)?;
            for cell in Page::of(number, &page).ok_or(DAMAGED)?.cells() {
                records.push(Record { rowid: cell.rowid, bytes: self.snapshot.record(&cell).ok_or(DAMAGED)?.0 });
            }
            if records.len() > ROWS_MAX {
                return Err(too_many_rows());
            }
        }
        Ok(records)
    }

    fn row(&self, record: &Record, definition: &Definition) -> Vec<Value> {
        let mut row = definition.defaults.clone();
        for (index, (value, field)) in row.iter_mut().zip(fields(&record.bytes)).enumerate() {
            *value = match field {
                Field::Null if definition.rowid_column == Some(index) => record.rowid.into(),
                Field::Null => Value::Null,
                Field::Integer(number) => number.into(),
                Field::Real(number) => values::float(number),
                Field::Text(bytes) => values::text(&self.snapshot.text(bytes)),
                Field::Blob(bytes) => values::binary(bytes),
            };
        }
        row
    }

    /// The pages with a row that overflows into a changed page. An update that keeps a row's length may write nothing else.
    fn owners_of_overflow(&self, changed: &BTreeSet<u32>) -> Option<Vec<u32>> {
        // An overflow page begins with the number of the next, whose first byte is 0.
        let may_be_overflow = |number: &u32| self.snapshot.page(*number).is_some_and(|page| page[0] == 0);
        let mut wanted: BTreeSet<u32> = changed.iter().copied().filter(may_be_overflow).collect();
        if !wanted.is_empty() {
            wanted = &wanted - &self.snapshot.free_pages()?;
        }
        let mut owners = Vec::new();
        // Most owners have changed too, which ends the search early.
        let all = self.tables.values().flat_map(|tree| &tree.pages);
        for &number in all.clone().filter(|it| changed.contains(it)).chain(all) {
            if wanted.is_empty() {
                break;
            }
            let (page, before) = (self.snapshot.page(number)?, wanted.len());
            for cell in Page::of(number, &page)?.cells().iter().filter(|cell| cell.overflow != 0) {
                for overflow in self.snapshot.record(cell)?.1 {
                    wanted.remove(&overflow);
                }
            }
            owners.extend((wanted.len() < before).then_some(number));
        }
        Some(owners)
    }
}
