//! The read-only layer below a host's own files: the real machine's root, or the folder of an unpacked image.
//!
//! The real modification time of each file of an image encodes its number in the image's *index*. The index has the metadata
//! that programs see. So nothing depends on who has unpacked the image, or on which file system.
//!
//! Images with a common layer share its real files, though each numbers them in its own way. The time of a shared file encodes
//! its position in a second table, which holds its number and its count of hard links in this image. The third word of the
//! index says at which entry that table begins.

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

/// The real modification time of file number 0, in seconds. No file that the kernel creates is as old.
pub const FIRST_SECOND: i64 = 1 << 28;

/// The number that the time of the first shared file encodes. No image has as many files.
pub const FIRST_SHARED: u32 = 1 << 24;

/// An entry of the index: user, group, mode, and modification time in seconds. The first entry belongs to no file.
pub type Entry = [u32; 4];

#[repr(C)]
pub(crate) struct Lower {
    folder: TurnText<PATH_MAX>,
    index: TurnText<PATH_MAX>,
    /// A cache of hashes of paths that are no links in the image, indexed by their low bits.
    link_free: [TurnCell<u64>; 1_024],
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

/// Returns the image's real folder, without a final slash. It is empty if the host has no image.
pub(super) fn root() -> &'static [u8] {
    // SAFETY: the supervisor sets it only before the host's first process starts.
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
    let origin = match shared_entry(status) {
        Some([number, ..]) => number,
        None => encoded_number(status)?,
    };
    let [user, group, mode, seconds] = *INDEX.get().get(origin as usize)?;
    Some((Owner { user, group, mode, origin }, abi::Timespec { seconds: seconds.into(), nanoseconds: 0 }))
}

/// Returns the count of hard links of the file with this real status. Links in other images do not count.
pub(super) fn links(status: &Status) -> u32 {
    shared_entry(status).map_or(status.links(), |[_, names, ..]| names)
}

fn shared_entry(status: &Status) -> Option<Entry> {
    let (index, position) = (INDEX.get(), encoded_number(status)?.checked_sub(FIRST_SHARED)?);
    let [_, _, table_start, _] = *index.first()?;
    index.get(table_start as usize + position as usize).copied()
}

fn encoded_number(status: &Status) -> Option<u32> {
    u32::try_from(status.changed.seconds.checked_sub(FIRST_SECOND)?).ok()
}

/// Whether no component of a path is a link in the image. A host may have replaced such a link by a folder, and the kernel
/// would follow the link out of the image.
#[inline(never)]
pub(super) fn has_no_links(folder: &[u8]) -> bool {
    let slot = |path: &[u8]| {
        let hash =
            threads::mix(path.iter().fold(1, |sum: u64, byte| sum.wrapping_mul(0x100_0000_01b3) ^ u64::from(*byte)));
        (&life().lower.link_free[hash as usize % life().lower.link_free.len()], hash)
    };
    let (whole, hash) = slot(folder);
    let mut ends = (1..=folder.len()).filter(|end| matches!(folder.get(*end), None | Some(b'/')));
    if whole.get() == hash {
        return true;
    }
    ends.all(|end| {
        let (known, hash) = slot(&folder[..end]);
        // `readlink` fails for anything but a link.
        if known.get() != hash && system::read_link(&KernelPath::of(&[root(), &folder[..end]]), &mut [0]) < 0 {
            known.set(hash);
        }
        known.get() == hash
    })
}
