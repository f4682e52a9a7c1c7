//! Folders that were found without following links: what is in them need not be looked for from the top again.
//!
//! A folder stays known until any process of the machine changes a folder, which [`forget`] says to all of them.

use core::{
    cell::UnsafeCell,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use super::machine::disk;

/// Folders that are known at once, and the longest path of one.
const FOLDERS: usize = 64;
const LENGTH_MAX: usize = 240;

#[derive(Clone, Copy)]
struct Folder {
    path: [u8; LENGTH_MAX],
    length: usize,
    /// The count of changes when it was found.
    changes: u32,
    is_own: bool,
}

struct FolderCache {
    folders: UnsafeCell<[Folder; FOLDERS]>,
    /// A signal's handler may come in between; it then goes without.
    is_used: AtomicBool,
}

// SAFETY: only `with` touches `folders`. Only simulated threads call it, one runs at a time, and passing the turn
// orders their accesses; `is_used` keeps out a signal handler on the same thread.
unsafe impl Sync for FolderCache {}

static CACHE: FolderCache = FolderCache {
    folders: UnsafeCell::new([Folder { path: [0; LENGTH_MAX], length: 0, changes: 0, is_own: false }; FOLDERS]),
    is_used: AtomicBool::new(false),
};

/// Whether a folder is on the host's own disk, if it is known.
pub fn is_own(path: &[u8]) -> Option<bool> {
    let changes = disk()?.folder_changes.load(Relaxed);
    with(path, |folder| {
        let is_same = folder.changes == changes && folder.path.get(..folder.length) == Some(path);
        is_same.then_some(folder.is_own)
    })
}

/// A folder was found.
pub fn remember(path: &[u8], is_own: bool) {
    let Some(disk) = disk().filter(|_| path.len() <= LENGTH_MAX) else { return };
    with(path, |folder| {
        folder.path[..path.len()].copy_from_slice(path);
        (folder.length, folder.is_own) = (path.len(), is_own);
        folder.changes = disk.folder_changes.load(Relaxed);
        None::<()>
    });
}

/// Some folder was made, removed or renamed.
pub fn forget() {
    if let Some(disk) = disk() {
        disk.folder_changes.fetch_add(1, Relaxed);
    }
}

fn with<T>(path: &[u8], work: impl FnOnce(&mut Folder) -> Option<T>) -> Option<T> {
    if path.is_empty() || CACHE.is_used.swap(true, Relaxed) {
        return None;
    }
    let place = path.iter().fold(0_usize, |sum, byte| sum.wrapping_mul(31).wrapping_add(usize::from(*byte))) % FOLDERS;
    // SAFETY: this call has set `is_used`, so no other reference into `folders` is made until it clears the flag. The
    // reference does not outlive `work`, which never gives the turn away.
    let result = work(unsafe { &mut (*CACHE.folders.get())[place] });
    CACHE.is_used.store(false, Relaxed);
    result
}
