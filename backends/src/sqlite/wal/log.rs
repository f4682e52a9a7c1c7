//! Reading SQLite's write-ahead log without SQLite: which log it is, and how many of its frames are valid.
//!
//! The format is SQLite's own: <https://www.sqlite.org/fileformat2.html#the_write_ahead_log>.

use crate::sqlite::page_one::PageOne;

/// Bytes before the first frame. The magic is at offset 0, the page size at 8, the salt at 16, and the checksum at 24.
pub(in crate::sqlite) const HEADER: usize = 32;
/// Bytes before a frame's page. The page number is at offset 0, the salt at 8, and the checksum at 16. At offset 4 is the
/// file's size in pages if the frame ends a commit, or else 0. The checksum covers the first 8 bytes and the page.
pub(in crate::sqlite) const FRAME_HEADER: usize = 24;
/// The first four bytes of a log. Their lowest bit gives the byte order for checksums.
const MAGIC: u32 = 0x377f_0682;

/// Two numbers that SQLite draws whenever it begins the log anew; each frame repeats them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::sqlite) struct Salt(pub(in crate::sqlite) [u8; 8]);

impl Salt {
    /// Reads the salt in a frame's header, which shows the log that the frame was written to.
    pub(in crate::sqlite) fn from_frame(head: &[u8]) -> Option<Self> {
        Some(Self(head.get(8..16)?.try_into().ok()?))
    }
}

/// What a log's bytes hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::sqlite) struct WalContent {
    pub(in crate::sqlite) salt: Salt,
    /// The number of frames up to the last complete commit. SQLite reads no further.
    pub(in crate::sqlite) frames: u64,
    /// The first and the last version of the file's first page in those frames. `None` if it was not changed.
    pub(in crate::sqlite) page_one: Option<(PageOne, PageOne)>,
}

impl WalContent {
    /// Returns `None` if the log has no valid header. SQLite treats such a log as empty.
    pub(in crate::sqlite) fn read(content: &[u8]) -> Option<Self> {
        let header = Header::read(content)?;
        let mut sum = header.sum;
        let mut frames = 0;
        // The first and the last version of page one: in all frames so far, and in those of complete commits.
        let (mut page_one, mut committed) = (None, None);
        for (number, frame) in (1..).zip(content.get(HEADER..)?.chunks_exact(FRAME_HEADER + header.page_size)) {
            let (head, page) = frame.split_at_checked(FRAME_HEADER)?;
            if Salt::from_frame(head) != Some(header.salt) {
                break;
            }
            sum = header.checksum(header.checksum(sum, head.get(..8)?), page);
            if (Some(sum.0), Some(sum.1)) != (u32_at(head, 16), u32_at(head, 20)) {
                break;
            }
            let page_number = u32_at(head, 0);
            if page_number == Some(1)
                && let Some(last) = PageOne::read(page)
            {
                page_one = Some((page_one.map_or(last, |(first, _)| first), last));
            }
            let ends_commit = u32_at(head, 4) != Some(0);
            if ends_commit {
                frames = number;
                committed = page_one;
            }
        }
        Some(Self { salt: header.salt, frames, page_one: committed })
    }
}

/// The header of a log.
#[derive(Debug, Clone, Copy)]
pub(in crate::sqlite) struct Header {
    /// The byte order in which checksums read their numbers.
    big_endian: bool,
    page_size: usize,
    pub(in crate::sqlite) salt: Salt,
    sum: (u32, u32),
}

impl Header {
    /// Returns `None` if the header is not valid.
    pub(in crate::sqlite) fn read(content: &[u8]) -> Option<Self> {
        let magic = u32_at(content, 0)?;
        let header = Self {
            big_endian: magic & 1 == 1,
            page_size: usize::try_from(u32_at(content, 8)?).ok()?,
            salt: Salt(content.get(16..24)?.try_into().ok()?),
            sum: (u32_at(content, 24)?, u32_at(content, 28)?),
        };
        let is_valid = magic & !1 == MAGIC && header.checksum((0, 0), content.get(..24)?) == header.sum;
        (is_valid && header.page_size.is_power_of_two()).then_some(header)
    }

    /// Bytes of a frame, its page included.
    pub(in crate::sqlite) fn frame_size(&self) -> usize {
        FRAME_HEADER + self.page_size
    }

    /// The offset of a frame. Frames are numbered from 1.
    pub(in crate::sqlite) fn offset_of(&self, frame: u64) -> u64 {
        HEADER as u64 + frame.saturating_sub(1) * (FRAME_HEADER + self.page_size) as u64
    }

    /// Extends a running checksum over more bytes, whose length must be a multiple of eight.
    fn checksum(&self, (mut first, mut second): (u32, u32), bytes: &[u8]) -> (u32, u32) {
        let (pairs, _) = bytes.as_chunks::<8>();
        for &[a, b, c, d, e, f, g, h] in pairs {
            let number = |bytes| if self.big_endian { u32::from_be_bytes(bytes) } else { u32::from_le_bytes(bytes) };
            first = first.wrapping_add(number([a, b, c, d])).wrapping_add(second);
            second = second.wrapping_add(number([e, f, g, h])).wrapping_add(first);
        }
        (first, second)
    }
}

/// Whether two frames have the same page number, page content and file size. Their checksums are not compared, since
/// each continues from the frame before.
pub(in crate::sqlite) fn is_repeat(frame: &[u8], other: &[u8]) -> bool {
    frame.len() > FRAME_HEADER
        && frame.get(..8) == other.get(..8)
        && frame.get(FRAME_HEADER..) == other.get(FRAME_HEADER..)
}

fn u32_at(content: &[u8], at: usize) -> Option<u32> {
    content.get(at..at + 4).and_then(|bytes| bytes.try_into().ok()).map(u32::from_be_bytes)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use rusqlite::Connection;

    use super::*;

    /// A log that SQLite wrote, of three commits, and how many frames SQLite says it has.
    fn written(name: &str) -> (Vec<u8>, u64) {
        let scratch = dacapo_testkit::Scratch::new(name);
        let path = scratch.join("bus.db");
        let connection = Connection::open(&path).unwrap();
        connection.pragma_update(None, "journal_mode", "wal").unwrap();
        connection.execute_batch("CREATE TABLE a (b)").unwrap();
        for number in 0..2 {
            connection.execute("INSERT INTO a VALUES (?1)", [number]).unwrap();
        }
        let frames: i64 = connection.query_row("PRAGMA wal_checkpoint(PASSIVE)", [], |row| row.get(1)).unwrap();
        let log = fs::read(path.with_extension("db-wal")).unwrap();
        drop(connection);
        (log, frames as u64)
    }

    #[test]
    fn a_log_is_read_as_sqlite_reads_it() {
        let (log, frames) = written("as-sqlite");
        assert!(frames >= 3);
        assert_eq!(WalContent::read(&log).unwrap().frames, frames);
        let header = Header::read(&log[..HEADER]).unwrap();
        assert_eq!(WalContent::read(&log).unwrap().salt, header.salt);
        for frame in 1..=frames {
            assert_eq!(Salt::from_frame(&log[header.offset_of(frame) as usize..]), Some(header.salt), "frame {frame}");
        }
        assert_eq!(header.offset_of(frames + 1), log.len() as u64);
    }

    #[test]
    fn a_flipped_bit_ends_the_log_before_the_frame_that_it_is_in() {
        let (log, frames) = written("flipped");
        let frame = (log.len() - HEADER) / frames as usize;
        for at in (0..log.len()).step_by(101) {
            let mut rotten = log.clone();
            rotten[at] ^= 16;
            match at.checked_sub(HEADER) {
                None => assert_eq!(WalContent::read(&rotten), None, "byte {at}"),
                Some(behind) => {
                    let held = WalContent::read(&rotten).unwrap().frames;
                    assert!(held <= (behind / frame) as u64, "byte {at}: {held} frames of {frames} hold");
                }
            }
        }
    }

    #[test]
    fn what_is_no_log_is_none() {
        for content in [&[][..], &[0; 31], &[0; 32], &[0xff; 5_000]] {
            assert_eq!(WalContent::read(content), None);
        }
    }
}
