//! Finds the tables to which pages of a SQLite file belong. It does so at each commit, so it reads only the inner pages of a
//! table, and only the heads of the frames in the log.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    os::unix::fs::FileExt,
};

use crate::observe::sqlite::format::{Field, MAGIC, Page, fields};

/// What stands before each page in the write-ahead log, and before the first of those.
pub(super) const FRAME_HEAD_BYTES: usize = 24;
const LOG_HEAD_BYTES: usize = 32;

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
        let &[high, low] = head.strip_prefix(MAGIC)? else { return None };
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
        for number in self.tree(1) {
            let bytes = self.page(number).unwrap_or_default();
            for cell in Page::of(number, &bytes).map(Page::cells).unwrap_or_default() {
                if let [_, _, Field::Text(table), Field::Integer(root), ..] = fields(cell.local)[..] {
                    roots.push((String::from_utf8_lossy(table).to_lowercase(), root as u32));
                }
            }
        }
        roots.retain(|(table, root)| *root > 0 && !table.starts_with("sqlite_"));
        roots
    }

    /// All pages of a tree. Its leaves are at one depth, so only the first of them is read.
    fn tree(&self, root: u32) -> BTreeSet<u32> {
        let (mut all, mut level) = (BTreeSet::from([root]), vec![root]);
        while !level.is_empty() {
            level = level.iter().map_while(|number| self.children(*number)).flatten().collect();
            level.retain(|number| all.insert(*number));
        }
        all
    }

    fn children(&self, number: u32) -> Option<Vec<u32>> {
        Page::of(number, &self.page(number)?).filter(|page| !page.is_leaf()).map(Page::children)
    }

    fn page(&self, number: u32) -> Option<Vec<u8>> {
        let logged = self.log.as_ref().and_then(|(log, offsets)| Some((log, *offsets.get(&number)?)));
        let (file, offset) = logged.unwrap_or((&self.file, u64::from(number.checked_sub(1)?) * self.page_bytes as u64));
        let mut bytes = vec![0; self.page_bytes];
        file.read_exact_at(&mut bytes, offset).ok()?;
        Some(bytes)
    }
}

/// Frames with another salt than that of the log are left from before a checkpoint.
fn read_log(path: &str, page_bytes: usize) -> Option<(File, BTreeMap<u32, u64>)> {
    let (log, mut head) = (File::open(format!("{path}-wal")).ok()?, [0; LOG_HEAD_BYTES]);
    log.read_exact_at(&mut head, 0).ok()?;
    let (mut offsets, mut at, mut frame) = (BTreeMap::new(), LOG_HEAD_BYTES as u64, [0; FRAME_HEAD_BYTES]);
    while log.read_exact_at(&mut frame, at).is_ok() && frame[8..16] == head[16..24] {
        offsets.insert(u32::from_be_bytes(*frame.first_chunk()?), at + FRAME_HEAD_BYTES as u64);
        at += (FRAME_HEAD_BYTES + page_bytes) as u64;
    }
    Some((log, offsets))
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
