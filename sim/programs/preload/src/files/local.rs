//! Translates the addresses of Unix sockets. A path is resolved like any other path of the host. An abstract name gets a
//! prefix, so that each machine has its own names.

use core::ffi::CStr;

use super::{
    lower, marks,
    open::{prepare, record_creation},
    paths::{self, Last, PathTarget, Place},
    permissions,
    system::{self, done},
};
use crate::{
    abi::{self, errno, nr},
    life::life,
    raw::{self, Arguments},
    threads,
    turn_cell::{TextCopy, TurnCell, TurnText},
};

/// The longest path in a `sockaddr_un`, after the two bytes of its family.
const PATH_MAX: usize = 108;

/// The length of the prefix of an abstract name.
const PREFIX: usize = 8;

/// The number of bits of a slot index in [`Paths`].
const SLOT_BITS: usize = 8;

/// The last paths that sockets were bound to, as programs wrote them. The kernel gets another path, which encodes the index of
/// the slot without changing where it leads: `//` for a 0 bit, and `/.` for a 1.
#[repr(C)]
pub(crate) struct Paths {
    bind_count: TurnCell<usize>,
    slots: [TurnText<PATH_MAX>; 1 << SLOT_BITS],
}

impl Paths {
    /// Stores a path, and returns the encoding of its slot.
    fn store(&self, path: &[u8]) -> [[u8; 2]; SLOT_BITS] {
        let known = self.slots.iter().position(|slot| *slot.get() == *path);
        let slot = known.unwrap_or_else(|| self.bind_count.change(|bound| bound + 1) % self.slots.len());
        self.slots[slot].set(path);
        core::array::from_fn(|bit| if slot >> bit & 1 == 0 { *b"//" } else { *b"/." })
    }

    /// Returns the program's path for a path that the kernel reports.
    fn get(&self, kernel_path: &[u8]) -> Option<TextCopy<PATH_MAX>> {
        let rest = kernel_path.strip_prefix(b"/proc/self/fd/")?;
        let (bits, name) = rest[rest.iter().position(|byte| *byte == b'/')?..].split_at_checked(2 * SLOT_BITS)?;
        let slot = bits.chunks(2).rev().fold(0, |slot, bit| slot << 1 | usize::from(bit == b"/."));
        // Another host of the machine has slots of its own.
        Some(self.slots[slot].get()).filter(|path| path.ends_with(name.get(1..).unwrap_or_default()))
    }
}

/// `bind` and `connect`, if the address is that of a Unix socket.
///
/// # Safety
/// `number` is `bind` or `connect`. The second argument points to as many readable bytes as the third says.
pub(crate) unsafe fn name(number: usize, [fd, address, length, ..]: Arguments) -> Option<isize> {
    // SAFETY: `bind` and `connect` only read the address, which is borrowed.
    let invoke = |address: &[u8]| unsafe { raw::call(number, [fd, address.as_ptr() as usize, address.len(), 0, 0, 0]) };
    // The kernel must not block if the listener's backlog is full, so the call is made non-blocking and retried.
    let call = |address: &[u8]| loop {
        let flags = raw::flags(fd as i32) as i32;
        raw::set_flags(fd as i32, flags | abi::NONBLOCK);
        let result = invoke(address);
        raw::set_flags(fd as i32, flags);
        if result != raw::WOULD_WAIT || flags & abi::NONBLOCK != 0 {
            return result;
        }
        if let Some(interrupted) = super::transfer::await_lock(threads::running_index()) {
            return interrupted;
        }
    };
    // SAFETY: the caller guarantees `length` readable bytes at `address`.
    unsafe { with_address(number, address, length, call) }.inspect(|_| threads::touch_all())
}

/// `getsockopt`. For `SO_PEERCRED`, replaces the peer's real ids by the simulated ones.
///
/// # Safety
/// `length` points to an aligned, writable `u32`, and `out` to that many writable bytes.
pub(crate) unsafe fn option(arguments @ [_, level, option, out, length, _]: Arguments) -> isize {
    const PEER: i32 = 17; // `SO_PEERCRED`, whose value is the 12 bytes of a process, a user and a group
    // SAFETY: the caller guarantees both, and the three numbers of the peer are used only if the kernel has written them.
    unsafe {
        let result = raw::call(nr::GETSOCKOPT, arguments);
        if result == 0 && (level as i32, option as i32) == (abi::SOL_SOCKET, PEER) && *(length as *const u32) == 12 {
            crate::orders::record_peer((out as *const u32).read_unaligned());
            let pid = life().pid_of((out as *const i32).read_unaligned());
            let fallback = if lower::is_image() { &crate::life::own().users } else { &life().real_users };
            let users = life().member(pid).map_or(fallback.get(), |peer| peer.users.get());
            (out as *mut [u32; 3]).write_unaligned([pid as u32, users.user(), users.group()]);
        }
        result
    }
}

/// If `address` is that of a Unix socket, translates it for the kernel, and calls `work` with the result.
///
/// # Safety
/// `address` is null or points to `length` readable bytes.
pub(crate) unsafe fn with_address(
    number: usize,
    address: usize,
    length: usize,
    work: impl FnOnce(&[u8]) -> isize,
) -> Option<isize> {
    let length = length as u32 as usize;
    // An address has two bytes of family, and then a name, which only `bind` may leave out.
    let min_length = if number == nr::BIND { 2 } else { 3 };
    if paths::root().is_empty() || address == 0 || !(min_length..=PATH_MAX + 2).contains(&length) {
        return None;
    }
    // SAFETY: the caller guarantees `length` readable bytes at `address`, and the slice ends with this function.
    let (family, name) = unsafe { core::slice::from_raw_parts(address as *const u8, length) }.split_at(2);
    if family != (abi::AF_UNIX as u16).to_ne_bytes() {
        return None;
    }
    let result = match name.split(|byte| *byte == 0).next().unwrap_or_default() {
        // Autobind: the system is to choose an abstract name, which has five hexadecimal digits.
        _ if name.is_empty() => {
            let count = life().socket_paths.bind_count.change(|bound| bound + 1) as u64;
            let drawn = threads::draw(life().page.seed.load(core::sync::atomic::Ordering::Relaxed), 4, count);
            let digits: [u8; 5] = core::array::from_fn(|n| b"0123456789abcdef"[(drawn >> (4 * n)) as usize % 16]);
            with_joined(&[&[0], &prefix(), &digits], work)
        }
        // An abstract name begins with a zero.
        [] => with_joined(&[&[0], &prefix(), &name[1..]], work),
        // SAFETY: the search for the path's end has read all of it, so it does not fault.
        path => unsafe { threads::stack::on_library_stack(|| with_path(number, path, work)) }.flatten(),
    };
    Some(result.unwrap_or_else(raw::failed))
}

fn with_path(number: usize, path: &[u8], work: impl FnOnce(&[u8]) -> isize) -> Result<isize, i32> {
    let place = resolve(number, path)?;
    let result = via_folder(&place, (number == nr::BIND).then_some(path), work)?;
    if number == nr::BIND && result == 0 {
        record_creation(&place, marks::mark(&place.upper()), abi::S_IFSOCK, 0o777);
        life().neighbours.record_bind(place.name());
    } else if result >= 0 {
        life().neighbours.record_contact(place.name());
    }
    Ok(result)
}

/// `getsockname` and `getpeername`
///
/// # Safety
/// `length` points to an aligned, writable `u32`, and `out` to that many writable bytes.
pub(crate) unsafe fn own_or_peer(number: usize, [fd, out, length, ..]: Arguments) -> isize {
    // SAFETY: the caller guarantees `out` and `length`, and the kernel writes to the buffer that it is given.
    unsafe { with_socket_name(out, length, |buffer, used| raw::call(number, [fd, buffer, used, 0, 0, 0])) }
}

/// Runs `call` with a buffer and its length, into which it receives an address. Writes that to `out`, as programs know it.
///
/// # Safety
/// `out` is null, or `length` points to an aligned, writable `u32`, and `out` to that many writable bytes.
pub(crate) unsafe fn with_socket_name(out: usize, length: usize, call: impl FnOnce(usize, usize) -> isize) -> isize {
    let (mut address, mut used) = ([0_u8; 128], 128_u32);
    let result = call(&raw mut address as usize, &raw mut used as usize);
    if result < 0 || out == 0 {
        return result;
    }
    // The name begins at offset 2. An abstract one loses the prefix behind its zero; a path becomes the program's again.
    if address[2] == 0 && address[3..].starts_with(&prefix()) && !paths::root().is_empty() {
        address.copy_within(3 + PREFIX.., 3);
        used -= PREFIX as u32;
    } else if let Some(path) = address[2..].split(|byte| *byte == 0).next().and_then(|it| life().socket_paths.get(it)) {
        address[2..].fill(0);
        address[2..][..path.len()].copy_from_slice(&path);
        used = 3 + path.len() as u32;
    }
    // SAFETY: the caller guarantees the `u32` at `length` and that many bytes at `out`; no more are copied.
    unsafe {
        let capacity = (length as *mut u32).replace(used);
        (out as *mut u8).copy_from(address.as_ptr(), (used.min(capacity) as usize).min(address.len()));
    }
    result
}

/// Returns the prefix of abstract names: a hash of the machine's unique folder and, for a container, of its address.
fn prefix() -> [u8; PREFIX] {
    let host = if lower::is_image() { life().page.address.load(core::sync::atomic::Ordering::Relaxed) } else { 0 };
    paths::root().iter().fold(u64::from(host), |hash, byte| threads::mix(hash ^ u64::from(*byte))).to_le_bytes()
}

/// Calls `work` with a `sockaddr_un` whose name has these parts.
fn with_joined(parts: &[&[u8]], work: impl FnOnce(&[u8]) -> isize) -> Result<isize, i32> {
    let (mut address, mut length) = ([0; PATH_MAX + 2], 0);
    for part in [&(abi::AF_UNIX as u16).to_ne_bytes()[..]].iter().chain(parts) {
        address.get_mut(length..length + part.len()).ok_or(errno::ENAMETOOLONG)?.copy_from_slice(part);
        length += part.len();
    }
    Ok(work(&address[..length]))
}

fn resolve(number: usize, path: &[u8]) -> Result<Place, i32> {
    let last = if number == nr::BIND { Last::Kept } else { Last::Followed };
    let mut place = paths::find(abi::AT_FDCWD, path, last, number == nr::BIND)?;
    match (number, place.found) {
        (nr::BIND, PathTarget::Nothing) => {
            permissions::may_change_name(&place)?;
            prepare(&mut place);
        }
        (nr::BIND, _) => return Err(errno::EADDRINUSE),
        (_, PathTarget::Own) => {}
        // The real machine's services are no part of a run.
        _ => return Err(errno::ENOENT),
    }
    Ok(place)
}

/// Calls `work` with an address for `place`. It goes through the open folder, since the whole path may be too long for an
/// address. `bound` is the path that is later to be reported to the program.
fn via_folder(place: &Place, bound: Option<&[u8]>, work: impl FnOnce(&[u8]) -> isize) -> Result<isize, i32> {
    let path = place.upper();
    let path = path.to_bytes();
    let (folder, name) = path.split_at(path.iter().rposition(|byte| *byte == b'/').unwrap_or(0));
    let mut text = [0; paths::PATH_MAX];
    text[..folder.len()].copy_from_slice(folder);
    let folder = CStr::from_bytes_until_nul(&text).unwrap_or_default();
    let folder = done(system::open(folder, abi::O_PATH | abi::CLOEXEC, 0))? as i32;
    let link = paths::link_of(folder);
    let link = link.as_text().to_bytes();
    let has_room = link.len() + 2 * SLOT_BITS + name.len() <= PATH_MAX;
    let slot = bound.filter(|_| has_room).map(|path| life().socket_paths.store(path));
    let result = with_joined(&[link, slot.as_ref().map_or(&[], |slot| slot.as_flattened()), name], work);
    raw::close(folder);
    result
}
