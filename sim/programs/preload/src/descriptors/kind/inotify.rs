//! `inotify`. The events come from the kernel, but the cookies that pair the two halves of a rename are replaced. The kernel's
//! cookies count the renames of the whole real machine, and so differ between runs.

use super::Kind;
use crate::{
    abi::nr,
    descriptors::{description, install},
    files,
    raw::{Arguments, failed},
    waiting,
};

/// The cookies of the latest rename that was read. Hosts run one at a time, so no other rename comes between its halves.
#[derive(Clone, Copy, Default)]
pub(crate) struct Cookie {
    real: u32,
    simulated: u32,
}

/// `inotify_add_watch`. The descriptor gets its description with the first watch, since it needs no state before that.
///
/// # Safety
/// The second argument is a C string.
pub(super) unsafe fn add_watch(me: usize, arguments: Arguments) -> isize {
    // SAFETY: the caller guarantees the path.
    let (fd, watch) = (arguments[0] as i32, unsafe { files::answer(me, nr::INOTIFY_ADD_WATCH, arguments) });
    if watch < 0 || description(fd).is_some() {
        return watch;
    }
    install(fd, Kind::Inotify(Cookie::default())).map_or_else(failed, |_| watch)
}

/// `read`
///
/// # Safety
/// `buffer` has as many writable bytes as the third argument says, until this returns.
pub(super) unsafe fn read(me: usize, arguments @ [fd, buffer, ..]: Arguments) -> isize {
    // SAFETY: the caller guarantees the buffer.
    let length = unsafe { waiting::transfer(me, nr::READ, arguments) };
    let Some(description) = description(fd as i32) else { return length };
    let Kind::Inotify(mut last) = description.kind.get() else { return length };
    let mut at = 0;
    while at < length.max(0) as usize {
        let event = (buffer + at) as *mut [u32; 4];
        // SAFETY: the kernel has written whole events: these four numbers, and a name.
        let [watch, mask, real, name_bytes] = unsafe { event.read_unaligned() };
        if real != 0 {
            last = Cookie { real, simulated: last.simulated + u32::from(real != last.real) };
            // SAFETY: these are the bytes that were just read, and the buffer is writable.
            unsafe { event.write_unaligned([watch, mask, last.simulated, name_bytes]) };
        }
        at += size_of::<[u32; 4]>() + name_bytes as usize;
    }
    description.kind.set(Kind::Inotify(last));
    length
}
