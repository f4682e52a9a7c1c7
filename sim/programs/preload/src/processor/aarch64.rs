//! aarch64. Each item does what that of the same name in `x86_64.rs` does.

use core::arch::{asm, naked_asm};

use super::Frame;
use crate::{abi::nr, raw, raw::Arguments};

pub(crate) const CALL: [u8; 4] = 0xd400_0001_u32.to_le_bytes();
pub(crate) const REFUSED_CALL: [u8; 4] = 0x0000_daca_u32.to_le_bytes();

pub(crate) const RED_ZONE: usize = 0;
pub(crate) const MACHINE: u16 = 183;
#[cfg(preload)]
pub(crate) const RELATIVE: usize = 1_027;
pub(crate) const CLOCK_SYMBOL: [&[u8]; 2] = [b"__kernel_clock_gettime", b"LINUX_2.6.39"];
pub(crate) const CLONE_WORD_AND_POINTER: [usize; 2] = [4, 3];

pub(super) const REGISTERS_AT: isize = 184;
pub(super) const MASK_AT: isize = 40;
pub(super) const INFO_AT: isize = -128;
pub(super) const ARGUMENTS: [isize; 6] = [0, 1, 2, 3, 4, 5];
pub(super) const NUMBER: isize = 8;
pub(super) const RESULT: isize = 0;
pub(super) const STACK: isize = 31;
pub(super) const PLACE: isize = 32;
const LINK: isize = 30;
const STATE: isize = 33;
/// The records of the vector registers begin here. Only vectors of more than 64 bytes would not fit in.
const VECTORS_AT: isize = 464;
const CONTEXT_BYTES: usize = 4_560;

#[cfg(preload)]
core::arch::global_asm!(
    ".globl memcpy, memmove, memset, memcmp, bcmp, strlen",
    ".hidden memcpy, memmove, memset, memcmp, bcmp, strlen",
    ".p2align 2",
    "memmove: sub x3, x0, x1; cmp x3, x2; b.hs memcpy",
    "2: subs x2, x2, #1; ldrb w3, [x1, x2]; strb w3, [x0, x2]; b.ne 2b; ret",
    "memcpy: mov x4, x0",
    "3: cmp x2, #16; b.lo 4f; ldp x3, x5, [x1], #16; stp x3, x5, [x4], #16; sub x2, x2, #16; b 3b",
    "4: cbz x2, 9f; ldrb w3, [x1], #1; strb w3, [x4], #1; sub x2, x2, #1; b 4b",
    "memset: mov x4, x0; dup v0.16b, w1",
    "5: cmp x2, #16; b.lo 6f; str q0, [x4], #16; sub x2, x2, #16; b 5b",
    "6: cbz x2, 9f; strb w1, [x4], #1; sub x2, x2, #1; b 6b",
    "memcmp: bcmp: mov x4, x0; mov w0, #0",
    "7: cbz x2, 9f; ldrb w3, [x4], #1; ldrb w5, [x1], #1; sub x2, x2, #1; subs w0, w3, w5; b.eq 7b; ret",
    "strlen: mov x4, x0; mov x0, #-1",
    "8: add x0, x0, #1; ldrb w3, [x4, x0]; cbnz w3, 8b",
    "9: ret",
);

#[cfg(preload)]
#[unsafe(naked)]
#[unsafe(no_mangle)]
unsafe extern "C" fn dacapo_start() -> ! {
    naked_asm!(
        "adrp x0, __ehdr_start; add x0, x0, :lo12:__ehdr_start",
        "adrp x1, _DYNAMIC; add x1, x1, :lo12:_DYNAMIC",
        "bl {}",
        "mov x0, sp",
        "bl {}",
        sym crate::image::relocate,
        sym crate::begin::executed,
    )
}

pub(crate) fn library() -> usize {
    let place;
    // SAFETY: it only works out the address of a symbol that the linker defines.
    unsafe {
        asm!("adrp {0}, __ehdr_start", "add {0}, {0}, :lo12:__ehdr_start", out(reg) place, options(pure, nomem, nostack))
    };
    place
}

#[unsafe(naked)]
pub(crate) unsafe extern "C" fn system_call() {
    naked_asm!("svc #0", "ret")
}

#[unsafe(naked)]
pub(crate) unsafe extern "C" fn trapped_call() {
    naked_asm!("udf #0xdaca", "ret")
}

/// What a handler returns through if its action names nothing.
#[unsafe(naked)]
unsafe extern "C" fn restore() {
    naked_asm!("mov x8, #139", "udf #0xdaca")
}

pub(crate) fn has_written_code(place: usize) {
    // SAFETY: it only writes one line of the caches back, at an address that the caller has just written to.
    unsafe { asm!("dc cvau, {0}", "dsb ish", "ic ivau, {0}", "dsb ish", "isb", in(reg) place, options(nostack)) };
}

pub(crate) unsafe fn call_through(routine: usize, number: usize, arguments: Arguments) -> isize {
    let result;
    // SAFETY: the routine changes only the result's register, and the caller answers for the call.
    unsafe {
        asm!(
            "blr x9",
            inlateout("x0") arguments[0] => result,
            in("x1") arguments[1], in("x2") arguments[2], in("x3") arguments[3], in("x4") arguments[4], in("x5") arguments[5],
            in("x8") number, in("x9") routine, out("x30") _,
        );
    }
    result
}

#[unsafe(naked)]
pub(crate) unsafe extern "C" fn switch(save: *mut usize, to: usize, first: Option<extern "C" fn() -> !>) {
    naked_asm!(
        "stp x19, x20, [sp, #-176]!; stp x21, x22, [sp, #16]; stp x23, x24, [sp, #32]; stp x25, x26, [sp, #48]",
        "stp x27, x28, [sp, #64]; stp x29, x30, [sp, #80]; stp d8, d9, [sp, #96]; stp d10, d11, [sp, #112]",
        "stp d12, d13, [sp, #128]; stp d14, d15, [sp, #144]; mrs x9, fpcr; str x9, [sp, #160]",
        "mov x9, sp; str x9, [x0]; mov sp, x1",
        "cbz x2, 2f; blr x2",
        "2: ldr x9, [sp, #160]; msr fpcr, x9; ldp d14, d15, [sp, #144]; ldp d12, d13, [sp, #128]",
        "ldp d10, d11, [sp, #112]; ldp d8, d9, [sp, #96]; ldp x29, x30, [sp, #80]; ldp x27, x28, [sp, #64]",
        "ldp x25, x26, [sp, #48]; ldp x23, x24, [sp, #32]; ldp x21, x22, [sp, #16]; ldp x19, x20, [sp], #176; ret",
    )
}

#[unsafe(naked)]
pub(crate) unsafe extern "C" fn call_on(argument: usize, function: extern "C" fn(usize) -> i64, stack: usize) -> i64 {
    naked_asm!("stp x29, x30, [sp, #-16]!; mov x29, sp; mov sp, x2; blr x1; mov sp, x29; ldp x29, x30, [sp], #16; ret")
}

#[unsafe(naked)]
pub(crate) unsafe extern "C" fn call_saved(
    argument: usize,
    function: unsafe extern "C" fn(usize) -> isize,
    save: *mut usize,
) -> isize {
    naked_asm!(
        "stp x29, x30, [sp, #-160]!; stp x19, x20, [sp, #16]; stp x21, x22, [sp, #32]; stp x23, x24, [sp, #48]",
        "stp x25, x26, [sp, #64]; stp x27, x28, [sp, #80]; stp d8, d9, [sp, #96]; stp d10, d11, [sp, #112]",
        "stp d12, d13, [sp, #128]; stp d14, d15, [sp, #144]",
        "mov x29, sp; str x29, [x2]; blr x1; ldp x29, x30, [sp], #160; ret",
    )
}

#[unsafe(naked)]
pub(super) unsafe extern "C" fn return_to_saved() {
    naked_asm!(
        "ldp d14, d15, [sp, #144]; ldp d12, d13, [sp, #128]; ldp d10, d11, [sp, #112]; ldp d8, d9, [sp, #96]",
        "ldp x27, x28, [sp, #80]; ldp x25, x26, [sp, #64]; ldp x23, x24, [sp, #48]; ldp x21, x22, [sp, #32]",
        "ldp x19, x20, [sp, #16]; ldp x29, x30, [sp], #160; ret",
    )
}

#[unsafe(naked)]
pub(crate) unsafe extern "C" fn enter(place: usize, stack: *mut usize) -> ! {
    naked_asm!("mov sp, x1; mov x16, x0; mov x0, xzr; mov x29, xzr; mov x30, xzr; br x16")
}

pub(crate) const fn has_abilities(_: usize) {}

pub(crate) fn thread_pointer() -> usize {
    let pointer;
    // SAFETY: every program may read this register.
    unsafe { asm!("mrs {}, tpidr_el0", out(reg) pointer, options(nostack)) };
    pointer
}

pub(crate) unsafe fn set_thread_pointer(pointer: usize) {
    // SAFETY: every program may write this register. The library itself has no thread-local state.
    unsafe { asm!("msr tpidr_el0, {}", in(reg) pointer, options(nostack)) };
}

/// Linux has no way to make reading this processor's counter fault.
pub(crate) const fn guard_counter() {}

/// Programs ask the facts for that, which `loader` changes.
pub(crate) const fn hide_random_numbers() {}

#[expect(clippy::unused_self, reason = "this processor has neither single steps nor a guarded counter for programs")]
impl Frame {
    pub(crate) unsafe fn copied_below(self, top: usize) -> Self {
        let copy = Self((top - CONTEXT_BYTES) & !15);
        let [from, to] = [self, copy].map(|frame| frame.0.wrapping_add_signed(INFO_AT) as *mut u8);
        // SAFETY: the caller guarantees the room, and `at` the frame that is read.
        unsafe { to.copy_from_nonoverlapping(from, CONTEXT_BYTES + INFO_AT.unsigned_abs()) };
        copy
    }

    pub(crate) fn enter_handler(self, saved: Self, signal: i32, handler: usize, restorer: Option<usize>) {
        const KIND_OF_BRANCH: usize = 0xc00;
        let info = saved.0.wrapping_add_signed(INFO_AT);
        self.set(STACK, info);
        self.set(PLACE, handler);
        self.set(LINK, restorer.unwrap_or(restore as *const () as usize));
        self.set(0, signal as usize);
        self.set(1, info);
        self.set(2, saved.0);
        self.set(STATE, self.get(STATE) & !KIND_OF_BRANCH);
    }

    pub(crate) unsafe fn leave_handler(self) -> Self {
        let saved = Self(self.stack() + INFO_AT.unsigned_abs());
        (0..=STATE).for_each(|register| self.set(register, saved.get(register)));
        self.write(VECTORS_AT, saved.read::<[u8; 4_096]>(VECTORS_AT));
        saved
    }

    pub(crate) unsafe fn resume(self) -> ! {
        let frame = self.0.wrapping_add_signed(INFO_AT);
        // SAFETY: `rt_sigreturn` finds a whole frame at the stack pointer, and does not return.
        unsafe {
            asm!("mov sp, {}", "br {}", in(reg) frame, in(reg) raw::routine(), in("x8") nr::RT_SIGRETURN, options(noreturn))
        }
    }

    pub(crate) const fn is_stepping(self) -> bool {
        false
    }

    pub(crate) const fn set_stepping(self, _: bool) {}

    pub(crate) fn registers(self) -> impl Iterator<Item = usize> {
        (0..=STATE).map(move |register| self.get(register))
    }

    pub(crate) fn asks_processor(self, _: impl FnOnce() -> u64) -> bool {
        false
    }
}

pub(crate) fn instruction_length(code: &[u8]) -> Option<usize> {
    code.get(..4).map(<[u8]>::len)
}
