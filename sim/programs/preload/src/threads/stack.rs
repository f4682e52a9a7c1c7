//! Moves work to the library's stack. Work with paths needs tens of kilobytes, which a program's thread may not have to spare.

use super::{births::STACK_BYTES, me, running};
use crate::{abi::errno, fixup, processor};

/// Runs `work` on the running thread's stack in the library. A fault in it gives `EFAULT`.
///
/// # Safety
/// As for [`fixup::or_efault`].
pub(crate) unsafe fn on_library_stack<T>(work: impl FnOnce() -> T) -> Result<T, i32> {
    extern "C" fn call(work: usize) -> i64 {
        // SAFETY: the address is that of the local `once` below, and the caller of the outer function guarantees the rest.
        unsafe { fixup::or_efault(&mut *(work as *mut &mut dyn FnMut() -> isize)) as i64 }
    }
    let (mut work, mut result) = (Some(work), None);
    let mut once: &mut dyn FnMut() -> isize = &mut || {
        result = work.take().map(|work| work());
        0
    };
    let (here, top) = (&raw mut once as usize, me().map(|_| running().library_stack.get()));
    // The stack is switched unless the process is not simulated, or the address of a local shows that it is there already.
    match top.filter(|top| !(top - STACK_BYTES..*top).contains(&here)) {
        // SAFETY: the thread has come through an export, so nothing is on that stack.
        Some(top) => _ = unsafe { processor::call_on(here, call, top) },
        // If it were inlined, the work would take its space on the program's stack too.
        None => _ = core::hint::black_box(once)(),
    }
    result.ok_or(errno::EFAULT)
}
