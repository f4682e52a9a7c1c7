//! The committed pages of a database: its file, minus what the journal would undo, plus the commits in its write-ahead log.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

use super::{
    format::{HEADER_BYTES, MAGIC, is_page_size},
    log::Log,
    pages::{Object, Pages},
};
use crate::observe::values::big_endian;

const JOURNAL_MAGIC: [u8; 8] = [0xd9, 0xd5, 0x05, 0xf9, 0x20, 0xa1, 0x63, 0xd7];

/// The allowance for pages that are in no file, because a transaction added them and freed them again.
const UNWRITTEN_PAGES_MAX: u32 = 1 << 20;

/// Two files are compared in pieces of this size. No page is larger.
const PIECE_BYTES: usize = 1 << 16;

/// The default is a database without pages. The methods return `None` where the database is damaged.
#[derive(Default)]
pub(crate) struct Snapshot {
    file: Option<File>,
    /// The pages restored from the journal. They, and the pages of the log, override those in the file.
    overlay: BTreeMap<u32, Vec<u8>>,
    log: Option<Log>,
    pub(crate) page_count: u32,
    page_bytes: usize,
    header: Vec<u8>,
}

impl Snapshot {
    /// `real` maps a simulated path to the real file that holds its bytes.
    pub(crate) fn open(path: &Path, real: &dyn Fn(&Path) -> Option<PathBuf>) -> Option<Self> {
        let Some((file, header)) = real(path).as_deref().and_then(with_header) else { return Some(Self::default()) };
        let beside = |suffix: &str| {
            let mut name = path.as_os_str().to_owned();
            name.push(suffix);
            real(name.as_ref())
        };
        let journal = beside("-journal").and_then(|real| fs::read(real).ok()).unwrap_or_default();
        Self::load(file, header, &journal, beside("-wal"), true)
    }

    /// Opens a real file just after a commit. This is cheap, since it reads no journal and trusts the log.
    pub(crate) fn latest(real: &str) -> Option<Self> {
        let (file, header) = with_header(real.as_ref())?;
        Self::load(file, header, &[], Some(format!("{real}-wal").into()), false)
    }

    fn load(file: File, header: Vec<u8>, journal: &[u8], log: Option<PathBuf>, checks_sums: bool) -> Option<Self> {
        // The page size is at offset 16, where 1 stands for 65,536.
        let page_bytes = match big_endian::<2>(&header, 16)? {
            1 => 1 << 16,
            bytes if is_page_size(bytes) => bytes,
            _ => return None,
        };
        let page_count = (file.metadata().ok()?.len() / page_bytes as u64) as u32;
        let log = log.and_then(|real| Log::read(File::open(real).ok()?, page_bytes, checks_sums));
        let mut snapshot = Self { file: Some(file), overlay: BTreeMap::new(), log, page_count, page_bytes, header };
        snapshot.roll_back(journal);
        // A damaged journal may claim any number.
        let claimed = snapshot.log.as_ref().map_or(snapshot.page_count, |log| log.page_count);
        snapshot.page_count = claimed.min(page_count + snapshot.newer_pages().count() as u32 + UNWRITTEN_PAGES_MAX);
        if let Some(first) = snapshot.page(1) {
            snapshot.header = first[..HEADER_BYTES].to_vec();
        }
        Some(snapshot)
    }

    /// Undoes a transaction that is still open, or whose process was killed. The first invalid record ends the journal.
    /// Each segment begins with a sector that has the count of records at 8, a nonce at 12, the former count of pages at 16, and
    /// the sector size at 20. A record is a page's number, the page, and a checksum: the nonce plus every 200th byte from the end.
    fn roll_back(&mut self, journal: &[u8]) -> Option<()> {
        let sector_bytes = big_endian::<4>(journal, 20).filter(|bytes| *bytes > 0)?;
        let mut at = 0;
        while journal.get(at..)?.starts_with(&JOURNAL_MAGIC) {
            let (records, nonce) = (big_endian::<4>(journal, at + 8)?, big_endian::<4>(journal, at + 12)?);
            self.page_count = big_endian::<4>(journal, 16)? as u32;
            at += sector_bytes;
            for _ in 0..records {
                let page = journal.get(at + 4..)?.get(..self.page_bytes)?;
                let samples: usize = page.iter().rev().skip(199).step_by(200).map(|byte| usize::from(*byte)).sum();
                if (nonce + samples) as u32 != big_endian::<4>(journal, at + 4 + page.len())? as u32 {
                    return None;
                }
                self.overlay.insert(big_endian::<4>(journal, at)? as u32, page.to_vec());
                at += page.len() + 8;
            }
            at = at.next_multiple_of(sector_bytes);
        }
        Some(())
    }

    /// Returns the pages that the journal or the log overrides.
    fn newer_pages(&self) -> impl Iterator<Item = u32> {
        self.overlay.keys().chain(self.log.iter().flat_map(|log| log.offsets.keys())).copied()
    }

    fn read(&self, first_page: u32, buffer: &mut [u8]) -> Option<()> {
        self.file.as_ref()?.read_exact_at(buffer, u64::from(first_page - 1) * self.page_bytes as u64).ok()
    }

    /// Returns the pages that both snapshots have, but with different bytes.
    pub(crate) fn differing_pages(&self, other: &Self) -> BTreeSet<u32> {
        let common = self.page_count.min(other.page_count);
        if common == 0 || self.page_bytes != other.page_bytes {
            return (1..=common).collect();
        }
        let mut suspects: BTreeSet<u32> = self.newer_pages().chain(other.newer_pages()).collect();
        let (mut own, mut others) = (vec![0; PIECE_BYTES], vec![0; PIECE_BYTES]);
        let pages_in_piece = PIECE_BYTES / self.page_bytes;
        for first in (1..=common).step_by(pages_in_piece) {
            let are_read = self.read(first, &mut own).and(other.read(first, &mut others)).is_some();
            if !are_read || own != others {
                suspects.extend((first..=common).take(pages_in_piece));
            }
        }
        suspects.retain(|number| *number <= common && self.page(*number) != other.page(*number));
        suspects
    }

    /// All pages of a b-tree. The root is the first.
    pub(crate) fn whole_tree(&self, root: u32) -> Option<Vec<u32>> {
        let tree = self.tree(root);
        let pages = [tree.inner, tree.leaves].concat();
        let highest = *pages.iter().max()?;
        let fits = highest <= self.page_count && pages.len() as u32 <= self.page_count;
        (tree.is_whole && fits).then_some(pages)
    }

    /// Returns the table names in lower case. With `pages`, only of tables that have one of those, themselves or in an index.
    pub(crate) fn tables(&self, pages: Option<&BTreeSet<u32>>) -> BTreeSet<String> {
        let mut objects: Vec<Object> = self.catalogue().into_iter().flatten().filter(Object::has_pages).collect();
        if let Some(pages) = pages {
            objects.retain(|object| {
                let tree = self.tree(object.root);
                tree.inner.iter().chain(&tree.leaves).any(|number| pages.contains(number))
            });
        }
        objects.iter().map(|object| object.table.to_lowercase()).collect()
    }

    /// Follows the free list from offset 32 of the header. Each trunk page has the next trunk, a count, and the leaves.
    pub(crate) fn free_pages(&self) -> Option<BTreeSet<u32>> {
        let (mut free, mut trunk) = (BTreeSet::new(), big_endian::<4>(&self.header, 32)? as u32);
        while trunk != 0 && free.insert(trunk) {
            let page = self.page(trunk)?;
            let leaves = page[8..].as_chunks().0.iter().take(big_endian::<4>(&page, 4)?);
            free.extend(leaves.map(|number| u32::from_be_bytes(*number)));
            trunk = big_endian::<4>(&page, 0)? as u32;
        }
        Some(free)
    }
}

impl Pages for Snapshot {
    fn header(&self) -> &[u8] {
        &self.header
    }

    fn page(&self, number: u32) -> Option<Vec<u8>> {
        let mut page = (1..=self.page_count).contains(&number).then(|| vec![0; self.page_bytes])?;
        let logged = self.log.as_ref().and_then(|log| Some((&log.file, log.offsets.get(&number)?)));
        match (logged, self.overlay.get(&number)) {
            (Some((log, offset)), _) => log.read_exact_at(&mut page, *offset).ok()?,
            (None, Some(restored)) => page.copy_from_slice(restored),
            (None, None) => self.read(number, &mut page)?,
        }
        page.truncate(self.usable_bytes(self.page_bytes));
        Some(page)
    }
}

/// Opens a real file and reads its header, if it is a database.
pub(crate) fn with_header(real: &Path) -> Option<(File, Vec<u8>)> {
    let (file, mut header) = (File::open(real).ok()?, vec![0; HEADER_BYTES]);
    file.read_exact_at(&mut header, 0).ok()?;
    header.starts_with(MAGIC).then_some((file, header))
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
        let pages = Snapshot::latest(&path).unwrap();
        assert_eq!(Vec::from_iter(pages.tables(None)), ["large", "new", "still"]);
        assert_eq!(Vec::from_iter(pages.tables(Some(&pages.newer_pages().collect()))), ["large", "new"]);
    }
}
