//! Sockets that have a path: it leads where all paths of the host lead.

use core::ffi::CStr;

use super::{
    open::prepare,
    paths::{self, Found, Last, Place},
    system::{self, done},
};
use crate::{
    abi::{self, errno, nr},
    raw::{self, Arguments},
};

/// The longest path of a socket's address, which begins with its family.
const PATH_MAX: usize = 108;

/// `bind` and `connect`, if the address is a path.
///
/// # Safety
/// `number` is `bind` or `connect`. The second argument points to as many readable bytes as the third says.
pub unsafe fn name(number: usize, arguments: Arguments) -> Option<isize> {
    let [fd, address, length, ..] = arguments;
    if paths::root().is_empty() || !(3..=PATH_MAX + 2).contains(&length) {
        return None;
    }
    // SAFETY: the caller guarantees `length` readable bytes at `address`, and the slice ends with this function.
    let address = unsafe { core::slice::from_raw_parts(address as *const u8, length) };
    let family = [address[0], address[1]];
    let path = address[2..].split(|byte| *byte == 0).next().filter(|path| !path.is_empty())?;
    if u16::from_ne_bytes(family) != abi::AF_UNIX as u16 {
        return None;
    }
    let result = place(number, path).and_then(|place| name_at(number, fd, &place));
    Some(result.unwrap_or_else(raw::failed))
}

fn place(number: usize, path: &[u8]) -> Result<Place, i32> {
    let last = if number == nr::BIND { Last::Kept } else { Last::Followed };
    let mut place = paths::find(abi::AT_FDCWD, path, last, number == nr::BIND)?;
    match (number, place.found) {
        (nr::BIND, Found::Nothing) => prepare(&mut place),
        (nr::BIND, _) => return Err(errno::EADDRINUSE),
        (_, Found::Own) => {}
        // The real machine's services are no part of a run.
        _ => return Err(errno::ENOENT),
    }
    Ok(place)
}

/// The whole path may be too long for an address. That from an open folder is not.
fn name_at(number: usize, socket: usize, place: &Place) -> Result<isize, i32> {
    let path = place.own().to_bytes();
    let (folder, name) = path.split_at(path.iter().rposition(|byte| *byte == b'/').unwrap_or(0));
    let mut text = [0; paths::PATH_MAX];
    text[..folder.len()].copy_from_slice(folder);
    let folder = CStr::from_bytes_until_nul(&text).unwrap_or_default();
    let folder = done(system::open(folder, abi::O_PATH | abi::CLOEXEC, 0))? as i32;
    let link = paths::link_of(folder);
    let mut address = [0; PATH_MAX + 2];
    address[..2].copy_from_slice(&(abi::AF_UNIX as u16).to_ne_bytes());
    let parts = link.as_text().to_bytes().iter().chain(name);
    let mut length = 2;
    for (to, from) in address[2..=PATH_MAX].iter_mut().zip(parts) {
        *to = *from;
        length += 1;
    }
    // SAFETY: `bind` and `connect` read `length + 1` bytes of the local `address`. The loop stops before its last byte,
    // so that is at most its size.
    let result = unsafe { raw::call(number, [socket, address.as_ptr() as usize, length + 1, 0, 0, 0]) };
    raw::close(folder);
    done(result)
}
