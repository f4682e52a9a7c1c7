//! Reads of `/dev/zero` and `/dev/full`. The kernel ends them early if a signal is pending, and the supervisor sends a real one to
//! a process whose call takes long. How much a program reads must not depend on that.

use super::system;
use crate::{
    abi::{self, nr},
    life::ASKS_FOR_PLACE,
    raw::{self, Arguments},
};

/// The device numbers of `/dev/zero` and `/dev/full`.
const DEVICES: [u32; 2] = [0x105, 0x107];

/// The kernel checks for a signal after each page.
const PAGE: isize = 4_096;

/// Passes a call on to the kernel. A read of zeros that may have ended early is repeated with the supervisor's signal blocked.
///
/// # Safety
/// As for [`super::transfer::transfer`].
pub(crate) unsafe fn transfer_whole(number: usize, arguments @ [fd, _, length, ..]: Arguments) -> isize {
    const SIG_BLOCK: usize = 0;
    const SIG_SETMASK: usize = 2;
    // SAFETY: the kernel gets the call unchanged, with the buffers that the caller guarantees.
    let result = unsafe { raw::call(number, arguments) };
    let may_be_short = match number {
        nr::READ | nr::PREAD64 => (result as usize) < length,
        nr::READV | nr::PREADV | nr::PREADV2 => true,
        _ => false,
    };
    if result < PAGE || !may_be_short || !gives_zeros(fd as i32) {
        return result;
    }
    let (blocked, mut previous) = (1_u64 << (ASKS_FOR_PLACE - 1), 0_u64);
    // SAFETY: both sets of signals are locals of eight bytes, and the read fills the same buffers as above.
    unsafe {
        raw::call(nr::RT_SIGPROCMASK, [SIG_BLOCK, &raw const blocked as usize, &raw mut previous as usize, 8, 0, 0]);
        let whole = raw::call(number, arguments);
        raw::call(nr::RT_SIGPROCMASK, [SIG_SETMASK, &raw const previous as usize, 0, 8, 0, 0]);
        whole
    }
}

fn gives_zeros(fd: i32) -> bool {
    system::status_of(fd).is_ok_and(|status| status.is(abi::S_IFCHR) && DEVICES.contains(&status.rdev()))
}
