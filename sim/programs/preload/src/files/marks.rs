//! The inode numbers and times that programs see for the host's own files. They depend only on the run.
//!
//! Both are stored in the real file's times. The real `atime` holds the file's number, and lies so far in the future that
//! reading does not update it. An `atime` that a program sets is stored in memory. The real `mtime` is the simulated one plus
//! `SHIFT`. If it is not shifted, the kernel has set it, because the file has changed since.

use core::{ffi::CStr, sync::atomic::Ordering::Relaxed};

use super::{
    inodes,
    machine::{disk, wall},
    open,
    system::{self, Status},
};
use crate::{abi::Timespec, life::life, threads, turn_cell::TurnCell};

/// The seconds of an `atime` whose nanoseconds are a file's number. File systems can store this value.
const MARK_SECONDS: i64 = 0x3_0000_0000;
/// The seconds that are added to a simulated `mtime` when it is stored.
const SHIFT: i64 = 0x1_0000_0000;

/// The device number of a machine's one disk.
pub(super) const DEVICE: u64 = 0x801;
pub(super) const TMPFS_DEVICE: u64 = 0x1a;
/// To a container, its volumes and binds seem to be on this other device.
pub(super) const VOLUME_DEVICE: u64 = 0x811;

/// The access times that programs have set, each with its file's number. The index is the low bits of that number.
pub(crate) type ReadTimes = [TurnCell<(u32, Timespec)>; 1_024];

fn read_time(file: u32) -> &'static TurnCell<(u32, Timespec)> {
    &life().read_times[file as usize % life().read_times.len()]
}

/// Stores an access time that a program has set.
pub(super) fn set_read_time(status: &Status, time: Timespec) {
    number(status).inspect(|file| read_time(*file).set((*file, time)));
}

/// The file's number, if it is one of the host's own.
pub(crate) fn number(status: &Status) -> Option<u32> {
    (status.read.seconds == MARK_SECONDS).then_some(status.read.nanoseconds as u32)
}

/// Encodes a file's number as a real `atime`.
pub const fn of_number(number: u32) -> Timespec {
    Timespec { seconds: MARK_SECONDS, nanoseconds: number as i64 }
}

/// Encodes a simulated `mtime` as a real one.
pub const fn shifted(time: Timespec) -> Timespec {
    Timespec { seconds: time.seconds + SHIFT, nanoseconds: time.nanoseconds }
}

/// Allocates the number of a file that is about to be created.
pub(crate) fn next() -> u32 {
    disk().map_or(0, |disk| disk.files.fetch_add(1, Relaxed) + 1)
}

fn now() -> Timespec {
    shifted(wall(threads::now_ns()))
}

/// Marks a new file as the host's own, and returns its number.
pub(crate) fn mark(path: &CStr) -> u32 {
    let number = next();
    system::set_times(path, Some(of_number(number)), Some(now()));
    number
}

/// As [`mark`], for an open file.
pub(crate) fn mark_open(fd: i32) -> u32 {
    let number = next();
    system::set_times_of(fd, Some(of_number(number)), Some(now()));
    number
}

/// Turns the real status of one of the host's own files into what programs see. If the kernel has set the `mtime`, it becomes
/// the time of the last known write, or else now, and `set` stores that in the real file.
pub(crate) fn told(status: &mut Status, set: impl FnOnce(Option<Timespec>, Timespec)) {
    let known = number(status);
    let number = known.unwrap_or_else(next);
    if status.changed.seconds < SHIFT {
        let written_ns = open::changed_ns(number);
        if written_ns.is_none() {
            inodes::set_ctime(number);
        }
        status.changed = written_ns.map_or_else(now, |ns| shifted(wall(ns)));
        set(known.is_none().then_some(of_number(number)), status.changed);
    }
    status.changed.seconds -= SHIFT;
    let (file, read) = read_time(number).get();
    status.read = if file == number { read } else { status.changed };
    status.touched = inodes::ctime(number).unwrap_or(status.changed);
    status.device = if inodes::is_in_memory(number) { TMPFS_DEVICE } else { DEVICE };
    status.number = u64::from(number);
    adjust_size(status);
}

/// Turns the real status of a file of the image into what programs see.
pub(super) fn adjust_for_image(status: &mut Status, changed: Timespec) {
    (status.device, status.read, status.changed, status.touched) = (DEVICE, changed, changed, changed);
    adjust_size(status);
}

fn adjust_size(status: &mut Status) {
    status.block = 4_096;
    // The size of a folder differs between real file systems.
    if status.is(crate::abi::S_IFDIR) {
        status.size = 4_096;
    }
    // `st_blocks` counts units of 512 bytes.
    status.blocks = (status.size + 4_095) / 4_096 * 8;
}
