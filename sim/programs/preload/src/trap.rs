//! What does not go through the functions that this library replaces: the C library's own system calls, those of
//! programs that make them by themselves, and the processor's counter of time. The system hands them to us as signals.

use core::{
    mem::zeroed,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};

use crate::{
    abi::{self, nr},
    calls, filter, process, raw, threads, time,
};

/// An action for a signal, as the system has it.
#[repr(C)]
#[derive(Clone, Copy)]
struct Action {
    handler: usize,
    flags: usize,
    restorer: usize,
    mask: u64,
}

const INFO: usize = 4;
const RESTORER: usize = 0x0400_0000;
const ON_STACK: usize = 0x0800_0000;
const NO_DEFER: usize = 0x4000_0000;

/// What the program wants to be called when it touches memory that is not its own.
static FAULT_HANDLER: AtomicUsize = AtomicUsize::new(0);

#[cfg(target_arch = "x86_64")]
core::arch::global_asm!(".hidden dacapo_restore", ".globl dacapo_restore", "dacapo_restore:", "mov rax, 15", "syscall");
#[cfg(target_arch = "aarch64")]
core::arch::global_asm!(".hidden dacapo_restore", ".globl dacapo_restore", "dacapo_restore:", "mov x8, #139", "svc #0");

unsafe extern "C" {
    static dacapo_restore: u8;
}

fn set_action(signal: i32, new: Option<&Action>) -> Action {
    let mut old = Action { handler: 0, flags: 0, restorer: 0, mask: 0 };
    let new = new.map_or(0, |new| core::ptr::from_ref(new) as usize);
    // SAFETY: `Action` is laid out as the kernel's `sigaction`; `new` is null or borrowed, and `old` is a local. The
    // callers in this module install only the default action, `on_call` or `on_fault`.
    unsafe { raw::call(nr::RT_SIGACTION, [signal as usize, new, &raw mut old as usize, 8, 0, 0]) };
    old
}

/// From here on this process is held to the simulation. Returns whether the system helps with that.
pub fn begin() -> bool {
    const SET_COUNTER: usize = 26;
    let action = |handler: usize, flags| Action {
        handler,
        flags: INFO | RESTORER | NO_DEFER | flags,
        restorer: &raw const dacapo_restore as usize,
        mask: 0,
    };
    set_action(abi::SIGSYS, Some(&action(on_call as *const () as usize, 0)));
    let old = set_action(abi::SIGSEGV, Some(&action(on_fault as *const () as usize, ON_STACK)));
    FAULT_HANDLER.store(old.handler, Relaxed);
    if cfg!(target_arch = "x86_64") {
        // SAFETY: this `prctl` takes numbers.
        unsafe { raw::call(nr::PRCTL, [SET_COUNTER, 2, 0, 0, 0, 0]) };
    }
    filter::install()
}

/// The registers of an interrupted thread, as the system keeps them.
struct Registers(*mut usize);

#[cfg(target_arch = "x86_64")]
impl Registers {
    const OFFSET: usize = 40;
    const NUMBER: usize = 13;
    const RESULT: usize = 13;
    const ARGUMENTS: [usize; 6] = [8, 9, 12, 2, 0, 1];
    const STACK: usize = 15;
}
#[cfg(target_arch = "aarch64")]
impl Registers {
    const OFFSET: usize = 184;
    const NUMBER: usize = 8;
    const RESULT: usize = 0;
    const ARGUMENTS: [usize; 6] = [0, 1, 2, 3, 4, 5];
    const STACK: usize = 31;
}

impl Registers {
    /// # Safety
    /// `context` is the `ucontext_t` that the kernel has passed to a signal handler of this thread. The result is not
    /// used after that handler has returned.
    unsafe fn of(context: *mut u8) -> Self {
        // SAFETY: the caller guarantees a `ucontext_t`, whose general registers begin `OFFSET` bytes into it.
        Self(unsafe { context.add(Self::OFFSET) }.cast())
    }

    fn get(&self, register: usize) -> usize {
        // SAFETY: `of` requires that the handler's context is still there, and this module passes only its constants
        // for this processor's saved registers.
        unsafe { *self.0.add(register) }
    }

    fn set(&self, register: usize, value: usize) {
        // SAFETY: `of` requires that the handler's context is still there, and only this thread uses it. This module
        // passes only its constants for this processor's saved registers.
        unsafe { *self.0.add(register) = value }
    }
}

extern "C" fn on_call(_: i32, _: *const u8, context: *mut u8) {
    // SAFETY: only the kernel calls this handler, which is installed with `SA_SIGINFO`, so `context` is a `ucontext_t`.
    // `registers` ends with the handler.
    let registers = unsafe { Registers::of(context) };
    let arguments = Registers::ARGUMENTS.map(|register| registers.get(register));
    // SAFETY: number and arguments are those of the system call that the program has just made, and its thread stays in
    // that call until this returns. The program has to pass valid pointers: a bad one faults here, and is not answered
    // with `EFAULT`.
    let result = unsafe { calls::answer(registers.get(Registers::NUMBER), arguments) };
    registers.set(Registers::RESULT, result as usize);
}

/// A stack of its own for this thread's signal handlers, if it has none: a thread whose stack has overflowed needs one
/// to say so.
pub fn prepare_thread() {
    const READ_AND_WRITE: usize = 3;
    const PRIVATE_AND_ANONYMOUS: usize = 0x22;
    let mut stack = SignalStack { place: 0, flags: 0, size: 0 };
    // SAFETY: no new stack is given, so the kernel only writes a `stack_t` to the local `stack`, which has that layout.
    unsafe { raw::call(nr::SIGALTSTACK, [0, &raw mut stack as usize, 0, 0, 0, 0]) };
    if stack.flags != SignalStack::NONE {
        return;
    }
    let arguments = [0, SignalStack::SIZE, READ_AND_WRITE, PRIVATE_AND_ANONYMOUS, usize::MAX, 0];
    // SAFETY: the kernel chooses the address, so no mapping is replaced. The signal stack is exactly that mapping,
    // which stays until `leave_thread` has switched the stack off.
    unsafe {
        let place = raw::call(nr::MMAP, arguments);
        if place > 0 {
            let stack = SignalStack { place: place as usize, flags: 0, size: SignalStack::SIZE };
            raw::call(nr::SIGALTSTACK, [&raw const stack as usize, 0, 0, 0, 0, 0]);
        }
    }
}

/// Gives back what [`prepare_thread`] has taken.
pub fn leave_thread() {
    let mut stack = SignalStack { place: 0, flags: 0, size: 0 };
    let none = SignalStack { place: 0, flags: SignalStack::NONE, size: 0 };
    // SAFETY: both descriptions are locals laid out as a `stack_t`, and the stack is switched off before it is
    // unmapped. Only its size marks it as `prepare_thread`'s: a program's own stack of exactly that size would be
    // unmapped too.
    unsafe {
        raw::call(nr::SIGALTSTACK, [&raw const none as usize, &raw mut stack as usize, 0, 0, 0, 0]);
        if stack.size == SignalStack::SIZE {
            raw::call(nr::MUNMAP, [stack.place, stack.size, 0, 0, 0, 0]);
        }
    }
}

/// A stack for signal handlers, as the system describes it.
#[repr(C)]
struct SignalStack {
    place: usize,
    flags: i32,
    size: usize,
}

impl SignalStack {
    const NONE: i32 = 2;
    /// No other library takes as much, and no less is enough for all registers of large processors.
    const SIZE: usize = 72 << 10;
}

/// Whether a thread has touched the end of its stack.
fn is_overflow(info: *const usize, context: *mut u8) -> bool {
    /// In numbers of the size of an address.
    const ADDRESS_AT: usize = 2;
    const NEAR: usize = 256 << 10;
    // SAFETY: `on_fault` passes on what the kernel gave it: a `siginfo_t` of 128 bytes, whose third word is the address
    // of the fault, and a `ucontext_t`. Both last until `on_fault` returns.
    let (address, registers) = unsafe { (info.add(ADDRESS_AT).read(), Registers::of(context)) };
    registers.get(Registers::STACK).abs_diff(address) < NEAR
}

/// Memory that is not the program's own, or the processor's counter of time, which is made to end up here.
extern "C" fn on_fault(signal: i32, info: *const usize, context: *mut u8) {
    if cfg!(target_arch = "x86_64") && reads_counter(context) {
        return;
    }
    let handler = FAULT_HANDLER.load(Relaxed);
    if handler > 1 {
        // SAFETY: the value is neither `SIG_DFL` nor `SIG_IGN`, so it is the function that the program installed for
        // `SIGSEGV`. If that takes only the signal's number, both calling conventions let it ignore the other two
        // arguments.
        let handler: extern "C" fn(i32, *const usize, *mut u8) = unsafe { core::mem::transmute(handler) };
        handler(signal, info, context);
        return;
    }
    let is_overflow = is_overflow(info, context);
    process::say(&[if is_overflow {
        b"a thread has overflowed its stack"
    } else {
        b"touched memory that is not its own"
    }]);
    // The next time, which comes at once, nobody is in its way.
    // SAFETY: `Action` has only integer fields, so zeros are a valid value; they mean the default action.
    set_action(signal, Some(&unsafe { zeroed() }));
}

/// Answers `rdtsc` and `rdtscp`.
fn reads_counter(context: *mut u8) -> bool {
    const PLACE: usize = 16;
    const RAX: usize = 13;
    const RCX: usize = 14;
    const RDX: usize = 12;
    // SAFETY: `on_fault` passes on the `ucontext_t` that the kernel gave it, and `registers` ends before that returns.
    let registers = unsafe { Registers::of(context) };
    let place = registers.get(PLACE) as *const u8;
    // A jump to nowhere faults at its own target.
    if threads::me().is_none() || (place as usize) < 4096 {
        return false;
    }
    // SAFETY: if the processor has fetched an instruction at `place`, its first byte is readable, and so is the second
    // unless a one-byte instruction ends a mapping. Nothing checks either: after a jump to an unmapped address from
    // 4096 on, this read faults again.
    let (first, second) = unsafe { (*place, *place.add(1)) };
    let length = match (first, second) {
        (0x0f, 0x31) => 2,
        // SAFETY: the processor has fetched an instruction that begins with `0f 01`, and all of those have a third
        // byte.
        (0x0f, 0x01) if unsafe { *place.add(2) } == 0xf9 => 3,
        _ => return false,
    };
    let Some(me) = threads::me() else { return false };
    let now = time::read(me, abi::CLOCK_MONOTONIC).ns() as usize;
    registers.set(RAX, now & 0xffff_ffff);
    registers.set(RDX, now >> 32);
    if length == 3 {
        registers.set(RCX, 0);
    }
    registers.set(PLACE, place as usize + length);
    true
}

/// `rt_sigaction`: two signals are ours. What the program wants of the one for faults comes after us.
///
/// # Safety
/// The second argument is null or points to an aligned `sigaction` in the kernel's layout, whose handler can be called
/// for the signal. The third is null or points to a writable one.
pub unsafe fn action(arguments: raw::Arguments) -> isize {
    let (signal, new, old) = (arguments[0] as i32, arguments[1] as *const Action, arguments[2] as *mut Action);
    match signal {
        abi::SIGSYS => 0,
        abi::SIGSEGV => {
            let before = FAULT_HANDLER.load(Relaxed);
            // SAFETY: the caller guarantees an `Action` or null at `old` and at `new`, and the borrow of `old` ends
            // before that of `new`.
            unsafe {
                if let Some(old) = old.as_mut() {
                    *old = Action { handler: before, flags: INFO | ON_STACK, restorer: 0, mask: 0 };
                }
                if let Some(new) = new.as_ref() {
                    FAULT_HANDLER.store(new.handler, Relaxed);
                }
            }
            0
        }
        // SAFETY: the kernel gets the call unchanged, with the two actions that the caller guarantees. The signal is
        // neither of the two that this module handles.
        _ => unsafe { raw::call(nr::RT_SIGACTION, arguments) },
    }
}
