//! The calls on a host's own files that are told.

use core::sync::atomic::Ordering::Relaxed;

use super::{Verb, parts, report, report_at, text};
use crate::{
    abi::{self, errno, nr},
    files::{open, paths, system},
    message::Text,
    raw::Arguments,
    turn_cell::TurnCell,
};

/// Longer paths are cut.
pub(super) const PATH_BYTES_MAX: usize = 512;

/// Of the bytes that are read or written. A page of SQLite is told whole.
const DATA_BYTES_MAX: usize = 256;
const DEFAULT_PAGE_BYTES: usize = 4_096;

/// This process has read or written the header of a database. Only then are pages of other sizes SQLite's.
static USES_SQLITE: TurnCell<bool> = TurnCell::new(false);

pub(super) const HERE: usize = abi::AT_FDCWD as usize;

/// The file that the running `open` has made.
static CREATED: TurnCell<u32> = TurnCell::new(0);

/// An `open` makes the file with this number.
pub(crate) fn creates(file: u32) {
    CREATED.set(file);
}

pub(super) fn closes(fd: i32) {
    if let Some(open) = open::get(fd) {
        report(Verb::Close, open.file.load(Relaxed), 0, &[], &[]);
    }
}

/// # Safety
/// As for [`super::after`].
pub(super) unsafe fn after(number: usize, arguments: Arguments, result: isize) {
    let [a, b, c, d, ..] = arguments;
    // SAFETY: each arm takes the arguments as Linux does for `number`, and the caller guarantees their pointers.
    unsafe {
        let offset = if matches!(number, nr::PREAD64 | nr::PWRITE64) { d as i64 } else { -1 };
        let data = || reported_part(parts(number, arguments, result).next().unwrap_or_default(), offset);
        match number {
            nr::READ | nr::READV | nr::PREAD64 | nr::PREADV | nr::PREADV2 => {
                of_open_at(offset, Verb::Read, a, result, data());
            }
            nr::WRITE | nr::WRITEV | nr::PWRITE64 | nr::PWRITEV | nr::PWRITEV2 => {
                of_open_at(offset, Verb::Write, a, result, data());
                if result > 0 && open::get(a as i32).is_some_and(|open| open.is(open::SYNCS)) {
                    of_open(Verb::Sync, a, 0);
                }
            }
            nr::SENDFILE => of_open(Verb::Write, a, result),
            nr::COPY_FILE_RANGE => of_open(Verb::Write, c, result),
            nr::FTRUNCATE => of_open(Verb::Truncate, a, if result < 0 { result } else { b as isize }),
            nr::TRUNCATE if result == 0 => of_path(Verb::Truncate, (HERE, text(a)), None, b as isize),
            nr::FSYNC | nr::FDATASYNC => of_open(Verb::Sync, a, result),
            nr::SYNC | nr::SYNCFS => report(Verb::Sync, 0, result, &[], &[]),
            // `LOCK_SH` is 1, `LOCK_EX` is 2, and `LOCK_UN` has neither bit.
            nr::FLOCK => of_open([Verb::Unlock, Verb::LockShared, Verb::Lock, Verb::Lock][b & 3], a, result),
            nr::FCNTL if matches!(b as i32, abi::F_SETLK | abi::F_SETLKW | abi::F_OFD_SETLK | abi::F_OFD_SETLKW) => {
                let kind = open::get(a as i32).map_or(0, |_| (c as *const u16).read_unaligned());
                of_open([Verb::LockShared, Verb::Lock, Verb::Unlock][usize::from(kind.min(2))], a, result);
            }
            nr::OPENAT => opened((a, text(b)), c as i32, result),
            nr::OPEN => opened((HERE, text(a)), b as i32, result),
            nr::CREAT => opened((HERE, text(a)), abi::O_CREAT | abi::O_TRUNC, result),
            nr::RENAME => of_path(Verb::Rename, (HERE, text(a)), Some((HERE, text(b))), result),
            nr::RENAMEAT | nr::RENAMEAT2 => of_path(Verb::Rename, (a, text(b)), Some((c, text(d))), result),
            nr::LINK => of_path(Verb::Link, (HERE, text(a)), Some((HERE, text(b))), result),
            nr::LINKAT => of_path(Verb::Link, (a, text(b)), Some((c, text(d))), result),
            nr::UNLINK | nr::RMDIR => of_path(Verb::Delete, (HERE, text(a)), None, result),
            nr::UNLINKAT => of_path(Verb::Delete, (a, text(b)), None, result),
            nr::MKDIR if result == 0 => of_path(Verb::MakeFolder, (HERE, text(a)), None, result),
            nr::MKDIRAT if result == 0 => of_path(Verb::MakeFolder, (a, text(b)), None, result),
            _ => {}
        }
    }
}

/// What is told of the bytes at this offset, which is negative if the call has none.
fn reported_part(bytes: &[u8], offset: i64) -> &[u8] {
    if offset == 0 && bytes.starts_with(b"SQLite format 3\0") {
        USES_SQLITE.set(true);
    }
    let may_be_page = offset >= 0 && bytes.len().is_power_of_two() && bytes.len() <= 1 << 16;
    if may_be_page && (bytes.len() == DEFAULT_PAGE_BYTES || USES_SQLITE.get()) {
        bytes
    } else {
        &bytes[..bytes.len().min(DATA_BYTES_MAX)]
    }
}

fn opened(path: (usize, &[u8]), flags: i32, result: isize) {
    let Some(open) = open::get(result as i32) else {
        if result < 0 && flags & abi::O_CREAT != 0 && -result as i32 != errno::EROFS {
            of_path(Verb::Create, path, None, result);
        } else if -result as i32 == errno::ENOENT {
            of_path(Verb::Open, path, None, result);
        }
        return;
    };
    if CREATED.replace(0) == open.file.load(Relaxed) {
        of_open(Verb::Create, result as usize, 0);
    } else if flags & abi::O_TRUNC != 0 {
        of_open(Verb::Truncate, result as usize, 0);
    } else {
        of_open(Verb::Open, result as usize, 0);
    }
}

fn of_open(verb: Verb, fd: usize, result: isize) {
    of_open_at(-1, verb, fd, result, &[]);
}

#[inline(never)]
fn of_open_at(offset: i64, verb: Verb, fd: usize, result: isize, data: &[u8]) {
    match open::get(fd as i32) {
        Some(open) if open.is(open::OWN) => {
            report_at(offset, verb, open.file.load(Relaxed), result, &whole((fd, &[])), data);
        }
        // A folder that the real machine has too.
        None if verb == Verb::Sync && result == 0 => report(verb, 0, 0, &whole((fd, &[])), &[]),
        _ => {}
    }
}

#[inline(never)]
fn of_path(verb: Verb, path: (usize, &[u8]), other: Option<(usize, &[u8])>, result: isize) {
    report(verb, 0, result, &whole(path), other.map(whole).as_deref().unwrap_or_default());
}

/// The absolute path of a name in an open folder; without a name, that of the open file.
pub(super) fn whole((fd, name): (usize, &[u8])) -> Text {
    if name.starts_with(b"/") {
        return Text::of(&[name]);
    }
    let mut path = [0; PATH_BYTES_MAX];
    if fd as i32 == abi::AT_FDCWD {
        system::current_folder(&mut path);
    } else {
        paths::path_of(fd as i32, &mut path);
    }
    let length = path.iter().position(|byte| *byte == 0).unwrap_or(path.len());
    let length = paths::to_name(&mut path, length);
    let between: &[u8] = if name.is_empty() || length <= 1 { b"" } else { b"/" };
    Text::of(&[&path[..length], between, name.strip_prefix(b"./").unwrap_or(name)])
}
