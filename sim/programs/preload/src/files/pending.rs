//! *Pending* files and folders of a disk: the supervisor has not filled them yet, since no program has touched them.
//!
//! A pending file has its name, size, permissions and times, but only holes. A pending folder is empty. The supervisor fills a file
//! before it is opened, and a folder before a path leads to it or through it. That takes no simulated time.

use core::{
    ffi::CStr,
    sync::atomic::{AtomicU32, Ordering::SeqCst},
};

use super::{
    listing, machine, marks,
    owners::FILES_MAX,
    paths::{PATH_MAX, Place},
    system::{self, Status},
};
use crate::{
    abi,
    life::{Life, life},
    raw,
    turn_cell::{TurnCell, TurnText},
};

/// A byte for each file number, which the supervisor sets to 1 while the file is pending. Byte 0 is 1 if any file has been.
pub(super) type Pending = [TurnCell<u8>; FILES_MAX];

/// The request of the running process to fill a pending file.
#[repr(C)]
pub(crate) struct FillRequest {
    is_waiting: AtomicU32,
    path: TurnText<PATH_MAX>,
}

impl Life {
    /// If a process waits for a pending file, calls `fill` with its real path. The process continues if that returns true.
    pub fn serve_pending(&self, fill: impl FnOnce(&[u8]) -> bool) -> Option<bool> {
        let is_filled =
            (self.fill_request.is_waiting.load(SeqCst) != 0).then(|| fill(&self.fill_request.path.get()))?;
        if is_filled {
            self.fill_request.is_waiting.store(0, SeqCst);
            raw::futex_wake(&self.fill_request.is_waiting);
        }
        Some(is_filled)
    }
}

/// Makes the supervisor fill the file or folder at a real path, if it is pending.
pub(crate) fn fill(path: &CStr) {
    fill_if(path, |_| true);
}

/// Makes the supervisor fill the folder at a real path, if it is pending.
pub(super) fn fill_folder(path: &CStr) {
    fill_if(path, |status| status.is(abi::S_IFDIR));
}

/// Makes the supervisor fill every pending entry directly in a folder.
pub(super) fn fill_inside(place: &mut Place) {
    listing::each_own(place, |inside| fill(&inside.upper()));
}

/// Whether the file with this real status is pending.
pub(super) fn is_pending(status: &Status) -> bool {
    marks::number(status).is_some_and(is_set)
}

fn is_set(file: u32) -> bool {
    machine::pending().and_then(|all| all.get(file as usize)).is_some_and(|byte| byte.get() != 0)
}

#[inline(never)]
fn fill_if(path: &CStr, applies: fn(&Status) -> bool) {
    // Byte 0 tells whether any file has ever been pending, which saves the call.
    if !is_set(0) || !system::status(path, abi::AT_SYMLINK_NOFOLLOW).is_ok_and(|it| applies(&it) && is_pending(&it)) {
        return;
    }
    let (request, supervisor_futex) = (&life().fill_request, &life().page.rests);
    request.path.set(path.to_bytes());
    request.is_waiting.store(1, SeqCst);
    supervisor_futex.store(1, SeqCst);
    raw::futex_wake(supervisor_futex);
    while request.is_waiting.load(SeqCst) != 0 {
        raw::futex_wait(&request.is_waiting, 1, None);
    }
}
