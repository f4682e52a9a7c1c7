//! Parses pages, cells and records, as <https://www.sqlite.org/fileformat.html> describes them. Any bytes may be damaged.

use crate::observe::values::big_endian;

pub(crate) const MAGIC: &[u8] = b"SQLite format 3\0";

/// The first page begins with the header of the file.
pub(crate) const HEADER_BYTES: usize = 100;

/// The kinds of pages of a b-tree. A table `WITHOUT ROWID` has those of an index.
const INDEX_INTERIOR: u8 = 2;
const TABLE_INTERIOR: u8 = 5;
const INDEX_LEAF: u8 = 10;
const TABLE_LEAF: u8 = 13;

/// A page of a b-tree. Its header has 8 bytes, with the number of cells at offset 3, and the offsets of the cells follow it.
/// On an interior page, the header ends with 4 more bytes for the last child, and each cell begins with 4 for its child.
#[derive(Clone, Copy)]
pub(crate) struct Page<'a> {
    bytes: &'a [u8],
    header: &'a [u8],
    kind: u8,
}

/// A row, as far as its page holds it.
pub(crate) struct Cell<'a> {
    pub(crate) rowid: i64,
    /// The beginning of its record.
    pub(crate) local: &'a [u8],
    pub(crate) record_bytes: usize,
    /// The page on which the record continues, or 0.
    pub(crate) overflow: u32,
}

/// A value in a record.
#[derive(Clone, Copy)]
pub(crate) enum Field<'a> {
    Null,
    Integer(i64),
    Real(f64),
    Text(&'a [u8]),
    Blob(&'a [u8]),
}

impl<'a> Page<'a> {
    /// `bytes` must end before the reserved space. Returns `None` for a page that is not part of a b-tree.
    pub(crate) fn of(number: u32, bytes: &'a [u8]) -> Option<Self> {
        const USABLE_BYTES_MIN: usize = 480;
        let header = bytes.get(if number == 1 { HEADER_BYTES } else { 0 }..)?;
        let kind = *header.first()?;
        let is_of_tree = [INDEX_INTERIOR, TABLE_INTERIOR, INDEX_LEAF, TABLE_LEAF].contains(&kind);
        (is_of_tree && bytes.len() >= USABLE_BYTES_MIN).then_some(Self { bytes, header, kind })
    }

    pub(crate) const fn is_leaf(self) -> bool {
        matches!(self.kind, INDEX_LEAF | TABLE_LEAF)
    }

    pub(crate) fn children(self) -> Vec<u32> {
        if self.is_leaf() {
            return Vec::new();
        }
        let pointers = self.contents().chain([&self.header[8..]]);
        pointers.filter_map(<[u8]>::first_chunk).map(|number| u32::from_be_bytes(*number)).collect()
    }

    pub(crate) fn cells(self) -> Vec<Cell<'a>> {
        if self.kind == TABLE_INTERIOR {
            return Vec::new();
        }
        self.contents().filter_map(|content| self.cell(content)).collect()
    }

    /// Returns, for each cell, the bytes from its start to the end of the page.
    fn contents(self) -> impl Iterator<Item = &'a [u8]> {
        let count = big_endian::<2>(self.header, 3).unwrap_or_default();
        let offsets = self.header[if self.is_leaf() { 8 } else { 12 }..].as_chunks::<2>().0;
        offsets.iter().take(count).filter_map(move |at| self.bytes.get(usize::from(u16::from_be_bytes(*at))..))
    }

    fn cell(self, content: &'a [u8]) -> Option<Cell<'a>> {
        let mut rest = content.get(if self.is_leaf() { 0 } else { 4 }..)?;
        let record_bytes = varint(&mut rest)? as usize;
        let rowid = if self.kind == TABLE_LEAF { varint(&mut rest)? as i64 } else { 0 };
        let local = rest.get(..self.local_bytes(record_bytes))?;
        let overflow = if local.len() < record_bytes { big_endian::<4>(rest, local.len())? as u32 } else { 0 };
        Some(Cell { rowid, local, record_bytes, overflow })
    }

    /// Returns how much of a record is stored on its page. The formulas are those of the file format.
    const fn local_bytes(self, record_bytes: usize) -> usize {
        let usable = self.bytes.len();
        let most = if self.kind == TABLE_LEAF { usable - 35 } else { (usable - 12) * 64 / 255 - 23 };
        if record_bytes <= most {
            return record_bytes;
        }
        let least = (usable - 12) * 32 / 255 - 23;
        let with_full_pages = least + (record_bytes - least) % (usable - 4);
        if with_full_pages <= most { with_full_pages } else { least }
    }
}

pub(super) const fn is_page_size(bytes: usize) -> bool {
    matches!(bytes, 512..=65_536) && bytes.is_power_of_two()
}

/// Returns the values of a record. If the record is truncated, only the complete ones are returned.
pub(crate) fn fields(record: &[u8]) -> Vec<Field<'_>> {
    let header_bytes = varint(&mut &*record).unwrap_or_default() as usize;
    let (mut types, mut body) = record.split_at_checked(header_bytes).unwrap_or_default();
    varint(&mut types);
    std::iter::from_fn(|| field(varint(&mut types)? as usize, &mut body)).collect()
}

/// Reads a value. The types 1 to 6 are signed integers, 8 and 9 are 0 and 1, and those from 12 on encode a length.
fn field<'a>(serial_type: usize, body: &mut &'a [u8]) -> Option<Field<'a>> {
    const FIXED_BYTES: [usize; 12] = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0];
    let length = FIXED_BYTES.get(serial_type).copied().unwrap_or_else(|| (serial_type - 12) / 2);
    let bytes = body.split_off(..length)?;
    Some(match serial_type {
        0 => Field::Null,
        1..=6 => Field::Integer(bytes.iter().fold(-i64::from(bytes[0] >> 7), |sum, byte| sum << 8 | i64::from(*byte))),
        7 => Field::Real(f64::from_be_bytes(bytes.try_into().ok()?)),
        8 | 9 => Field::Integer(serial_type as i64 - 8),
        _ if serial_type % 2 == 1 => Field::Text(bytes),
        _ => Field::Blob(bytes),
    })
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for _ in 0..8 {
        let byte = *bytes.split_off_first()?;
        number = number << 7 | u64::from(byte & 0x7f);
        if byte < 0x80 {
            return Some(number);
        }
    }
    Some(number << 8 | u64::from(*bytes.split_off_first()?))
}
