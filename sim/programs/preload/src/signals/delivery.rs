//! Enters and leaves signal handlers. The program gets the frame that Linux would give it, on its own stack. The library keeps
//! no state meanwhile, so a handler may jump away, fork, or change the registers that it returns to.

use super::{
    actions::{self, Action, Effect, effect},
    bit, die, take_one,
};
use crate::{
    abi,
    family::ends,
    process,
    processor::{Frame, Info, RED_ZONE},
    threads,
};

/// Called before the running thread resumes from this frame. Makes it enter the handlers of all pending, unblocked signals.
pub(crate) fn deliver(frame: Frame) {
    let thread = threads::running();
    while let Some((signal, origin)) = take_one(!thread.mask.get()) {
        match effect(signal) {
            Effect::Nothing => {}
            Effect::End => die(signal),
            Effect::Stop => ends::stop(signal),
            Effect::Handler(action) => enter(frame, action, &origin.info(signal)),
        }
    }
    // A wait with a temporary mask is over, and the usual mask may let further signals through.
    if let Some(mask) = thread.usual_mask.replace(None) {
        thread.mask.set(mask);
        deliver(frame);
    }
}

/// Handles a fault of the program: enters its handler, or ends the process.
pub(crate) fn fault(frame: Frame, signal: i32) {
    /// A fault this near to the stack pointer counts as a stack overflow.
    const NEAR: usize = 256 << 10;
    let info = frame.info();
    match effect(signal) {
        Effect::Handler(action) if threads::running().mask.get() & bit(signal) == 0 => {
            return enter(frame, action, &info);
        }
        _ if signal != abi::SIGSEGV => {}
        _ if frame.stack().abs_diff(frame.fault_address()) < NEAR => {
            process::say(&[b"a thread has overflowed its stack"]);
        }
        _ => process::say(&[b"touched memory that is not its own"]),
    }
    die(signal)
}

fn enter(frame: Frame, action: Action, info: &Info) {
    let (thread, signal) = (threads::running(), info[0]);
    let stack = actions::signal_stack(thread, frame.stack());
    let top = match stack {
        // The flags 0 mean that there is an alternate stack, and that the thread is not on it yet.
        [base, 0, size] if action.flags & Action::ON_STACK != 0 => base + size,
        _ => frame.stack() - RED_ZONE,
    };
    frame.set_stepping(false);
    // SAFETY: a program keeps the space below its stack pointer, and its alternate stack, free for this. If there is none,
    // the copy faults, and `trap` ends the process as Linux would.
    let saved = unsafe { frame.copied_below(top) };
    saved.set_info(*info);
    saved.set_signals(thread.usual_mask.replace(None).unwrap_or(thread.mask.get()), stack);
    frame.enter_handler(
        saved,
        signal,
        action.handler,
        (action.flags & Action::RESTORER != 0).then_some(action.restorer),
    );
    let deferred = if action.flags & Action::NO_DEFER == 0 { bit(signal) } else { 0 };
    actions::set_mask(thread, thread.mask.get() | action.mask | deferred);
    if action.flags & Action::ONCE != 0 {
        actions::set(signal, Action::DEFAULT);
    }
}

/// `rt_sigreturn`
///
/// # Safety
/// The frame's stack is where a handler has returned from.
pub(crate) unsafe fn leave_handler(frame: Frame) {
    // SAFETY: the caller guarantees the stack.
    actions::set_mask(threads::running(), unsafe { frame.leave_handler() }.mask());
}
