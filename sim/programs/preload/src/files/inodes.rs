//! What a machine knows of its files and cannot keep in the real ones: `st_ctime`, and whether a file is in memory or in a volume.
//!
//! The table lies behind the machine's [`Disk`](super::machine::Disk), so it outlives the processes.

use super::{machine, marks, mounts, paths, system::Status};
use crate::{abi::Timespec, linux, runtime, threads, turn_cell::TurnCell};

/// A file's entry is reused after so many newer files. Only the pages that are used take room.
const INODES_MAX: usize = 1 << 20;

/// The folder that is a tmpfs on every host.
const TMPFS: &[u8] = b"/dev/shm";

pub(super) type Inodes = [TurnCell<Inode>; INODES_MAX];

/// An entry of the table. Zeros are one that is unused.
#[derive(Clone, Copy)]
#[repr(C)]
pub(super) struct Inode {
    file: u32,
    is_in_memory: bool,
    is_in_volume: bool,
    /// By the wall clock; 0 if the file is as it was made.
    ctime_ns: i64,
}

/// Sets `st_ctime` of a file to now.
pub(super) fn touch(file: u32) {
    set(Inode { ctime_ns: machine::wall_ns(threads::now_ns()), ..get(file) });
}

/// Does the same for the file with this status, if it is the host's own.
pub(super) fn touch_file(status: &Status) {
    marks::number(status).inspect(|file| touch(*file));
}

/// Returns `st_ctime`, unless the file is as it was made.
pub(super) fn ctime(file: u32) -> Option<Timespec> {
    Some(get(file).ctime_ns).filter(|ns| *ns != 0).map(Timespec::of_ns)
}

/// Notes at which path a program has made or found a file.
pub(super) fn locate(file: u32, path: &[u8]) {
    if file != 0 && is_in_tmpfs(path) {
        set(Inode { is_in_memory: true, ..get(file) });
    } else if file != 0 && runtime::is_on() && mounts::place_of(path) != 0 {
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
    paths::is_in(path, TMPFS) && linux::rules().has_tmpfs || mounts::options_at(path).is_in_memory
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
