//! The processor-specific code for x86-64.

use core::arch::{asm, naked_asm};

use super::Frame;
use crate::{abi::nr, raw, raw::Arguments, turn_cell::TurnCell};

/// `syscall`
pub(crate) const CALL: [u8; 2] = [0x0f, 0x05];
/// An illegal instruction of the same length, which no compiler emits.
pub(crate) const REFUSED_CALL: [u8; 2] = [0x0f, 0x04];

/// The bytes that a function may use below its stack pointer.
pub(crate) const RED_ZONE: usize = 128;
/// `e_machine`
pub(crate) const MACHINE: u16 = 62;
/// `R_X86_64_RELATIVE`
#[cfg(preload)]
pub(crate) const RELATIVE: usize = 8;
/// The name and version under which programs look for the clock in a vDSO.
pub(crate) const CLOCK_SYMBOL: [&[u8]; 2] = [b"__vdso_clock_gettime", b"LINUX_2.6"];
/// The indices of `clone`'s arguments `child_tid` and `tls`.
pub(crate) const CLONE_WORD_AND_POINTER: [usize; 2] = [3, 4];

/// Offsets in a signal frame, and then the indices of registers in it.
pub(super) const REGISTERS_AT: isize = 40;
pub(super) const MASK_AT: isize = 296;
pub(super) const INFO_AT: isize = 304;
pub(super) const ARGUMENTS: [isize; 6] = [RDI, RSI, RDX, 2, 0, 1];
pub(super) const NUMBER: isize = RAX;
pub(super) const RESULT: isize = RAX;
pub(super) const STACK: isize = 15;
pub(super) const PLACE: isize = 16;
const RDI: isize = 8;
const RSI: isize = 9;
const RBX: isize = 11;
const RDX: isize = 12;
const RAX: isize = 13;
pub(super) const RCX: isize = 14;
const FLAGS: isize = 17;
/// Not a register: it points to the vector registers.
const VECTORS: isize = 23;
const FRAME_BYTES: usize = 432;

const TRAP_FLAG: usize = 0x100;
const DIRECTION_FLAG: usize = 0x400;
const RESUME_FLAG: usize = 0x1_0000;

// The library runs before any C library is loaded, and in programs that have none.
#[cfg(preload)]
core::arch::global_asm!(
    ".globl memcpy, memmove, memset, memcmp, bcmp, strlen",
    ".hidden memcpy, memmove, memset, memcmp, bcmp, strlen",
    "memmove: mov rax, rdi; sub rax, rsi; cmp rax, rdx; jae memcpy",
    "2: mov al, [rsi + rdx - 1]; mov [rdi + rdx - 1], al; dec rdx; jnz 2b; mov rax, rdi; ret",
    "memcpy: mov rax, rdi; mov rcx, rdx; rep movsb; ret",
    "memset: mov r8, rdi; mov eax, esi; mov rcx, rdx; rep stosb; mov rax, r8; ret",
    "memcmp: bcmp: xor eax, eax; test rdx, rdx; jz 4f",
    "3: movzx eax, byte ptr [rdi]; movzx ecx, byte ptr [rsi]; sub eax, ecx; jnz 4f; inc rdi; inc rsi; dec rdx; jnz 3b",
    "4: ret",
    "strlen: mov rax, -1",
    "5: inc rax; cmp byte ptr [rdi + rax], 0; jne 5b; ret",
);

/// Where the kernel enters the library when it is executed as a program.
#[cfg(preload)]
#[unsafe(naked)]
#[unsafe(no_mangle)]
unsafe extern "C" fn dacapo_start() -> ! {
    naked_asm!(
        "lea rdi, [rip + __ehdr_start]",
        "lea rsi, [rip + _DYNAMIC]",
        "call {}",
        "mov rdi, rsp",
        "call {}",
        sym crate::image::relocate,
        sym crate::begin::executed,
    )
}

/// Returns the base address of this copy of the library.
pub(crate) fn library() -> usize {
    let place;
    // SAFETY: it only computes the address of a symbol that the linker defines.
    unsafe { asm!("lea {}, [rip + __ehdr_start]", out(reg) place, options(pure, nomem, nostack)) };
    place
}

/// A system call and a return, for [`call_through`]; at most eight bytes.
#[unsafe(naked)]
pub(crate) unsafe extern "C" fn system_call() {
    naked_asm!("syscall", "ret", ".fill 5, 1, 0xcc")
}

/// Makes a system call that comes to `trap`, whether there is a filter or not.
#[unsafe(naked)]
pub(crate) unsafe extern "C" fn trapped_call() {
    naked_asm!(".byte 0x0f, 0x04", "ret")
}

/// Flushes the instruction cache after code was written, which x86-64 does not need.
pub(crate) const fn has_written_code(_: usize) {}

/// # Safety
/// `routine` is one of the two above, or a copy. The arguments are right for the call.
pub(crate) unsafe fn call_through(routine: usize, number: usize, arguments: Arguments) -> isize {
    let result;
    // SAFETY: the routine changes only the registers that `syscall` does, and the caller guarantees the call's arguments.
    unsafe {
        asm!(
            "call r11",
            inlateout("rax") number => result,
            in("rdi") arguments[0], in("rsi") arguments[1], in("rdx") arguments[2],
            in("r10") arguments[3], in("r8") arguments[4], in("r9") arguments[5],
            out("rcx") _, inlateout("r11") routine => _,
        );
    }
    result
}

/// Switches threads. Pushes the callee-saved registers, and stores the stack pointer at `save`. Then moves to the stack `to`,
/// and resumes the thread that was saved there, or calls `first` if it is given.
#[unsafe(naked)]
pub(crate) unsafe extern "C" fn switch(save: *mut usize, to: usize, first: Option<extern "C" fn() -> !>) {
    naked_asm!(
        "push rbp; push rbx; push r12; push r13; push r14; push r15; push rax",
        "stmxcsr [rsp]; fnstcw [rsp + 4]",
        "mov [rdi], rsp; mov rsp, rsi",
        "test rdx, rdx; jz 2f; call rdx",
        "2: ldmxcsr [rsp]; fldcw [rsp + 4]",
        "pop rax; pop r15; pop r14; pop r13; pop r12; pop rbx; pop rbp; ret",
    )
}

/// Calls `function` with `argument` on another stack.
#[unsafe(naked)]
pub(crate) unsafe extern "C" fn call_on(argument: usize, function: extern "C" fn(usize) -> i64, stack: usize) -> i64 {
    naked_asm!("push rbp; mov rbp, rsp; mov rsp, rdx; call rsi; leave; ret")
}

/// Calls `function` with `argument`. It first pushes the callee-saved registers, and stores the stack pointer at `save`.
#[unsafe(naked)]
pub(crate) unsafe extern "C" fn call_saved(
    argument: usize,
    function: unsafe extern "C" fn(usize) -> isize,
    save: *mut usize,
) -> isize {
    naked_asm!(
        "push rbp; push rbx; push r12; push r13; push r14; push r15; push rax",
        "mov [rdx], rsp; call rsi; add rsp, 56; ret",
    )
}

/// Returns from the [`call_saved`] that has stored the present stack pointer.
#[unsafe(naked)]
pub(super) unsafe extern "C" fn return_to_saved() {
    naked_asm!("pop rcx; pop r15; pop r14; pop r13; pop r12; pop rbx; pop rbp; ret")
}

/// Jumps to a program's entry address, as the kernel does.
#[unsafe(naked)]
pub(crate) unsafe extern "C" fn enter(place: usize, stack: *mut usize) -> ! {
    naked_asm!("mov rsp, rsi; xor edx, edx; xor ebp, ebp; jmp rdi")
}

/// Whether the kernel lets programs read and write the thread pointer without a system call.
static HAS_FSGSBASE: TurnCell<bool> = TurnCell::new(false);

/// Stores what the processor can do, from the value of `AT_HWCAP2`.
pub(crate) fn has_abilities(hwcap2: usize) {
    HAS_FSGSBASE.set(hwcap2 & 2 != 0);
}

pub(crate) fn thread_pointer() -> usize {
    const GET: usize = 0x1003;
    let mut pointer = 0_usize;
    // SAFETY: the instruction is used only where the kernel allows it, and the call writes the local `pointer`.
    unsafe {
        if HAS_FSGSBASE.get() {
            asm!("rdfsbase {}", out(reg) pointer, options(nostack));
        } else {
            raw::call(nr::ARCH_PRCTL, [GET, &raw mut pointer as usize, 0, 0, 0, 0]);
        }
    }
    pointer
}

/// # Safety
/// No code of the program runs afterwards but that of the thread that has this pointer.
pub(crate) unsafe fn set_thread_pointer(pointer: usize) {
    const SET: usize = 0x1002;
    // SAFETY: the instruction is used only where the kernel allows it. The library itself has no thread-local state.
    unsafe {
        if HAS_FSGSBASE.get() {
            asm!("wrfsbase {}", in(reg) pointer, options(nostack));
        } else {
            raw::call(nr::ARCH_PRCTL, [SET, pointer, 0, 0, 0, 0]);
        }
    }
}

/// Makes `rdtsc` fault from here on, so that it can be emulated.
pub(crate) fn guard_counter() {
    const SET_COUNTER: usize = 26;
    // SAFETY: this `prctl` takes numbers.
    unsafe { raw::call(nr::PRCTL, [SET_COUNTER, 2, 0, 0, 0, 0]) };
}

/// Sets whether `cpuid` runs, or faults. Only some processors can make it fault.
fn allow_cpuid(is_allowed: bool) {
    const SET: usize = 0x1012;
    // SAFETY: this `arch_prctl` takes numbers.
    unsafe { raw::call(nr::ARCH_PRCTL, [SET, usize::from(is_allowed), 0, 0, 0, 0]) };
}

/// Hides the instructions for random numbers from `cpuid` until the next `exec`, if the processor allows that.
pub(crate) fn hide_random_numbers() {
    allow_cpuid(false);
}

/// Runs `cpuid`, and removes `RDRAND`, `RDSEED` and the number of the core from its result.
fn emulate_cpuid(leaf: u32, subleaf: u32) -> [u32; 4] {
    allow_cpuid(true);
    #[allow(unused_unsafe, reason = "newer compilers know that it is safe")]
    // SAFETY: every processor of this family has the instruction.
    let answer = unsafe { core::arch::x86_64::__cpuid_count(leaf, subleaf) };
    allow_cpuid(false);
    make_deterministic(leaf, subleaf, [answer.eax, answer.ebx, answer.ecx, answer.edx])
}

const fn make_deterministic(leaf: u32, subleaf: u32, [eax, ebx, ecx, edx]: [u32; 4]) -> [u32; 4] {
    match (leaf, subleaf) {
        (1, _) => [eax, ebx & 0x00ff_ffff, ecx & !(1 << 30), edx], // the core's number; `RDRAND`
        (7, 0) => [eax, ebx & !(1 << 18), ecx, edx],               // `RDSEED`
        (0xb | 0x1f, _) => [eax, ebx, ecx, 0],                     // the core's number
        _ => [eax, ebx, ecx, edx],
    }
}

impl Frame {
    /// Returns the `xsave` feature mask and the size of the saved vector registers, if `xsave` has written them.
    pub(super) fn extended_vectors(self) -> Option<(u32, usize)> {
        Some(self.vector_bytes()).filter(|bytes| *bytes > 512).map(|bytes| (Self(self.get(VECTORS)).read(472), bytes))
    }

    /// The `fxsave` area has 512 bytes. If `xsave` has extended it, a magic number is at 464, the size at 468, the mask at 472.
    fn vector_bytes(self) -> usize {
        const IS_EXTENDED: u32 = 0x4650_5853;
        match Self(self.get(VECTORS)) {
            Self(0) => 0,
            vectors if vectors.read::<u32>(464) == IS_EXTENDED => vectors.read::<u32>(468) as usize,
            _ => 512,
        }
    }

    /// # Safety
    /// Below `top` is space for a copy of the frame, which nothing else uses.
    pub(crate) unsafe fn copied_below(self, top: usize) -> Self {
        let vectors = (top - self.vector_bytes()) & !63;
        let copy = Self(vectors - FRAME_BYTES);
        // SAFETY: the caller guarantees the space, and `at` the two parts that are read.
        unsafe {
            (vectors as *mut u8).copy_from_nonoverlapping(self.get(VECTORS) as *const u8, self.vector_bytes());
            (copy.0 as *mut u8).copy_from_nonoverlapping(self.0 as *const u8, FRAME_BYTES);
        }
        copy.set(VECTORS, vectors);
        copy
    }

    /// Makes the thread resume in a signal handler, which gets `saved` and returns through `restorer`.
    pub(crate) fn enter_handler(self, saved: Self, signal: i32, handler: usize, restorer: Option<usize>) {
        saved.write(-8, restorer.unwrap_or(0));
        self.set(STACK, saved.0 - 8);
        self.set(PLACE, handler);
        self.set(RDI, signal as usize);
        self.set(RSI, saved.0 + INFO_AT as usize);
        self.set(RDX, saved.0);
        self.set(RAX, 0);
        self.set(FLAGS, self.get(FLAGS) & !(DIRECTION_FLAG | TRAP_FLAG));
    }

    /// Handles `rt_sigreturn`: restores the registers from the frame that was saved for the handler, and returns that frame.
    ///
    /// # Safety
    /// The thread's stack pointer is where `enter_handler` has left it.
    pub(crate) unsafe fn leave_handler(self) -> Self {
        let saved = Self(self.stack());
        (0..=FLAGS).for_each(|register| self.set(register, saved.get(register)));
        let bytes = self.vector_bytes().min(saved.vector_bytes());
        // SAFETY: both frames have vector registers of at least this size.
        unsafe { (self.get(VECTORS) as *mut u8).copy_from(saved.get(VECTORS) as *const u8, bytes) };
        saved
    }

    /// Resumes the thread with the registers of this frame.
    ///
    /// # Safety
    /// Nothing on the present stack is used again.
    pub(crate) unsafe fn resume(self) -> ! {
        // SAFETY: `rt_sigreturn` finds a whole frame at the stack pointer, and does not return.
        unsafe {
            asm!("mov rsp, {}", "jmp {}", in(reg) self.0, in(reg) raw::routine(), in("rax") nr::RT_SIGRETURN, options(noreturn))
        }
    }

    /// Whether the thread is single-stepped.
    pub(crate) fn is_stepping(self) -> bool {
        self.get(FLAGS) & TRAP_FLAG != 0
    }

    pub(crate) fn set_stepping(self, is_on: bool) {
        self.set(FLAGS, self.get(FLAGS) & !TRAP_FLAG | if is_on { TRAP_FLAG } else { 0 });
    }

    /// Returns all registers in which a loop could count.
    pub(crate) fn registers(self) -> impl Iterator<Item = usize> {
        // The sixteen XMM registers begin at offset 160.
        let vectors = (0..32).map(move |n| Self(self.get(VECTORS)).read(160 + 8 * n));
        (0..FLAGS).map(move |register| self.get(register)).chain([self.get(FLAGS) & !RESUME_FLAG]).chain(vectors)
    }

    /// If the thread has faulted at `rdtsc`, `rdtscp` or `cpuid`, emulates and skips that instruction, and returns `true`.
    pub(crate) fn asks_processor(self, now: impl FnOnce() -> u64) -> bool {
        /// The `si_code` of a protection fault: the processor has fetched the instruction, and refused it.
        const PROTECTION: i32 = 0x80;
        let code = Self(self.place());
        if self.info()[2] != PROTECTION || self.place() >> 47 != 0 || code.read::<u8>(0) != 0x0f {
            return false;
        }
        // All three begin with 0x0f. Then 0xa2 is `cpuid`, 0x31 is `rdtsc`, and 0x01 0xf9 is `rdtscp`.
        match code.read::<u8>(1) {
            0xa2 => {
                let answer = emulate_cpuid(self.get(RAX) as u32, self.get(RCX) as u32);
                [RAX, RBX, RCX, RDX]
                    .into_iter()
                    .zip(answer)
                    .for_each(|(register, value)| self.set(register, value as usize));
                self.skip(2);
                return true;
            }
            0x31 => self.skip(2),
            0x01 if code.read::<u8>(2) == 0xf9 => {
                self.skip(3);
                self.set(RCX, 0);
            }
            _ => return false,
        }
        let now = now() as usize;
        self.set(RAX, now & 0xffff_ffff);
        self.set(RDX, now >> 32);
        true
    }
}

/// Returns the length of the instruction with which `code` begins, or `None` if it is cut off.
pub(crate) fn instruction_length(code: &[u8]) -> Option<usize> {
    let is_prefix =
        |byte: &&u8| matches!(byte, 0x26 | 0x2e | 0x36 | 0x3e | 0x40..=0x4f | 0x64..=0x67 | 0xf0 | 0xf2 | 0xf3);
    let (prefixes, rest) = code.split_at(code.iter().take_while(is_prefix).count());
    // `REX.W` makes the operand 64 bits wide, and the prefix 0x66 makes it 16. `word` is the size of an immediate for it.
    let is_wide = matches!(prefixes.last(), Some(0x48..=0x4f));
    let word = if prefixes.contains(&0x66) && !is_wide { 2 } else { 4 };
    // The opcode map, and the opcode's index behind the escape bytes, or the VEX (0xc4, 0xc5) or EVEX (0x62) prefix.
    let (map, at) = match *rest {
        [0x0f, 0x38, ..] => (2, 2),
        [0x0f, 0x3a, ..] => (3, 2),
        [0x0f, ..] => (1, 1),
        [0xc5, ..] => (1, 2),
        [0xc4, more, ..] => (more & 31, 3),
        [0x62, more, ..] => (more & 7, 4),
        _ => (0, 0),
    };
    // By Intel's opcode tables: whether a ModR/M byte follows the opcode, and how many bytes its immediate has.
    let (has_modrm, immediate_bytes) = match (map, *rest.get(at)?) {
        (0, operation @ ..=0x3f) => [(true, 0), (true, 0), (false, [1, word][usize::from(operation & 1)]), (false, 0)]
            [usize::from(operation & 7) / 2],
        (0, 0xf6 | 0xf7) if rest.get(1)? >> 3 & 7 > 1 => (true, 0),
        (0, 0x69 | 0x81 | 0xc7 | 0xf7) => (true, word),
        (0, 0x6b | 0x80 | 0x83 | 0xc0 | 0xc1 | 0xc6 | 0xf6)
        | (1, 0x70..=0x73 | 0xa4 | 0xac | 0xba | 0xc2 | 0xc4..=0xc6)
        | (3, _) => (true, 1),
        (0, 0x6a | 0x70..=0x7f | 0xa8 | 0xb0..=0xb7 | 0xcd | 0xe0..=0xe7 | 0xeb) => (false, 1),
        (0, 0xc2 | 0xca) => (false, 2),
        (0, 0xc8) => (false, 3),
        (0, 0xe8 | 0xe9) | (1, 0x80..=0x8f) => (false, 4),
        (0, 0xb8..=0xbf) if is_wide => (false, 8),
        (0, 0xa0..=0xa3) => (false, 8),
        (0, 0x68 | 0xa9 | 0xb8..=0xbf) => (false, word),
        (0, 0x50..=0x5f | 0x6c..=0x6f | 0x90..=0xcf | 0xd7 | 0xec..=0xfd)
        | (1, 0x04..=0x0b | 0x30..=0x37 | 0x77 | 0xa0..=0xa2 | 0xa8..=0xaa | 0xc8..=0xcf) => (false, 0),
        _ => (true, 0),
    };
    let operand = if has_modrm { operand_length(&rest[at + 1..])? } else { 0 };
    Some(prefixes.len() + at + 1 + operand + immediate_bytes)
}

/// Returns the length of a ModR/M byte, with its index byte and displacement.
fn operand_length(code: &[u8]) -> Option<usize> {
    let (mode, register) = (code.first()? >> 6, code[0] & 7);
    let has_index = mode != 3 && register == 4;
    let base = if has_index { code.get(1)? & 7 } else { register };
    // The displacement's size follows from the mode. In mode 0, only the base 5 has one.
    Some(1 + usize::from(has_index) + [if base == 5 { 4 } else { 0 }, 1, 4, 0][usize::from(mode)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_has_faulted_at_cpuid_is_told_of_no_random_numbers() {
        let code = [0x0f_u8, 0xa2];
        for (leaf, register, hidden) in [(1, RCX, 1 << 30), (7, RBX, 1 << 18)] {
            let mut context = [0_usize; FRAME_BYTES / 8];
            let frame = Frame(context.as_mut_ptr() as usize);
            frame.set_info(core::array::from_fn(|n| if n == 2 { 0x80 } else { 0 }));
            frame.set(PLACE, code.as_ptr() as usize);
            frame.set(RAX, leaf);
            let is_answered = frame.asks_processor(|| 0);
            allow_cpuid(true);
            assert!(is_answered && frame.place() == code.as_ptr_range().end as usize);
            assert!(frame.get(register) != 0 && frame.get(register) & hidden == 0, "{leaf}");
        }
    }

    #[test]
    fn instructions_have_their_lengths() {
        let instructions: [&[u8]; 14] = [
            &[0x0f, 0x05],
            &[0xf3, 0x0f, 0x1e, 0xfa],
            &[0xb8, 0x0f, 0x05, 0, 0],
            &[0x48, 0xb8, 1, 2, 3, 4, 5, 6, 7, 8],
            &[0x48, 0x3d, 0, 0xf0, 0xff, 0xff],
            &[0x0f, 0x44, 0x05, 1, 2, 3, 4],
            &[0x64, 0x48, 0x8b, 0x04, 0x25, 0x28, 0, 0, 0],
            &[0x66, 0xc7, 0x44, 0x24, 0x08, 1, 0],
            &[0xf7, 0xd8],
            &[0xf6, 0x47, 0x08, 0x01],
            &[0x66, 0x2e, 0x0f, 0x1f, 0x84, 0, 0, 0, 0, 0],
            &[0xc5, 0xf8, 0x77],
            &[0xc4, 0xe3, 0x7d, 0x39, 0xc1, 0x01],
            &[0x62, 0xe1, 0xfe, 0x28, 0x6f, 0x4e, 0x01],
        ];
        for code in instructions {
            assert_eq!(instruction_length(&[code, &[0x90; 8]].concat()), Some(code.len()), "{code:x?}");
        }
        assert_eq!(instruction_length(&[0x48, 0x8b]), None);
    }
}
