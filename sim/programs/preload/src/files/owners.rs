//! Simulated owners and permissions, for containers and for hosts that are told to start as root. The real files belong to
//! whoever runs the test, and always stay accessible to that user.
//!
//! The table follows the machine's [`Disk`](super::machine::Disk), indexed by file number. It outlives processes and power cuts.

use core::ffi::CStr;

use super::{
    inodes, lower, machine, marks, open, permissions,
    system::{self, Status},
};
use crate::{
    abi::{self, errno},
    family::users,
    life::own,
    linux,
    turn_cell::TurnCell,
};

/// The size of the table. Later files of a run belong to [`ANYBODY`]. Only the pages that are used take space.
pub const FILES_MAX: usize = 1 << 21;

/// As a user or group id, it stands for that of whoever asks. To `chown` it means no change.
pub const ANYBODY: u32 = u32::MAX;

pub(crate) const SET_USER: u32 = 0o4_000;
pub(crate) const SET_GROUP: u32 = 0o2_000;

/// The inode numbers of an image begin here, after those of the disk.
const FIRST_IMAGE_INODE: u64 = 1 << 30;

pub(super) type Owners = [TurnCell<Owner>; FILES_MAX];

/// An entry of the table. The supervisor reads and writes it as four numbers.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct Owner {
    pub(crate) user: u32,
    pub(crate) group: u32,
    /// Type and permissions; 0 if the entry is unused.
    pub(crate) mode: u32,
    /// The number of the image's file that this is, or is a copy of; else 0. As in overlayfs, a copy keeps its inode number.
    pub(super) origin: u32,
}

/// Returns the permissions of the real file for one with this type and these permissions.
pub const fn real_mode(mode: u32) -> u32 {
    mode & 0o777 | if mode & abi::S_IFMT == abi::S_IFDIR { 0o700 } else { 0o600 }
}

pub(super) fn are_simulated() -> bool {
    lower::is_image() || matches!(linux::rules().user, Some([0, _]))
}

fn entry(file: u32) -> Option<&'static TurnCell<Owner>> {
    machine::owners()?.get(file as usize)
}

/// Returns the stored owner and mode of the file with this real status.
pub(super) fn stored(status: &Status) -> Option<Owner> {
    match marks::number(status) {
        Some(file) => entry(file).map(TurnCell::get).filter(|owner| owner.mode != 0),
        None => lower::entry(status).map(|(owner, _)| owner),
    }
}

/// Returns the owner that the calling process sees for the file with this real status.
pub(crate) fn of(status: &Status) -> Owner {
    let (caller, record) = (own().users.get(), stored(status));
    let [user, group] = match record {
        // To an installed program that is not root, all files of its host seem to be its own.
        Some(owner) if lower::is_image() || caller.user() == 0 => [owner.user, owner.group],
        None if !lower::is_image() => users::owner(status.owner()),
        _ => [ANYBODY; 2],
    };
    let (mode, origin) = record.map_or((status.mode(), 0), |owner| (owner.mode, owner.origin));
    Owner { user: or(user, caller.user()), group: or(group, caller.group()), mode, origin }
}

/// Returns `id`, or `other` if it is [`ANYBODY`].
const fn or(id: u32, other: u32) -> u32 {
    if id == ANYBODY { other } else { id }
}

/// Returns the inode number that programs see, if the file is the host's own or the image's.
pub(super) fn inode(status: &Status) -> Option<u64> {
    let origin = stored(status).map(|owner| owner.origin).filter(|origin| *origin != 0);
    origin.map(|origin| FIRST_IMAGE_INODE + u64::from(origin)).or(marks::number(status).map(u64::from))
}

/// Records the owner of a file that the calling process has created in `folder`, with this type and these permissions.
#[inline(never)]
pub(super) fn create(file: u32, real: &CStr, folder: &[u8], mode: u32) {
    if !are_simulated() {
        return;
    }
    let (users, kind) = (own().users.get(), mode & abi::S_IFMT);
    let mode = if kind == abi::S_IFLNK { mode } else { kind | open::masked(mode) };
    let mut owner = Owner { user: users.user(), group: users.group(), mode, origin: 0 };
    if let Some(folder) = permissions::owner_at(folder).filter(|folder| folder.mode & SET_GROUP != 0) {
        owner.group = folder.group;
        owner.mode |= if kind == abi::S_IFDIR { SET_GROUP } else { 0 };
    }
    if real_mode(mode) != mode & 0o7777 {
        system::set_mode(real, real_mode(mode));
    }
    entry(file).inspect(|entry| entry.set(owner));
}

/// Records that `file` is the host's copy of the lower file with this status.
pub(super) fn copy(file: u32, status: &Status) {
    if let Some(((owner, _), entry)) = lower::entry(status).zip(entry(file)) {
        // Other hard links still lead to the image's file, so the copy then gets an inode number of its own.
        let keeps_inode = status.is(abi::S_IFDIR) || lower::links(status) == 1;
        entry.set(Owner { origin: if keeps_inode { owner.origin } else { 0 }, ..owner });
    }
}

/// `chmod` of the own file at this real path.
pub(super) fn set_mode(real: &CStr, status: &Status, mode: u32) -> Result<isize, i32> {
    if status.is(abi::S_IFLNK) {
        return Err(errno::EOPNOTSUPP);
    }
    permissions::check_owner(status)?;
    let mode = status.mode() & abi::S_IFMT | mode & 0o7777;
    system::set_mode(real, real_mode(mode));
    open::record_mode(status, real_mode(mode));
    change(status, |owner| Owner { mode, ..owner });
    Ok(0)
}

/// `chown` of an own file.
pub(super) fn set_owner(status: &Status, user: u32, group: u32) -> Result<isize, i32> {
    let (old, caller) = (of(status), own().users.get());
    // Without privilege, the owner may only change the group, and only to one of its own.
    let is_allowed = old.user == caller.user()
        && or(user, old.user) == old.user
        && (or(group, old.group) == old.group || caller.is_in(group));
    if permissions::are_checked() && !is_allowed && [user, group] != [ANYBODY; 2] {
        return Err(errno::EPERM);
    }
    // The set-id bits that `chown` clears, as in Linux: `SET_GROUP` only if the group may execute the file.
    let lost = if status.is(abi::S_IFDIR) { 0 } else { SET_USER | if old.mode & 0o010 == 0 { 0 } else { SET_GROUP } };
    change(status, |it| Owner { user: or(user, it.user), group: or(group, it.group), mode: it.mode & !lost, ..it });
    Ok(0)
}

fn change(status: &Status, change: impl FnOnce(Owner) -> Owner) {
    let old = stored(status).unwrap_or(Owner { user: ANYBODY, group: ANYBODY, mode: status.mode(), origin: 0 });
    marks::number(status).and_then(entry).inspect(|entry| entry.set(change(old)));
    inodes::touch_file(status);
}
