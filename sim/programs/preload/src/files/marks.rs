//! What programs are told about the host's own files: numbers and times that depend on the run alone.
//!
//! Both are kept where the system keeps times. The time of the last read holds the file's number, and lies so far
//! ahead that reading does not change it; one that a program sets is kept in memory. The time of the last change is the run's, moved ahead by
//! `SHIFT`; one that is not was set by the system, because the file has changed since.

use core::{ffi::CStr, sync::atomic::Ordering::Relaxed};

use super::{
    inodes,
    machine::{disk, wall},
    open,
    system::{self, Status},
};
use crate::{abi::Timespec, life::life, threads, turn_cell::TurnCell};

/// The seconds of a time that is a file's number. File systems can keep it.
const NUMBER: i64 = 0x3_0000_0000;
/// By so many seconds the run's times lie ahead.
const SHIFT: i64 = 0x1_0000_0000;

/// Each machine has one disk.
pub(super) const DEVICE: u64 = 0x801;
pub(super) const TMPFS_DEVICE: u64 = 0x1a;
/// To a container, its volumes and binds seem to be on another.
pub(super) const VOLUME_DEVICE: u64 = 0x811;

/// The times of last reads that programs have set, each with its file, by the low bits of that.
pub(crate) type ReadTimes = [TurnCell<(u32, Timespec)>; 1_024];

fn read_time(file: u32) -> &'static TurnCell<(u32, Timespec)> {
    &life().read_times[file as usize % life().read_times.len()]
}

/// A program has set when this file was last read.
pub(super) fn was_read(status: &Status, time: Timespec) {
    number(status).inspect(|file| read_time(*file).set((*file, time)));
}

/// The file's number, if it is one of the host's own.
pub fn number(status: &Status) -> Option<u32> {
    (status.read.seconds == NUMBER).then_some(status.read.nanoseconds as u32)
}

/// A file's number, as the time of its last read.
pub const fn of_number(number: u32) -> Timespec {
    Timespec { seconds: NUMBER, nanoseconds: number as i64 }
}

/// A time as it is kept.
pub const fn shifted(time: Timespec) -> Timespec {
    Timespec { seconds: time.seconds + SHIFT, nanoseconds: time.nanoseconds }
}

/// The number of a file that is about to be made.
pub fn next() -> u32 {
    disk().map_or(0, |disk| disk.files.fetch_add(1, Relaxed) + 1)
}

fn now() -> Timespec {
    shifted(wall(threads::now_ns()))
}

/// Marks a new file as the host's own; its number.
pub fn mark(path: &CStr) -> u32 {
    let number = next();
    system::set_times(path, Some(of_number(number)), Some(now()));
    number
}

/// As [`mark`], for an open file.
pub fn mark_open(fd: i32) -> u32 {
    let number = next();
    system::set_times_of(fd, Some(of_number(number)), Some(now()));
    number
}

/// An own file as programs are to see it. What somebody else has changed since it was looked
/// at has changed now, as far as they know; `set` keeps that.
pub fn told(status: &mut Status, set: impl FnOnce(Option<Timespec>, Timespec)) {
    let known = number(status);
    let number = known.unwrap_or_else(next);
    if status.changed.seconds < SHIFT {
        let written_ns = open::changed_ns(number);
        if written_ns.is_none() {
            inodes::touch(number);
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

/// A file of the image as programs are to see it.
pub(super) fn adjust_for_image(status: &mut Status, changed: Timespec) {
    (status.device, status.read, status.changed, status.touched) = (DEVICE, changed, changed, changed);
    adjust_size(status);
}

fn adjust_size(status: &mut Status) {
    status.block = 4_096;
    // Each real file system has its own idea of a folder's size.
    if status.is(crate::abi::S_IFDIR) {
        status.size = 4_096;
    }
    status.blocks = (status.size + 4_095) / 4_096 * 8;
}
