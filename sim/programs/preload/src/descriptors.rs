//! File descriptors as they are closed, duplicated, and handed to other programs and processes: what the library knows of each
//! goes with it.

use crate::{
    abi::{self, MsgHdr, errno, nr},
    files::{self, journal::JOURNAL_FD, system},
    raw::{self, Arguments, failed},
    shared_page::SHARED_PAGE_FD,
    signals, sockets, threads, timers, waiting,
};

/// Whether it is the simulation's own, which stays as it is, whatever a program tidies up.
pub(crate) fn is_ours(fd: i32) -> bool {
    (SHARED_PAGE_FD..=JOURNAL_FD).contains(&fd)
}

/// `close`
pub(crate) fn close(fd: i32) -> isize {
    if is_ours(fd) {
        return failed(errno::EBADF);
    }
    forget(fd);
    raw::close(fd)
}

fn forget(fd: i32) {
    // Others wait for the end of a pipe or a local socket.
    if files::open::get(fd).is_none() && sockets::socket(fd).is_none() {
        threads::touch_all();
    } else {
        threads::touch();
    }
    sockets::closes(threads::running_place(), fd);
    files::open::closes(fd);
    timers::closes(fd);
    crate::netlink::closes(fd);
    signals::files::closes(fd);
}

/// `dup`, `dup2` and `dup3`
pub(crate) fn duplicate(number: usize, [from, to, flags, ..]: Arguments) -> isize {
    let replaces = number != nr::DUP && from as i32 != to as i32;
    if replaces && (is_ours(to as i32) || raw::flags(from as i32) < 0) {
        return failed(errno::EBADF);
    }
    if replaces {
        forget(to as i32);
    }
    // SAFETY: these calls take no pointer, and what they replace is the program's.
    duplicated(from as i32, unsafe { raw::call(number, [from, to, flags, 0, 0, 0]) })
}

/// A call has returned `to` as another file descriptor for the same.
pub(crate) fn duplicated(from: i32, to: isize) -> isize {
    if to >= 0 && to != from as isize {
        sockets::duplicated(from, to);
        files::open::duplicated(from, to);
        signals::files::duplicated(from, to as i32);
    }
    to
}

/// `close_range`
pub(crate) fn close_range([first, last, flags, ..]: Arguments) -> isize {
    const AT_EXEC: usize = 4;
    let is_meant = |fd: i32| (first as u32..=last as u32).contains(&(fd as u32));
    if first as u32 > last as u32 {
        return failed(errno::EINVAL);
    }
    if flags & AT_EXEC == 0 {
        close_all(is_meant);
    } else {
        each(|fd| _ = is_meant(fd).then(|| raw::close_at_exec(fd)));
    }
    0
}

pub(crate) fn close_all(is_meant: impl Fn(i32) -> bool) {
    each(|fd| _ = is_meant(fd).then(|| close(fd)));
}

/// Calls `work` with each of the program's, in order.
fn each(mut work: impl FnMut(i32)) {
    let folder = system::open(c"/proc/self/fd", abi::O_DIRECTORY | abi::CLOEXEC, 0);
    files::listing::each_in(folder, |_, name, _| {
        let fd = core::str::from_utf8(name).ok().and_then(|name| name.parse().ok());
        fd.filter(|fd| *fd != folder as i32 && !is_ours(*fd)).map(&mut work);
    });
}

/// The program is about to be replaced by one that finds out anew what its file descriptors are.
pub(crate) fn hand_on_all() {
    each(|fd| {
        sockets::mark(fd);
        files::open::closes(fd);
    });
}

/// This is that program.
pub(crate) fn adopt_all() {
    each(adopt);
}

fn adopt(fd: i32) {
    waiting::forget(fd);
    let Ok(status) = system::status_of(fd) else { return };
    if status.is(abi::S_IFSOCK) { sockets::adopt(fd, status.number) } else { files::open::adopt(fd, &status) }
}

/// A message over a local socket was sent or received, perhaps with file descriptors.
///
/// # Safety
/// The kernel has just taken or filled the message's control data.
pub(crate) unsafe fn have_travelled(message: &MsgHdr, are_received: bool) {
    // SAFETY: the caller guarantees the control data.
    for (level, kind, data) in unsafe { sockets::ancillary::each(message) } {
        if (level, kind) == (abi::SOL_SOCKET, abi::SCM_RIGHTS) {
            let fds = data.as_chunks().0.iter().map(|bytes| i32::from_ne_bytes(*bytes));
            fds.for_each(if are_received { adopt } else { sockets::travels });
        }
    }
}
