//! The read-only layer below a host's own files: the real machine's root, or the folder of an unpacked image.
//!
//! The real time of modification of each file of an image is its number in the image's index, which has what programs are
//! told. So nothing depends on who has unpacked the image, or on which file system.
//!
//! Images with a common layer share its real files, though each numbers them in its own way. The time of such a file is its place
//! in a second table, which has its number and how many names it has in this image. The third word of the index says at which
//! entry that table begins.

use super::{
    owners::Owner,
    paths::PATH_MAX,
    system::{self, Status},
    translation::KernelPath,
};
use crate::{
    abi,
    life::{self, Life, life},
    raw, threads,
    turn_cell::{TurnCell, TurnText},
};

/// The real time of the file with the number 0, in seconds. No file that the kernel makes is as old.
pub const FIRST_SECOND: i64 = 1 << 28;

/// The first shared file has the time of this number. No image has as many files.
#[doc(hidden)]
pub const FIRST_SHARED: u32 = 1 << 24;

/// An entry of the index: user, group, type with permissions, and the time of modification in seconds. The first is no file's.
pub type Entry = [u32; 4];

#[repr(C)]
pub(crate) struct Lower {
    folder: TurnText<PATH_MAX>,
    index: TurnText<PATH_MAX>,
    /// Hashes of paths that have no link in the image, by their low bits.
    plain: [TurnCell<u64>; 1_024],
}

static INDEX: TurnCell<&[Entry]> = TurnCell::new(&[]);

impl Life {
    /// Makes the host a container, before its first process starts. The path of the folder has no links.
    pub fn set_image(&self, folder: &[u8], index: &[u8]) {
        self.lower.folder.set(folder);
        self.lower.index.set(index);
    }
}

/// Whether the host runs in an image.
pub(crate) fn is_image() -> bool {
    !root().is_empty()
}

/// Returns the real folder, without a slash at its end.
pub(super) fn root() -> &'static [u8] {
    // SAFETY: the supervisor sets it only before the life's first process starts.
    life::current().map_or(&[], |life| unsafe { life.lower.folder.as_bytes() })
}

pub(super) fn index_path() -> &'static [u8] {
    // SAFETY: as for the folder.
    unsafe { life().lower.index.as_bytes() }
}

/// Maps the index into a new program.
pub(super) fn open() {
    const READ: usize = 1;
    if !is_image() {
        return;
    }
    let fd = system::open(&KernelPath::of(&[index_path()]), abi::CLOEXEC, 0) as i32;
    let bytes = system::status_of(fd).map_or(0, |status| status.size as usize);
    // SAFETY: the kernel chooses the address, and the mapping is never unmapped. Any bytes are valid entries, and an index
    // does not change once it is written.
    unsafe {
        let start = crate::layout::map([0, bytes, READ, abi::MAP_PRIVATE, fd as usize, 0]);
        if start < 0 {
            raw::exit(76);
        }
        INDEX.set(core::slice::from_raw_parts(start as *const Entry, bytes / size_of::<Entry>()));
    }
    raw::close(fd);
}

/// Returns the owner and the time of the file with this real status, if it is the image's.
pub(super) fn entry(status: &Status) -> Option<(Owner, abi::Timespec)> {
    let origin = match shared(status) {
        Some([number, ..]) => number,
        None => mark(status)?,
    };
    let [user, group, mode, seconds] = *INDEX.get().get(origin as usize)?;
    Some((Owner { user, group, mode, origin }, abi::Timespec { seconds: seconds.into(), nanoseconds: 0 }))
}

/// Returns how many names the file with this real status has. Those in other images do not count.
pub(super) fn links(status: &Status) -> u32 {
    shared(status).map_or(status.links(), |[_, names, ..]| names)
}

fn shared(status: &Status) -> Option<Entry> {
    let (index, place) = (INDEX.get(), mark(status)?.checked_sub(FIRST_SHARED)?);
    let [_, _, first_place, _] = *index.first()?;
    index.get(first_place as usize + place as usize).copied()
}

fn mark(status: &Status) -> Option<u32> {
    u32::try_from(status.changed.seconds.checked_sub(FIRST_SECOND)?).ok()
}

/// Whether no part of a path is a link in the image. A host may have put a folder in the place of one, and the kernel would
/// follow it out of the image.
#[inline(never)]
pub(super) fn is_plain(folder: &[u8]) -> bool {
    let slot = |path: &[u8]| {
        let hash =
            threads::mix(path.iter().fold(1, |sum: u64, byte| sum.wrapping_mul(0x100_0000_01b3) ^ u64::from(*byte)));
        (&life().lower.plain[hash as usize % life().lower.plain.len()], hash)
    };
    let (whole, hash) = slot(folder);
    let mut ends = (1..=folder.len()).filter(|end| matches!(folder.get(*end), None | Some(b'/')));
    whole.get() == hash
        || ends.all(|end| {
            let (known, hash) = slot(&folder[..end]);
            if known.get() != hash && system::read_link(&KernelPath::of(&[root(), &folder[..end]]), &mut [0]) < 0 {
                known.set(hash);
            }
            known.get() == hash
        })
}
