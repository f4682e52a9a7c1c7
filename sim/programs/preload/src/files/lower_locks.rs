//! `flock` on the files of an image. Other hosts and other runs share the same real files, and must not see these locks.
//!
//! So a holder only leaves a *mark*: an OFD read lock on a byte that stands for its host, one byte for shared locks and the next
//! for exclusive ones. The host's own copy of such a file has ordinary locks, and each layer checks the other.

use super::{
    lower, owners,
    paths::{self, PATH_MAX},
    system,
    translation::KernelPath,
};
use crate::{
    abi::{self, errno, nr},
    raw,
    shared_page::SHARED_PAGE_FD,
    threads::stack::on_library_stack,
};

const SHARED: usize = 1;
const EXCLUSIVE: usize = 2;

const F_OFD_GETLK: i32 = 36;
const F_RDLCK: u64 = 0;
const F_WRLCK: u64 = 1;
const F_UNLCK: u64 = 2;

/// `flock` without blocking.
pub(super) fn try_lock(fd: i32, operation: usize) -> isize {
    let status = lower::is_image().then(|| system::status_of(fd).ok()).flatten();
    // Only a file of the image, or the host's copy of one, has an `origin`.
    let Some(status) = status.filter(|status| owners::stored(status).is_some_and(|owner| owner.origin != 0)) else {
        return if super::real::is_real(fd) { 0 } else { flock(fd, operation) };
    };
    let is_lower = lower::entry(&status).is_some();
    let kind = operation & (SHARED | EXCLUSIVE); // 0 to unlock
    if is_lower {
        mark(fd, abi::F_OFD_SETLK, F_UNLCK, 0..2);
    }
    // SAFETY: the closure follows no pointer of the program.
    let is_taken = || unsafe { on_library_stack(|| is_taken_in_other_layer(fd, is_lower, kind)) } == Ok(true);
    if kind != 0 && ((is_lower && is_marked(fd, kind)) || is_taken()) {
        return raw::failed(errno::EAGAIN);
    }
    if !is_lower {
        return flock(fd, operation);
    }
    if kind != 0 {
        mark(fd, abi::F_OFD_SETLK, F_RDLCK, if kind == SHARED { 0..1 } else { 1..2 });
    }
    0
}

fn is_taken_in_other_layer(fd: i32, is_lower: bool, kind: usize) -> bool {
    let mut name = [0; PATH_MAX];
    let length = paths::path_of(fd, &mut name).max(0) as usize;
    let length = paths::to_name(&mut name, length);
    let flags = abi::O_NOFOLLOW | abi::NONBLOCK | abi::CLOEXEC | if is_lower { abi::O_NOATIME } else { 0 };
    let other = system::open(&KernelPath::in_layer(&name[..length], is_lower), flags, 0) as i32;
    let inode = |fd| system::status_of(fd).ok().as_ref().and_then(owners::inode);
    let is_taken = inode(other) == inode(fd) && if is_lower { flock(other, kind) < 0 } else { is_marked(other, kind) };
    raw::close(other);
    is_taken
}

/// Whether another open file of this host has a lock that excludes one of this kind.
fn is_marked(fd: i32, kind: usize) -> bool {
    mark(fd, F_OFD_GETLK, F_WRLCK, if kind == SHARED { 1..2 } else { 0..2 }) == F_RDLCK
}

/// Sets, clears or tests this host's marks with `fcntl`. Returns the lock type that the kernel has left in the request.
fn mark(fd: i32, command: i32, kind: u64, bytes: core::ops::Range<u64>) -> u64 {
    // The inode of the shared page's file identifies the host on the real machine, in whichever namespace it runs.
    let host = 2 * system::status_of(SHARED_PAGE_FD).map_or(0, |status| status.number);
    let mut request = [kind, host + bytes.start, bytes.end - bytes.start, 0];
    // SAFETY: the kernel reads and writes the local array, which is laid out as a `struct flock`.
    unsafe { raw::call(nr::FCNTL, [fd as usize, command as usize, &raw mut request as usize, 0, 0, 0]) };
    // The lock type is the first 16 bits of a `struct flock`.
    request[0] & 0xffff
}

fn flock(fd: i32, operation: usize) -> isize {
    // SAFETY: `flock` takes a file descriptor and an operation, and no pointer.
    unsafe { raw::call(nr::FLOCK, [fd as usize, operation | abi::LOCK_NB as usize, 0, 0, 0, 0]) }
}
