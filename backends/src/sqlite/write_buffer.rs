//! Gathers the frames of a commit, so that one write appends them all to the write-ahead log.
//!
//! A frame is a header and a page. SQLite writes the header first up to 3.54, and the page first from 3.55 on.

/// SQLite's own function writes less than 128 KiB at once.
const WRITE_BYTES_MAX: usize = (128 << 10) - 1;

const FRAME_HEADER_BYTES: usize = 24;

/// The smallest page of SQLite.
const PAGE_BYTES_MIN: usize = 512;

/// One contiguous range of a log, which may still lack the header of one frame.
#[derive(Default)]
pub(super) struct WriteBuffer {
    offset: i64,
    bytes: Vec<u8>,
    /// Where in `bytes` that header belongs.
    gap: Option<usize>,
}

impl WriteBuffer {
    /// Takes the bytes and returns true if they continue the range or fill its gap, and there is room.
    pub(super) fn add(&mut self, bytes: &[u8], offset: i64) -> bool {
        let is_page = bytes.len() >= PAGE_BYTES_MIN;
        if self.bytes.is_empty() {
            self.offset = if is_page { offset - FRAME_HEADER_BYTES as i64 } else { offset };
            self.bytes.reserve(WRITE_BYTES_MAX);
        }
        let Ok(start) = usize::try_from(offset - self.offset) else { return false };
        let length = self.bytes.len();
        if self.gap == Some(start) && bytes.len() == FRAME_HEADER_BYTES {
            self.bytes[start..][..FRAME_HEADER_BYTES].copy_from_slice(bytes);
            self.gap = None;
            return true;
        }
        let skips_header = is_page && self.gap.is_none() && start == length + FRAME_HEADER_BYTES;
        if (start != length && !skips_header) || start + bytes.len() > WRITE_BYTES_MAX {
            return false;
        }
        if skips_header {
            self.gap = Some(length);
            self.bytes.resize(start, 0);
        }
        self.bytes.extend_from_slice(bytes);
        true
    }

    /// The offset and the bytes of each write that is needed: at most one, or two around a gap.
    pub(super) fn ranges(&self) -> impl Iterator<Item = (i64, &[u8])> {
        let length = self.bytes.len();
        let (gap_start, gap_end) = self.gap.map_or((length, length), |gap| (gap, gap + FRAME_HEADER_BYTES));
        let ranges = [0..gap_start, gap_end..length].into_iter().filter(|range| !range.is_empty());
        ranges.map(|range| (self.offset + range.start as i64, &self.bytes[range]))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const PAGE_BYTES: usize = 4_096;

    /// Write `2 * n` is the header of frame `n`, and the next is its page.
    fn place_of(write: usize) -> (usize, usize) {
        let frame = 32 + write / 2 * (FRAME_HEADER_BYTES + PAGE_BYTES);
        if write.is_multiple_of(2) { (frame, FRAME_HEADER_BYTES) } else { (frame + FRAME_HEADER_BYTES, PAGE_BYTES) }
    }

    /// Makes the writes through a buffer, and demands the file that they give without one. Returns how many reached the file.
    fn writes_for(writes: impl IntoIterator<Item = usize>) -> usize {
        let mut expected = vec![u8::MAX; place_of(200).0];
        let (mut file, mut buffer, mut count) = (expected.clone(), WriteBuffer::default(), 0);
        let mut flush = |buffer: &mut WriteBuffer| {
            for (offset, bytes) in std::mem::take(buffer).ranges() {
                file[offset as usize..][..bytes.len()].copy_from_slice(bytes);
                count += 1;
            }
        };
        for (turn, (offset, length)) in writes.into_iter().map(place_of).enumerate() {
            let bytes = vec![turn as u8 + 1; length];
            expected[offset..][..length].copy_from_slice(&bytes);
            if !buffer.add(&bytes, offset as i64) {
                flush(&mut buffer);
                assert!(buffer.add(&bytes, offset as i64), "an empty buffer takes any write");
            }
        }
        flush(&mut buffer);
        assert_eq!(file.iter().zip(&expected).position(|(found, expected)| found != expected), None);
        count
    }

    #[test]
    fn frames_are_one_write_whether_headers_or_pages_come_first() {
        assert_eq!([writes_for(0..20), writes_for((0..20).map(|write| write ^ 1))], [1, 1]);
        assert_eq!(writes_for((0..120).map(|write| write ^ 1)), 2, "60 frames outgrow a write");
    }

    proptest! {
        #[test]
        fn writes_in_any_order_give_the_same_file(writes in prop::collection::vec(0..8_usize, 0..40)) {
            prop_assert!(writes_for(writes.iter().copied()) <= writes.len());
        }
    }
}
