//! How threads begin and end.

use super::{Cause, RUNNING, State, THREADS, Thread, USED, all, running, turns};
use crate::{
    abi::{self, errno},
    attended,
    life::{life, own},
    process,
    processor::{self, CLONE_WORD_AND_POINTER},
    raw::{self, Arguments, failed},
    signals, trap,
};

/// The size of a thread's stack in the library. Memory is taken only as far as it is used.
pub(super) const STACK_BYTES: usize = 256 << 10;

/// Takes a free slot, and sets it up as a ready thread that has never run.
fn allocate(number: i32, mask: u64) -> Option<&'static Thread> {
    let index = THREADS.iter().position(|thread| thread.is(State::Free))?;
    let thread = &THREADS[index];
    if thread.library_stack.get() == 0 {
        thread.library_stack.set(raw::map_stack(STACK_BYTES)?);
    }
    USED.change(|used| used.max(index + 1));
    thread.number.set(number);
    thread.mask.set(mask);
    for zero in [&thread.runs, &thread.rank, &thread.place, &thread.pending, &thread.directed] {
        zero.set(0);
    }
    for zero in [&thread.saved, &thread.clear_tid, &thread.fixup] {
        zero.set(0);
    }
    thread.yields.set(0);
    thread.calls.set(0);
    thread.usual_mask.set(None);
    thread.search.set(crate::variations::Search::None);
    thread.overtaken.set(None);
    thread.signal_stack.set([0; 3]);
    thread.make_ready(Cause::Other);
    Some(thread)
}

/// Registers the running code as the first thread of its program.
pub(crate) fn begin() {
    let Some(thread) = allocate(own().number.get(), own().mask.get()) else { raw::exit(71) };
    thread.state.set(State::Runs);
    thread.set_name(&crate::family::fork::name());
    attended::allow_debugger();
}

/// `clone`, for a thread.
///
/// # Safety
/// The running thread has made this call through the trap. The words that the flags name are writable, that of the child
/// until it ends.
pub(crate) unsafe fn create(arguments: Arguments) -> isize {
    let [flags, stack, parent_tid, ..] = arguments;
    let [word, pointer] = CLONE_WORD_AND_POINTER.map(|n| arguments[n]);
    let Some(frame) = running().frame.get().filter(|_| stack != 0) else { return failed(errno::EINVAL) };
    let number = life().next_id();
    let Some(thread) = allocate(number, running().mask.get()) else { return failed(errno::EAGAIN) };
    thread.name.set(running().name.get());
    thread.tls.set(if flags & abi::CLONE_SETTLS == 0 { processor::thread_pointer() } else { pointer });
    thread.clear_tid.set(if flags & abi::CLONE_CHILD_CLEARTID == 0 { 0 } else { word });
    // SAFETY: the new thread's stack in the library is not in use. The caller guarantees the words.
    unsafe {
        let frame = frame.copied_below(thread.library_stack.get());
        frame.set_stack(stack);
        frame.set_result(0);
        thread.frame.set(Some(frame));
        for (flag, word) in [(abi::CLONE_PARENT_SETTID, parent_tid), (abi::CLONE_CHILD_SETTID, word)] {
            if flags & flag != 0 {
                (word as *mut i32).write(number);
            }
        }
    }
    number as isize
}

pub(super) extern "C" fn first_turn() -> ! {
    let Some(frame) = running().frame.get() else { raw::exit(70) };
    signals::delivery::deliver(frame);
    trap::resume(frame)
}

/// `set_tid_address`
pub(crate) fn set_tid_address(word: usize) -> isize {
    running().clear_tid.set(word);
    running().number.get() as isize
}

/// `exit`
///
/// # Safety
/// The address that the thread has given for clearing at its end is writable.
pub(crate) unsafe fn end(code: i32) -> ! {
    let thread = running();
    if all().count() == 1 {
        process::exit(code);
    }
    if let word @ 1.. = thread.clear_tid.get() {
        // SAFETY: the caller guarantees the word.
        unsafe { (word as *mut u32).write(0) };
        turns::wake(word, u32::MAX, 1);
    }
    thread.state.set(State::Free);
    turns::wake_spinners();
    turns::take_turns(RUNNING.get());
    raw::exit(70)
}

/// Removes all threads but the running one.
pub(crate) fn keep_only_running() {
    for thread in all() {
        thread.state.set(State::Free);
        thread.due_ns.set(0);
    }
    running().state.set(State::Runs);
}

/// Called in the child of a `fork`, which has only the calling thread.
pub(crate) fn after_fork() {
    let thread = running();
    keep_only_running();
    thread.number.set(own().number.get());
    thread.pending.set(0);
    thread.directed.set(0);
    thread.clear_tid.set(0);
    attended::allow_debugger();
}
