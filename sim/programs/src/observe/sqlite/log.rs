//! Reads SQLite's write-ahead log: a header, followed by frames that each have a head and a page.

use std::{collections::BTreeMap, fs::File, os::unix::fs::FileExt as _};

use super::format::is_page_size;
use crate::observe::values::big_endian;

/// The header has a magic number (odd if checksums are big-endian) at 0, a salt at 16, and its own checksum at 24.
pub(super) const HEADER_BYTES: usize = 32;

/// The head of a frame. It has `page` at 0, `page_count` at 4, the salt at 8, and the running checksum at 16.
#[derive(Clone, Copy)]
pub(super) struct Frame {
    pub(super) page: u32,
    /// The number of pages in the database if this frame commits, or 0 if the transaction continues.
    page_count: u32,
}

/// The committed transactions in a log.
pub(super) struct Log {
    pub(super) file: File,
    /// The offset of the newest version of each page.
    pub(super) offsets: BTreeMap<u32, u64>,
    pub(super) page_count: u32,
}

impl Frame {
    pub(super) const BYTES: usize = 24;

    pub(super) fn of(head: &[u8]) -> Option<Self> {
        Some(Self { page: big_endian::<4>(head, 0)? as u32, page_count: big_endian::<4>(head, 4)? as u32 })
    }

    /// Whether a read or write of this size covers a frame's head, or a whole frame.
    pub(super) const fn begins(bytes: usize) -> bool {
        bytes == Self::BYTES || is_page_size(bytes.saturating_sub(Self::BYTES))
    }

    pub(super) const fn is_commit(self) -> bool {
        self.page_count > 0
    }
}

impl Log {
    /// Returns `None` if the log has no commit. The first invalid frame ends it. Without `checks_sums`, only heads are read.
    pub(super) fn read(file: File, page_bytes: usize, checks_sums: bool) -> Option<Self> {
        let (mut header, mut bytes) =
            ([0; HEADER_BYTES], vec![0; Frame::BYTES + if checks_sums { page_bytes } else { 0 }]);
        file.read_exact_at(&mut header, 0).ok()?;
        let is_big_endian = header[3] & 1 == 1;
        let (mut sums, mut uncommitted) = (checksum([0; 2], &header[..24], is_big_endian), Vec::new());
        let (mut log, mut at) = (Self { file, offsets: BTreeMap::new(), page_count: 0 }, HEADER_BYTES as u64);
        // Frames with another salt are left over from before a checkpoint.
        while log.file.read_exact_at(&mut bytes, at).is_ok() && bytes[8..16] == header[16..24] {
            let (head, page) = bytes.split_at(Frame::BYTES);
            sums = checksum(checksum(sums, &head[..8], is_big_endian), page, is_big_endian);
            if checks_sums && head[16..] != *sums.map(u32::to_be_bytes).as_flattened() {
                break;
            }
            let frame = Frame::of(head)?;
            uncommitted.push((frame.page, at + Frame::BYTES as u64));
            if frame.is_commit() {
                log.offsets.extend(std::mem::take(&mut uncommitted));
                log.page_count = frame.page_count;
            }
            at += (Frame::BYTES + page_bytes) as u64;
        }
        (log.page_count > 0).then_some(log)
    }
}

fn checksum([mut one, mut other]: [u32; 2], bytes: &[u8], is_big_endian: bool) -> [u32; 2] {
    for pair in bytes.as_chunks().0 {
        let words = if is_big_endian { u64::from_be_bytes(*pair).rotate_left(32) } else { u64::from_le_bytes(*pair) };
        one = one.wrapping_add(words as u32).wrapping_add(other);
        other = other.wrapping_add((words >> 32) as u32).wrapping_add(one);
    }
    [one, other]
}
