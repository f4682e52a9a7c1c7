//! Creates, links, removes and renames files and folders, always on the host's own disk. A deleted file of the lower layer
//! (the real machine or the image) is hidden by a *whiteout*: a symbolic link to `DELETED`.

use core::ffi::CStr;

use super::{
    inodes,
    journal::{DURABLE, REPLACES, TOGETHER},
    known, listing, lower, machine, marks, mounts,
    open::{link, named, own, prepare, record_creation},
    paths::{self, DELETED, Last, PathTarget, Place},
    pending, permissions,
    system::{self, done},
    translation::folder_of,
};
use crate::{abi, abi::errno, abi::nr, raw};

/// `mkdirat`
pub(crate) fn make_folder(folder: i32, path: &[u8], mode: u32) -> Result<isize, i32> {
    let mut place = claim_unused(paths::find_for_folder(folder, path)?)?;
    done(system::make_folder(&place.upper(), mode))?;
    known::forget();
    let file = marks::mark(&place.upper());
    record_creation(&place, file, abi::S_IFDIR, mode);
    hide_real(&mut place);
    Ok(0)
}

/// `symlinkat`
pub(crate) fn make_link(text: &CStr, folder: i32, path: &[u8]) -> Result<isize, i32> {
    link(&new_name(folder, path)?, text, 0)
}

/// `mknodat`
pub(crate) fn make_node(folder: i32, path: &[u8], mode: u32, device: usize) -> Result<isize, i32> {
    // A device node would lead to a real device.
    if matches!(mode & abi::S_IFMT, abi::S_IFCHR | abi::S_IFBLK) {
        return Err(errno::EPERM);
    }
    let place = new_name(folder, path)?;
    let file = place.upper();
    let arguments = [abi::AT_FDCWD as usize, file.as_ptr() as usize, mode as usize, device, 0, 0];
    // SAFETY: the only pointer of `mknodat` is the path, a C string inside `file`, which outlives the call.
    done(unsafe { raw::call(nr::MKNODAT, arguments) })?;
    let kind = if mode & abi::S_IFMT == 0 { abi::S_IFREG } else { mode & abi::S_IFMT };
    record_creation(&place, marks::mark(&file), kind, mode);
    Ok(0)
}

/// `linkat`
pub(crate) fn link_also(folder: i32, path: &[u8], new_folder: i32, new: &[u8], flags: i32) -> Result<isize, i32> {
    let open = paths::link_of(folder);
    let (path, is_open) = if path.is_empty() && flags & abi::AT_EMPTY_PATH != 0 {
        (open.as_text().to_bytes(), true)
    } else {
        (path, false)
    };
    let follows = is_open || flags & abi::AT_SYMLINK_FOLLOW != 0;
    let mut from = paths::find(folder, path, if follows { Last::Followed } else { Last::Kept }, false)?;
    let to = new_name(new_folder, new)?;
    let flags = if from.is_system() {
        // This is an open file that may have no name yet. A real file is refused, since it would become the host's.
        let file = marks::number(&system::status(&from.lower(), 0)?);
        file.filter(|file| inodes::is_in_memory(*file) == inodes::is_in_tmpfs(to.name())).ok_or(errno::EXDEV)?;
        abi::AT_SYMLINK_FOLLOW
    } else if crosses_mounts(&from, &to) {
        return Err(errno::EXDEV);
    } else {
        own(&mut from)?;
        pending::fill(&from.upper());
        0
    };
    done(system::name_also(nr::LINKAT, &from.merged(), &to.upper(), flags))?;
    let status = system::status(&to.upper(), abi::AT_SYMLINK_NOFOLLOW)?;
    named(&to, marks::number(&status).unwrap_or(0), status.mode(), 0);
    Ok(0)
}

/// `unlinkat`
pub(crate) fn remove(folder: i32, path: &[u8], flags: i32) -> Result<isize, i32> {
    let mut place = find_removable(folder, path)?;
    permissions::may_change_name(&place)?;
    // `PathTarget::Real` and `has_real` mean the lower layer. `own` copies a file up from there, and `named` journals a name.
    let has_real = place.found == PathTarget::Real || place.has_real();
    let status = place.status()?;
    let is_folder = status.is(abi::S_IFDIR);
    match (is_folder, flags & abi::AT_REMOVEDIR != 0) {
        (true, false) => return Err(errno::EISDIR),
        (false, true) => return Err(errno::ENOTDIR),
        (true, true) if !listing::is_empty(&mut place)? => return Err(errno::ENOTEMPTY),
        _ => {}
    }
    if is_folder {
        known::forget();
    }
    if place.found == PathTarget::Own {
        if is_folder {
            remove_whiteouts(&mut place);
        }
        let freed = space_freed_by(&place);
        done(system::remove(&place.upper(), flags & abi::AT_REMOVEDIR))?;
        machine::free_space(freed);
        inodes::touch_file(&status);
    }
    hide(&mut place, has_real, 0)?;
    Ok(0)
}

/// `renameat2`
pub(crate) fn rename(folder: i32, old: &[u8], new_folder: i32, new: &[u8], flags: i32) -> Result<isize, i32> {
    let mut from = find_removable(folder, old)?;
    let mut to = paths::find(new_folder, new, Last::Kept, true)?;
    if to.is_system() || crosses_mounts(&from, &to) {
        return Err(errno::EXDEV);
    }
    if flags & abi::RENAME_NOREPLACE != 0 && to.found != PathTarget::Nothing {
        return Err(errno::EEXIST);
    }
    permissions::may_change_name(&from)?;
    permissions::may_change_name(&to)?;
    let has_real = from.found == PathTarget::Real || from.has_real();
    let is_folder = from.status()?.is(abi::S_IFDIR);
    // Programs then copy the files one by one, as they do for folders in a container's lower layers.
    if is_folder && (has_real || mounts::is_busy(from.name())) {
        return Err(errno::EXDEV);
    }
    own(&mut from)?;
    if !is_folder {
        // Filling the file later would look like a change to whoever watches its new folder.
        pending::fill(&from.upper());
    }
    if is_folder || flags & abi::RENAME_EXCHANGE != 0 {
        known::forget();
    }
    if flags & abi::RENAME_EXCHANGE != 0 {
        return exchange(&from, &mut to);
    }
    let file = file_number(&from);
    match to.found {
        PathTarget::Nothing => prepare(&mut to),
        PathTarget::Own if file_number(&to) == file => return Ok(0),
        PathTarget::Own | PathTarget::Real => {
            let target_is_folder = to.status()?.is(abi::S_IFDIR);
            match (is_folder, target_is_folder) {
                (false, true) => return Err(errno::EISDIR),
                (true, false) => return Err(errno::ENOTDIR),
                (true, true) if !listing::is_empty(&mut to)? => return Err(errno::ENOTEMPTY),
                (true, true) => remove_whiteouts(&mut to),
                // Only the folders above it are needed.
                (false, false) => prepare(&mut to),
            }
        }
    }
    let freed = space_freed_by(&to);
    done(system::name_also(nr::RENAMEAT2, &from.upper(), &to.upper(), flags))?;
    machine::free_space(freed);
    named(&to, file, 0, if to.found == PathTarget::Nothing { 0 } else { REPLACES });
    hide(&mut from, has_real, TOGETHER)?;
    if is_folder {
        hide_real(&mut to);
    }
    Ok(0)
}

fn crosses_mounts(from: &Place, to: &Place) -> bool {
    if lower::is_image() {
        let [from, to] = [from, to].map(|place| mounts::at(folder_of(place.name())).map(core::ptr::from_ref));
        return from != to;
    }
    inodes::is_in_tmpfs(from.name()) != inodes::is_in_tmpfs(to.name())
}

fn exchange(from: &Place, to: &mut Place) -> Result<isize, i32> {
    own(to)?;
    done(system::name_also(nr::RENAMEAT2, &from.upper(), &to.upper(), abi::RENAME_EXCHANGE))?;
    named(from, file_number(from), 0, 0);
    named(to, file_number(to), 0, TOGETHER);
    Ok(0)
}

/// Returns the space that removing this name frees: that of its file, unless the file has another hard link.
fn space_freed_by(place: &Place) -> u64 {
    let only = |status: system::Status| if status.links() == 1 { Ok(status) } else { Err(errno::EEXIST) };
    machine::space_of(|| system::status(&place.upper(), abi::AT_SYMLINK_NOFOLLOW).and_then(only))
}

fn file_number(place: &Place) -> u32 {
    let status = system::status(&place.upper(), abi::AT_SYMLINK_NOFOLLOW);
    status.ok().as_ref().and_then(marks::number).unwrap_or(0)
}

/// Resolves the path of an existing file that a host may remove.
fn find_removable(folder: i32, path: &[u8]) -> Result<Place, i32> {
    let place = paths::find(folder, path, Last::Kept, false)?;
    match place.found {
        PathTarget::Nothing => Err(errno::ENOENT),
        _ if place.is_system() => Err(errno::EPERM),
        _ => Ok(place),
    }
}

/// Resolves the path of a file that is to be created, and prepares its folder.
fn new_name(folder: i32, path: &[u8]) -> Result<Place, i32> {
    claim_unused(paths::find(folder, path, Last::Kept, true)?)
}

fn claim_unused(mut place: Place) -> Result<Place, i32> {
    if place.found != PathTarget::Nothing {
        return Err(errno::EEXIST);
    }
    if place.is_system() {
        return Err(errno::EPERM);
    }
    permissions::may_change_name(&place)?;
    prepare(&mut place);
    Ok(place)
}

/// Records that nothing is at this place any more. If the lower layer has something there, adds a whiteout.
fn hide(place: &mut Place, has_real: bool, flags: u64) -> Result<(), i32> {
    if has_real {
        place.found = PathTarget::Nothing;
        prepare(place);
        link(place, DELETED, flags)?;
    } else {
        named(place, 0, 0, flags);
    }
    Ok(())
}

/// Hides the content of a lower folder, at any depth, where the host has created or renamed a folder.
fn hide_real(place: &mut Place) {
    if place.shows_real() {
        listing::each_with(&mut [0; 288], place.open_lower_folder(), |_, name, _| {
            if !matches!(name, b"." | b"..") && place.inside(name, whiteout_or_folder) {
                place.descend(name, hide_real);
            }
        });
    }
}

/// Adds a whiteout for a lower file, unless the host has its own there. Returns whether the host's own is a folder.
/// It is not inlined, so that its buffers stay out of the recursion.
#[inline(never)]
fn whiteout_or_folder(place: &Place) -> bool {
    pending::fill_folder(&place.upper());
    // Whiteouts are added in the order of the real file system, on which no power cut of a container may depend.
    link(place, DELETED, if lower::is_image() { DURABLE } else { 0 }).is_err()
        && system::status(&place.upper(), abi::AT_SYMLINK_NOFOLLOW).is_ok_and(|status| status.is(abi::S_IFDIR))
}

/// Empties a folder that contains only whiteouts.
fn remove_whiteouts(place: &mut Place) {
    listing::each_own(place, |inside| {
        if listing::is_deleted(&inside.upper()) {
            system::remove(&inside.upper(), 0);
            // If a power cut brings the folder of a container back, it is still empty.
            if !lower::is_image() {
                named(inside, 0, 0, 0);
            }
        }
    });
}
