//! The bytes of a simulated file: what processes see, and what remains after a power cut.
//!
//! Writes since the last sync are kept in order, with the bytes that they replaced. A sync forgets them; a power cut
//! undoes them, except for those that had reached the disk. After a failed sync, the system treats some pages as written
//! although they are not. These *stale* pages are kept with the bytes that the disk holds, until they are written again.

use std::{collections::BTreeMap, ops::Range};

/// The size of a sector, the unit that a disk writes as a whole.
pub const SECTOR: usize = 512;

/// The size of a page in the operating system's page cache.
const PAGE: usize = 4_096;

/// A file gets a new buffer when it grows to twice its size plus this many bytes.
const LARGE_GROWTH: usize = 1 << 20;

/// What a power cut leaves of an operation that was not synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Left {
    /// The operation had reached the disk.
    Written,
    /// The operation had not reached the disk.
    Lost,
    /// Each of the write's sectors has its own outcome.
    Torn,
}

/// What a power cut leaves of a sector of a torn write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SectorLeft {
    /// The new bytes.
    New,
    /// The old bytes.
    Old,
    /// Neither: noise that depends on this number.
    Noise(u64),
    /// Noise, but the bytes beside those that were written are as they were.
    NoiseWithin(u64),
}

/// Decides what a power cut leaves. A file's operations are numbered from its last sync.
pub trait Fate {
    /// Decides the outcome of an operation. Only writes can be torn.
    fn operation(&mut self, index: usize, is_write: bool) -> Left;
    /// Decides the outcome of one sector of a torn write.
    fn sector(&mut self, index: usize, sector: usize) -> SectorLeft;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Write,
    /// The file's size became `end`.
    Resize,
}

/// A write or resize that has not been synced.
#[derive(Debug, Clone, Copy)]
struct Operation {
    kind: Kind,
    start: usize,
    end: usize,
    size_before: usize,
    /// Where the bytes that it replaced begin in `replaced`; they end where the next one's begin.
    replaced_at: usize,
}

/// One file's bytes.
#[derive(Debug, Clone, Default)]
pub struct Content {
    /// The bytes as processes see them.
    view: Vec<u8>,
    /// The operations that are not synced, oldest first.
    operations: Vec<Operation>,
    /// The bytes that those operations replaced, one operation's after the other's.
    replaced: Vec<u8>,
    /// How many earlier operations have been removed from `operations`.
    dropped_count: usize,
    /// The pages that the system wrongly believes to be written, by page number, with the bytes that the disk holds.
    stale: BTreeMap<usize, Vec<u8>>,
}

impl Content {
    /// Creates a file whose bytes are all on the disk.
    pub fn durable(view: Vec<u8>) -> Self {
        Self { view, ..Self::default() }
    }

    /// The bytes as processes see them.
    pub fn view(&self) -> &[u8] {
        &self.view
    }

    /// The file's size in bytes.
    pub fn size(&self) -> usize {
        self.view.len()
    }

    /// Reads at most to the end of the file, and returns the number of bytes read.
    pub fn read(&self, buffer: &mut [u8], offset: usize) -> usize {
        let Some(rest) = self.view.get(offset..) else { return 0 };
        let count = rest.len().min(buffer.len());
        buffer[..count].copy_from_slice(&rest[..count]);
        count
    }

    /// Writes `data` at `offset`. A gap after the file's end is filled with zeros.
    pub fn write(&mut self, offset: usize, data: &[u8]) {
        let size_before = self.view.len();
        let end = offset + data.len();
        // The range that goes to the disk. It is wider than that of `data` if it begins or ends in a stale page.
        let (start, whole_end) = if self.stale.is_empty() { (offset, end) } else { self.widen(offset..end) };
        let replaced_at = self.replaced.len();
        if start < size_before {
            self.save_replaced(start, whole_end.min(size_before));
        }
        if end <= size_before {
            self.view[offset..end].copy_from_slice(data);
        } else if offset < size_before {
            let (inside, beyond) = data.split_at(size_before - offset);
            self.view[offset..].copy_from_slice(inside);
            self.view.extend_from_slice(beyond);
        } else {
            self.view.resize(offset, 0);
            self.view.extend_from_slice(data);
        }
        self.operations.push(Operation { kind: Kind::Write, start, end: whole_end.max(end), size_before, replaced_at });
    }

    /// Saves the disk's bytes of a range that is about to change. They equal those of `view`, except in stale pages.
    /// Those pages are stale no longer, since they are written again.
    fn save_replaced(&mut self, start: usize, end: usize) {
        let saved_from = self.replaced.len();
        self.replaced.extend_from_slice(&self.view[start..end]);
        while let Some((&page, on_disk)) = self.stale.range(start / PAGE..end.div_ceil(PAGE)).next() {
            let page_start = page * PAGE;
            let count = on_disk.len().min(end.saturating_sub(page_start));
            let page_saved_from = saved_from + page_start - start;
            self.replaced[page_saved_from..page_saved_from + count].copy_from_slice(&on_disk[..count]);
            self.stale.remove(&page);
        }
    }

    /// Widens a written range to the boundaries of the stale pages at its ends, because the system writes such a page whole.
    /// Of other pages, only the bytes that change are written.
    fn widen(&self, range: Range<usize>) -> (usize, usize) {
        let (first, last) = (range.start / PAGE, range.end.saturating_sub(1) / PAGE);
        let start = if self.stale.contains_key(&first) { first * PAGE } else { range.start };
        let end = if self.stale.contains_key(&last) { (last + 1) * PAGE } else { range.end };
        (start, end.min(self.view.len()).max(range.end))
    }

    /// Truncates the file, or extends it with zeros.
    pub fn resize(&mut self, size: usize) {
        let size_before = self.view.len();
        if size == size_before {
            return;
        }
        let replaced_at = self.replaced.len();
        if size < size_before {
            // A page that is cut in the middle loses its tail and stays stale.
            self.replaced.extend_from_slice(&self.view[size..]);
            self.stale.retain(|page, _| page * PAGE < size);
            for (page, bytes) in &mut self.stale {
                bytes.truncate(size - page * PAGE);
            }
        }
        self.set_size(size);
        self.operations.push(Operation { kind: Kind::Resize, start: size, end: size, size_before, replaced_at });
    }

    /// Databases reserve large files and fill a small part. Zeros that come from the allocator take no memory until then.
    fn set_size(&mut self, size: usize) {
        if size < 2 * self.view.len() + LARGE_GROWTH {
            return self.view.resize(size, 0);
        }
        let before = std::mem::replace(&mut self.view, vec![0; size]);
        self.view[..before.len()].copy_from_slice(&before);
    }

    /// Makes all operations so far durable. Stale pages stay stale, because the system believes them to be written.
    pub fn sync(&mut self) {
        self.dropped_count += self.operations.len();
        self.operations.clear();
        self.replaced.clear();
    }

    /// The number of all operations on the file so far, for [`Self::sync_until`].
    pub fn operations(&self) -> usize {
        self.dropped_count + self.operations.len()
    }

    /// Like [`Self::sync`], but only for the operations done when [`Self::operations`] returned this number.
    /// A sync takes time, during which others go on writing.
    pub fn sync_until(&mut self, operations: usize) {
        let count = operations.saturating_sub(self.dropped_count);
        let Some(first_unsynced) = self.operations.get(count) else { return self.sync() };
        let synced_bytes = first_unsynced.replaced_at;
        self.dropped_count += count;
        self.operations.drain(..count);
        self.replaced.drain(..synced_bytes);
        self.operations.iter_mut().for_each(|operation| operation.replaced_at -= synced_bytes);
    }

    /// Simulates a failed sync. `reached` says, by index, which operations reached the disk. The others never will unless
    /// they are written again, and the system has forgotten which they are.
    pub fn sync_failed(&mut self, mut reached: impl FnMut(usize) -> bool) {
        // For a while, `self.view` serves to compute what the disk holds. Processes go on seeing this copy.
        let view = self.view.clone();
        let operations = self.undo_all();
        let mut lost_pages = Vec::new();
        for (index, (operation, new)) in operations.iter().enumerate() {
            if operation.kind == Kind::Resize || reached(index) {
                self.redo(operation, new);
            } else {
                // The size is known to the file system, which keeps it; the bytes are lost.
                if self.view.len() < operation.end {
                    self.view.resize(operation.end, 0);
                }
                lost_pages.push(operation.start / PAGE..operation.end.div_ceil(PAGE));
            }
        }
        let mut on_disk = std::mem::replace(&mut self.view, view);
        on_disk.resize(self.view.len(), 0);
        // A lost page that differs from the disk's becomes stale.
        for page in lost_pages.into_iter().flatten() {
            let range = page * PAGE..((page + 1) * PAGE).min(self.view.len());
            if range.start < range.end && on_disk[range.clone()] != self.view[range.clone()] {
                self.stale.entry(page).or_insert_with(|| on_disk[range].to_vec());
            }
        }
    }

    /// Simulates a power cut: each operation that was not synced is kept, lost or torn.
    pub fn cut(&mut self, fate: &mut dyn Fate) {
        let operations = self.undo_all();
        for (index, (operation, new)) in operations.iter().enumerate() {
            match fate.operation(index, operation.kind == Kind::Write) {
                Left::Written => self.redo(operation, new),
                Left::Lost => {}
                Left::Torn => self.tear(operation, new, |sector| fate.sector(index, sector)),
            }
        }
        // The stale pages fall back to what the disk holds.
        for (page, bytes) in std::mem::take(&mut self.stale) {
            let start = page * PAGE;
            let end = (start + bytes.len()).min(self.view.len());
            if start < end {
                self.view[start..end].copy_from_slice(&bytes[..end - start]);
            }
        }
    }

    /// Undoes all unsynced operations. Returns them, oldest first, each with the bytes that it had written.
    fn undo_all(&mut self) -> Vec<(Operation, Vec<u8>)> {
        let mut undone = Vec::with_capacity(self.operations.len());
        while let Some(operation) = self.operations.pop() {
            let replaced = &self.replaced[operation.replaced_at..];
            let new = match operation.kind {
                Kind::Write => self.view[operation.start..operation.end].to_vec(),
                Kind::Resize => Vec::new(),
            };
            self.view.resize(operation.size_before, 0);
            let replaced_start = operation.start.min(operation.size_before);
            self.view[replaced_start..][..replaced.len()].copy_from_slice(replaced);
            self.replaced.truncate(operation.replaced_at);
            undone.push((operation, new));
        }
        undone.reverse();
        self.dropped_count += undone.len();
        undone
    }

    fn redo(&mut self, operation: &Operation, new: &[u8]) {
        if self.view.len() < operation.end {
            self.set_size(operation.end);
        }
        match operation.kind {
            Kind::Write => self.view[operation.start..operation.end].copy_from_slice(new),
            Kind::Resize => self.view.truncate(operation.end),
        }
    }

    /// Applies a torn write, sector by sector. Noise may also destroy the bytes of a sector that the write did not cover.
    fn tear(&mut self, operation: &Operation, new: &[u8], mut outcome: impl FnMut(usize) -> SectorLeft) {
        for sector in operation.start / SECTOR..operation.end.div_ceil(SECTOR) {
            let whole = sector * SECTOR..(sector + 1) * SECTOR;
            let (start, end) = (whole.start.max(operation.start), whole.end.min(operation.end));
            let outcome = outcome(sector);
            match outcome {
                SectorLeft::Old => {}
                SectorLeft::New => {
                    if self.view.len() < end {
                        self.view.resize(end, 0);
                    }
                    self.view[start..end].copy_from_slice(&new[start - operation.start..end - operation.start]);
                }
                SectorLeft::Noise(seed) | SectorLeft::NoiseWithin(seed) => {
                    if self.view.len() < end {
                        self.view.resize(end, 0);
                    }
                    let whole = whole.start..whole.end.min(self.view.len());
                    let is_within = matches!(outcome, SectorLeft::NoiseWithin(_));
                    fill_with_noise(&mut self.view[if is_within { start..end } else { whole }], seed);
                }
            }
        }
    }

    /// Simulates bit rot: flips the bits of `mask` in the byte at `at`, both in the view and on the disk.
    pub fn rot(&mut self, at: usize, mask: u8) {
        if let Some(byte) = self.view.get_mut(at) {
            *byte ^= mask;
        }
    }

    /// Whether a power cut at this moment would lose nothing.
    pub fn is_synced(&self) -> bool {
        self.operations.is_empty() && self.stale.is_empty()
    }
}

/// Fills `bytes` with noise from splitmix64.
fn fill_with_noise(bytes: &mut [u8], mut seed: u64) {
    for chunk in bytes.chunks_mut(8) {
        seed = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = (seed ^ (seed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        let noise = (mixed ^ (mixed >> 31)).to_le_bytes();
        chunk.copy_from_slice(&noise[..chunk.len()]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One fate for everything.
    struct All(Left, SectorLeft);

    impl Fate for All {
        fn operation(&mut self, _index: usize, is_write: bool) -> Left {
            if self.0 == Left::Torn && !is_write { Left::Lost } else { self.0 }
        }

        fn sector(&mut self, _index: usize, _sector: usize) -> SectorLeft {
            self.1
        }
    }

    /// The fate of each operation in order.
    struct Each(Vec<Left>);

    impl Fate for Each {
        fn operation(&mut self, index: usize, _is_write: bool) -> Left {
            self.0[index]
        }

        fn sector(&mut self, _index: usize, sector: usize) -> SectorLeft {
            if sector.is_multiple_of(2) { SectorLeft::New } else { SectorLeft::Old }
        }
    }

    fn lost() -> All {
        All(Left::Lost, SectorLeft::Old)
    }

    #[test]
    fn what_was_synced_survives_and_what_was_not_may_be_lost() {
        let mut file = Content::default();
        file.write(0, b"durable");
        file.sync();
        file.write(3, b"ABCDEFG");
        file.write(20, b"beyond");
        assert_eq!(file.size(), 26);
        file.resize(2);
        file.write(1, b"xyz");
        file.cut(&mut lost());
        assert_eq!(file.view(), b"durable");
        assert!(file.is_synced());
    }

    #[test]
    fn what_is_written_during_a_sync_is_not_synced() {
        let mut file = Content::default();
        file.write(0, b"aaaa");
        let begun = file.operations();
        file.write(2, b"bbbb");
        file.write(0, b"c");
        file.sync_until(begun);
        assert_eq!(file.view(), b"cabbbb");
        let mut half = file.clone();
        half.cut(&mut Each(vec![Left::Written, Left::Lost]));
        assert_eq!(half.view(), b"aabbbb");
        file.cut(&mut lost());
        assert_eq!(file.view(), b"aaaa");
        file.write(0, b"d");
        file.sync_until(begun);
        assert!(!file.is_synced(), "that was long ago");
    }

    #[test]
    fn a_power_cut_may_keep_everything() {
        let mut file = Content::durable(b"0123456789".to_vec());
        file.write(8, b"abcd");
        file.resize(11);
        file.write(0, b"zz");
        let seen = file.view().to_vec();
        file.cut(&mut All(Left::Written, SectorLeft::New));
        assert_eq!(file.view(), seen);
    }

    #[test]
    fn each_operation_has_a_fate_of_its_own() {
        let mut file = Content::durable(b"aaaaaaaa".to_vec());
        file.write(0, b"bbbb");
        file.write(2, b"cccc");
        file.resize(5);
        file.write(6, b"dd");
        file.cut(&mut Each(vec![Left::Written, Left::Lost, Left::Lost, Left::Written]));
        assert_eq!(file.view(), b"bbbbaadd");
    }

    #[test]
    fn a_torn_write_leaves_old_and_new_sectors_side_by_side() {
        let mut file = Content::durable(vec![1; 4 * SECTOR]);
        file.write(SECTOR / 2, &vec![2; 3 * SECTOR]);
        file.cut(&mut Each(vec![Left::Torn]));
        let of = |at: usize| file.view()[at];
        assert_eq!((of(0), of(SECTOR - 1)), (1, 2), "the first sector is new where it was written");
        assert_eq!(of(SECTOR), 1, "the second is old");
        assert_eq!(of(2 * SECTOR), 2);
        assert_eq!(of(3 * SECTOR), 1);
    }

    #[test]
    fn noise_takes_the_neighbours_within_the_sector_and_no_others() {
        let mut file = Content::durable(vec![1; 3 * SECTOR]);
        file.write(SECTOR + 10, b"x");
        file.cut(&mut All(Left::Torn, SectorLeft::Noise(7)));
        assert!(file.view()[..SECTOR].iter().all(|byte| *byte == 1));
        assert!(file.view()[2 * SECTOR..].iter().all(|byte| *byte == 1));
        let kept = file.view()[SECTOR..2 * SECTOR].iter().map(|byte| usize::from(*byte == 1)).sum::<usize>();
        assert!(kept < SECTOR / 4, "{kept} bytes of the torn sector are as they were");
    }

    #[test]
    fn a_failed_sync_is_not_repaired_by_the_next_one() {
        let mut file = Content::durable(vec![1; 2 * PAGE]);
        file.write(0, &[2; 100]);
        file.write(PAGE, &[3; 100]);
        file.sync_failed(|index| index == 1);
        assert_eq!(file.view()[0], 2, "processes see what they wrote");
        file.sync();
        file.cut(&mut lost());
        assert_eq!(file.view()[0], 1, "the system had given it up");
        assert_eq!(file.view()[PAGE], 3);
    }

    #[test]
    fn writing_again_after_a_failed_sync_brings_the_whole_page_down() {
        let mut file = Content::durable(vec![1; 2 * PAGE]);
        file.write(0, &[2; 100]);
        file.sync_failed(|_| false);
        file.write(200, &[4; 1]);
        let mut cut = file.clone();
        cut.cut(&mut lost());
        assert_eq!(cut.view(), vec![1; 2 * PAGE], "not yet");
        file.sync();
        file.cut(&mut lost());
        assert_eq!((file.view()[0], file.view()[200]), (2, 4));
    }

    #[test]
    fn a_failed_sync_of_a_longer_file_leaves_zeros() {
        let mut file = Content::default();
        file.write(0, b"first");
        file.sync();
        file.write(5, &[9; 10]);
        file.sync_failed(|_| false);
        assert_eq!(file.size(), 15);
        file.cut(&mut lost());
        assert_eq!(file.view(), b"first\0\0\0\0\0\0\0\0\0\0");
    }
}
