//! A cache of folders that were found without following links, so that paths in them need not be resolved from the root again.
//!
//! An entry stays valid until any process of the machine changes a folder, and calls `forget`.

use core::{
    cell::UnsafeCell,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use super::machine::disk;

/// The number of cached folders, and the longest path of one.
const FOLDERS: usize = 64;
const LENGTH_MAX: usize = 240;

#[derive(Clone, Copy)]
struct Folder {
    path: [u8; LENGTH_MAX],
    length: usize,
    /// The machine's count of folder changes when this folder was found.
    changes: u32,
    is_own: bool,
}

struct FolderCache {
    folders: UnsafeCell<[Folder; FOLDERS]>,
    /// Guards against reentry from a signal handler, which then does without the cache.
    is_in_use: AtomicBool,
}

// SAFETY: only `with_slot` touches `folders`. Only simulated threads call it, one runs at a time, and passing the turn
// orders their accesses; `is_in_use` keeps out a signal handler on the same thread.
unsafe impl Sync for FolderCache {}

static CACHE: FolderCache = FolderCache {
    folders: UnsafeCell::new([Folder { path: [0; LENGTH_MAX], length: 0, changes: 0, is_own: false }; FOLDERS]),
    is_in_use: AtomicBool::new(false),
};

/// Returns whether a folder is on the host's own disk, or `None` if it is not cached.
pub(crate) fn is_own(path: &[u8]) -> Option<bool> {
    let changes = disk()?.folder_changes.load(Relaxed);
    with_slot(path, |folder| {
        let is_same = folder.changes == changes && folder.path.get(..folder.length) == Some(path);
        is_same.then_some(folder.is_own)
    })
}

/// Caches a folder that was found.
pub(crate) fn remember(path: &[u8], is_own: bool) {
    let Some(disk) = disk().filter(|_| path.len() <= LENGTH_MAX) else { return };
    with_slot(path, |folder| {
        folder.path[..path.len()].copy_from_slice(path);
        (folder.length, folder.is_own) = (path.len(), is_own);
        folder.changes = disk.folder_changes.load(Relaxed);
        None::<()>
    });
}

/// Invalidates the caches of all processes, after a folder was created, removed or renamed.
pub(crate) fn forget() {
    if let Some(disk) = disk() {
        disk.folder_changes.fetch_add(1, Relaxed);
    }
}

fn with_slot<T>(path: &[u8], work: impl FnOnce(&mut Folder) -> Option<T>) -> Option<T> {
    if path.is_empty() || CACHE.is_in_use.swap(true, Relaxed) {
        return None;
    }
    let slot = path.iter().fold(0_usize, |sum, byte| sum.wrapping_mul(31).wrapping_add(usize::from(*byte))) % FOLDERS;
    // SAFETY: this call has set `is_in_use`, so no other reference into `folders` is made until it clears the flag. The
    // reference does not outlive `work`, which never gives the turn away.
    let result = work(unsafe { &mut (*CACHE.folders.get())[slot] });
    CACHE.is_in_use.store(false, Relaxed);
    result
}
