//! What the processes of a machine share about its disk with each other and with the supervisor: one page in a file
//! beside the machine's folder. Who has the turn may write it.

use core::{
    ffi::CStr,
    ptr::null_mut,
    sync::atomic::{AtomicPtr, AtomicU32, AtomicU64, Ordering::Relaxed},
};

use super::{
    inodes::{self, Inodes},
    journal::JOURNAL_FD,
    lower, marks,
    owners::Owners,
    paths::{self, PATH_MAX},
    pending::Pending,
    system,
};
use crate::{abi, life::life, raw, threads, threads::turns, time};

/// The page's file is called like the folder, with this at the end.
pub const STATE: &str = ".disk";
/// So is the journal.
pub const JOURNAL: &str = ".journal";

/// See the module. Shares are in thousandths.
#[repr(C)]
#[derive(Debug, Default)]
pub struct Disk {
    /// The number of the newest file.
    pub files: AtomicU32,
    /// Counts folders that were made, removed or renamed.
    pub folder_changes: AtomicU32,
    /// 1 if changes are noted in the journal, so that a power cut can undo them.
    pub is_journaled: AtomicU32,
    /// Reads that fail.
    pub reads_fail_permille: AtomicU32,
    /// Syncs that fail: what they should have written may be lost for good.
    pub syncs_fail_permille: AtomicU32,
    /// Syncs that do nothing and say that they have.
    pub syncs_lie_permille: AtomicU32,
    /// Syncs that take `stall_ns` longer.
    pub syncs_stall_permille: AtomicU32,
    /// How long that is.
    pub stall_ns: AtomicU64,
    /// How long a write takes.
    pub write_ns: AtomicU64,
    /// How long a sync takes.
    pub sync_ns: AtomicU64,
    /// Bytes by which files may still grow; the greatest number: there is room enough.
    pub room_bytes: AtomicU64,
}

/// All that is in the file. The supervisor knows its beginning, the owners, and what is pending.
#[repr(C)]
struct State {
    disk: Disk,
    inodes: Inodes,
    owners: Owners,
    pending: Pending,
}

/// Where the table of [owners](super::owners) begins in the file.
pub const OWNERS_AT: usize = core::mem::offset_of!(State, owners);

/// Where the table of pending files begins: a byte for each number.
pub const PENDING_AT: usize = core::mem::offset_of!(State, pending);

static MAPPED: AtomicPtr<State> = AtomicPtr::new(null_mut());

/// The machine's disk, if it has one of its own.
pub fn disk() -> Option<&'static Disk> {
    state().map(|state| &state.disk)
}

pub(super) fn inodes() -> Option<&'static Inodes> {
    state().map(|state| &state.inodes)
}

pub(super) fn owners() -> Option<&'static Owners> {
    state().map(|state| &state.owners)
}

pub(super) fn pending() -> Option<&'static Pending> {
    state().map(|state| &state.pending)
}

fn state() -> Option<&'static State> {
    // SAFETY: `MAPPED` is null, or `open` has stored a mapping of a whole `State` that is never unmapped. Its fields are
    // atomics or `TurnCell`, so other processes may write them.
    unsafe { MAPPED.load(Relaxed).as_ref() }
}

/// Whether changes are noted in the journal.
pub fn is_journaled() -> bool {
    disk().is_some_and(|disk| disk.is_journaled.load(Relaxed) != 0)
}

/// The disk, if its room is counted.
fn filling() -> Option<&'static Disk> {
    disk().filter(|disk| disk.room_bytes.load(Relaxed) != u64::MAX)
}

/// The room that an own file takes, while that is counted.
pub(super) fn room_of(status: impl FnOnce() -> Result<system::Status, i32>) -> u64 {
    let status = filling().and_then(|_| status().ok());
    let is_on_disk = |status: &system::Status| marks::number(status).is_some_and(|file| !inodes::is_in_memory(file));
    status.filter(is_on_disk).filter(|status| status.is(abi::S_IFREG)).map_or(0, |status| status.size as u64)
}

/// So many bytes are no longer needed.
pub(super) fn frees(bytes: u64) {
    filling().map(|disk| disk.room_bytes.fetch_add(bytes, Relaxed));
}

/// A life begins on the machine's disk.
pub fn begin() {
    if paths::root().is_empty() {
        return;
    }
    paths::begin();
    // As in a container, whatever the user who starts the run has.
    system::set_mask(0o022);
    open();
    if is_journaled() {
        let Ok(fd) = open_beside(JOURNAL, abi::O_WRONLY | abi::O_APPEND) else { raw::exit(77) };
        system::move_to(fd, JOURNAL_FD);
    }
    // An earlier life may have removed it. The process then starts at the root.
    let _ = super::facts::change_folder(&life().directory.get());
}

/// Finds the machine's disk, where the shared page says that it is.
pub(crate) fn open() {
    if paths::root().is_empty() {
        return;
    }
    let Ok(fd) = open_beside(STATE, abi::O_RDWR) else { raw::exit(76) };
    if system::resize(fd, size_of::<State>()) < 0 {
        raw::exit(76);
    }
    // SAFETY: the kernel chooses the address, so no mapping is replaced. The file is as large as a `State`.
    let place = unsafe {
        crate::layout::map([0, size_of::<State>(), abi::READ_AND_WRITE, abi::MAP_SHARED as usize, fd as usize, 0])
    };
    raw::close(fd);
    if place < 0 {
        raw::exit(76);
    }
    MAPPED.store(place as *mut State, Relaxed);
    lower::open();
}

fn open_beside(name: &str, flags: i32) -> Result<i32, isize> {
    let (root, mut path) = (paths::root(), [0; PATH_MAX]);
    path[..root.len()].copy_from_slice(root);
    path[root.len()..][..name.len()].copy_from_slice(name.as_bytes());
    match system::open(CStr::from_bytes_until_nul(&path).unwrap_or_default(), flags | abi::CLOEXEC, 0) {
        fd @ 0.. => Ok(fd as i32),
        error => Err(error),
    }
}

/// What can go wrong with a call; each is drawn by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u64)]
pub enum Concern {
    /// A read fails.
    ReadFails = 1,
    /// A sync fails.
    SyncFails,
    /// A sync does nothing.
    SyncLies,
    /// A sync stalls.
    SyncStalls,
}

/// The number of the next read. Reads and syncs have numbers of their own, so that faults of one do not change the other's.
pub fn next_read() -> u64 {
    life().counters.reads.change(|reads| reads + 1)
}

/// The number of the next sync.
pub fn next_sync() -> u64 {
    life().counters.syncs.change(|syncs| syncs + 1)
}

/// Whether something happens to a call.
pub fn happens(concern: Concern, call: u64, permille: &AtomicU32) -> bool {
    let permille = permille.load(Relaxed);
    let seed = threads::shared_page().map_or(0, |page| page.seed.load(Relaxed));
    permille > 0 && threads::draw(threads::mix(seed ^ concern as u64), 2, call) % 1_000 < u64::from(permille)
}

/// Time passes for the caller.
pub fn takes(me: usize, ns: u64) {
    if ns > 0 {
        turns::delay(me, ns);
    }
}

/// What the machine's wall clock shows at this time of the run.
pub fn wall(at_ns: u64) -> abi::Timespec {
    abi::Timespec::of_ns(wall_ns(at_ns))
}

pub(super) fn wall_ns(at_ns: u64) -> i64 {
    time::shows(abi::CLOCK_REALTIME, at_ns)
}
