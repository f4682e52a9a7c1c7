//! Descriptors that are sent over Unix sockets, with `SCM_RIGHTS`. One that is in flight counts as a reference.

use super::table::{self, description};
use crate::{
    abi::{self, MsgHdr},
    files::{self, system},
    process::decimal,
    raw, sockets,
};

/// Records that the descriptors in a message that was just sent are in flight.
///
/// # Safety
/// The kernel has just taken the message's control data.
pub(crate) unsafe fn on_sent(message: &MsgHdr) {
    // SAFETY: the caller guarantees the control data.
    for fd in unsafe { descriptors_in(message) } {
        let Some(id) = kernel_id(fd) else { continue };
        // The kernel reuses the id of a descriptor whose message was dropped unread.
        table::in_flight().filter(|other| other.kernel_id.get() == id).for_each(|other| other.kernel_id.set(0));
        if let Some(description) = description(fd) {
            description.acquire();
            description.in_flight.change(|count| count + 1);
            description.kernel_id.set(id);
        }
    }
}

/// Enters the descriptors of a message into the table. `flags` are those with which it was received.
///
/// # Safety
/// The kernel has just filled the message's control data.
pub(crate) unsafe fn on_received(message: &MsgHdr, flags: i32) {
    // SAFETY: the caller guarantees the control data.
    for fd in unsafe { descriptors_in(message) } {
        let found = kernel_id(fd).and_then(|id| table::in_flight().find(|sent| sent.kernel_id.get() == id));
        table::set(fd, found);
        let Some(description) = found else {
            // A file is recognised by its inode, also if another host of the machine has sent it.
            files::open::adopt(fd);
            continue;
        };
        if flags & abi::MSG_PEEK == 0 {
            description.in_flight.change(|count| count - 1);
            description.release();
        }
        description.on_inherit(fd);
        description.refresh(fd);
    }
}

/// # Safety
/// `message.control` is null or has `control_len` readable bytes.
unsafe fn descriptors_in(message: &MsgHdr) -> impl Iterator<Item = i32> {
    // SAFETY: the caller guarantees the control data.
    let all = unsafe { sockets::ancillary::each(message) };
    let rights = all.filter(|(level, kind, _)| (*level, *kind) == (abi::SOL_SOCKET, abi::SCM_RIGHTS));
    rights.flat_map(|(.., data)| data.as_chunks().0.iter().map(|bytes| i32::from_ne_bytes(*bytes)))
}

/// Returns a number by which every process recognises a socket or an `eventfd`. It is never 0.
fn kernel_id(fd: i32) -> Option<u64> {
    let status = system::status_of(fd).ok()?;
    if status.is(abi::S_IFSOCK) { Some(status.number) } else { eventfd_id(fd).map(|id| 1 << 63 | id) }
}

/// Reads the id of an `eventfd` from `fdinfo`, which has it since Linux 5.2. The inode is the same for all of them.
fn eventfd_id(fd: i32) -> Option<u64> {
    let (mut path, mut text, digits) = ([0; 32], [0; 256], &mut [0; 20]);
    let name = b"/proc/self/fdinfo/".iter().chain(decimal(fd as u64, digits));
    path.iter_mut().zip(name).for_each(|(to, from)| *to = *from);
    let info = system::open(core::ffi::CStr::from_bytes_until_nul(&path).ok()?, abi::CLOEXEC, 0) as i32;
    system::read(info, &mut text);
    raw::close(info);
    let id = text.split(|byte| *byte == b'\n').find_map(|line| line.strip_prefix(b"eventfd-id:"))?;
    core::str::from_utf8(id.trim_ascii()).ok()?.parse().ok()
}
