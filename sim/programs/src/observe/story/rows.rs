//! Reads tables and rows from those pages of an SQLite file that a program has read or written.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_picture::{detail::meaning::Cell, words::clipped};

use crate::{
    observe::{
        event::{Event, Operation, Outcome, Values},
        protocols::{
            conversation::size,
            secrets::{MASK, is_secret_column},
        },
        sqlite::{
            fold::{Contents, KEPT_BYTES_MAX},
            format::{Field, Page, fields},
            pages::{Object, Pages},
            schema::Definition,
        },
    },
    script::Resource,
};

const VALUE_CHARS_MAX: usize = 40;

/// The values of rows, by their ids.
type Rows = BTreeMap<i64, Vec<Option<String>>>;

/// What a commit does to a row, or to rows that are not known.
pub(super) struct Change {
    pub(super) event: Event,
    pub(super) table: String,
    /// The id of the row, if the change is an update.
    pub(super) rowid: Option<i64>,
    /// Its columns and values, without secrets.
    pub(super) cells: String,
}

/// The pages that a program has read or written. If there are too many to keep, no rows are reported for the file.
#[derive(Default)]
pub(super) struct SeenPages {
    all: Contents,
    /// The cached tables. `None` if they have to be read again.
    tables: Option<Vec<Table>>,
}

struct Table {
    name: String,
    columns: Vec<String>,
    leaves: BTreeSet<u32>,
    /// Whether this entry stands for an index of the named table.
    is_index: bool,
}

impl Pages for SeenPages {
    fn header(&self) -> &[u8] {
        self.all.get(&1).map_or(&[], Vec::as_slice)
    }

    fn page(&self, number: u32) -> Option<Vec<u8>> {
        self.all.get(&number).map(|page| page[..self.usable_bytes(page.len())].to_vec())
    }
}

impl SeenPages {
    /// Records a page that was read. Returns the name of its table, and its rows if there is at most one.
    pub(super) fn read(&mut self, number: u32, page: &[u8]) -> Option<(String, Option<String>)> {
        // SQLite may read the first page before it knows its size.
        if self.has_room(page.len()) && self.all.get(&number).is_none_or(|known| known.len() != page.len()) {
            self.all.insert(number, page.to_vec());
            self.tables = None;
        }
        self.tables = Some(self.take_tables());
        let table = self.tables.iter().flatten().find(|table| table.leaves.contains(&number))?;
        let rows = match &self.rows(number, page).collect::<Vec<_>>()[..] {
            [(_, row)] if table.leaves.len() == 1 && !table.is_index => Some(table.row(row)),
            rows => rows.is_empty().then(String::new),
        };
        Some((table.name.clone(), rows))
    }

    /// Records the pages of a transaction, and returns the changes to rows.
    pub(super) fn commit(&mut self, pages: Contents) -> Vec<Change> {
        let (before, page_bytes) = (self.take_tables(), pages.values().map(Vec::len).max().unwrap_or(0));
        // The former content of each written page, if that was known.
        let replaced: BTreeMap<_, _> = pages.into_iter().map(|(n, page)| (n, self.all.insert(n, page))).collect();
        if !self.has_room(page_bytes) {
            self.all.values_mut().for_each(|page| *page = Vec::new());
        }
        let mut changes = Vec::new();
        for table in self.take_tables().into_iter().filter(|table| !table.is_index) {
            let Some(was) = before.iter().find(|it| it.name == table.name && !it.is_index) else { continue };
            // Rows are compared on the leaves that were written, added or removed. If one is unknown, so is the change.
            let differs = |n: &&u32| replaced.contains_key(n) || was.leaves.contains(n) != table.leaves.contains(n);
            let old_page = |n: &u32| replaced.get(n).map_or(self.all.get(n), Option::as_ref);
            let old: Option<Vec<_>> =
                was.leaves.iter().filter(differs).map(|n| Some(self.rows(*n, old_page(n)?))).collect();
            let new: Option<Vec<_>> =
                table.leaves.iter().filter(differs).map(|n| Some(self.rows(*n, self.all.get(n)?))).collect();
            match old.zip(new) {
                Some((old, new)) => changes
                    .extend(table.changes(&old.into_iter().flatten().collect(), &new.into_iter().flatten().collect())),
                None => changes.push(table.change(Operation::Change, None, String::new(), Values::default())),
            }
        }
        changes
    }

    fn has_room(&self, page_bytes: usize) -> bool {
        self.all.len() * page_bytes < KEPT_BYTES_MAX
    }

    fn take_tables(&mut self) -> Vec<Table> {
        self.tables.take().unwrap_or_else(|| self.catalogue().into_iter().filter_map(|it| self.table(it?)).collect())
    }

    fn table(&self, object: Object) -> Option<Table> {
        // Without its columns, no values of a table are shown.
        let definition = object.has_rows().then(|| Definition::of(&object.sql)).flatten();
        (object.has_pages() && definition.as_ref().is_none_or(|it| it.has_rowid)).then(|| Table {
            columns: definition.unwrap_or_default().columns.into_iter().map(|column| column.name).collect(),
            leaves: self.tree(object.root).leaves.into_iter().collect(),
            is_index: !object.has_rows(),
            name: object.table,
        })
    }

    /// Returns the rows on a page. Of a long row, only the values on this page are included.
    fn rows(&self, number: u32, page: &[u8]) -> impl Iterator<Item = (i64, Vec<Option<String>>)> {
        let cells = Page::of(number, &page[..self.usable_bytes(page.len())]).map_or_default(Page::cells);
        let text = |field| match field {
            Field::Null => None,
            Field::Integer(number) => Some(number.to_string()),
            Field::Real(number) => Some(number.to_string()),
            Field::Text(bytes) => Some(self.text(bytes)),
            Field::Blob(bytes) => Some(size(bytes.len() as u64)),
        };
        cells.into_iter().map(move |cell| (cell.rowid, fields(cell.local).into_iter().map(text).collect()))
    }
}

impl Table {
    fn changes(&self, old: &Rows, new: &Rows) -> Vec<Change> {
        let mut all = Vec::new();
        for (id, row) in new.iter().filter(|(id, row)| old.get(id) != Some(row)) {
            if let Some(was) = old.get(id) {
                all.push(self.update(*id, was, row));
            } else {
                let set = (0..self.columns.len().min(row.len())).filter(|n| row[*n].is_some());
                let values = Values { written: set.map(|n| self.cell(row, n)).collect(), ..Values::default() };
                all.push(self.change(Operation::Insert, None, self.row(row), values));
            }
        }
        for (_, row) in old.iter().filter(|(id, _)| !new.contains_key(id)) {
            all.push(self.change(Operation::Delete, None, self.row(row), Values::default()));
        }
        all
    }

    fn update(&self, id: i64, was: &[Option<String>], row: &[Option<String>]) -> Change {
        let (mut values, mut cells) = (Values::default(), Vec::new());
        values.conditions.push(("rowid".to_owned(), id.to_string()));
        for n in (0..self.columns.len().min(was.len()).min(row.len())).filter(|n| was[*n] != row[*n]) {
            cells.push(format!("{} {} → {}", self.columns[n], self.value(was, n), self.value(row, n)));
            values.replaced.push(self.cell(was, n));
            values.written.push(self.cell(row, n));
        }
        // The end of a long row is in other pages, and an old row lacks the columns that were added.
        cells.extend((was.len() != row.len()).then(|| "…".to_owned()));
        self.change(Operation::Change, Some(id), cells.join(", "), values)
    }

    fn change(&self, operation: Operation, rowid: Option<i64>, cells: String, values: Values) -> Change {
        let event = Event::on(Resource::Table(self.name.to_lowercase()), operation, Outcome::Done);
        Change { event: Event { values: Some(values), ..event }, table: self.name.clone(), rowid, cells }
    }

    fn cell(&self, row: &[Option<String>], n: usize) -> Cell {
        (self.columns[n].clone(), row[n].clone().unwrap_or_default())
    }

    fn row(&self, row: &[Option<String>]) -> String {
        let set = self.columns.iter().zip(row).enumerate().filter(|(_, (_, value))| value.is_some());
        format!("({})", set.map(|(n, (it, _))| format!("{it} {}", self.value(row, n))).collect::<Vec<_>>().join(", "))
    }

    fn value(&self, row: &[Option<String>], n: usize) -> String {
        match row.get(n).and_then(Option::as_ref) {
            None => "NULL".to_owned(),
            Some(_) if is_secret_column(&self.columns[n]) => MASK.to_owned(),
            // The values may belong to other columns.
            Some(_) if row.len() > self.columns.len() => "…".to_owned(),
            // A part of a secret would not be recognised later, so no word is cut.
            Some(value) => match clipped(value, VALUE_CHARS_MAX).strip_suffix('…') {
                Some(start) => format!("{}…", start.trim_end_matches(|it: char| !it.is_whitespace())),
                None => value.clone(),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use dacapo_preload::threads::mix;

    use super::*;

    #[test]
    fn a_commit_is_told_by_its_rows_and_damaged_pages_do_no_harm() {
        for (page_bytes, encoding) in [(512, "utf8"), (4_096, "utf8"), (8_192, "utf16le"), (65_536, "utf8")] {
            check_commits(page_bytes, encoding);
        }
    }

    fn story(pages: &mut SeenPages, written: Contents) -> String {
        let action = super::super::actions::for_transaction("db", Operation::Commit, &pages.commit(written));
        action.text.replace("commits to db: ", "")
    }

    fn check_commits(page_bytes: usize, encoding: &str) {
        let scratch = dacapo_testkit::Scratch::new("btree");
        let path = scratch.path().join("db");
        let database = rusqlite::Connection::open(&path).unwrap();
        database.execute_batch(&format!("pragma page_size = {page_bytes}; pragma encoding = {encoding}")).unwrap();
        let after = |sql: &str| -> BTreeMap<u32, Vec<u8>> {
            database.execute_batch(sql).unwrap();
            (1..).zip(std::fs::read(&path).unwrap().chunks(page_bytes).map(<[u8]>::to_vec)).collect()
        };
        let mut pages = SeenPages::default();
        pages.commit(after(
            "create table t (n decimal(9, 2) default 'a,b', twice as (2 * n), password); \
             with recursive c(n) as (select 1 union select n + 1 from c where n < 600) insert into t select n, null from c",
        ));
        let file =
            after("update t set n = -300 where n = 590; delete from t where n = 2; insert into t values (0.5, 'x')");
        let expected =
            ["updates t row 590: n 590 → -300", "inserts into t (n 0.5, password ***)", "deletes from t (n 2)"];
        assert_eq!(story(&mut pages, file.clone()), expected.join("; "));
        assert_eq!(
            story(&mut pages, after("update t set password = zeroblob(70000), n = 7 where n = 0.5")),
            "updates t row 601: n 0.5 → 7, …"
        );
        for seed in 0..200 {
            let mut damaged = file.clone();
            for (page, drawn) in damaged.values_mut().zip((seed * 9..).map(mix)) {
                page[(page_bytes - 100 + drawn as usize % 220) % page_bytes] = (drawn >> 32) as u8;
            }
            assert!(story(&mut pages, damaged).matches(" t ").count() <= 8);
        }
    }
}
