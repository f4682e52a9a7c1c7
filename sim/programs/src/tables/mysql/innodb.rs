//! Finds the keys of changed rows in the file of a table. InnoDB keeps rows in a chain of leaves, ordered by primary key.

use std::{collections::BTreeSet, fs::File, os::unix::fs::FileExt as _, path::Path};

use crate::tables::{big_endian, server::Extent};

/// The default page size. Files with another size, or with compressed or encrypted pages, are not supported.
const PAGE_BYTES: usize = 16_384;

/// Offsets in a page.
const NUMBER_AT: usize = 4;
const PREVIOUS_AT: usize = 8;
const NEXT_AT: usize = 12;
const LSN_AT: usize = 16;
const TYPE_AT: usize = 24;
const LEVEL_AT: usize = 64;
const INDEX_AT: usize = 66;
const INFIMUM_AT: usize = 99;

const NO_PAGE: usize = 0xffff_ffff;

/// The number of the first page that is the root of an index.
const FIRST_ROOT: usize = 3;

/// The types of pages: one of an index, and the root of the definitions that `MySQL` keeps before the rows.
const INDEX: usize = 17_855;
const DEFINITIONS: usize = 17_853;

/// A table with more changed ranges is read whole.
const RANGES_MAX: usize = 1_000;

/// An integer with which the primary key begins.
pub(super) struct Key {
    pub(super) column: String,
    pub(super) bytes: usize,
    pub(super) is_signed: bool,
}

/// Selects the rows that a changed leaf holds or has held. Returns `None` if the files cannot show that.
pub(super) fn changes([original, current]: [&Path; 2], key: Option<&Key>) -> Option<Extent> {
    let [before, after] = [Tablespace(File::open(original).ok()?), Tablespace(File::open(current).ok()?)];
    // A table that was rebuilt has another index.
    let index = before.primary_index().filter(|index| after.primary_index() == Some(*index))?;
    let mut ranges = BTreeSet::new();
    for number in 0..after.0.metadata().ok()?.len() as usize / PAGE_BYTES {
        // Each change gives a page a new log sequence number (LSN).
        if before.lsn(number) == after.lsn(number) {
            continue;
        }
        for file in [&before, &after] {
            let page = file.page(number).unwrap_or_default();
            // The root has another type in a table to which MariaDB has added a column.
            let is_of_index = big_endian::<2>(&page, TYPE_AT) == Some(INDEX) || number == FIRST_ROOT;
            if is_of_index && big_endian::<8>(&page, INDEX_AT)? == index && big_endian::<2>(&page, LEVEL_AT)? == 0 {
                ranges.insert(file.range(&page, key?)?);
            }
        }
    }
    match ranges.len() {
        0 => Some(Extent::Nothing),
        1..=RANGES_MAX => Some(Extent::Where(Vec::from_iter(ranges).join(" or "))),
        _ => None,
    }
}

struct Tablespace(File);

impl Tablespace {
    fn page(&self, number: usize) -> Option<Vec<u8>> {
        let mut page = vec![0; PAGE_BYTES];
        self.0.read_exact_at(&mut page, (number * PAGE_BYTES) as u64).ok().map(|()| page)
    }

    fn lsn(&self, number: usize) -> Option<[u8; 8]> {
        let mut position = [0; 8];
        self.0.read_exact_at(&mut position, (number * PAGE_BYTES + LSN_AT) as u64).ok().map(|()| position)
    }

    fn primary_index(&self) -> Option<usize> {
        let has_definitions = big_endian::<2>(&self.page(FIRST_ROOT)?, TYPE_AT)? == DEFINITIONS;
        let number = if has_definitions { FIRST_ROOT + 1 } else { FIRST_ROOT };
        let root = self.page(number)?;
        // MariaDB clears the word "infimum" when it adds a column.
        let is_plain = [b"infimum\0", &[0; 8]].iter().any(|word| root[INFIMUM_AT..].starts_with(*word));
        big_endian::<8>(&root, INDEX_AT).filter(|_| is_plain && big_endian::<4>(&root, NUMBER_AT) == Some(number))
    }

    /// A condition for the keys from a leaf up to the next. It covers leaves between them that were freed, and so never written.
    fn range(&self, leaf: &[u8], key: &Key) -> Option<String> {
        let from = match big_endian::<4>(leaf, PREVIOUS_AT)? {
            NO_PAGE => "true".to_owned(),
            _ => format!("{} >= {}", key.column, key.first_in(leaf)?),
        };
        Some(match big_endian::<4>(leaf, NEXT_AT)? {
            NO_PAGE => from,
            next => format!("{from} and {} <= {}", key.column, key.first_in(&self.page(next)?)?),
        })
    }
}

impl Key {
    /// The key of a leaf's first record. The two bytes before the infimum are its offset. A signed key has its top bit flipped.
    fn first_in(&self, leaf: &[u8]) -> Option<i128> {
        let record = leaf.get(INFIMUM_AT + big_endian::<2>(leaf, INFIMUM_AT - 2)?..)?;
        let stored = record.get(..self.bytes)?.iter().fold(0, |number, byte| number << 8 | i128::from(*byte));
        Some(stored - (i128::from(self.is_signed) << (8 * self.bytes - 1)))
    }
}
