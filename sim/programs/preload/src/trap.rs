//! Handles the real signals, which all belong to the library: system calls that the filter has trapped, faults, and the
//! supervisor's request for a thread's instruction address.
//!
//! Each signal arrives on one shared stack. Its `Frame`, the saved registers, is at once copied to the thread's own stack in
//! the library, where the thread can wait. The thread later resumes from that copy.

use core::{ops::Range, sync::atomic::Ordering::Relaxed};

use crate::{
    abi::{self, nr},
    calls, filter, fixup, gate,
    image::Image,
    life::{ASKS_FOR_PLACE, life},
    process,
    processor::{self, Frame, REFUSED_CALL, SignalStack},
    raw,
    signals::{self, RESTART, actions::Action, delivery},
    spin, threads, time,
    turn_cell::TurnCell,
};

/// Enough for the registers of the largest processors, and one signal within another.
const STACK_BYTES: usize = 64 << 10;

static STACK: TurnCell<SignalStack> = TurnCell::new([0; 3]);
/// Where this copy of the library begins and ends.
static CODE: TurnCell<[usize; 2]> = TurnCell::new([0; 2]);

/// Starts trapping this process's system calls. Returns whether the kernel has accepted the seccomp filter.
pub(crate) fn begin() -> bool {
    catch_signals();
    processor::guard_counter();
    filter::install()
}

/// Installs the signal handler and its stack. This must be repeated after `exec`, unlike the filter.
pub(crate) fn catch_signals() {
    const SIG_SETMASK: usize = 2;
    // SAFETY: the loader or the kernel has mapped the library whole.
    let Range { start, end } = unsafe { Image::at(processor::library()) }.extent();
    CODE.set([start, end]);
    let stack = [raw::map_stack(STACK_BYTES).unwrap_or_else(|| raw::exit(72)) - STACK_BYTES, 0, STACK_BYTES];
    STACK.set(stack);
    let handler = on_signal as *const () as usize;
    let flags = Action::INFO | Action::RESTORER | Action::ON_STACK | Action::NO_DEFER | Action::RESTARTS;
    // The handler never returns, so any restorer will do.
    let ours = Action { handler, flags, restorer: handler, mask: 0 };
    let caught = [abi::SIGSYS, abi::SIGSEGV, abi::SIGBUS, abi::SIGILL, abi::SIGFPE, abi::SIGTRAP, ASKS_FOR_PLACE];
    let actions = caught.map(|signal| (signal, ours));
    // SAFETY: the kernel reads locals that are laid out as its `stack_t`, `sigaction` and signal set. The stack is never
    // unmapped, and the handler is one for `SA_SIGINFO`.
    unsafe {
        raw::call(nr::SIGALTSTACK, [&raw const stack as usize, 0, 0, 0, 0, 0]);
        for (signal, action) in actions.into_iter().chain([abi::SIGPIPE, abi::SIGXFSZ].map(|it| (it, Action::IGNORE))) {
            raw::call(nr::RT_SIGACTION, [signal as usize, &raw const action as usize, 0, 8, 0, 0]);
        }
        raw::call(nr::RT_SIGPROCMASK, [SIG_SETMASK, core::ptr::from_ref(&0_u64) as usize, 0, 8, 0, 0]);
    }
}

pub(crate) fn is_in_library(address: usize) -> bool {
    let [start, end] = CODE.get();
    (start..end).contains(&address) || gate::contains(address)
}

extern "C" fn on_signal(signal: i32, _: usize, context: usize) -> ! {
    // SAFETY: only the kernel calls this handler, with the context of a frame that stays until another signal comes.
    let frame = unsafe { Frame::at(context) };
    if signal == ASKS_FOR_PLACE {
        if !is_in_library(frame.place()) {
            life().place.store(frame.place(), Relaxed);
            spin::watch(frame);
        }
        // SAFETY: this handler has nothing more to do.
        unsafe { frame.resume() }
    }
    if signal == abi::SIGBUS {
        crate::files::room::check();
    }
    if fixup::apply(signal, frame) {
        // SAFETY: this handler has nothing more to do.
        unsafe { frame.resume() }
    }
    let thread = threads::running();
    // The library has faulted outside of a call, where it only writes the frame of a handler to the program's stack.
    if thread.frame.get().is_some() {
        process::say(&[b"a thread has overflowed its stack"]);
        signals::die(abi::SIGSEGV);
    }
    // SAFETY: the thread has no frame, so nothing is on its stack in the library. `handle` gets the copy's context.
    unsafe {
        let frame = frame.copied_below(thread.library_stack.get());
        thread.frame.set(Some(frame));
        processor::call_on(signal as usize, handle, frame.below());
    }
    raw::exit(70)
}

extern "C" fn handle(signal: usize) -> i64 {
    let (me, thread) = (threads::running_index(), threads::running());
    let Some(frame) = thread.frame.get() else { raw::exit(70) };
    let is_step = signal as i32 == abi::SIGTRAP && spin::is_step(frame);
    if !is_step {
        frame.set_stepping(false);
    }
    match signal as i32 {
        abi::SIGSYS => {
            #[cfg(target_arch = "x86_64")]
            processor::shortcut::was_trapped(frame);
            handle_call(frame);
        }
        // A patched call site has trapped only so that signal handlers can run.
        #[cfg(target_arch = "x86_64")]
        abi::SIGILL if processor::shortcut::returns(frame) => {}
        // SAFETY: the processor has fetched an instruction there, and no illegal instruction is shorter.
        abi::SIGILL if unsafe { *(frame.place() as *const [u8; REFUSED_CALL.len()]) } == REFUSED_CALL => {
            // Without a filter, `patch` has put this instruction in the place of a system call.
            frame.skip(REFUSED_CALL.len());
            handle_call(frame);
        }
        // `asks_processor` has emulated an instruction such as `rdtsc`.
        abi::SIGSEGV if frame.asks_processor(|| time::counter(me)) => {}
        abi::SIGTRAP if is_step => spin::step(me, frame),
        signal => delivery::fault(frame, signal),
    }
    delivery::deliver(frame);
    resume(frame)
}

fn handle_call(frame: Frame) {
    let (number, arguments) = frame.call();
    if number == nr::RT_SIGRETURN {
        // SAFETY: a handler of the program has returned, to the stack that it was given.
        return unsafe { delivery::leave_handler(frame) };
    }
    let is_private_mapping = number == nr::MMAP && arguments[3] & abi::MAP_SHARED as usize == 0;
    if is_private_mapping && !life().is_unfiltered.get() {
        // SAFETY: the program has asked for this mapping. It is trapped only to pin its address, and counts as no call.
        return frame.set_result(unsafe { crate::layout::map(arguments) });
    }
    // SAFETY: number and arguments are those of the system call that the program has just made, and its thread stays in
    // that call until this returns.
    let result = unsafe { calls::answer(number, arguments) };
    if result == RESTART { frame.repeat_call() } else { frame.set_result(result) }
}

/// Resumes the running thread in the program.
pub(crate) fn resume(frame: Frame) -> ! {
    frame.set_signals(0, STACK.get());
    threads::running().frame.set(None);
    // SAFETY: the library is done with this signal, so nothing on its stacks is needed any more.
    unsafe { frame.resume() }
}
