//! The committed pages of a database: its file, less what the journal would undo, plus the commits in its write-ahead log.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

use super::format::{Cell, HEADER_BYTES, MAGIC, Page};
use crate::observe::values::big_endian;

const JOURNAL_MAGIC: [u8; 8] = [0xd9, 0xd5, 0x05, 0xf9, 0x20, 0xa1, 0x63, 0xd7];
const LOG_HEADER_BYTES: usize = 32;
const FRAME_HEADER_BYTES: usize = 24;

/// Pages that a transaction has added and freed again are in no file.
const UNWRITTEN_PAGES_MAX: u32 = 1 << 20;

/// So much of two files is compared at once. No page is larger.
const PIECE_BYTES: usize = 1 << 16;

/// By default it is a database without pages. Its methods return nothing where it is damaged.
#[derive(Default)]
pub(crate) struct Snapshot {
    file: Option<File>,
    /// The pages that count instead of those in the file.
    overlay: BTreeMap<u32, Vec<u8>>,
    pub(crate) page_count: u32,
    page_bytes: usize,
    header: Vec<u8>,
}

impl Snapshot {
    /// `real` says where the bytes of a file are.
    pub(crate) fn open(path: &Path, real: &dyn Fn(&Path) -> Option<PathBuf>) -> Option<Self> {
        let Some((file, header)) = real(path).as_deref().and_then(with_header) else { return Some(Self::default()) };
        let beside = |suffix: &str| {
            let mut name = path.as_os_str().to_owned();
            name.push(suffix);
            fs::read(real(name.as_ref())?).ok()
        };
        let page_bytes = match big_endian::<2>(&header, 16)? {
            1 => 1 << 16,
            bytes @ 512.. if bytes.is_power_of_two() => bytes,
            _ => return None,
        };
        let page_count = (file.metadata().ok()?.len() / page_bytes as u64) as u32;
        let mut snapshot = Self { file: Some(file), overlay: BTreeMap::new(), page_count, page_bytes, header };
        snapshot.roll_back(&beside("-journal").unwrap_or_default());
        snapshot.replay(&beside("-wal").unwrap_or_default());
        // A damaged journal may claim any number.
        snapshot.page_count = snapshot.page_count.min(page_count + snapshot.overlay.len() as u32 + UNWRITTEN_PAGES_MAX);
        if let Some(first) = snapshot.overlay.get(&1) {
            snapshot.header = first[..HEADER_BYTES].to_vec();
        }
        Some(snapshot)
    }

    /// Undoes a transaction that is still open, or whose process was killed. The first invalid record ends the journal.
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

    /// Takes the transactions that the log has completely. The first invalid frame ends it.
    fn replay(&mut self, log: &[u8]) -> Option<()> {
        let (header, frames) = log.split_at_checked(LOG_HEADER_BYTES)?;
        let is_big_endian = header[3] & 1 == 1;
        let (mut sums, mut uncommitted) = (checksum([0; 2], &header[..24], is_big_endian), Vec::new());
        for frame in frames.chunks_exact(FRAME_HEADER_BYTES + self.page_bytes) {
            let (head, page) = frame.split_at(FRAME_HEADER_BYTES);
            sums = checksum(checksum(sums, &head[..8], is_big_endian), page, is_big_endian);
            let has_salt = head[8..16] == header[16..24];
            if !has_salt || head[16..] != *sums.map(u32::to_be_bytes).as_flattened() {
                return None;
            }
            uncommitted.push((big_endian::<4>(head, 0)? as u32, page.to_vec()));
            if let page_count @ 1.. = big_endian::<4>(head, 4)? {
                self.overlay.extend(std::mem::take(&mut uncommitted));
                self.page_count = page_count as u32;
            }
        }
        Some(())
    }

    /// A page without its reserved space.
    pub(crate) fn page(&self, number: u32) -> Option<Vec<u8>> {
        if !(1..=self.page_count).contains(&number) {
            return None;
        }
        let mut page = vec![0; self.page_bytes];
        match self.overlay.get(&number) {
            Some(newer) => page.copy_from_slice(newer),
            None => self.read(number, &mut page)?,
        }
        page.truncate(self.page_bytes - usize::from(self.header[20]));
        Some(page)
    }

    fn read(&self, first_page: u32, buffer: &mut [u8]) -> Option<()> {
        self.file.as_ref()?.read_exact_at(buffer, u64::from(first_page - 1) * self.page_bytes as u64).ok()
    }

    /// The pages that both have, with different bytes.
    pub(crate) fn differing_pages(&self, other: &Self) -> BTreeSet<u32> {
        let common = self.page_count.min(other.page_count);
        if common == 0 || self.page_bytes != other.page_bytes {
            return (1..=common).collect();
        }
        let mut suspects: BTreeSet<u32> = self.overlay.keys().chain(other.overlay.keys()).copied().collect();
        let (mut own, mut others) = (vec![0; PIECE_BYTES], vec![0; PIECE_BYTES]);
        let pages_in_piece = PIECE_BYTES / self.page_bytes;
        for first in (1..=common).step_by(pages_in_piece) {
            if self.read(first, &mut own).and(other.read(first, &mut others)).is_none() || own != others {
                suspects.extend((first..=common).take(pages_in_piece));
            }
        }
        suspects.retain(|number| *number <= common && self.page(*number) != other.page(*number));
        suspects
    }

    /// The pages of a b-tree, level by level. All leaves have one depth, so only the first of them is read.
    pub(crate) fn tree(&self, root: u32) -> Option<Vec<u32>> {
        let (mut pages, mut next) = (vec![root], 0);
        while pages.len() <= self.page_count as usize {
            let children = Page::of(pages[next], &self.page(pages[next])?)?.children();
            if children.is_empty() {
                return (*pages.iter().max()? <= self.page_count).then_some(pages);
            }
            pages.extend(children);
            next += 1;
        }
        None
    }

    /// The whole record of a cell, and its overflow pages.
    pub(crate) fn record(&self, cell: &Cell<'_>) -> Option<(Vec<u8>, BTreeSet<u32>)> {
        let (mut record, mut pages, mut next) = (cell.local.to_vec(), BTreeSet::new(), cell.overflow);
        while record.len() < cell.record_bytes {
            let page = self.page(next).filter(|_| pages.insert(next))?;
            record.extend_from_slice(&page[4..]);
            next = big_endian::<4>(&page, 0)? as u32;
        }
        record.truncate(cell.record_bytes);
        Some((record, pages))
    }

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

    /// Decodes a text in the encoding of this database.
    pub(crate) fn text(&self, bytes: &[u8]) -> String {
        let unit = match big_endian::<4>(&self.header, 56) {
            Some(2) => u16::from_le_bytes,
            Some(3) => u16::from_be_bytes,
            _ => return String::from_utf8_lossy(bytes).into_owned(),
        };
        String::from_utf16_lossy(&bytes.as_chunks().0.iter().copied().map(unit).collect::<Vec<_>>())
    }
}

/// Opens a real file if it is a database.
pub(crate) fn with_header(real: &Path) -> Option<(File, Vec<u8>)> {
    let (file, mut header) = (File::open(real).ok()?, vec![0; HEADER_BYTES]);
    file.read_exact_at(&mut header, 0).ok()?;
    header.starts_with(MAGIC).then_some((file, header))
}

fn checksum([mut one, mut other]: [u32; 2], bytes: &[u8], is_big_endian: bool) -> [u32; 2] {
    for pair in bytes.as_chunks().0 {
        let words = if is_big_endian { u64::from_be_bytes(*pair).rotate_left(32) } else { u64::from_le_bytes(*pair) };
        one = one.wrapping_add(words as u32).wrapping_add(other);
        other = other.wrapping_add((words >> 32) as u32).wrapping_add(one);
    }
    [one, other]
}
