//! Files that are written through shared mappings. No system call shows such writes. So the journal only names the file, and
//! the supervisor looks for changes whenever the file is synced, and before a power cut.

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

/// This many of the latest mappings are remembered with their addresses.
const KNOWN_MAX: usize = 1_024;

/// A host's mapped scratch files that are not reported to the supervisor; 0 is a free slot. Any further ones are reported.
pub(crate) type UnwatchedFiles = [TurnCell<u32>; 256];

#[derive(Clone, Copy)]
struct Mapping {
    start: usize,
    end: usize,
    file: u32,
}

const NONE: Mapping = Mapping { start: 0, end: 0, file: 0 };

static KNOWN: [TurnCell<Mapping>; KNOWN_MAX] = [const { TurnCell::new(NONE) }; KNOWN_MAX];
static MAPPING_COUNT: TurnCell<usize> = TurnCell::new(0);

fn overlapping(start: usize, length: usize) -> impl Iterator<Item = &'static TurnCell<Mapping>> {
    let end = start.saturating_add(length);
    KNOWN.iter().take(MAPPING_COUNT.get()).filter(move |known| known.get().start < end && start < known.get().end)
}

/// `mmap`
///
/// # Safety
/// What the call replaces is the program's.
pub(super) unsafe fn map(arguments @ [_, length, _, flags, fd, _]: Arguments) -> Result<isize, i32> {
    // SAFETY: the caller guarantees that what the call replaces is the program's.
    let start = done(unsafe { crate::layout::map(arguments) })? as usize;
    if let Some(open) = open::get(fd as i32).filter(|open| open.is(OWN) && flags as i32 & abi::MAP_SHARED != 0) {
        let new = Mapping { start, end: start + length, file: open.file.load(Relaxed) };
        let is_replaced = |old: &&TurnCell<Mapping>| new.start <= old.get().start && old.get().end <= new.end;
        overlapping(start, length).filter(is_replaced).for_each(|old| old.set(NONE));
        KNOWN[MAPPING_COUNT.change(|count| count + 1) % KNOWN_MAX].set(new);
        maps(arguments);
        if crate::linux::rules().stamps_mapped_files && raw::flags(fd as i32) as i32 & abi::O_RDWR != 0 {
            // SAFETY: the call takes numbers. It only updates `st_ctime`: it keeps owner and group, and notifies no watcher.
            unsafe { raw::call(nr::FCHOWN, [fd, usize::MAX, usize::MAX, 0, 0, 0]) };
        }
    }
    Ok(start as isize)
}

/// Reports a writable shared mapping of one of the host's own files to the supervisor. Shared memory is never reported, and
/// a scratch file only once it is synced.
pub(crate) fn maps([_, _, protection, flags, fd, _]: Arguments) {
    let is_written = protection as i32 & abi::PROT_WRITE != 0 && flags as i32 & abi::MAP_SHARED != 0;
    let Some(open) = open::get(fd as i32).filter(|open| is_written && open.is(OWN)) else { return };
    // The flag `SAID` makes sure that an open file is dealt with only once.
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
    // A scratch file keeps its slot, or takes a free one.
    match life().unwatched.iter().find(|slot| [0, file].contains(&slot.get())) {
        Some(slot) if exceptions::is_scratch(path) => slot.set(file),
        _ => watch(file),
    }
}

fn watch(file: u32) {
    journal::note(Record { what: MAPPED, file, ..Record::default() }, &[]);
    life().has_mapped.set(true);
}

/// Called before a file is synced, or all with `None`. From then on its mapped writes count, even in a scratch file.
pub(super) fn before_sync(file: Option<u32>) {
    let is_synced = |slot: &&TurnCell<u32>| slot.get() != 0 && file.is_none_or(|file| file == slot.get());
    life().unwatched.iter().filter(is_synced).for_each(|slot| watch(slot.replace(0)));
}

/// `msync`. It syncs the whole of each file in its range.
pub(super) fn sync(me: usize, [start, length, flags, ..]: Arguments) -> Result<isize, i32> {
    const MS_SYNC: usize = 4;
    // SAFETY: the kernel only looks up the range.
    done(unsafe { raw::call(nr::MSYNC, [start, length, flags, 0, 0, 0]) })?;
    if flags & MS_SYNC == 0 || MAPPING_COUNT.get() == 0 {
        return Ok(0);
    }
    // An unknown mapping was moved or has been forgotten, and may belong to any file.
    if overlapping(start, length).next().is_none() {
        return Ok(transfer::sync_all(me));
    }
    overlapping(start, length).try_fold(0, |_, known| transfer::sync_file(me, known.get().file))
}
