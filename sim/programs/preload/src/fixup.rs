//! Turns a fault at a program's bad pointer into `EFAULT`, as the exception tables of Linux do.

use crate::{
    abi::{self, errno},
    processor::{self, Frame},
    raw::failed,
    threads,
};

/// Returns the result of `work`, or `EFAULT` if it faults. If calls are nested, a fault returns from the innermost one.
///
/// # Safety
/// A fault abandons `work` as `longjmp` would. So wherever it follows a pointer of the program, it owns nothing that has to
/// be dropped.
pub(crate) unsafe fn or_efault<F: FnMut() -> isize>(mut work: F) -> isize {
    unsafe extern "C" fn call<F: FnMut() -> isize>(work: usize) -> isize {
        // SAFETY: the address is that of the local `work` below, which nothing else uses meanwhile.
        unsafe { (*(work as *mut F))() }
    }
    // The thread's `fixup` is the stack pointer with which it resumes after a fault, or 0. `call_saved` sets it through `save`.
    let fixup = &threads::running().fixup;
    let outer = fixup.get();
    let save = core::ptr::from_ref(fixup).cast_mut().cast();
    // SAFETY: `call` gets the address of an `F`. `TurnCell` is laid out as its value, and only this thread uses its `fixup`.
    let result = unsafe { processor::call_saved(&raw mut work as usize, call::<F>, save) };
    fixup.set(outer);
    result
}

/// If the signal is a fault within [`or_efault`], changes the signal frame to return from there, and returns `true`.
pub(crate) fn apply(signal: i32, frame: Frame) -> bool {
    /// Compiled code touches its stack at least once a page.
    const PAGE: usize = 4_096;
    let fixup = &threads::running().fixup;
    if !matches!(signal, abi::SIGSEGV | abi::SIGBUS) || fixup.get() == 0 {
        return false;
    }
    // An export runs on the program's stack. Its overflow is a signal for the program, whose handler may never return.
    let is_stack_overflow = (frame.stack().saturating_sub(PAGE)..fixup.get()).contains(&frame.fault_address());
    if is_stack_overflow {
        fixup.set(0);
        return false;
    }
    frame.return_to(fixup.get(), failed(errno::EFAULT));
    true
}
