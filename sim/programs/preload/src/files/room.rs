//! Detects that the real file system under the simulated disks is full. That is never the program's fault, so it ends the run.

use core::ffi::CStr;

use super::{
    paths::{self, PATH_MAX},
    system,
};
use crate::{
    abi::{self, errno, nr},
    message::Message,
    raw,
    turn_cell::TurnCell,
};

const EDQUOT: i32 = 122;

/// Whether the kernel's result means that there is no space.
pub(crate) const fn is_out_of_space(result: isize) -> bool {
    result == raw::failed(errno::ENOSPC) || result == raw::failed(EDQUOT)
}

/// Reports that a call has failed for lack of space, unless it concerns a device or a limit on watches.
#[cold]
pub(crate) fn on_out_of_space(number: usize, first_argument: usize) {
    let is_dev_full = system::status_of(first_argument as i32).is_ok_and(|status| status.is(abi::S_IFCHR));
    if !is_dev_full && !matches!(number, nr::INOTIFY_ADD_WATCH | nr::EPOLL_CTL) {
        warn_once();
    }
}

/// Checks the real free space, after an event that a full disk would explain: a short write, or `SIGBUS`.
#[cold]
pub(crate) fn check() {
    /// File systems refuse writes a little before their last block.
    const FEW_BLOCKS: u64 = 1_024;
    let (mut path, mut statfs) = ([0; PATH_MAX], [0_u64; 15]);
    path[..paths::root().len()].copy_from_slice(paths::root());
    let path = CStr::from_bytes_until_nul(&path).unwrap_or_default();
    // SAFETY: the kernel reads the local path, and writes a `struct statfs`, which is as large as the local array.
    unsafe { raw::call(nr::STATFS, [path.as_ptr() as usize, &raw mut statfs as usize, 0, 0, 0, 0]) };
    let [_, _, blocks, _, available, ..] = statfs;
    if blocks > 0 && available < FEW_BLOCKS {
        warn_once();
    }
}

fn warn_once() {
    static HAS_WARNED: TurnCell<bool> = TurnCell::new(false);
    if !paths::root().is_empty() && !HAS_WARNED.replace(true) {
        Message::DiskFailed(errno::ENOSPC as u32).send();
    }
}
