//! Files and folders of a disk that the supervisor has not filled yet, since no program has touched them.
//!
//! Such a file has its name, size, permissions and times, and only holes. Such a folder is empty. The supervisor fills a file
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

/// A byte for each file's number, which the supervisor sets to 1 while the file is pending. The first byte is 1 if any has been.
pub(super) type Pending = [TurnCell<u8>; FILES_MAX];

/// What the process with the turn waits for.
#[repr(C)]
pub(crate) struct FillRequest {
    is_waiting: AtomicU32,
    path: TurnText<PATH_MAX>,
}

impl Life {
    /// If a process waits for a pending file, calls `fill` with its real path. The process goes on if that returns true.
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

/// Has the file or folder at a real path filled, if it is pending.
pub(crate) fn fill(path: &CStr) {
    fill_if(path, |_| true);
}

/// Has the folder at a real path filled, if it is pending.
pub(super) fn fill_folder(path: &CStr) {
    fill_if(path, |status| status.is(abi::S_IFDIR));
}

/// Has all filled that is pending right in a folder.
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
fn fill_if(path: &CStr, is_due: fn(&Status) -> bool) {
    if !is_set(0) || !system::status(path, abi::AT_SYMLINK_NOFOLLOW).is_ok_and(|it| is_due(&it) && is_pending(&it)) {
        return;
    }
    let (request, rests) = (&life().fill_request, &life().page.rests);
    request.path.set(path.to_bytes());
    request.is_waiting.store(1, SeqCst);
    rests.store(1, SeqCst);
    raw::futex_wake(rests);
    while request.is_waiting.load(SeqCst) != 0 {
        raw::futex_wait(&request.is_waiting, 1, None);
    }
}
