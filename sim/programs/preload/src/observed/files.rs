//! Reports calls on a host's own files to the supervisor.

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

/// At most this many bytes of a read or write are reported, except that a page of SQLite is reported whole.
const DATA_BYTES_MAX: usize = 256;
const DEFAULT_PAGE_BYTES: usize = 4_096;

/// This process has read or written an SQLite header. Only then do pages of other sizes count as SQLite's.
static USES_SQLITE: TurnCell<bool> = TurnCell::new(false);

pub(super) const CWD: usize = abi::AT_FDCWD as usize;

/// The number of the file that the running `open` has created.
static CREATED: TurnCell<u32> = TurnCell::new(0);

/// Records that the running `open` creates the file with this number.
pub(crate) fn on_create(file: u32) {
    CREATED.set(file);
}

pub(super) fn on_close(fd: i32) {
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
                report_fd_at(offset, Verb::Read, a, result, data());
            }
            nr::WRITE | nr::WRITEV | nr::PWRITE64 | nr::PWRITEV | nr::PWRITEV2 => {
                report_fd_at(offset, Verb::Write, a, result, data());
                if result > 0 && open::get(a as i32).is_some_and(|open| open.is(open::SYNCS)) {
                    report_fd(Verb::Sync, a, 0);
                }
            }
            nr::SENDFILE => report_fd(Verb::Write, a, result),
            nr::COPY_FILE_RANGE => report_fd(Verb::Write, c, result),
            nr::FTRUNCATE => report_fd(Verb::Truncate, a, if result < 0 { result } else { b as isize }),
            nr::TRUNCATE if result == 0 => report_path(Verb::Truncate, (CWD, text(a)), None, b as isize),
            nr::FSYNC | nr::FDATASYNC => report_fd(Verb::Sync, a, result),
            nr::SYNC | nr::SYNCFS => report(Verb::Sync, 0, result, &[], &[]),
            // `LOCK_SH` is 1, `LOCK_EX` is 2, and `LOCK_UN` has neither bit.
            nr::FLOCK => report_fd([Verb::Unlock, Verb::LockShared, Verb::Lock, Verb::Lock][b & 3], a, result),
            nr::FCNTL if matches!(b as i32, abi::F_SETLK | abi::F_SETLKW | abi::F_OFD_SETLK | abi::F_OFD_SETLKW) => {
                // A `struct flock` begins with its kind: `F_RDLCK` is 0, `F_WRLCK` is 1, and `F_UNLCK` is 2.
                let kind = open::get(a as i32).map_or(0, |_| (c as *const u16).read_unaligned());
                report_fd([Verb::LockShared, Verb::Lock, Verb::Unlock][usize::from(kind.min(2))], a, result);
            }
            nr::OPENAT => report_open((a, text(b)), c as i32, result),
            nr::OPEN => report_open((CWD, text(a)), b as i32, result),
            nr::CREAT => report_open((CWD, text(a)), abi::O_CREAT | abi::O_TRUNC, result),
            nr::RENAME => report_path(Verb::Rename, (CWD, text(a)), Some((CWD, text(b))), result),
            nr::RENAMEAT | nr::RENAMEAT2 => report_path(Verb::Rename, (a, text(b)), Some((c, text(d))), result),
            nr::LINK => report_path(Verb::Link, (CWD, text(a)), Some((CWD, text(b))), result),
            nr::LINKAT => report_path(Verb::Link, (a, text(b)), Some((c, text(d))), result),
            nr::UNLINK | nr::RMDIR => report_path(Verb::Delete, (CWD, text(a)), None, result),
            nr::UNLINKAT => report_path(Verb::Delete, (a, text(b)), None, result),
            nr::MKDIR if result == 0 => report_path(Verb::MakeFolder, (CWD, text(a)), None, result),
            nr::MKDIRAT if result == 0 => report_path(Verb::MakeFolder, (a, text(b)), None, result),
            _ => {}
        }
    }
}

/// Returns the part of `bytes` that is reported. `offset` is negative if the call has none.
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

fn report_open(path: (usize, &[u8]), flags: i32, result: isize) {
    let Some(open) = open::get(result as i32) else {
        if result < 0 && flags & abi::O_CREAT != 0 && -result as i32 != errno::EROFS {
            report_path(Verb::Create, path, None, result);
        } else if -result as i32 == errno::ENOENT {
            report_path(Verb::Open, path, None, result);
        }
        return;
    };
    if CREATED.replace(0) == open.file.load(Relaxed) {
        report_fd(Verb::Create, result as usize, 0);
    } else if flags & abi::O_TRUNC != 0 {
        report_fd(Verb::Truncate, result as usize, 0);
    } else {
        report_fd(Verb::Open, result as usize, 0);
    }
}

fn report_fd(verb: Verb, fd: usize, result: isize) {
    report_fd_at(-1, verb, fd, result, &[]);
}

#[inline(never)]
fn report_fd_at(offset: i64, verb: Verb, fd: usize, result: isize, data: &[u8]) {
    match open::get(fd as i32) {
        Some(open) if open.is(open::OWN) => {
            report_at(offset, verb, open.file.load(Relaxed), result, &full_path((fd, &[])), data);
        }
        // A folder of the lower layer, which has no state in the table.
        None if verb == Verb::Sync && result == 0 => report(verb, 0, 0, &full_path((fd, &[])), &[]),
        _ => {}
    }
}

#[inline(never)]
fn report_path(verb: Verb, path: (usize, &[u8]), other: Option<(usize, &[u8])>, result: isize) {
    report(verb, 0, result, &full_path(path), other.map(full_path).as_deref().unwrap_or_default());
}

/// Returns the absolute path of a name in an open folder. With an empty name, returns that of the open file.
pub(super) fn full_path((fd, name): (usize, &[u8])) -> Text {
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
    let separator: &[u8] = if name.is_empty() || length <= 1 { b"" } else { b"/" };
    Text::of(&[&path[..length], separator, name.strip_prefix(b"./").unwrap_or(name)])
}
