//! How a container learns of its mounts: from `/proc/PID/mountinfo` and `/proc/PID/mounts`, or by comparing the device of a
//! folder with that of its parent. As in Docker, all volumes and binds are on one device, which is not that of the root.

use super::{
    cgroup,
    made_up::put,
    marks::{DEVICE, TMPFS_DEVICE, VOLUME_DEVICE},
    mounts::{self, Mount},
    paths::{is_in, is_system},
};
use crate::raw;

/// A line of the lists.
#[derive(Clone, Copy)]
struct Entry {
    target: &'static [u8],
    /// The folder of the file system that is mounted at `target`.
    root: &'static [u8],
    device: u64,
    source: &'static str,
    kind: &'static str,
    access: &'static str,
}

const KERNEL_MOUNTS: [Entry; 4] = [
    Entry::whole(b"/proc", 0x15, "proc", "rw"),
    Entry::whole(b"/dev", 0x16, "tmpfs", "rw"),
    Entry::whole(b"/sys", 0x17, "sysfs", "ro"),
    Entry::whole(cgroup::FOLDER, 0x19, "cgroup2", "ro"),
];

impl Entry {
    const fn whole(target: &'static [u8], device: u64, kind: &'static str, access: &'static str) -> Self {
        Self { target, root: b"/", device, source: kind, kind, access }
    }

    fn of(mount: &'static Mount) -> Self {
        let (target, options) = (mount.target(), mount.options.get());
        let access = if options.is_read_only { "ro" } else { "rw" };
        if options.is_in_memory {
            Self::whole(target, TMPFS_DEVICE, "tmpfs", access)
        } else if target.is_empty() {
            Self { source: "/dev/sda1", ..Self::whole(b"/", DEVICE, "ext4", access) }
        } else {
            Self { target, root: mount.source(), device: VOLUME_DEVICE, source: "/dev/sdb1", kind: "ext4", access }
        }
    }
}

/// Returns the device of the mount that a program's path is in.
pub(super) fn device_at(name: &[u8]) -> u64 {
    let entry = if is_system(name) {
        KERNEL_MOUNTS.into_iter().rfind(|entry| is_in(name, entry.target))
    } else {
        mounts::at(name).map(Entry::of)
    };
    entry.map_or(DEVICE, |entry| entry.device)
}

/// Writes `mounts`.
pub(super) fn write_mounts(fd: i32) {
    for Entry { target, source, kind, access, .. } in entries() {
        put!(fd, "{source}");
        write_path(fd, target);
        put!(fd, " {kind} {access},relatime 0 0\n");
    }
}

/// Writes `mountinfo`. Ids count from 1, which is the root's.
pub(super) fn write_mountinfo(fd: i32) {
    for (index, Entry { target, root, device, source, kind, access }) in entries().enumerate() {
        let enclosing = entries().take(index).zip(1..).filter(|(outer, _)| is_in(target, outer.target));
        // The parent is the last earlier mount that encloses it, or else the root, whose own parent is 0.
        let parent = enclosing.last().map_or(index.min(1), |(_, id)| id);
        put!(fd, "{} {parent} {}:{}", index + 1, device >> 8, device & 0xff);
        write_path(fd, root);
        write_path(fd, target);
        put!(fd, " {access},relatime - {kind} {source} rw\n");
    }
}

fn entries() -> impl Iterator<Item = Entry> {
    let mut own = mounts::all().iter().map(Entry::of);
    let root = own.next();
    root.into_iter().chain(KERNEL_MOUNTS).chain(own)
}

/// Writes a space and a path, and escapes the characters that would separate fields.
fn write_path(fd: i32, mut path: &[u8]) {
    raw::write(fd, b" ");
    while let Some(at) = path.iter().position(|byte| b" \t\n\\".contains(byte)) {
        raw::write(fd, &path[..at]);
        put!(fd, "\\{:03o}", path[at]);
        path = &path[at + 1..];
    }
    raw::write(fd, path);
}
