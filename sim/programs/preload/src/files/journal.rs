//! The journal lists a machine's changes to its files, in order. From it the supervisor works out what survives a power cut.
//!
//! All processes of a machine append to one file. Each [`Record`] is followed by `length` bytes.

use core::sync::atomic::{AtomicBool, Ordering::Relaxed};

use crate::{
    abi::{IoVec, nr},
    message::Message,
    raw,
};

/// The file descriptor of the journal, if there is one.
pub const JOURNAL_FD: i32 = 1_004;

/// The kind of a record. `file`, `at` and `mode` are the record's fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u32)]
pub enum What {
    /// The bytes after it were written to `file` at `at`.
    Write = 1,
    /// The size of `file` became `at`.
    Resize = 2,
    /// `file` is synced, as it was when sync `at` began; if it is a folder, the names in it.
    Sync = 3,
    /// A sync of `file` has failed.
    SyncFailed = 4,
    /// The path after it now refers to `file`, or to nothing if that is 0. Its type and permissions are `mode`, unless that is 0.
    Name = 5,
    /// The permissions of `file` became `mode`.
    Mode = 6,
    /// Sync `at` of `file` begins.
    SyncBegins = 7,
}

impl What {
    /// From its number.
    pub const fn of(number: u32) -> Option<Self> {
        Some(match number {
            1 => Self::Write,
            2 => Self::Resize,
            3 => Self::Sync,
            4 => Self::SyncFailed,
            5 => Self::Name,
            6 => Self::Mode,
            7 => Self::SyncBegins,
            _ => return None,
        })
    }
}

/// Written instead of a [`What`]: from here on `file` can be changed through a memory mapping, for which there are no records.
pub const MAPPED: u32 = 0x100;

/// The `file` of a sync of the whole disk.
pub const EVERYTHING: u32 = u32::MAX;

/// Flag of a `Name` record: the name was on the disk before, as far as the run is concerned.
pub const DURABLE: u64 = 1;
/// Flag of a `Name` record: it reaches the disk together with the previous one, or neither does.
pub const TOGETHER: u64 = 2;
/// Flag of a `Name` record: a rename has taken the name from another file.
pub const REPLACES: u64 = 4;

/// One change.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Record {
    /// See [`What`].
    pub what: u32,
    /// The file's simulated inode number.
    pub file: u32,
    /// Type and permissions.
    pub mode: u32,
    /// The number of bytes that follow.
    pub length: u32,
    /// An offset, a size, the number of a sync, or the flags of a name.
    pub at: u64,
}

impl Record {
    /// A change of a file.
    pub const fn of(what: What, file: u32, at: u64) -> Self {
        Self { what: what as u32, file, mode: 0, length: 0, at }
    }

    /// Returns the bytes that are written to the journal.
    pub(crate) const fn as_bytes(&self) -> &[u8] {
        // SAFETY: `Record` is `repr(C)` with four `u32` and a `u64`, so it has no padding. The slice borrows `self`.
        unsafe { core::slice::from_raw_parts(core::ptr::from_ref(self).cast(), size_of::<Self>()) }
    }

    /// Returns the bytes as a buffer to read into.
    pub const fn as_bytes_mut(&mut self) -> &mut [u8] {
        // SAFETY: `Record` has no padding and only integer fields, so any bytes are a valid value. The slice borrows
        // `self` exclusively.
        unsafe { core::slice::from_raw_parts_mut(core::ptr::from_mut(self).cast(), size_of::<Self>()) }
    }
}

/// Adds a record, and the bytes that belong to it.
pub(crate) fn note(record: Record, bytes: &[u8]) {
    // SAFETY: pointer and length are those of the slice `bytes`, which is borrowed for the call.
    unsafe { note_at(record, bytes.as_ptr() as usize, bytes.len()) }
}

/// Adds a record, and bytes of the program.
///
/// # Safety
/// `base` points to `length` readable bytes.
pub(crate) unsafe fn note_at(mut record: Record, base: usize, length: usize) {
    static IS_BROKEN: AtomicBool = AtomicBool::new(false);
    record.length = length as u32;
    let head = record.as_bytes();
    let parts =
        [IoVec { base: head.as_ptr().cast_mut(), len: head.len() }, IoVec { base: base as *mut u8, len: length }];
    // SAFETY: `writev` only reads the two local `parts` and what they describe: `record`, and the `length` bytes at
    // `base` that the caller guarantees.
    let written = unsafe { raw::call(nr::WRITEV, [JOURNAL_FD as usize, parts.as_ptr() as usize, 2, 0, 0, 0]) };
    if written != (head.len() + length) as isize && !IS_BROKEN.swap(true, Relaxed) {
        Message::DiskFailed(written.min(0).unsigned_abs() as u32).send();
    }
}
