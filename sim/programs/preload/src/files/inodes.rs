//! Metadata that cannot be stored in a machine's real files: `st_ctime`, and whether a file is in memory or in a volume.
//!
//! The table follows the machine's [`Disk`](super::machine::Disk) in shared memory, so it outlives the processes.

use super::{machine, marks, mounts, paths, system::Status};
use crate::{abi::Timespec, runtime, threads, turn_cell::TurnCell};

/// A file's entry is reused after this many newer files. Only the pages that are used take space.
const INODES_MAX: usize = 1 << 20;

/// The folder that is a tmpfs on every host.
const TMPFS: &[u8] = b"/dev/shm";

pub(super) type Inodes = [TurnCell<Inode>; INODES_MAX];

/// An entry of the table. All zeros mean that it is unused.
#[derive(Clone, Copy)]
#[repr(C)]
pub(super) struct Inode {
    file: u32,
    is_in_memory: bool,
    is_in_volume: bool,
    /// By the wall clock; 0 if the file has not changed since it was created.
    ctime_ns: i64,
}

/// Records that a program has changed a file.
pub(super) fn touch(file: u32) {
    machine::note_change();
    set_ctime(file);
}

/// Sets `st_ctime` of a file to now.
pub(super) fn set_ctime(file: u32) {
    set(Inode { ctime_ns: machine::wall_ns(threads::now_ns()), ..get(file) });
}

/// Sets `st_ctime` of the file with this status to now, if it is the host's own.
pub(super) fn touch_file(status: &Status) {
    marks::number(status).inspect(|file| touch(*file));
}

/// Returns `st_ctime`, or `None` if the file has not changed since it was created.
pub(super) fn ctime(file: u32) -> Option<Timespec> {
    Some(get(file).ctime_ns).filter(|ns| *ns != 0).map(Timespec::of_ns)
}

/// Records whether a file is in memory or in a volume, from the path at which a program has created or found it.
pub(super) fn locate(file: u32, path: &[u8]) {
    if file != 0 && is_in_tmpfs(path) {
        set(Inode { is_in_memory: true, ..get(file) });
    } else if file != 0 && runtime::is_on() && mounts::index_of(path) != 0 {
        set(Inode { is_in_volume: true, ..get(file) });
    }
}

pub(super) fn is_in_volume(file: u32) -> bool {
    get(file).is_in_volume
}

pub(super) fn is_in_memory(file: u32) -> bool {
    get(file).is_in_memory
}

pub(super) fn is_in_tmpfs(path: &[u8]) -> bool {
    paths::is_in(path, TMPFS) || mounts::options_at(path).is_in_memory
}

fn get(file: u32) -> Inode {
    let entry = machine::inodes().map(|all| all[file as usize % INODES_MAX].get());
    entry.filter(|inode| inode.file == file).unwrap_or(Inode {
        file,
        is_in_memory: false,
        is_in_volume: false,
        ctime_ns: 0,
    })
}

fn set(inode: Inode) {
    if let Some(all) = machine::inodes() {
        all[inode.file as usize % INODES_MAX].set(inode);
    }
}
