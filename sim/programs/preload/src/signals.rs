//! Signals: the thread that gets one handles it when it has its turn, and stops to wait.

use crate::{
    abi::{self, Timespec, errno, nr},
    raw::{self, Arguments, failed},
    threads::{self, Wait, Woken},
    time,
};

/// The signals that a thread keeps away.
fn kept_away() -> u64 {
    let mut mask = 0_u64;
    // SAFETY: no new mask is given, so the kernel only writes the eight bytes of the local `mask`.
    unsafe { raw::call(nr::RT_SIGPROCMASK, [0, 0, &raw mut mask as usize, 8, 0, 0]) };
    mask
}

/// Whether calls go on by themselves after a signal.
fn restarts(signal: i32) -> bool {
    const RESTARTS: usize = 0x1000_0000;
    let mut action = [0_usize; 4];
    // SAFETY: no new action is given, so the kernel only writes its `sigaction` of four words to the local `action`.
    unsafe { raw::call(nr::RT_SIGACTION, [signal as usize, 0, action.as_mut_ptr() as usize, 8, 0, 0]) };
    action[1] & RESTARTS != 0
}

/// This thread gets a signal, which it handles before this returns. If it keeps it away, the signal waits for whichever
/// thread asks for it. How a call goes on that was interrupted.
pub fn take(signal: i32, own_thread: i32) -> Woken {
    let process = threads::process() as usize;
    let info = Info::of(signal);
    let info = &raw const info as usize;
    // SAFETY: the kernel reads a `siginfo_t` of 128 bytes from the local `Info`, which has that size and outlives the
    // calls. Both name this process's real id, so no other process gets the signal.
    unsafe {
        if kept_away() & 1 << (signal - 1) != 0 {
            raw::call(nr::RT_SIGQUEUEINFO, [process, signal as usize, info, 0, 0, 0]);
            threads::touch();
            return Woken::There;
        }
        let restarts = restarts(signal);
        raw::call(nr::RT_TGSIGQUEUEINFO, [process, own_thread as usize, signal as usize, info, 0, 0]);
        threads::touch();
        Woken::Interrupted { restarts }
    }
}

/// What a program hears about a signal. As in a container, those from outside have no sender that it could know.
#[repr(C, align(8))]
struct Info([i32; 32]);

impl Info {
    const fn of(signal: i32) -> Self {
        let mut info = [0; 32];
        info[0] = signal;
        Self(info)
    }
}

/// `pause`
pub fn pause(me: usize) -> isize {
    while !matches!(threads::wait(me, Wait::Anything, None), Woken::Interrupted { .. }) {}
    failed(errno::EINTR)
}

/// `rt_sigsuspend`
///
/// # Safety
/// `mask` points to an aligned signal set of at least eight bytes.
pub unsafe fn suspend(me: usize, [mask, ..]: Arguments) -> isize {
    const SET: usize = 2;
    let (mut old, mut waiting) = (0_u64, 0_u64);
    // SAFETY: the caller guarantees an aligned `u64` at `mask`. The system calls read and write only the locals
    // `waiting`, `new` and `old`, of eight bytes each.
    unsafe {
        let new = *(mask as *const u64) & !(1 << (abi::SIGSYS - 1));
        raw::call(nr::RT_SIGPENDING, [&raw mut waiting as usize, 8, 0, 0, 0, 0]);
        raw::call(nr::RT_SIGPROCMASK, [SET, &raw const new as usize, &raw mut old as usize, 8, 0, 0]);
        if waiting & !new == 0 {
            pause(me);
        }
        raw::call(nr::RT_SIGPROCMASK, [SET, &raw const old as usize, 0, 8, 0, 0]);
    }
    failed(errno::EINTR)
}

/// `rt_sigtimedwait`
///
/// # Safety
/// `signals` points to a signal set of `size` bytes. `info` is null or points to a writable `siginfo_t`, and `patience`
/// is null or points to an aligned `Timespec`.
pub unsafe fn wait_for(me: usize, [signals, info, patience, size, ..]: Arguments) -> isize {
    // SAFETY: the caller guarantees that `patience` is null or points to a `Timespec`, which is read at once.
    let due_ns = unsafe { (patience as *const Timespec).as_ref() }.map(|time| time::after(time.ns()));
    let now = Timespec::default();
    loop {
        // SAFETY: the caller guarantees the set at `signals`, and a `siginfo_t` or null at `info`, until this function
        // returns. The time-out is the local `now`.
        let result = unsafe { raw::call(nr::RT_SIGTIMEDWAIT, [signals, info, &raw const now as usize, size, 0, 0]) };
        if result != raw::WOULD_WAIT || due_ns.is_some_and(|due| due <= threads::now_ns()) {
            return result;
        }
        if let Woken::Interrupted { .. } = threads::wait(me, Wait::Anything, due_ns) {
            return failed(errno::EINTR);
        }
    }
}
