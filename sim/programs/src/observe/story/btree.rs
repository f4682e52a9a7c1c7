//! Reads tables and rows from those pages of a SQLite file that a program has read or written.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_picture::{
    detail::meaning::{Access, Cell, Operation, Store},
    words::clipped,
};

use crate::{
    observe::protocols::{
        conversation::size,
        secrets::{MASK, is_secret_column},
    },
    observe::sqlite::{
        format::{Field, Page, fields},
        schema::Definition,
    },
};

/// SQLite's default. Of files with other pages, no rows are told.
pub(super) const PAGE_BYTES: usize = 4_096;

/// Of the changes of one commit, so many are put into words, and so many are followed.
const CHANGES_MAX: usize = 8;
const ACCESSES_MAX: usize = 64;
const VALUE_CHARS_MAX: usize = 40;

/// The values of rows, by their ids.
type Rows = BTreeMap<i64, Vec<Option<String>>>;

#[derive(Default)]
pub(super) struct Pages {
    all: BTreeMap<u32, Vec<u8>>,
    /// None if they have to be read anew.
    tables: Option<Vec<Table>>,
}

struct Table {
    name: String,
    columns: Vec<String>,
    leaves: BTreeSet<u32>,
    /// It stands for an index of that table.
    is_index: bool,
}

impl Pages {
    /// Of a file of which more were used, no rows are told.
    pub(super) const MAX: usize = 4_096;

    /// Takes a page that was read. Returns the name of its table, and the same with the row if there is only one.
    pub(super) fn read(&mut self, number: u32, page: &[u8]) -> Option<(String, String)> {
        if self.all.len() < Self::MAX && !self.all.contains_key(&number) {
            self.all.insert(number, page.to_vec());
            self.tables = None;
        }
        self.tables = Some(self.take_tables());
        let table = self.tables.iter().flatten().find(|table| table.leaves.contains(&number))?;
        let words = match &rows(number, page).collect::<Vec<_>>()[..] {
            [_, ..] if table.is_index => table.name.clone(),
            [(_, row)] if table.leaves.len() == 1 => format!("{} {}", table.name, table.row(row)),
            [] => format!("{} (empty)", table.name),
            _ => table.name.clone(),
        };
        Some((table.name.clone(), words))
    }

    /// Takes the pages of a transaction, and returns what they change.
    pub(super) fn commit(&mut self, pages: BTreeMap<u32, Vec<u8>>) -> (Vec<String>, Vec<Access>) {
        let before = self.take_tables();
        let replaced: BTreeMap<_, _> = pages.into_iter().map(|(n, page)| (n, self.all.insert(n, page))).collect();
        if self.all.len() >= Self::MAX {
            self.all.values_mut().for_each(|page| *page = Vec::new());
        }
        let mut changes = Vec::new();
        for table in self.take_tables().into_iter().filter(|table| !table.is_index) {
            let Some(was) = before.iter().find(|it| it.name == table.name && !it.is_index) else { continue };
            let differs = |n: &&u32| replaced.contains_key(n) || was.leaves.contains(n) != table.leaves.contains(n);
            let old_page = |n: &u32| replaced.get(n).map_or(self.all.get(n), Option::as_ref);
            let old: Option<Vec<_>> = was.leaves.iter().filter(differs).map(|n| Some(rows(*n, old_page(n)?))).collect();
            let new: Option<Vec<_>> =
                table.leaves.iter().filter(differs).map(|n| Some(rows(*n, self.all.get(n)?))).collect();
            match old.zip(new) {
                Some((old, new)) => changes
                    .extend(table.changes(&old.into_iter().flatten().collect(), &new.into_iter().flatten().collect())),
                None => changes.push((format!("changes {}", table.name), table.access(Operation::Change))),
            }
        }
        let (mut changes, mut accesses): (Vec<_>, Vec<_>) = changes.into_iter().unzip();
        accesses.truncate(ACCESSES_MAX);
        if changes.len() > CHANGES_MAX {
            let more = changes.split_off(CHANGES_MAX).len();
            changes.push(format!("and {more} more"));
        }
        (changes, accesses)
    }

    fn take_tables(&mut self) -> Vec<Table> {
        self.tables.take().unwrap_or_else(|| {
            let schema = self.leaves(1).into_iter().filter_map(|n| Some(rows(n, self.all.get(&n)?))).flatten();
            let tables = schema.filter_map(|(_, row)| match &row[..] {
                [Some(kind), Some(name), _, Some(root), Some(sql)]
                    if kind == "table" && !name.starts_with("sqlite_") =>
                {
                    // Without its columns, no values of a table are shown.
                    let definition = Definition::of(sql);
                    let has_ids = definition.as_ref().is_none_or(|it| it.has_rowid);
                    let leaves = self.leaves(root.parse().ok().filter(|_| has_ids)?);
                    let columns = definition.unwrap_or_default().columns.into_iter().map(|it| it.name).collect();
                    Some(Table { name: name.clone(), columns, leaves, is_index: false })
                }
                [Some(kind), _, Some(table), Some(root), ..] if kind == "index" => {
                    let leaves = self.leaves(root.parse().ok()?);
                    Some(Table { name: table.clone(), columns: Vec::new(), leaves, is_index: true })
                }
                _ => None,
            });
            tables.collect()
        })
    }

    /// The pages below a root that are not known to have children.
    fn leaves(&self, root: u32) -> BTreeSet<u32> {
        let (mut open, mut seen, mut leaves) = (vec![root], BTreeSet::new(), BTreeSet::new());
        while let Some(number) = open.pop() {
            match self.all.get(&number).and_then(|bytes| Page::of(number, bytes)).filter(|page| !page.is_leaf()) {
                None => drop(leaves.insert(number)),
                Some(page) if seen.insert(number) => open.extend(page.children()),
                Some(_) => {}
            }
        }
        leaves
    }
}

impl Table {
    fn changes(&self, old: &Rows, new: &Rows) -> Vec<(String, Access)> {
        let (name, mut all) = (&self.name, Vec::new());
        for (id, row) in new.iter().filter(|(id, row)| old.get(id) != Some(row)) {
            if let Some(was) = old.get(id) {
                all.push(self.update(*id, was, row));
            } else {
                let mut access = self.access(Operation::Insert);
                let set = (0..self.columns.len().min(row.len())).filter(|n| row[*n].is_some());
                access.written = set.map(|n| self.cell(row, n)).collect();
                all.push((format!("inserts into {name} {}", self.row(row)), access));
            }
        }
        for (_, row) in old.iter().filter(|(id, _)| !new.contains_key(id)) {
            all.push((format!("deletes from {name} {}", self.row(row)), self.access(Operation::Delete)));
        }
        all
    }

    fn update(&self, id: i64, was: &[Option<String>], row: &[Option<String>]) -> (String, Access) {
        let (mut access, mut words) = (self.access(Operation::Change), Vec::new());
        access.conditions.push(("rowid".to_owned(), id.to_string()));
        for n in (0..self.columns.len().min(was.len()).min(row.len())).filter(|n| was[*n] != row[*n]) {
            words.push(format!("{} {} → {}", self.columns[n], self.value(was, n), self.value(row, n)));
            access.replaced.push(self.cell(was, n));
            access.written.push(self.cell(row, n));
        }
        // The end of a long row is in other pages, and an old row lacks the columns that were added.
        words.extend((was.len() != row.len()).then(|| "…".to_owned()));
        (format!("updates {} row {id}: {}", self.name, words.join(", ")), access)
    }

    fn access(&self, operation: Operation) -> Access {
        Access::new(Store::Table, &self.name.to_lowercase(), operation)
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

/// Of a long row, only the values on this page.
fn rows(number: u32, page: &[u8]) -> impl Iterator<Item = (i64, Vec<Option<String>>)> {
    let cells = Page::of(number, page).map(Page::cells).unwrap_or_default();
    cells.into_iter().map(|cell| (cell.rowid, fields(cell.local).into_iter().map(text).collect()))
}

fn text(field: Field<'_>) -> Option<String> {
    Some(match field {
        Field::Null => return None,
        Field::Integer(number) => number.to_string(),
        Field::Real(number) => number.to_string(),
        Field::Text(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Field::Blob(bytes) => size(bytes.len() as u64),
    })
}

#[cfg(test)]
mod tests {
    use dacapo_preload::threads::mix;

    use super::*;

    #[test]
    fn a_commit_is_told_by_its_rows_and_damaged_pages_do_no_harm() {
        let scratch = dacapo_testkit::Scratch::new("btree");
        let path = scratch.path().join("db");
        let database = rusqlite::Connection::open(&path).unwrap();
        let after = |sql: &str| -> BTreeMap<u32, Vec<u8>> {
            database.execute_batch(sql).unwrap();
            (1..).zip(std::fs::read(&path).unwrap().chunks(PAGE_BYTES).map(<[u8]>::to_vec)).collect()
        };
        let mut pages = Pages::default();
        pages.commit(after(
            "create table t (n decimal(9, 2) default 'a,b', twice as (2 * n), password); \
             with recursive c(n) as (select 1 union select n + 1 from c where n < 600) insert into t select n, null from c",
        ));
        let file =
            after("update t set n = -300 where n = 590; delete from t where n = 2; insert into t values (0.5, 'x')");
        let expected =
            ["updates t row 590: n 590 → -300", "inserts into t (n 0.5, password ***)", "deletes from t (n 2)"];
        assert_eq!(pages.commit(file.clone()).0, expected);
        assert_eq!(
            pages.commit(after("update t set password = zeroblob(5000), n = 7 where n = 0.5")).0,
            ["updates t row 601: n 0.5 → 7, …"]
        );
        for seed in 0..200 {
            let mut damaged = file.clone();
            for (page, drawn) in damaged.values_mut().zip((seed * 9..).map(mix)) {
                page[(PAGE_BYTES - 100 + drawn as usize % 220) % PAGE_BYTES] = (drawn >> 32) as u8;
            }
            assert!(pages.commit(damaged).0.len() <= CHANGES_MAX + 1);
        }
    }
}
