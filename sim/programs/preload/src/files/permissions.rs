//! What a process of a container may do with files: by their [owners](super::owners), and by its read-only mounts.

use super::{
    lower, mounts,
    owners::{self, Owner},
    paths::{self, PATH_MAX, PathTarget, Place},
    system::{self, Status},
    translation::{KernelPath, folder_of, to_name_of},
};
use crate::{
    abi::{self, errno},
    life::own,
};

pub(crate) const READ: u32 = 4;
pub(crate) const WRITE: u32 = 2;
pub(crate) const EXECUTE: u32 = 1;

const STICKY: u32 = 0o1_000;

/// Whether the calling process can be denied anything by permissions.
pub(super) fn are_checked() -> bool {
    lower::is_image() && own().users.get().user() != 0
}

/// Returns the owner of what exists at a path without links.
#[inline(never)]
pub(super) fn owner_at(name: &[u8]) -> Option<Owner> {
    let status = |is_upper| system::status(&KernelPath::in_layer(name, is_upper), abi::AT_SYMLINK_NOFOLLOW).ok();
    [true, false].into_iter().find_map(status).as_ref().map(owners::of)
}

fn allows(owner: Owner, wanted: u32) -> Result<(), i32> {
    let caller = own().users.get();
    // The mode has three bits each for the owner (from bit 6), the group (from bit 3) and all others.
    let shift = if owner.user == caller.user() { 6 } else { 3 * u32::from(caller.is_in(owner.group)) };
    if wanted & !(owner.mode >> shift) == 0 { Ok(()) } else { Err(errno::EACCES) }
}

/// Checks that what exists at a place may be read, written or executed.
pub(crate) fn check(place: &Place, wanted: u32) -> Result<(), i32> {
    if !lower::is_image() || place.is_system() {
        return Ok(());
    }
    if wanted & WRITE != 0 {
        // A named pipe can be written to even on a read-only mount.
        check_writable(place.name())
            .or_else(|error| if place.status()?.is(abi::S_IFIFO) { Ok(()) } else { Err(error) })?;
    }
    if are_checked() { allows(owners::of(&place.status()?), wanted) } else { Ok(()) }
}

/// Checks that a path may lead through a place. A place that is no folder passes, since that causes another error later.
pub(super) fn may_search(place: &Place) -> Result<(), i32> {
    check(place, EXECUTE).or_else(|error| if place.status()?.is(abi::S_IFDIR) { Err(error) } else { Ok(()) })
}

/// Checks that an existing file may be opened with these flags.
pub(super) fn may_open(place: &Place, flags: i32) -> Result<(), i32> {
    // The index is the access mode: `O_RDONLY`, `O_WRONLY`, `O_RDWR`, or both bits.
    let wanted = [READ, WRITE, READ | WRITE, READ | WRITE][flags as usize & 3];
    let wanted = if flags & abi::O_TRUNC == 0 { wanted } else { wanted | WRITE };
    if flags & abi::O_PATH == 0 { check(place, wanted) } else { Ok(()) }
}

/// Checks that a name may be created, or removed from the file that has it.
pub(super) fn may_change_name(place: &Place) -> Result<(), i32> {
    let (folder, exists) = (folder_of(place.name()), place.found != PathTarget::Nothing);
    check_writable(folder)?;
    if let Some(folder) = are_checked().then(|| owner_at(folder)).flatten() {
        allows(folder, WRITE | EXECUTE)?;
        if exists && folder.mode & STICKY != 0 && folder.user != own().users.get().user() {
            check_owner(&place.status()?)?;
        }
    }
    if exists && mounts::at(place.name()).is_some_and(|mount| mount.target() == place.name()) {
        Err(errno::EBUSY)
    } else {
        Ok(())
    }
}

/// Checks that the calling process may do what only the owner of a file may.
pub(super) fn check_owner(status: &Status) -> Result<(), i32> {
    if are_checked() && owners::of(status).user != own().users.get().user() { Err(errno::EPERM) } else { Ok(()) }
}

pub(super) fn check_writable(name: &[u8]) -> Result<(), i32> {
    if mounts::options_at(name).is_read_only { Err(errno::EROFS) } else { Ok(()) }
}

/// Fails if an open file of the host is on a read-only mount.
#[inline(never)]
pub(super) fn check_fd_writable(fd: i32) -> Result<(), i32> {
    // A file that is open for writing cannot be on such a mount.
    if mounts::all().iter().all(|mount| !mount.options.get().is_read_only) || crate::raw::flags(fd) & 3 != 0 {
        return Ok(());
    }
    let mut path = [0; PATH_MAX];
    let length = paths::path_of(fd, &mut path).max(0) as usize;
    let length = to_name_of(fd, &mut path, length);
    check_writable(&path[..length])
}
