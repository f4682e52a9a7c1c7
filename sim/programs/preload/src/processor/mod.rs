//! All that depends on the processor: system calls, switching stacks, and the registers of an interrupted thread.

#[cfg(target_arch = "aarch64")]
mod aarch64;
#[cfg(target_arch = "x86_64")]
pub(crate) mod shortcut;
#[cfg(target_arch = "x86_64")]
mod x86_64;

#[cfg(target_arch = "aarch64")]
pub(crate) use aarch64::*;
#[cfg(target_arch = "x86_64")]
pub(crate) use x86_64::*;

use crate::raw::Arguments;

/// A `siginfo_t`.
pub(crate) type Info = [i32; 32];

/// A `stack_t`: address, flags and size.
pub(crate) type SignalStack = [usize; 3];

/// An interrupted thread: a `ucontext_t` with its `siginfo_t` and vector registers, laid out as the kernel does for a signal.
#[derive(Clone, Copy)]
pub(crate) struct Frame(usize);

impl Frame {
    /// # Safety
    /// `context` is the `ucontext_t` of such a frame, which stays there for as long as the result is used.
    pub(crate) unsafe fn at(context: usize) -> Self {
        Self(context)
    }

    fn read<T>(self, offset: isize) -> T {
        // SAFETY: `at` requires a whole frame, and this module passes only offsets and types of its fields.
        unsafe { (self.0.wrapping_add_signed(offset) as *const T).read() }
    }

    fn write<T>(self, offset: isize, value: T) {
        // SAFETY: as in `read`; only the thread that the frame belongs to uses it.
        unsafe { (self.0.wrapping_add_signed(offset) as *mut T).write(value) }
    }

    fn get(self, register: isize) -> usize {
        self.read(REGISTERS_AT + 8 * register)
    }

    fn set(self, register: isize, value: usize) {
        self.write(REGISTERS_AT + 8 * register, value);
    }

    /// Returns the instruction address at which the thread resumes.
    pub(crate) fn place(self) -> usize {
        self.get(PLACE)
    }

    pub(crate) fn skip(self, bytes: usize) {
        self.set(PLACE, self.place() + bytes);
    }

    pub(crate) fn stack(self) -> usize {
        self.get(STACK)
    }

    pub(crate) fn set_stack(self, stack: usize) {
        self.set(STACK, stack);
    }

    /// Returns the number and arguments of the system call that the thread has just made.
    pub(crate) fn call(self) -> (usize, Arguments) {
        (self.get(NUMBER), ARGUMENTS.map(|register| self.get(register)))
    }

    pub(crate) fn set_result(self, result: isize) {
        self.set(RESULT, result as usize);
    }

    /// Makes the thread repeat that call.
    pub(crate) fn repeat_call(self) {
        self.set(PLACE, self.place() - CALL.len());
    }

    /// Makes the thread return `result` from the [`call_saved`] that has stored `stack`.
    pub(crate) fn return_to(self, stack: usize, result: isize) {
        self.set(PLACE, return_to_saved as *const () as usize);
        self.set_stack(stack);
        self.set_result(result);
    }

    /// Returns `si_addr`.
    pub(crate) fn fault_address(self) -> usize {
        self.read(INFO_AT + 16)
    }

    pub(crate) fn info(self) -> Info {
        self.read(INFO_AT)
    }

    pub(crate) fn set_info(self, info: Info) {
        self.write(INFO_AT, info);
    }

    /// Returns the signals that are blocked once the thread resumes.
    pub(crate) fn mask(self) -> u64 {
        self.read(MASK_AT)
    }

    /// Sets the real signal mask and signal stack that apply once the thread resumes.
    pub(crate) fn set_signals(self, mask: u64, stack: SignalStack) {
        self.write(MASK_AT, mask);
        self.write(16, stack); // `uc_stack`
    }

    /// Returns the top of a free stack below the frame.
    pub(crate) fn below(self) -> usize {
        (self.0 - 256) & !15
    }
}
