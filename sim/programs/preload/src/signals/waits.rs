//! The calls that wait for signals, or that wait under a temporary signal mask.

use super::{UNBLOCKABLE, actions, take_one};
use crate::{
    abi::{Timespec, errno},
    fixup,
    processor::Info,
    raw::{self, Arguments, failed},
    threads::{self, Wait, Woken},
    time,
};

/// `pause`
pub(crate) fn pause(me: usize) -> isize {
    threads::wait(me, Wait::Time, None);
    failed(errno::EINTR)
}

/// Runs `wait` with the signal mask at `mask`, unless that is null. A signal that interrupts it is handled under that mask.
///
/// # Safety
/// `mask` is null or points to a signal set, and `wait` is fit for [`fixup::or_efault`].
pub(crate) unsafe fn with_mask(me: usize, mask: usize, mut wait: impl FnMut() -> isize) -> isize {
    if mask == 0 {
        return wait();
    }
    let thread = threads::get(me);
    let usual = thread.mask.get();
    // SAFETY: the caller guarantees eight bytes.
    actions::set_mask(thread, unsafe { (mask as *const u64).read_unaligned() });
    // SAFETY: the caller guarantees that a fault may abandon the wait. The mask is restored then, too.
    let result = unsafe { fixup::or_efault(wait) };
    if result == failed(errno::EINTR) {
        thread.usual_mask.set(Some(usual));
    } else {
        thread.mask.set(usual);
    }
    result
}

/// `rt_sigsuspend`
///
/// # Safety
/// `mask` points to a signal set.
pub(crate) unsafe fn suspend(me: usize, [mask, ..]: Arguments) -> isize {
    // SAFETY: the caller guarantees the set.
    unsafe { with_mask(me, mask, || pause(me)) }
}

/// `rt_sigtimedwait`
///
/// # Safety
/// `signals` points to a signal set. `info` is null or points to a writable `siginfo_t`, and `timeout` is null or points to
/// an aligned `Timespec`.
pub(crate) unsafe fn wait_for(me: usize, [signals, info, timeout, ..]: Arguments) -> isize {
    // SAFETY: the caller guarantees the set, and a `Timespec` or null; both are read at once.
    let (wanted, due_ns) = unsafe {
        let due_ns = (timeout as *const Timespec).as_ref().map(|time| time::after(time.ns()));
        ((signals as *const u64).read_unaligned() & !UNBLOCKABLE, due_ns)
    };
    let mut woken = Woken::There;
    loop {
        if let Some((signal, origin)) = take_one(wanted) {
            if info != 0 {
                // SAFETY: the caller guarantees a `siginfo_t` there until this returns.
                unsafe { (info as *mut Info).write_unaligned(origin.info(signal)) };
            }
            return signal as isize;
        }
        match woken {
            Woken::Interrupted { .. } => return failed(errno::EINTR),
            _ if due_ns.is_some_and(|due| due <= threads::now_ns()) => return raw::WOULD_WAIT,
            _ => woken = threads::wait(me, Wait::Anything, due_ns),
        }
    }
}
