//! A host's files. What it creates or changes is in a folder of its own. What it only reads may be the real machine's.
//!
//! | module | content |
//! |---|---|
//! | [`paths`], [`known`], `translation` | where a path leads |
//! | [`lower`], `lower_locks`, [`mounts`], [`container`] | an image below the host's files; its mount table; its files in `/etc` |
//! | [`owners`], `permissions` | who owns a file, and who may do what |
//! | `pending` | copies that are made when a program first touches them |
//! | `processes` | `/proc/PID` |
//! | `provided`, `cgroup` | the system files that only a container has; its control group |
//! | `mount_lists`, `devices` | how a container learns of its mounts |
//! | [`open`] | open files |
//! | [`transfer`] | reading, writing, syncing, and their faults |
//! | `mapped` | writing through memory mappings |
//! | [`tree`] | folders, links, names |
//! | [`listing`] | what is in a folder |
//! | [`local`] | sockets with a path |
//! | [`facts`] | metadata: sizes, times, free space |
//! | [`marks`], `inodes` | where a file's simulated inode number and times are stored |
//! | [`machine`] | what the processes of a machine share |
//! | [`journal`] | what a power cut needs to know |
//! | [`made_up`], [`random`] | system files and random numbers that the simulation generates |
//! | [`real`], [`visible`] | the real machine's files that are open, and those of its system files that a host sees |
//! | `room` | a real file system that is full |
//! | `zero` | reads of `/dev/zero`, which a real signal would cut short |
//! | [`system`] | wrappers of the real system calls |

mod cgroup;
pub mod container;
mod devices;
pub mod facts;
mod inodes;
pub mod journal;
pub mod known;
pub mod listing;
pub mod local;
pub mod lower;
mod lower_locks;
pub mod machine;
pub mod made_up;
pub(crate) mod mapped;
pub mod marks;
mod mount_lists;
pub mod mounts;
pub mod open;
pub mod owners;
pub mod paths;
pub(crate) mod pending;
pub(crate) mod permissions;
mod processes;
mod provided;
pub mod random;
pub mod real;
pub(crate) mod room;
pub mod system;
pub mod transfer;
mod translation;
pub mod tree;
pub mod visible;
pub(crate) mod zero;

use core::{ffi::CStr, slice};

use crate::{
    abi::{self, Timespec, errno, nr},
    raw::{self, Arguments, failed},
    threads::stack::on_library_stack,
};

const CWD: usize = abi::AT_FDCWD as usize;

/// Handles a call about files. Any other call that gets here is harmless, and goes to the kernel.
///
/// # Safety
/// Every path among `arguments` is null or a C string. Every other pointer is valid and aligned for what system call
/// `number` reads or writes through it, until this returns.
pub(crate) unsafe fn answer(me: usize, number: usize, arguments: Arguments) -> isize {
    // The root is empty if the host has no disk of its own.
    if paths::root().is_empty() && !matches!(number, nr::OPEN | nr::OPENAT) {
        // SAFETY: the kernel gets the call unchanged, with the pointers that the caller guarantees for it.
        return unsafe { raw::call(number, arguments) };
    }
    // SAFETY: both functions get `number` and `arguments` unchanged, with the paths and buffers that the caller guarantees.
    let handled = unsafe {
        on_library_stack(|| path_call(number, arguments))
            .unwrap_or_else(|error| Some(Err(error)))
            .or_else(|| fd_call(me, number, arguments))
    };
    match handled {
        Some(Ok(result)) => result,
        Some(Err(error)) if error != errno::ENOSYS || !paths::root().is_empty() => failed(error),
        // The call is not about files, or the host has no disk of its own, and so has the real machine's.
        _ => {
            // SAFETY: the kernel gets the call unchanged, and the references that were made from the caller's pointers
            // above have ended.
            unsafe { raw::call(number, arguments) }
        }
    }
}

/// Borrows a program's C string. A null pointer gives an empty one.
///
/// # Safety
/// `text` is null or points to a C string that stays unchanged for `'a`.
pub(crate) unsafe fn text<'a>(text: usize) -> &'a CStr {
    // SAFETY: `text` is not null here, so the caller guarantees a C string that lasts for `'a`.
    if text == 0 { c"" } else { unsafe { CStr::from_ptr(text as *const _) } }
}

/// Handles the calls that take paths, or returns `None`. Older calls become their `*at` forms, relative to the current folder.
///
/// # Safety
/// Every path among the arguments is null or a C string. Every buffer is not null, is aligned, overlaps no path, and is
/// as large as system call `number` or its length argument says.
unsafe fn path_call(number: usize, [a, b, c, d, fifth, _]: Arguments) -> Option<Result<isize, i32>> {
    const CREATES: usize = (abi::O_CREAT | abi::O_WRONLY | abi::O_TRUNC) as usize;
    const NOFOLLOW: usize = abi::AT_SYMLINK_NOFOLLOW as usize;
    // SAFETY: each arm takes paths and buffers from the positions that Linux gives them for `number`, where the caller
    // guarantees them, and no reference outlives the arm.
    unsafe {
        let path = |text: usize| self::text(text).to_bytes();
        Some(match number {
            nr::OPENAT => open::open(a as i32, path(b), c as i32, d as u32),
            nr::OPEN => open::open(abi::AT_FDCWD, path(a), b as i32, c as u32),
            nr::CREAT => open::open(abi::AT_FDCWD, path(a), CREATES as i32, b as u32),
            nr::NEWFSTATAT => facts::status(a as i32, path(b), c as *mut _, d as i32),
            nr::STAT => facts::status(abi::AT_FDCWD, path(a), b as *mut _, 0),
            nr::LSTAT => facts::status(abi::AT_FDCWD, path(a), b as *mut _, abi::AT_SYMLINK_NOFOLLOW),
            nr::STATX => facts::extended(a as i32, path(b), c as i32, d, fifth as *mut _),
            nr::STATFS => facts::room(path(a), b as *mut _),
            nr::ACCESS => facts::access(abi::AT_FDCWD, path(a), b as i32),
            nr::FACCESSAT | nr::FACCESSAT2 => facts::access(a as i32, path(b), c as i32),
            nr::READLINK => facts::read_link(abi::AT_FDCWD, path(a), slice::from_raw_parts_mut(b as *mut u8, c)),
            nr::READLINKAT => facts::read_link(a as i32, path(b), slice::from_raw_parts_mut(c as *mut u8, d)),
            nr::GETCWD => facts::current_folder(slice::from_raw_parts_mut(a as *mut u8, b)),
            nr::GETDENTS64 => listing::read(a as i32, slice::from_raw_parts_mut(b as *mut u8, c)),
            nr::CHDIR => facts::change_folder(path(a)),
            nr::MKDIR => tree::make_folder(abi::AT_FDCWD, path(a), b as u32),
            nr::MKDIRAT => tree::make_folder(a as i32, path(b), c as u32),
            nr::MKNOD => tree::make_node(abi::AT_FDCWD, path(a), b as u32, c),
            nr::MKNODAT => tree::make_node(a as i32, path(b), c as u32, d),
            nr::SYMLINK => tree::make_link(text(a), abi::AT_FDCWD, path(b)),
            nr::SYMLINKAT => tree::make_link(text(a), b as i32, path(c)),
            nr::LINK => tree::link_also(abi::AT_FDCWD, path(a), abi::AT_FDCWD, path(b), 0),
            nr::LINKAT => tree::link_also(a as i32, path(b), c as i32, path(d), fifth as i32),
            nr::UNLINK => tree::remove(abi::AT_FDCWD, path(a), 0),
            nr::RMDIR => tree::remove(abi::AT_FDCWD, path(a), abi::AT_REMOVEDIR),
            nr::UNLINKAT => tree::remove(a as i32, path(b), c as i32),
            nr::RENAME => tree::rename(abi::AT_FDCWD, path(a), abi::AT_FDCWD, path(b), 0),
            nr::RENAMEAT => tree::rename(a as i32, path(b), c as i32, path(d), 0),
            nr::RENAMEAT2 => tree::rename(a as i32, path(b), c as i32, path(d), fifth as i32),
            nr::CHMOD => facts::change(nr::FCHMODAT, CWD as i32, path(a), [b, 0, 0], 0),
            nr::FCHMODAT => facts::change(nr::FCHMODAT, a as i32, path(b), [c, 0, 0], 0),
            nr::CHOWN => facts::change(nr::FCHOWNAT, CWD as i32, path(a), [b, c, 0], 0),
            nr::LCHOWN => facts::change(nr::FCHOWNAT, CWD as i32, path(a), [b, c, NOFOLLOW], NOFOLLOW as i32),
            nr::FCHOWN => facts::set_owner(a as i32, b, c),
            nr::FCHOWNAT
                if fifth as i32 & abi::AT_EMPTY_PATH != 0 && path(b).is_empty() && a as i32 != abi::AT_FDCWD =>
            {
                facts::set_owner(a as i32, c, d)
            }
            nr::FCHOWNAT => facts::change(nr::FCHOWNAT, a as i32, path(b), [c, d, fifth], fifth as i32),
            nr::UTIME => {
                let times = (b as *const [i64; 2])
                    .as_ref()
                    .map(|both| both.map(|seconds| Timespec { seconds, nanoseconds: 0 }));
                facts::set_both_times(abi::AT_FDCWD, Some(path(a)), times, 0)
            }
            nr::UTIMES | nr::FUTIMESAT => {
                let [folder, name, times] = if number == nr::UTIMES { [CWD, a, b] } else { [a, b, c] };
                let to_timespec = |[seconds, us]: [i64; 2]| Timespec { seconds, nanoseconds: us.saturating_mul(1_000) };
                let times = (times as *const [[i64; 2]; 2]).as_ref().map(|both| both.map(to_timespec));
                facts::set_both_times(folder as i32, (name != 0).then(|| path(name)), times, 0)
            }
            nr::UTIMENSAT => {
                let times = (c as *const [Timespec; 2]).as_ref().copied();
                facts::set_both_times(a as i32, (b != 0).then(|| path(b)), times, d as i32)
            }
            nr::INOTIFY_ADD_WATCH => facts::watch(a, path(b), c),
            nr::TRUNCATE => transfer::resize_path(path(a), b),
            // No file has extended attributes, whatever the real machine supports.
            nr::SETXATTR
            | nr::LSETXATTR
            | nr::GETXATTR
            | nr::LGETXATTR
            | nr::LISTXATTR
            | nr::LLISTXATTR
            | nr::REMOVEXATTR
            | nr::LREMOVEXATTR
            | nr::FSETXATTR
            | nr::FGETXATTR
            | nr::FLISTXATTR
            | nr::FREMOVEXATTR => Err(errno::EOPNOTSUPP),
            _ => return None,
        })
    }
}

/// Handles the calls that take an open file, or returns `None`.
///
/// # Safety
/// Every buffer among `arguments` is not null, and is as large as system call `number` or its length argument says. The
/// offsets of `sendfile` and `copy_file_range` are null or point to aligned, writable `i64`s. What `mmap` replaces is the
/// program's.
unsafe fn fd_call(me: usize, number: usize, arguments: Arguments) -> Option<Result<isize, i32>> {
    let [a, b, c, d, fifth, _] = arguments;
    let fd = a as i32;
    // SAFETY: the caller guarantees a `struct stat` or `struct statfs` at `b`, and the offsets for `copy`. One case is
    // not covered: Linux lets both offsets be the same pointer.
    unsafe {
        Some(match number {
            nr::FSTAT => facts::status_of(fd, b as *mut _),
            nr::FSTATFS if raw::flags(fd) >= 0 => {
                (b as *mut [u64; 15]).write_unaligned(facts::statfs_of(fd));
                Ok(0)
            }
            nr::SYNC | nr::SYNCFS => Ok(transfer::sync_all(me)),
            // This call promises nothing about a power cut, so it need not sync.
            nr::SYNC_FILE_RANGE => system::status_of(fd).map(|_| 0),
            nr::FSYNC | nr::FDATASYNC => transfer::sync(me, fd),
            nr::FCHMOD => open::set_mode(fd, b as u32),
            nr::FTRUNCATE => transfer::resize(fd, b),
            nr::FALLOCATE => transfer::allocate(fd, arguments),
            nr::FLOCK => Ok(transfer::lock(me, a, b)),
            nr::SENDFILE => Ok(transfer::copy(me, b as i32, c, fd, 0, d)),
            nr::COPY_FILE_RANGE => Ok(transfer::copy(me, fd, b, c as i32, d, fifth)),
            nr::MMAP => mapped::map(arguments),
            nr::MSYNC => mapped::sync(me, arguments),
            _ => return None,
        })
    }
}
