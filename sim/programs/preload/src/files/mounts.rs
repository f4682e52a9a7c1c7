//! The mount table of a host: which folder of its machine's disk lies at which of its paths. A path that no mount covers is
//! the same on the disk.

use super::paths::is_in;
use crate::{
    life::{self, Life},
    raw, runtime,
    turn_cell::{TurnCell, TurnText},
};

/// The most mounts of a host.
pub const MOUNTS_MAX: usize = 128;

/// The longest target, and the longest path on the disk.
pub const PATH_BYTES_MAX: usize = 512;

/// The options of a mount.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct Options {
    /// Changes fail with `EROFS`.
    pub is_read_only: bool,
    /// It is a tmpfs.
    pub is_in_memory: bool,
    /// The files of the image, or of the real machine, show through it.
    pub shows_lower: bool,
}

#[repr(C)]
pub(super) struct Mount {
    pub(super) options: TurnCell<Options>,
    target: TurnText<PATH_BYTES_MAX>,
    source: TurnText<PATH_BYTES_MAX>,
}

impl Mount {
    /// Returns the path at which programs see it; the empty one for the root.
    pub(super) fn target(&self) -> &[u8] {
        // SAFETY: the supervisor sets it only before the host's first process starts.
        unsafe { self.target.as_bytes() }
    }

    /// Returns its path on the machine's disk.
    pub(super) fn source(&self) -> &[u8] {
        // SAFETY: as for the target.
        unsafe { self.source.as_bytes() }
    }
}

#[repr(C)]
pub(crate) struct Mounts {
    count: TurnCell<usize>,
    all: [Mount; MOUNTS_MAX],
}

impl Life {
    /// Adds a mount before the first process starts. It covers the earlier ones. Neither path has links.
    pub fn mount(&self, target: &[u8], source: &[u8], options: Options) {
        let Some(mount) = self.mounts.all.get(self.mounts.count.get()) else { return };
        mount.target.set(target.strip_suffix(b"/").unwrap_or(target));
        mount.source.set(source);
        mount.options.set(options);
        self.mounts.count.change(|count| count + 1);
    }
}

pub(super) fn all() -> &'static [Mount] {
    life::current().map_or(&[], |life| &life.mounts.all[..life.mounts.count.get()])
}

/// Returns the mount that a program's path is in.
pub(super) fn at(name: &[u8]) -> Option<&'static Mount> {
    all().iter().rfind(|mount| is_in(name, mount.target()))
}

pub(super) fn options_at(name: &[u8]) -> Options {
    at(name).map_or(Options { shows_lower: true, ..Options::default() }, |mount| mount.options.get())
}

/// Returns the mount through which a path of the disk is visible. Of several, it prefers the one at the index `likely`, and
/// otherwise the outermost.
pub(super) fn showing(path: &[u8], likely: usize) -> Option<&'static Mount> {
    let shows = |mount: &&Mount| is_in(path, mount.source());
    all().get(likely).filter(shows).or_else(|| all().iter().filter(shows).min_by_key(|mount| mount.source().len()))
}

/// Returns the index of the mount that a program's path is in.
pub(super) fn index_of(name: &[u8]) -> usize {
    all().iter().rposition(|mount| is_in(name, mount.target())).unwrap_or(0)
}

/// Whether something is mounted at a path or below it.
pub(super) fn is_busy(name: &[u8]) -> bool {
    all().iter().any(|mount| is_in(mount.target(), name))
}

/// Whether files of the image show through another mount than the root.
pub(super) fn has_image_in_volume() -> bool {
    all().iter().any(|mount| mount.options.get().shows_lower && !mount.target().is_empty())
}

/// Writes `/proc/mounts`.
pub(super) fn write(fd: i32) {
    if runtime::is_on() {
        return super::mount_lists::write_mounts(fd);
    }
    let line = |target: &[u8]| {
        let options = options_at(target);
        let is_tmpfs = options.is_in_memory || target == b"/dev/shm";
        let (device, kind) = if is_tmpfs { ("tmpfs ", " tmpfs") } else { ("/dev/root ", " ext4") };
        let rest = if options.is_read_only { b" ro 0 0\n" } else { b" rw 0 0\n" };
        for part in [device.as_bytes(), target, kind.as_bytes(), rest] {
            raw::write(fd, part);
        }
    };
    line(b"/");
    raw::write(fd, b"proc /proc proc rw 0 0\n");
    line(b"/dev/shm");
    all().iter().map(Mount::target).filter(|target| !matches!(*target, b"" | b"/dev/shm")).for_each(line);
}
