//! Lists a folder: the host's own files (the upper layer), merged with the real files that it sees (the lower layer).
//! As in ext4, entries are ordered by a hash of their names. A host without Linux's quirks has them sorted by name.
//!
//! The position of the open folder, which the kernel stores, counts the entries that a program has read. A process that
//! continues where it has stopped does so after the last name that it got, so it misses nothing if names come and go
//! meanwhile. Names that did not fit into one call are cached for the next.

use core::{ffi::CStr, ops::Range};

use super::{
    lower, owners,
    paths::{self, DELETED, Last, PATH_MAX, Place},
    processes, provided,
    system::{self, Mapping, done},
};
use crate::{
    abi::{self, errno},
    fixup,
    life::life,
    linux,
    message::{Message, Text},
    process::decimal,
    raw, threads,
    turn_cell::{TurnCell, TurnText},
};

/// The space for the names of one folder. Memory is taken only as far as it is used.
const NAMES_BYTES: usize = 256 << 20;
/// The most names in one folder.
const NAMES_MAX: usize = 4 << 20;

/// The header before each name in `Listing::bytes`: layer, type and name length in a byte each, the inode at 3, the hash at 11.
const HEADER: usize = 15;

/// The layer to which an entry belongs.
const OWN: u8 = 0;
const LOWER: u8 = 1;

/// `DT_LNK`
const LINK: u8 = 10;
/// The offset of the name in a `linux_dirent64`. The inode is at 0, the next position at 8, the length at 16, the type at 18.
const NAME_AT: usize = 19;

/// Where the reading of a folder has stopped.
struct Bookmark {
    /// The file descriptor and its position.
    at: TurnCell<(i32, usize)>,
    name: TurnText<256>,
    rest: TurnCell<Option<Listing>>,
}

/// Indexed by the low bits of the file descriptor.
static BOOKMARKS: [Bookmark; 1_024] =
    [const { Bookmark { at: TurnCell::new((0, 0)), name: TurnText::new(), rest: TurnCell::none() } }; 1_024];

/// `getdents64`
pub(crate) fn read(fd: i32, out: &mut [u8]) -> Result<isize, i32> {
    let mut path = [0; PATH_MAX];
    let length = paths::path_of(fd, &mut path);
    let length = super::translation::to_name_of(fd, &mut path, length.max(0) as usize);
    let place = paths::find(abi::AT_FDCWD, &path[..length], Last::Followed, false);
    let mut place = match place {
        // `/proc/PID/fd` is handled separately, since listing a folder itself opens files.
        Ok(place) if !matches!(processes::of(place.name()), Some((_, b"/fd"))) => place,
        Ok(_) => return read_fd_folder(fd, out),
        _ => return done(system::entries(fd, out)),
    };
    if !system::status_of(fd)?.is(abi::S_IFDIR) {
        return Err(errno::ENOTDIR);
    }
    let position = system::seek(fd, 0, 1).max(0) as usize; // `SEEK_CUR`
    let (mut next_position, mut used, mut error) = (position, 0, None);
    let bookmark = &BOOKMARKS[fd as usize % BOOKMARKS.len()];
    let resumes = position > 0 && bookmark.at.get() == (fd, position);
    let last = bookmark.name.get();
    let (after, skipped) = if resumes { (&*last, 0) } else { (&[][..], position) };
    let mut listing = match bookmark.rest.exchange(None).filter(|_| resumes) {
        Some(rest) => rest,
        None => Listing::read(&mut place, after)?,
    };
    listing.each(&mut place, skipped, |kind, name, inode| {
        let length = (NAME_AT + name.len() + 1).next_multiple_of(8);
        let Some(entry) = out.get_mut(used..used + length) else {
            error = Some(errno::EINVAL);
            return false;
        };
        let clear = || {
            entry.fill(0);
            0
        };
        // SAFETY: `clear` owns nothing. A fault must end here, since there are mappings and descriptors to release.
        if unsafe { fixup::or_efault(clear) } < 0 {
            error = Some(errno::EFAULT);
            return false;
        }
        next_position += 1;
        entry[..8].copy_from_slice(&inode.to_le_bytes());
        entry[8..16].copy_from_slice(&(next_position as u64).to_le_bytes());
        entry[16..18].copy_from_slice(&(length as u16).to_le_bytes());
        entry[18] = kind;
        entry[NAME_AT..][..name.len()].copy_from_slice(name);
        used += length;
        bookmark.at.set((fd, next_position));
        bookmark.name.set(name);
        true
    });
    if used > 0 && !listing.rest.is_empty() && !place.is_system() {
        bookmark.rest.exchange(Some(listing.into_cached()));
    }
    if let Some(error) = error.filter(|_| used == 0) {
        return Err(error);
    }
    system::seek(fd, next_position as i64, 0);
    Ok(used as isize)
}

/// Reads the kernel's entries of `/proc/PID/fd`, and drops the simulation's own descriptors.
fn read_fd_folder(fd: i32, out: &mut [u8]) -> Result<isize, i32> {
    loop {
        let (length, mut at, mut written) = (done(system::entries(fd, out))? as usize, 0, 0);
        while at < length {
            let entry = at..at + usize::from(u16::from_le_bytes([out[at + 16], out[at + 17]]));
            let name = CStr::from_bytes_until_nul(&out[at + NAME_AT..]).ok().and_then(|name| name.to_str().ok());
            if !name.and_then(|name| name.parse().ok()).is_some_and(crate::descriptors::is_reserved) {
                out.copy_within(entry.clone(), written);
                // The kernel's inode number differs from run to run.
                out[written..written + 8].copy_from_slice(&1_u64.to_le_bytes());
                written += entry.len();
            }
            at = entry.end;
        }
        if written > 0 || length == 0 {
            return Ok(written as isize);
        }
    }
}

/// Whether a host sees nothing in a folder.
pub(crate) fn is_empty(place: &mut Place) -> Result<bool, i32> {
    let mut is_empty = true;
    Listing::read(place, b"")?.each(place, 0, |_, name, _| {
        is_empty = matches!(name, b"." | b"..");
        is_empty
    });
    Ok(is_empty)
}

/// The names of both layers of a folder.
struct Listing {
    /// For each entry: its layer, its type, the length of its name, its inode number, the hash, the name, and a zero.
    bytes: Mapping,
    used: usize,
    /// The offset of each entry in `bytes`, in sorted order.
    offsets: Mapping,
    /// The entries that are still to be returned.
    rest: Range<usize>,
    /// Programs have run since the names were read, so the host's own entries must be checked again.
    is_stale: bool,
}

impl Listing {
    /// Reads and sorts the entries that come after the name `after`.
    fn read(place: &mut Place, after: &[u8]) -> Result<Self, i32> {
        let mut bytes = Mapping::new(NAMES_BYTES).ok_or(errno::ENOMEM)?;
        let mut offsets = Mapping::new(NAMES_MAX * size_of::<u32>()).ok_or(errno::ENOMEM)?;
        let (index, _) = offsets.as_chunks_mut::<4>();
        let (mut used, mut count) = (0, 0);
        let hash = if place.name() == b"/proc" { by_length } else { hash };
        let after = (if after.is_empty() { [0; 4] } else { hash(after) }, after);
        let mut add = |layer: u8, kind: u8, name: &[u8], inode: u64| {
            let space = bytes.get_mut(used..used + HEADER + name.len() + 1);
            if let Some((space, offset)) = space.zip(index.get_mut(count)).filter(|_| (hash(name), name) > after) {
                space[..3].copy_from_slice(&[layer, kind, name.len() as u8]);
                space[3..11].copy_from_slice(&inode.to_le_bytes());
                space[11..HEADER].copy_from_slice(&hash(name));
                space[HEADER..][..name.len()].copy_from_slice(name);
                *offset = (used as u32).to_ne_bytes();
                used += space.len();
                count += 1;
            }
        };
        if !place.is_system() {
            each_of(&place.upper(), |kind, name, _| add(OWN, kind, name, 0));
        }
        each_lower(place, |kind, name, inode| add(LOWER, kind, name, inode));
        index[..count].sort_unstable_by(|one, other| entry(&bytes, *one).cmp(&entry(&bytes, *other)));
        Ok(Self { bytes, used, offsets, rest: 0..count, is_stale: false })
    }

    /// Calls `work` with the type, name and inode number of each entry after the first `skipped`, until it returns `false`.
    fn each(&mut self, place: &mut Place, mut skipped: usize, mut work: impl FnMut(u8, &[u8], u64) -> bool) {
        // An arbitrary name tells whether all real files in this folder are visible, so that each need not be checked.
        let shows_all = place.inside(b"-", Place::shows_real);
        if life().audit.reports_inputs.get() && shows_all && !lower::is_image() && !place.is_system() {
            Message::Input(&*Text::of(&[place.name(), b"/"])).send_quietly();
        }
        let own = system::open(&place.upper(), abi::O_PATH | abi::CLOEXEC, 0);
        let image = if lower::is_image() { place.open_lower_folder() } else { -1 };
        let (mut last, (index, _)) = (&[][..], self.offsets.as_chunks::<4>());
        for next in self.rest.clone() {
            self.rest.start = next + 1;
            let (_, name, mut layer, mut kind) = entry(&self.bytes, index[next]);
            // A name that both layers have comes twice, and the host's own entry comes first.
            if core::mem::replace(&mut last, name) == name {
                continue;
            }
            let whole = &self.bytes[u32::from_ne_bytes(index[next]) as usize..];
            let status = |folder: isize| {
                system::status_at(folder as i32, CStr::from_bytes_until_nul(&whole[HEADER..]).unwrap_or_default())
            };
            if self.is_stale {
                match status(own) {
                    // The top four bits of a mode are the type, as a listing has it.
                    Ok(found) => (layer, kind) = (OWN, (found.mode() >> 12) as u8),
                    Err(_) if layer == OWN => continue,
                    Err(_) => {}
                }
            }
            let is_visible = match (layer, kind) {
                (OWN, LINK) => !place.inside(name, |inside| is_deleted(&inside.upper())),
                (OWN, _) => true,
                _ => shows_all || matches!(name, b"." | b"..") || place.inside(name, Place::shows_real),
            };
            if !is_visible {
                continue;
            }
            if skipped > 0 {
                skipped -= 1;
                continue;
            }
            let inode = if layer == OWN || lower::is_image() {
                status(if layer == OWN { own } else { image }).ok().as_ref().and_then(owners::inode).unwrap_or(1)
            } else {
                whole[3..11].iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
            };
            if !work(kind, name, inode) {
                self.rest.start = next;
                break;
            }
        }
        for fd in [own, image].into_iter().filter(|fd| *fd >= 0) {
            raw::close(fd as i32);
        }
    }

    fn into_cached(mut self) -> Self {
        self.bytes.shorten(self.used);
        self.offsets.shorten(self.rest.end * size_of::<u32>());
        self.is_stale = true;
        self
    }
}

/// Returns the hash, name, layer and type of the entry at an offset. Entries are sorted by this tuple.
fn entry(bytes: &[u8], at: [u8; 4]) -> (&[u8], &[u8], u8, u8) {
    let whole = &bytes[u32::from_ne_bytes(at) as usize..];
    (&whole[11..HEADER], &whole[HEADER..][..usize::from(whole[2])], whole[0], whole[1])
}

/// Calls `work` with each entry of the lower folder. In `/proc`, the host's processes take the place of the real ones.
fn each_lower(place: &Place, mut work: impl FnMut(u8, &[u8], u64)) {
    const FOLDER: u8 = 4;
    let has_processes = place.name() == b"/proc";
    each_in(place.open_lower_folder(), |kind, name, file| {
        if !(has_processes && name.iter().all(u8::is_ascii_digit)) {
            work(kind, name, file);
        }
    });
    for (name, file) in provided::files_in(place.name()) {
        work((file.mode() >> 12) as u8, name, 1);
    }
    for process in life().living().take_while(|_| has_processes) {
        work(FOLDER, decimal(process.number.get() as u64, &mut [0; 20]), 1);
    }
}

/// The sort key in `/proc`, where Linux lists processes by their ids: shorter numbers come first.
fn by_length(name: &[u8]) -> [u8; 4] {
    (name.len() as u32).to_be_bytes()
}

fn hash(name: &[u8]) -> [u8; 4] {
    let rules = linux::rules();
    let hash = || name.iter().fold(rules.seed, |hash, byte| threads::mix(hash ^ u64::from(*byte))) as u32;
    if rules.has_quirks { hash().to_be_bytes() } else { [0; 4] }
}

/// Whether the path is a whiteout: a link that marks a file as deleted.
pub(crate) fn is_deleted(path: &CStr) -> bool {
    let mut text = [0; 16];
    let length = system::read_link(path, &mut text);
    length > 0 && text[..length as usize] == *DELETED.to_bytes()
}

/// Calls `work` with the type, name and inode number of each entry of one real folder.
pub(crate) fn each_of(path: &CStr, work: impl FnMut(u8, &[u8], u64)) {
    each_in(system::open(path, abi::O_DIRECTORY | abi::CLOEXEC, 0), work);
}

/// As [`each_of`], for a folder that was just opened, and closes it. Does nothing if `fd` is an error.
pub(crate) fn each_in(fd: isize, work: impl FnMut(u8, &[u8], u64)) {
    each_with(&mut [0; 8_192], fd, work);
}

/// As [`each_in`], with the caller's buffer, which has room for the longest entry.
pub(super) fn each_with(buffer: &mut [u8], fd: isize, mut work: impl FnMut(u8, &[u8], u64)) {
    if fd < 0 {
        return;
    }
    while let length @ 1.. = system::entries(fd as i32, buffer) {
        let mut rest = &buffer[..length as usize];
        while rest.len() > NAME_AT {
            let (entry, after) = rest.split_at(usize::from(u16::from_le_bytes([rest[16], rest[17]])));
            let name = CStr::from_bytes_until_nul(&entry[NAME_AT..]).unwrap_or_default();
            let inode = entry[..8].iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte));
            work(entry[18], name.to_bytes(), inode);
            rest = after;
        }
    }
    raw::close(fd as i32);
}

/// Calls `work` with each entry that the host's own disk has in a folder.
pub(crate) fn each_own(place: &mut Place, mut work: impl FnMut(&Place)) {
    let fd = system::open(&place.upper(), abi::O_DIRECTORY | abi::CLOEXEC, 0);
    each_in(fd, |_, name, _| {
        if !matches!(name, b"." | b"..") {
            place.inside(name, |inside| work(inside));
        }
    });
}
