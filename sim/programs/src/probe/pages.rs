//! Finds the tables to which pages of a SQLite file belong. Of a table it reads only the inner pages, so rows cost little.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    os::unix::fs::FileExt,
};

/// What stands before each page in the write-ahead log, and before the first of those.
pub(super) const FRAME_HEAD_BYTES: usize = 24;
const LOG_HEAD_BYTES: usize = 32;

/// The kinds of pages that have children, and that of a table's leaves.
const INTERIOR: [u8; 2] = [2, 5];
const LEAF: u8 = 13;

/// A database as it is now.
pub(super) struct Pages {
    file: File,
    page_bytes: usize,
    /// The log, and where the newest version of each page is in it.
    log: Option<(File, BTreeMap<u32, u64>)>,
}

impl Pages {
    pub(super) fn open(path: &str) -> Option<Self> {
        let (file, mut head) = (File::open(path).ok()?, [0; 18]);
        file.read_exact_at(&mut head, 0).ok()?;
        let &[high, low] = head.strip_prefix(b"SQLite format 3\0")? else { return None };
        // The size 1 stands for 65,536.
        let page_bytes = usize::from(high) << 8 | usize::from(low) << 16;
        (512..=65_536).contains(&page_bytes).then(|| Self { file, page_bytes, log: read_log(path, page_bytes) })
    }

    pub(super) fn tables(&self) -> BTreeSet<String> {
        self.roots().into_iter().map(|(table, _)| table).collect()
    }

    /// The tables that have one of these pages, themselves or in an index.
    pub(super) fn tables_of(&self, pages: &BTreeSet<u32>) -> Vec<String> {
        let changed = self.roots().into_iter().filter(|(_, root)| !self.tree(*root).is_disjoint(pages));
        changed.map(|(table, _)| table).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// The first page of each table and index, with the name of the table.
    fn roots(&self) -> Vec<(String, u32)> {
        let mut roots = Vec::new();
        for page in self.tree(1).into_iter().filter_map(|number| self.page(number)).filter(|page| page.kind() == LEAF) {
            roots.extend(page.cells().filter_map(root_in));
        }
        roots.retain(|(table, root)| *root > 0 && !table.starts_with("sqlite_"));
        roots
    }

    /// All pages of a tree. Its leaves are at one depth, so only the first of them is read.
    fn tree(&self, root: u32) -> BTreeSet<u32> {
        let (mut all, mut level) = (BTreeSet::from([root]), vec![root]);
        while !level.is_empty() {
            level = level.iter().map_while(|number| self.page(*number)?.children()).flatten().collect();
            level.retain(|number| all.insert(*number));
        }
        all
    }

    fn page(&self, number: u32) -> Option<Page> {
        let logged = self.log.as_ref().and_then(|(log, offsets)| Some((log, *offsets.get(&number)?)));
        let (file, offset) = logged.unwrap_or((&self.file, u64::from(number.checked_sub(1)?) * self.page_bytes as u64));
        let mut bytes = vec![0; self.page_bytes];
        file.read_exact_at(&mut bytes, offset).ok()?;
        Some(Page { bytes, head: if number == 1 { 100 } else { 0 } })
    }
}

struct Page {
    bytes: Vec<u8>,
    /// Where its header begins. The first page has that of the file before it.
    head: usize,
}

impl Page {
    fn kind(&self) -> u8 {
        self.bytes[self.head]
    }

    fn cells(&self) -> impl Iterator<Item = &[u8]> {
        let head = &self.bytes[self.head..];
        let offsets = head[if self.kind() == LEAF { 8 } else { 12 }..].chunks(2).take(number(&head[3..5]) as usize);
        offsets.filter_map(|offset| self.bytes.get(number(offset) as usize..))
    }

    fn children(&self) -> Option<Vec<u32>> {
        let pointers = self.cells().chain([&self.bytes[self.head + 8..]]);
        INTERIOR.contains(&self.kind()).then(|| pointers.filter_map(|cell| cell.get(..4)).map(number).collect())
    }
}

/// Frames with another salt than that of the log are left from before a checkpoint.
fn read_log(path: &str, page_bytes: usize) -> Option<(File, BTreeMap<u32, u64>)> {
    let (log, mut head) = (File::open(format!("{path}-wal")).ok()?, [0; LOG_HEAD_BYTES]);
    log.read_exact_at(&mut head, 0).ok()?;
    let (mut offsets, mut at, mut frame) = (BTreeMap::new(), LOG_HEAD_BYTES as u64, [0; FRAME_HEAD_BYTES]);
    while log.read_exact_at(&mut frame, at).is_ok() && frame[8..16] == head[16..24] {
        offsets.insert(number(&frame[..4]), at + FRAME_HEAD_BYTES as u64);
        at += (FRAME_HEAD_BYTES + page_bytes) as u64;
    }
    Some((log, offsets))
}

/// The table and the root page in a row of the schema. They are its third and fourth column.
fn root_in(mut cell: &[u8]) -> Option<(String, u32)> {
    let (_length, _id) = (varint(&mut cell)?, varint(&mut cell)?);
    let (mut types, mut values) = cell.split_at_checked(varint(&mut &*cell)?)?;
    varint(&mut types)?;
    let mut columns = std::iter::from_fn(|| match varint(&mut types)? {
        integer @ ..=4 => values.split_off(..integer),
        other => values.split_off(..other.saturating_sub(12) / 2),
    });
    Some((String::from_utf8_lossy(columns.nth(2)?).to_lowercase(), number(columns.next()?)))
}

fn varint(bytes: &mut &[u8]) -> Option<usize> {
    let last = bytes.iter().position(|byte| *byte < 0x80)?;
    Some(bytes.split_off(..=last)?.iter().fold(0, |number, byte| number << 7 | usize::from(byte & 0x7f)))
}

fn number(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0, |number, byte| number << 8 | u32::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pages_of_a_commit_name_its_tables() {
        let scratch = dacapo_testkit::Scratch::new("pages");
        let path = scratch.path().join("db").display().to_string();
        let database = rusqlite::Connection::open(&path).unwrap();
        let sql = "pragma page_size = 512; pragma journal_mode = wal; create table Large (n); create table still (n); \
            create view v as select 1; \
            with recursive c(n) as (select 1 union select n + 1 from c where n < 9000) insert into large select n from c; \
            pragma wal_checkpoint(restart); update large set n = 0 where n = 8000; create table new (n primary key) without rowid";
        database.execute_batch(sql).unwrap();
        let pages = Pages::open(&path).unwrap();
        assert_eq!(Vec::from_iter(pages.tables()), ["large", "new", "still"]);
        assert_eq!(pages.tables_of(&pages.log.as_ref().unwrap().1.keys().copied().collect()), ["large", "new"]);
    }
}
