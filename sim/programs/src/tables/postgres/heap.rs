//! Reads the pages of a table's file. See <https://www.postgresql.org/docs/current/storage-page-layout.html>.

use std::{collections::BTreeMap, fs::File, os::unix::fs::FileExt as _, path::Path};

use crate::tables::{c_string, little_endian, server::Extent};

const PAGE_BYTES: usize = 8_192;
const HEADER_BYTES: usize = 24;
const TUPLES_IN_PAGE_MAX: usize = 291;

/// At this size, a table continues in another file.
const SEGMENT_BYTES: u64 = 1 << 30;

/// A table with more changed pages is read whole.
const CHANGED_PAGES_MAX: usize = 1_000;

/// Selects the rows on pages where a row was inserted, updated or deleted. Returns `None` if the files cannot show that.
pub(super) fn changes([original, current]: [&Path; 2]) -> Option<Extent> {
    let files = [File::open(original).ok()?, File::open(current).ok()?];
    let bytes = files[0].metadata().ok()?.len().max(files[1].metadata().ok()?.len());
    let mut changed = Vec::new();
    for (number, at) in (0..bytes).step_by(PAGE_BYTES).enumerate() {
        // A header contains the LSN of the page's last change.
        if read::<HEADER_BYTES>(&files[0], at) != read(&files[1], at)
            && writers(&read(&files[0], at))? != writers(&read(&files[1], at))?
        {
            changed.push(number);
        }
    }
    if bytes >= SEGMENT_BYTES || changed.len() > CHANGED_PAGES_MAX {
        return None;
    }
    if changed.is_empty() {
        return Some(Extent::Nothing);
    }
    Some(Extent::Where(format!(
        "ctid = any(array(select format('(%s,%s)', page, item)::tid \
         from unnest(array{changed:?}) page, generate_series(1, {TUPLES_IN_PAGE_MAX}) item))"
    )))
}

/// The names by OID in the file of a catalogue whose rows begin with an OID and a name.
pub(super) fn names(file: &[u8]) -> BTreeMap<usize, String> {
    let named = |tuple: &[u8]| {
        // A tuple has `xmax` at byte 4, and the offset of its data (`t_hoff`) at byte 22.
        let is_deleted = little_endian::<4>(tuple, 4)? != 0;
        let data = tuple.get(usize::from(*tuple.get(22)?)..).filter(|_| !is_deleted)?;
        Some((little_endian::<4>(data, 0)?, c_string(&data[4..])))
    };
    file.as_chunks().0.iter().filter_map(tuples).flatten().filter_map(named).collect()
}

/// Reads `N` bytes. Beyond the end of the file they are zeros, like a page that was never used.
fn read<const N: usize>(file: &File, at: u64) -> [u8; N] {
    let mut bytes = [0; N];
    let _ = file.read_exact_at(&mut bytes, at);
    bytes
}

/// The `xmin` and `xmax` of each tuple. Only these are compared, because readers also change other bytes of a page.
fn writers(page: &[u8; PAGE_BYTES]) -> Option<Vec<usize>> {
    tuples(page)?.into_iter().map(|tuple| little_endian::<8>(tuple, 0)).collect()
}

fn tuples(page: &[u8; PAGE_BYTES]) -> Option<Vec<&[u8]>> {
    const LAYOUT_VERSION: usize = 4;
    const IN_USE: u32 = 1;
    // A page has `pd_pagesize_version` at byte 18, which is 0 if it is unused, and the end of its pointers at byte 12.
    let pointers = match little_endian::<2>(page, 18)? {
        0 => &[],
        layout if layout == PAGE_BYTES | LAYOUT_VERSION => page.get(HEADER_BYTES..little_endian::<2>(page, 12)?)?,
        _ => return None,
    };
    let pointers = pointers.as_chunks().0.iter().map(|bytes| u32::from_le_bytes(*bytes));
    // A pointer has the tuple's offset in its low 15 bits, and its state in the next two.
    pointers.filter(|it| it >> 15 & 3 == IN_USE).map(|it| page.get(it as usize & 0x7fff..)).collect()
}
