//! File descriptors. Each is a real one. If the library has state for it beyond the kernel's, the [`table`] maps it to an open
//! file description, which has a [`Kind`]. `dup`, `close`, `fork` and `exec` are implemented here, once for all kinds.

pub(crate) mod kind;
pub(crate) mod rights;
mod table;

pub(crate) use self::{
    kind::Kind,
    table::{Description, Descriptions, all, description, descriptor, has_sockets, install, kind_of},
};
use crate::{
    abi::{self, errno, nr},
    files::{self, system},
    message::MESSAGES_FD,
    raw::{self, Arguments, failed},
    shared_page::{FDS_MAX, SHARED_PAGE_FD},
    threads,
};

/// Whether a descriptor is one of the simulation's own, which a program can neither close nor replace.
pub(crate) fn is_reserved(fd: i32) -> bool {
    (SHARED_PAGE_FD..=MESSAGES_FD).contains(&fd)
}

/// `close`
pub(crate) fn close(fd: i32) -> isize {
    if is_reserved(fd) {
        return failed(errno::EBADF);
    }
    before_close(fd);
    raw::close(fd)
}

fn before_close(fd: i32) {
    // Other processes may be waiting for a pipe or a local socket to be closed. `touch` makes only this one poll again.
    if matches!(kind_of(fd), Some(Kind::File | Kind::Socket(_))) {
        threads::touch();
    } else {
        threads::touch_all();
    }
    remove(fd);
}

/// Takes a descriptor that is about to be closed out of the table.
pub(crate) fn remove(fd: i32) {
    description(fd).inspect(|description| description.on_close(fd));
    table::set(fd, None);
}

/// `dup`, `dup2` and `dup3`
pub(crate) fn duplicate(number: usize, [from, to, flags, ..]: Arguments) -> isize {
    let replaces = number != nr::DUP && from as i32 != to as i32;
    if number == nr::DUP3 && flags as i32 & !abi::CLOEXEC != 0 {
        return failed(errno::EINVAL);
    }
    if replaces && (is_reserved(to as i32) || raw::flags(from as i32) < 0) {
        return failed(errno::EBADF);
    }
    if replaces {
        before_close(to as i32);
    }
    // SAFETY: these calls take no pointer, and what they replace is the program's.
    duplicated(from as i32, unsafe { raw::call(number, [from, to, flags, 0, 0, 0]) })
}

/// Records that a call has returned `to` as a duplicate of `from`, unless it is an error. Returns `to`.
pub(crate) fn duplicated(from: i32, to: isize) -> isize {
    if to >= 0 && to != from as isize {
        table::set(to as i32, description(from));
    }
    to
}

/// `close_range`
pub(crate) fn close_range([first, last, flags, ..]: Arguments) -> isize {
    const SET_CLOEXEC: usize = 4;
    let is_in_range = |fd: i32| (first as u32..=last as u32).contains(&(fd as u32));
    if first as u32 > last as u32 {
        return failed(errno::EINVAL);
    }
    if flags & SET_CLOEXEC == 0 {
        close_all(is_in_range);
    } else {
        for_each_open(|fd| _ = is_in_range(fd).then(|| raw::set_cloexec(fd)));
    }
    0
}

pub(crate) fn close_all(should_close: impl Fn(i32) -> bool) {
    for_each_open(|fd| _ = should_close(fd).then(|| close(fd)));
}

/// Calls `work` with each of the program's descriptors, in order.
fn for_each_open(mut work: impl FnMut(i32)) {
    let folder = system::open(c"/proc/self/fd", abi::O_DIRECTORY | abi::CLOEXEC, 0);
    if folder < 0 {
        // The process has no free descriptor.
        return (0..FDS_MAX as i32).filter(|fd| !is_reserved(*fd) && raw::flags(*fd) >= 0).for_each(work);
    }
    files::listing::each_in(folder, |_, name, _| {
        let fd = core::str::from_utf8(name).ok().and_then(|name| name.parse().ok());
        fd.filter(|fd| *fd != folder as i32 && !is_reserved(*fd)).map(&mut work);
    });
}

/// Adds references for a new child's descriptors. The parent does that, since it may close its own before the child runs.
pub(crate) fn after_fork_in_parent() {
    all().for_each(|(_, description)| description.acquire());
}

pub(crate) fn after_fork_in_child() {
    all().for_each(|(fd, description)| description.on_inherit(fd));
}

/// Closes the descriptors with `FD_CLOEXEC`, and saves the others. The process must keep the turn until [`after_exec`].
pub(crate) fn before_exec() {
    close_all(raw::is_cloexec);
    all().for_each(|(fd, description)| description.on_exec(fd));
    table::save();
}

pub(crate) fn after_exec() {
    table::restore();
}

/// Returns the earliest time at which a descriptor of this process becomes ready by itself.
pub(crate) fn due_ns() -> Option<u64> {
    table::eventfds().filter_map(|(_, description)| description.kind.get().due_ns()).min()
}

/// Makes those descriptors readable whose event has occurred while this process did not have the turn.
pub(crate) fn refresh() {
    table::eventfds().for_each(|(fd, description)| description.refresh(fd));
}
