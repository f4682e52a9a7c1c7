//! Files that are written through shared memory. No call tells of such writes: the journal names the file, and the supervisor
//! looks for what has changed whenever the file is synced, and before a power cut.

use core::sync::atomic::Ordering::Relaxed;

use super::{
    journal::{self, MAPPED, Record},
    machine::is_journaled,
    open::{self, OWN, SAID},
    paths::{self, PATH_MAX},
    system::done,
    transfer,
};
use crate::{
    abi::{self, nr},
    exceptions,
    life::life,
    raw::{self, Arguments},
    turn_cell::TurnCell,
};

/// So many of the latest mappings are known by their addresses.
const KNOWN_MAX: usize = 1_024;

/// The mapped scratch files of a host of which the supervisor was not told; 0 is a free place. It is told of any further ones.
pub(crate) type UnwatchedFiles = [TurnCell<u32>; 256];

#[derive(Clone, Copy)]
struct Mapping {
    start: usize,
    end: usize,
    file: u32,
}

const NONE: Mapping = Mapping { start: 0, end: 0, file: 0 };

static KNOWN: [TurnCell<Mapping>; KNOWN_MAX] = [const { TurnCell::new(NONE) }; KNOWN_MAX];
static MADE: TurnCell<usize> = TurnCell::new(0);

fn overlapping(start: usize, length: usize) -> impl Iterator<Item = &'static TurnCell<Mapping>> {
    let end = start.saturating_add(length);
    KNOWN.iter().take(MADE.get()).filter(move |known| known.get().start < end && start < known.get().end)
}

/// `mmap`
///
/// # Safety
/// What the call replaces is the program's.
pub(super) unsafe fn map(arguments @ [_, length, _, flags, fd, _]: Arguments) -> Result<isize, i32> {
    // SAFETY: the caller guarantees that.
    let start = done(unsafe { crate::layout::map(arguments) })? as usize;
    if let Some(open) = open::get(fd as i32).filter(|open| open.is(OWN) && flags as i32 & abi::MAP_SHARED != 0) {
        let new = Mapping { start, end: start + length, file: open.file.load(Relaxed) };
        let is_replaced = |old: &&TurnCell<Mapping>| new.start <= old.get().start && old.get().end <= new.end;
        overlapping(start, length).filter(is_replaced).for_each(|old| old.set(NONE));
        KNOWN[MADE.change(|made| made + 1) % KNOWN_MAX].set(new);
        maps(arguments);
        if crate::linux::rules().stamps_mapped_files && raw::flags(fd as i32) as i32 & abi::O_RDWR != 0 {
            // SAFETY: the call takes numbers. It keeps owner and group, and no watcher hears of it.
            unsafe { raw::call(nr::FCHOWN, [fd, usize::MAX, usize::MAX, 0, 0, 0]) };
        }
    }
    Ok(start as isize)
}

/// Tells the supervisor of a mapping through which an own file can be written. Shared memory is left out, and a scratch
/// file until it is synced.
pub fn maps([_, _, protection, flags, fd, _]: Arguments) {
    let is_written = protection as i32 & abi::PROT_WRITE != 0 && flags as i32 & abi::MAP_SHARED != 0;
    let Some(open) = open::get(fd as i32).filter(|open| is_written && open.is(OWN)) else { return };
    if !is_journaled() || open.flags.fetch_or(SAID, Relaxed) & SAID != 0 {
        return;
    }
    let mut path = [0; PATH_MAX];
    let length = paths::path_of(fd as i32, &mut path).max(0) as usize;
    let length = paths::to_name(&mut path, length);
    let path = &path[..length];
    if path.starts_with(b"/dev/shm/") || !open.is_on_disk() {
        return;
    }
    let file = open.file.load(Relaxed);
    match life().unwatched.iter().find(|place| [0, file].contains(&place.get())) {
        Some(place) if exceptions::is_scratch(path) => place.set(file),
        _ => watch(file),
    }
}

fn watch(file: u32) {
    journal::note(Record { what: MAPPED, file, ..Record::default() }, &[]);
    life().has_mapped.set(true);
}

/// A file is about to be synced, or all are. Whatever its name is, what was written to it through memory counts from now on.
pub(super) fn before_sync(file: Option<u32>) {
    let is_synced = |place: &&TurnCell<u32>| place.get() != 0 && file.is_none_or(|file| file == place.get());
    life().unwatched.iter().filter(is_synced).for_each(|place| watch(place.replace(0)));
}

/// `msync`: it syncs the whole of each file in its range.
pub(super) fn sync(me: usize, [start, length, flags, ..]: Arguments) -> Result<isize, i32> {
    const WAITS: usize = 4;
    // SAFETY: the kernel only looks up the range.
    done(unsafe { raw::call(nr::MSYNC, [start, length, flags, 0, 0, 0]) })?;
    if flags & WAITS == 0 || MADE.get() == 0 {
        return Ok(0);
    }
    // A mapping that was moved, or is long ago, may be that of any file.
    if overlapping(start, length).next().is_none() {
        return Ok(transfer::sync_all(me));
    }
    overlapping(start, length).try_fold(0, |_, known| transfer::sync_file(me, known.get().file))
}
