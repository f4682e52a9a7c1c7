//! The first page of a store's file, read without SQLite.
//!
//! The format is SQLite's own: <https://www.sqlite.org/fileformat2.html#the_database_header>. Three of its numbers only
//! grow while a store lives, since nothing in it is deleted and it is never vacuumed in place. They tell whether one
//! state of a file may come after another, and whether a write-ahead log can belong to the file.

/// Bytes of the page that are read.
pub(super) const LENGTH: usize = 100;

/// What every SQLite file begins with.
pub(super) const MAGIC: &[u8] = b"SQLite format 3\0";

// The offsets of the header's fields.
const READ_VERSION_AT: usize = 19;
const CHANGE_COUNTER_AT: usize = 24;
const PAGE_COUNT_AT: usize = 28;
const SCHEMA_COOKIE_AT: usize = 40;

/// The read version of a file in WAL mode.
const WAL_MODE: u8 = 2;

/// The fields of SQLite's header that the store uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PageOne {
    /// The header says WAL mode: the last commits may be in a write-ahead log beside the file. It is false for a store
    /// that was closed cleanly, and for a backup.
    pub(super) has_log: bool,
    /// SQLite's file change counter, which grows with each change of this page.
    changes: u32,
    /// How long the file is, in pages.
    pub(super) pages: u32,
    /// SQLite's schema cookie, which grows when the tables change, and in a compacted copy.
    cookie: u32,
}

impl PageOne {
    /// Parses the page. Returns `None` if it is not from a SQLite file.
    pub(super) fn read(page: &[u8]) -> Option<Self> {
        let number = |at: usize| page.get(at..at + 4)?.try_into().ok().map(u32::from_be_bytes);
        page.starts_with(MAGIC).then_some(())?;
        Some(Self {
            has_log: page.get(READ_VERSION_AT) == Some(&WAL_MODE),
            changes: number(CHANGE_COUNTER_AT)?,
            pages: number(PAGE_COUNT_AT)?,
            cookie: number(SCHEMA_COOKIE_AT)?,
        })
    }

    /// Whether `later` can be a later state of the same file.
    pub(super) fn may_precede(&self, later: &Self) -> bool {
        self.changes <= later.changes && self.pages <= later.pages && self.cookie <= later.cookie
    }

    /// Whether a write-ahead log whose first and last versions of this page are `first` and `last` can belong to this file.
    /// The log must have begun at this state or an earlier one, since part of it may be merged already.
    pub(super) fn matches_log(&self, first: &Self, last: &Self) -> bool {
        self.may_precede(last) && first.changes <= self.changes.saturating_add(1)
    }
}
