//! A fast path without a trap, for the system calls that Go makes all the time.
//!
//! Where `mov eax, NUMBER; syscall` has been trapped often, the `mov` becomes a jump to a *stub*, which leads here. The
//! `syscall` stays for whoever jumps to it. The program sees what it would have seen after a trap: only `rcx` and `r11`
//! are lost, and its signals are handled after the call.

use core::arch::naked_asm;

use super::{CALL, Frame, PLACE, RCX};
use crate::{
    abi::{self, nr},
    calls,
    files::system,
    raw::{self, Arguments},
    signals, threads,
    turn_cell::TurnCell,
};

/// The calls that can take the fast path. None of them needs the registers of its thread.
const CALLS: [usize; 5] = [nr::FUTEX, nr::NANOSLEEP, nr::EPOLL_PWAIT, nr::EPOLL_WAIT, nr::SCHED_YIELD];

/// One trap in this many has its call site patched, so that mostly frequent sites are.
const PATCH_EVERY: u32 = 61;

/// The stubs' address. It is below where programs are linked, so no other mapping moves. Shared libraries cannot jump so far.
const STUBS: usize = 0x10_0000;
const STUBS_BYTES: usize = 4_096;
const STUB_BYTES: usize = 32;
const JUMP_BYTES: usize = 5;

static TRAPPED: TurnCell<u32> = TurnCell::new(0);
static USED_BYTES: TurnCell<usize> = TurnCell::new(0);
/// The running thread's stack in the library.
static STACK: TurnCell<usize> = TurnCell::new(0);
static VECTOR_PARTS: TurnCell<u32> = TurnCell::new(0);
static VECTOR_BYTES: TurnCell<usize> = TurnCell::new(0);

/// The registers as `enter` has pushed them.
#[repr(C)]
struct Registers {
    arguments: Arguments,
    /// The call's number, and then its result.
    number: usize,
    flags: usize,
    /// The address at which the program resumes.
    place: usize,
    /// Where `enter` jumps to.
    next: usize,
}

/// Sets the library stack of the thread that runs next.
pub(crate) fn use_stack(top: usize) {
    STACK.set(top);
}

/// Called when the filter has trapped a call. Now and then patches its site.
pub(crate) fn was_trapped(frame: Frame) {
    let (number, _) = frame.call();
    // A stub can be reached only from the first 2 GiB, since jumps and addresses have 32 bits.
    let is_near = (STUBS + STUBS_BYTES..1 << 31).contains(&frame.place());
    if is_near
        && CALLS.contains(&number)
        && TRAPPED.change(|count| (count + 1) % PATCH_EVERY) == PATCH_EVERY - 1
        && let Some((parts, bytes)) = frame.extended_vectors()
    {
        VECTOR_PARTS.set(parts);
        VECTOR_BYTES.set(bytes);
        use_stack(threads::running().library_stack.get());
        patch_site(number, frame.place());
    }
}

/// Patches the call that ends at `call_end`, if it has the usual form and the machine allows that.
fn patch_site(number: usize, call_end: usize) {
    const MOVE_TO_EAX: u8 = 0xb8;
    const MOVE_TO_ECX: u8 = 0xb9;
    const JUMP: u8 = 0xe9;
    const JUMP_THROUGH_NEXT_WORD: [u8; 6] = [0xff, 0x25, 0, 0, 0, 0];
    let with_word = |operation: u8, word: usize| {
        let [a, b, c, d] = (word as u32).to_le_bytes();
        [operation, a, b, c, d]
    };
    let (site, load) = (call_end - CALL.len() - JUMP_BYTES, with_word(MOVE_TO_EAX, number));
    // SAFETY: the bytes are on the page of an instruction that has just run.
    if site / 4_096 != (call_end - 1) / 4_096 || unsafe { *(site as *const [u8; JUMP_BYTES]) } != load {
        return;
    }
    let Some(stub) = new_stub() else { return };
    let entry = (enter as *const () as usize).to_le_bytes();
    // The stub is `mov eax, NUMBER; mov ecx, CALL_END; jmp enter`.
    let mut bytes = load.into_iter().chain(with_word(MOVE_TO_ECX, call_end)).chain(JUMP_THROUGH_NEXT_WORD).chain(entry);
    let code: [u8; STUB_BYTES] = core::array::from_fn(|_| bytes.next().unwrap_or(0));
    // Writing through `/proc/self/mem` keeps the pages' protection, and does not change a mapped file.
    let memory = system::open(c"/proc/self/mem", abi::O_WRONLY, 0) as i32;
    let write = |place: usize, code: &[u8]| system::seek(memory, place as i64, 0) > 0 && raw::write(memory, code) > 0;
    if write(stub, &code) {
        write(site, &with_word(JUMP, stub.wrapping_sub(site + JUMP_BYTES)));
    }
    raw::close(memory);
}

fn new_stub() -> Option<usize> {
    let flags = abi::MAP_PRIVATE | abi::MAP_ANONYMOUS | abi::MAP_FIXED_NOREPLACE;
    // SAFETY: the mapping replaces none.
    let map = || unsafe { raw::call(nr::MMAP, [STUBS, STUBS_BYTES, abi::READ_AND_EXECUTE, flags, usize::MAX, 0]) };
    if USED_BYTES.get() == 0 && map() != STUBS as isize {
        // The address is taken, so no stub will ever be made.
        USED_BYTES.set(STUBS_BYTES);
    }
    (USED_BYTES.get() < STUBS_BYTES).then(|| STUBS + USED_BYTES.change(|bytes| bytes + STUB_BYTES))
}

/// The target of all stubs, with the address after the call in `rcx`. Other threads may run before the thread resumes there,
/// so this saves all vector registers.
#[unsafe(naked)]
unsafe extern "C" fn enter() {
    naked_asm!(
        "mov r11, rsp; mov rsp, [rip + {stack}]",
        "push r11; push rcx; push rcx; pushfq; push rax",
        "push r9; push r8; push r10; push rdx; push rsi; push rdi",
        "push rbp; mov rbp, rsp; sub rsp, [rip + {bytes}]; and rsp, -64; cld; xor edx, edx",
        // `xrstor` demands zeros in the header, which `xsave` does not write.
        "mov eax, 8",
        "2: mov [rsp + 504 + 8 * rax], rdx; dec eax; jnz 2b",
        "mov eax, [rip + {parts}]; xsave64 [rsp]",
        "lea rdi, [rbp + 8]; call {answer}",
        "mov eax, [rip + {parts}]; xor edx, edx; xrstor64 [rsp]; leave",
        "pop rdi; pop rsi; pop rdx; pop r10; pop r8; pop r9",
        "pop rax; popfq; pop rcx; pop r11; pop rsp; jmp r11",
        stack = sym STACK,
        bytes = sym VECTOR_BYTES,
        parts = sym VECTOR_PARTS,
        answer = sym answer,
    )
}

extern "C" fn answer(saved: &mut Registers) {
    // SAFETY: number and arguments are those of a system call of the program, whose thread stays in it until this returns.
    match unsafe { calls::answer(saved.number, saved.arguments) } {
        signals::RESTART => saved.place -= CALL.len(),
        result => saved.number = result as usize,
    }
    saved.next = if calls::has_handlers_to_run() { for_handlers as *const () as usize } else { saved.place };
}

/// Causes a trap, which creates the frame that signal handlers need.
#[unsafe(naked)]
unsafe extern "C" fn for_handlers() {
    naked_asm!("ud2")
}

/// If the trap comes from `for_handlers`, moves the thread back to its call site, and returns `true`.
pub(crate) fn returns(frame: Frame) -> bool {
    let is_for_handlers = frame.place() == for_handlers as *const () as usize;
    if is_for_handlers {
        frame.set(PLACE, frame.get(RCX));
    }
    is_for_handlers
}
