//! Decodes the table that maps the instructions of a Python code object to line numbers.

#[derive(Debug, Clone, Copy)]
pub(super) enum Format {
    /// Up to 3.9, each pair of bytes has the distance to the start of a line, and the change of the line.
    Starts,
    /// In 3.10, each pair has the length of a range, and the change of the line.
    Ranges,
    /// Since 3.11, entries have columns too. Only the first byte of each has its highest bit set.
    Locations,
}

impl Format {
    /// Returns the line of the instruction at an offset in bytes, if it has one.
    pub(super) fn line(self, table: &[u8], first_line: u32, offset: u64) -> Option<u32> {
        let pairs = table.as_chunks().0.iter().map(|&[bytes, change]| (u64::from(bytes), change as i8));
        let distance = match self {
            Self::Starts => among_starts(pairs, offset),
            Self::Ranges => among_ranges(
                pairs.map(|(bytes, change)| (bytes, (change != i8::MIN).then_some(change.into()))),
                offset,
            )?,
            Self::Locations => among_ranges(table.chunk_by(|_, next| next & 0x80 == 0).map(location), offset)?,
        };
        u32::try_from(i64::from(first_line) + distance).ok().filter(|line| *line > 0)
    }
}

fn among_starts(starts: impl Iterator<Item = (u64, i8)>, offset: u64) -> i64 {
    let (mut start, mut distance) = (0, 0);
    for (bytes, change) in starts {
        start += bytes;
        if start > offset {
            break;
        }
        distance += i64::from(change);
    }
    distance
}

/// Returns the line, relative to the first, of the range that contains `offset`. A range without a change has no line.
fn among_ranges(ranges: impl Iterator<Item = (u64, Option<i64>)>, offset: u64) -> Option<i64> {
    let (mut end, mut distance) = (0, 0);
    for (bytes, change) in ranges {
        end += bytes;
        distance += change.unwrap_or(0);
        if end > offset {
            return change.map(|_| distance);
        }
    }
    None
}

/// Returns the length of an entry's range in bytes, and its change of the line. The first byte has the kind in bits 3 to 6,
/// and the number of two-byte instructions minus 1 in bits 0 to 2. The kind 15 has no line.
fn location(entry: &[u8]) -> (u64, Option<i64>) {
    let (kind, instructions) = ((entry[0] >> 3) & 15, u64::from(entry[0] & 7) + 1);
    let change = match kind {
        0..=9 => Some(0),
        10..=12 => Some(i64::from(kind) - 10),
        13 | 14 => signed_number(&entry[1..]),
        _ => None,
    };
    (2 * instructions, change)
}

/// Reads a signed varint: each byte holds six bits, and has the seventh set if more follow. The lowest bit is the sign.
fn signed_number(bytes: &[u8]) -> Option<i64> {
    let last = bytes.iter().take(6).position(|byte| byte & 64 == 0)?;
    let number = bytes[..=last].iter().rfold(0, |number, byte| (number << 6) | i64::from(byte & 63));
    Some(if number & 1 == 0 { number >> 1 } else { -(number >> 1) })
}
