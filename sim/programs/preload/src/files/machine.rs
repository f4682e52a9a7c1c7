//! The state of a machine's disk, which its processes share with each other and with the supervisor. It is mapped from a file
//! beside the machine's folder. Only the holder of the turn may write it.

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

/// The state's file has the name of the folder, with this suffix.
pub const STATE: &str = ".disk";
/// The journal has the name of the folder, with this suffix.
pub const JOURNAL: &str = ".journal";

/// The disk's counters, and its faults and delays. Shares are in thousandths.
#[repr(C)]
#[derive(Debug, Default)]
pub struct Disk {
    /// The number of the newest file.
    pub files: AtomicU32,
    /// Counts folders that were made, removed or renamed.
    pub folder_changes: AtomicU32,
    /// 1 once a program has changed a file or a folder.
    pub has_changed: AtomicU32,
    /// 1 if changes are recorded in the journal, so that a power cut can undo them.
    pub is_journaled: AtomicU32,
    /// The share of reads that fail.
    pub reads_fail_permille: AtomicU32,
    /// The share of syncs that fail. What they should have written may be lost for good.
    pub syncs_fail_permille: AtomicU32,
    /// The share of syncs that do nothing, but report success.
    pub syncs_lie_permille: AtomicU32,
    /// The share of syncs that take `stall_ns` longer.
    pub syncs_stall_permille: AtomicU32,
    /// The extra time of a sync that stalls.
    pub stall_ns: AtomicU64,
    /// How long a write takes.
    pub write_ns: AtomicU64,
    /// How long a sync takes.
    pub sync_ns: AtomicU64,
    /// The bytes by which files may still grow; `u64::MAX` means unlimited.
    pub room_bytes: AtomicU64,
}

/// The layout of the file. The supervisor accesses `disk`, `owners` and `pending`.
#[repr(C)]
struct State {
    disk: Disk,
    inodes: Inodes,
    owners: Owners,
    pending: Pending,
}

/// Where the table of [owners](super::owners) begins in the file.
pub const OWNERS_AT: usize = core::mem::offset_of!(State, owners);

/// Where the table of pending files begins. It has a byte for each file number.
pub const PENDING_AT: usize = core::mem::offset_of!(State, pending);

static MAPPED: AtomicPtr<State> = AtomicPtr::new(null_mut());

/// The machine's disk, if it has one of its own.
pub(crate) fn disk() -> Option<&'static Disk> {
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

/// Whether changes are recorded in the journal.
pub(crate) fn is_journaled() -> bool {
    disk().is_some_and(|disk| disk.is_journaled.load(Relaxed) != 0)
}

/// Records that a program has changed a file or a folder.
pub(super) fn note_change() {
    disk().inspect(|disk| disk.has_changed.store(1, Relaxed));
}

/// Returns the disk, if its free space is limited.
fn limited_disk() -> Option<&'static Disk> {
    disk().filter(|disk| disk.room_bytes.load(Relaxed) != u64::MAX)
}

/// Returns the space that one of the host's own files takes, or 0 if the free space is unlimited.
pub(super) fn space_of(status: impl FnOnce() -> Result<system::Status, i32>) -> u64 {
    let status = limited_disk().and_then(|_| status().ok());
    let is_on_disk = |status: &system::Status| marks::number(status).is_some_and(|file| !inodes::is_in_memory(file));
    status.filter(is_on_disk).filter(|status| status.is(abi::S_IFREG)).map_or(0, |status| status.size as u64)
}

/// Adds bytes that are no longer used to the free space.
pub(super) fn free_space(bytes: u64) {
    limited_disk().map(|disk| disk.room_bytes.fetch_add(bytes, Relaxed));
}

/// Sets up the machine's disk for a process that the supervisor has started.
pub(crate) fn begin() {
    if paths::root().is_empty() {
        return;
    }
    paths::begin();
    // The umask is as in a container, whatever that of the real user is.
    system::set_mask(0o022);
    open();
    if is_journaled() {
        let Ok(fd) = open_beside(JOURNAL, abi::O_WRONLY | abi::O_APPEND) else { raw::exit(77) };
        system::move_to(fd, JOURNAL_FD);
    }
    // An earlier incarnation may have removed the working directory. The process then starts at the root.
    let _ = super::facts::change_folder(&life().directory.get());
}

/// Maps the state of the machine's disk, whose folder the shared page names.
pub(crate) fn open() {
    if paths::root().is_empty() {
        return;
    }
    let Ok(fd) = open_beside(STATE, abi::O_RDWR) else { raw::exit(76) };
    if system::resize(fd, size_of::<State>()) < 0 {
        raw::exit(76);
    }
    // SAFETY: the kernel chooses the address, so no mapping is replaced. The file is as large as a `State`.
    let address = unsafe {
        crate::layout::map([0, size_of::<State>(), abi::READ_AND_WRITE, abi::MAP_SHARED as usize, fd as usize, 0])
    };
    raw::close(fd);
    if address < 0 {
        raw::exit(76);
    }
    MAPPED.store(address as *mut State, Relaxed);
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

/// The kinds of disk fault. Each is drawn independently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u64)]
pub(crate) enum Concern {
    /// A read fails.
    ReadFails = 1,
    /// A sync fails.
    SyncFails,
    /// A sync does nothing.
    SyncLies,
    /// A sync stalls.
    SyncStalls,
}

/// Numbers a read. Reads and syncs are counted separately, so that faults of one kind do not change those of the other.
pub(crate) fn next_read() -> u64 {
    life().counters.reads.change(|reads| reads + 1)
}

/// Numbers a sync.
pub(crate) fn next_sync() -> u64 {
    life().counters.syncs.change(|syncs| syncs + 1)
}

/// Draws whether a fault hits the call with this number.
pub(crate) fn happens(concern: Concern, call: u64, permille: &AtomicU32) -> bool {
    let permille = permille.load(Relaxed);
    let seed = threads::shared_page().map_or(0, |page| page.seed.load(Relaxed));
    permille > 0 && threads::draw(threads::mix(seed ^ concern as u64), 2, call) % 1_000 < u64::from(permille)
}

/// Delays the calling thread by `ns` of simulated time.
pub(crate) fn takes(me: usize, ns: u64) {
    if ns > 0 {
        turns::delay(me, ns);
    }
}

/// What the machine's wall clock shows at this time of the run.
pub(crate) fn wall(at_ns: u64) -> abi::Timespec {
    abi::Timespec::of_ns(wall_ns(at_ns))
}

pub(super) fn wall_ns(at_ns: u64) -> i64 {
    time::shows(abi::CLOCK_REALTIME, at_ns)
}
