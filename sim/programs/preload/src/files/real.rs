//! Files of the real machine that a program has open. It may read them. A call that would change one is applied to its path
//! instead, where the host gets its own copy.

use core::ffi::CStr;

use super::{
    marks, open,
    paths::{self, PATH_MAX},
    system,
};

/// Returns the path of the real file to which a link such as `/proc/self/fd/3` leads. Returns `None` if it leads to a file
/// of the host, a pipe, a socket or memory.
pub(crate) fn behind<'a>(link: &CStr, buffer: &'a mut [u8; PATH_MAX]) -> Option<&'a [u8]> {
    let length = usize::try_from(system::read_link(link, buffer)).ok()?;
    let is_own = system::status(link, 0).ok().as_ref().and_then(marks::number).is_some();
    let path = &buffer[..length];
    let is_real = path.starts_with(b"/") && !path.starts_with(b"/memfd:") && !path.starts_with(paths::root());
    let length = (is_real && !is_own).then(|| paths::to_name(buffer, length))?;
    Some(&buffer[..length])
}

/// The path of the real file that a descriptor has open.
pub(crate) fn path_of(fd: i32, room: &mut [u8; PATH_MAX]) -> Option<&[u8]> {
    if open::get(fd).is_some_and(|open| open.is(open::OWN)) { None } else { behind(paths::link_of(fd).as_text(), room) }
}

/// Whether a descriptor refers to a real file. No lock is taken on one, since real processes and other runs would see it.
pub(crate) fn is_real(fd: i32) -> bool {
    path_of(fd, &mut [0; PATH_MAX]).is_some()
}
