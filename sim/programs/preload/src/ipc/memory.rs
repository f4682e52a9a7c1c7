//! System V shared memory. A segment is a part of the file that backs the host's [`Life`], after that structure.

use super::{IPC_RMID, IPC_SET, IPC_STAT, OBJECTS_MAX, Object, find_or_create, index_of};
use crate::{
    abi::{self, errno, nr},
    files::system::{self, done},
    life::{Life, life},
    raw::{self, Arguments},
    shared_page::SHARED_PAGE_FD,
    turn_cell::TurnCell,
};

/// The largest segment. Each has this much space in the file, of which only what is written takes memory.
const BYTES_MAX: usize = 64 << 30;

#[repr(C)]
pub(crate) struct Segments {
    objects: [Object; OBJECTS_MAX],
    attached: [TurnCell<u32>; OBJECTS_MAX],
    /// Whether a segment is to be freed as soon as no process has it attached.
    is_removed: [TurnCell<bool>; OBJECTS_MAX],
}

/// This process's attachments: the address and the index of the segment. The address 0 marks a free slot.
static ATTACHED: [TurnCell<(usize, usize)>; OBJECTS_MAX] = [const { TurnCell::new((0, 0)) }; OBJECTS_MAX];

const fn offset(index: usize) -> usize {
    const { assert!(size_of::<Life>() < BYTES_MAX) };
    (index + 1) * BYTES_MAX
}

/// `shmget`
pub(crate) fn get([key, size, flags, ..]: Arguments) -> Result<isize, i32> {
    const HUGE_PAGES: usize = 0o4_000;
    if size > BYTES_MAX || flags & HUGE_PAGES != 0 {
        return Err(errno::ENOMEM);
    }
    done(system::resize(SHARED_PAGE_FD, offset(OBJECTS_MAX)))?;
    find_or_create(&life().segments.objects, key as u32, size, flags).map(|(index, _)| index as isize + 1)
}

/// `shmat`
pub(crate) fn attach([id, address, flags, ..]: Arguments) -> Result<isize, i32> {
    const SHM_RDONLY: usize = 0o10_000;
    let segments = &life().segments;
    let index = index_of(&segments.objects, id)?;
    let free = ATTACHED.iter().find(|attached| attached.get().0 == 0).ok_or(errno::EMFILE)?;
    let prot = if flags & SHM_RDONLY == 0 { abi::READ_AND_WRITE } else { 1 }; // `PROT_READ`
    let how = abi::MAP_SHARED as usize | if address == 0 { 0 } else { abi::MAP_FIXED_NOREPLACE };
    let arguments = [address, segments.objects[index].size.get(), prot, how, SHARED_PAGE_FD as usize, offset(index)];
    // SAFETY: the mapping replaces none.
    let address = done(unsafe { raw::call(nr::MMAP, arguments) }).map_err(|_| errno::EINVAL)?;
    free.set((address as usize, index));
    segments.attached[index].change(|count| count + 1);
    Ok(address)
}

/// `shmdt`
///
/// # Safety
/// Nothing uses the memory at `address` afterwards.
pub(crate) unsafe fn detach(address: usize) -> Result<isize, i32> {
    let attached = ATTACHED.iter().find(|attached| address != 0 && attached.get().0 == address).ok_or(errno::EINVAL)?;
    let size = life().segments.objects[attached.get().1].size.get();
    // SAFETY: `attach` has mapped exactly this, and the caller gives it up.
    unsafe { raw::call(nr::MUNMAP, [address, size, 0, 0, 0, 0]) };
    release(attached);
    Ok(0)
}

fn release(attached: &TurnCell<(usize, usize)>) {
    let (_, index) = attached.replace((0, 0));
    life().segments.attached[index].change(|count| count - 1);
    free_if_unused(index);
}

fn free_if_unused(index: usize) {
    const PUNCHES_HOLE: usize = 3;
    let segments = &life().segments;
    if segments.attached[index].get() == 0 && segments.is_removed[index].replace(false) {
        segments.objects[index].size.set(0);
        // SAFETY: `fallocate` takes numbers, and nobody has this part of the file any more.
        unsafe { raw::call(nr::FALLOCATE, [SHARED_PAGE_FD as usize, PUNCHES_HOLE, offset(index), BYTES_MAX, 0, 0]) };
    }
}

fn all_attached() -> impl Iterator<Item = &'static TurnCell<(usize, usize)>> {
    ATTACHED.iter().filter(|attached| attached.get().0 != 0)
}

/// Called when the process ends or executes another program.
pub(crate) fn detach_all() {
    all_attached().for_each(release);
}

/// Counts the attachments that a new child inherits from this process.
pub(crate) fn after_fork_in_parent() {
    all_attached().for_each(|attached| _ = life().segments.attached[attached.get().1].change(|count| count + 1));
}

/// `shmctl`
///
/// # Safety
/// For `IPC_STAT`, `out` points to a writable `struct shmid_ds`.
pub(crate) unsafe fn control([id, command, out, ..]: Arguments) -> Result<isize, i32> {
    const LOCK: u32 = 11;
    const UNLOCK: u32 = 12;
    let segments = &life().segments;
    let index = index_of(&segments.objects, id)?;
    let object = &segments.objects[index];
    match command as u32 & 0xff {
        IPC_RMID => {
            object.key.set(0);
            segments.is_removed[index].set(true);
            free_if_unused(index);
        }
        IPC_STAT => {
            let (mut status, size) = (object.status::<28>(), object.size.get());
            // Words 12 and 13 are `shm_segsz`, and word 22 is `shm_nattch`.
            (status[12], status[13], status[22]) = (size as u32, (size >> 32) as u32, segments.attached[index].get());
            // SAFETY: the caller guarantees these 112 bytes.
            unsafe { (out as *mut [u32; 28]).write_unaligned(status) };
        }
        IPC_SET | LOCK | UNLOCK => {}
        _ => return Err(errno::EINVAL),
    }
    Ok(0)
}
