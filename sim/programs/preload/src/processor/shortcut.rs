//! Calls that Go makes all the time come without a trap.
//!
//! Where `mov eax, NUMBER; syscall` has been trapped often, the `mov` becomes a jump to a *stub*, which leads here. The
//! `syscall` stays for whoever jumps to it. The program sees what it would have seen after a trap: only `rcx` and `r11`
//! are lost, and its signals are handled behind the call.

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

/// None of them needs the registers of its thread.
const CALLS: [usize; 5] = [nr::FUTEX, nr::NANOSLEEP, nr::EPOLL_PWAIT, nr::EPOLL_WAIT, nr::SCHED_YIELD];

/// Of so many traps one is changed, so it is mostly a frequent one.
const TRAPS: u32 = 61;

/// Below where programs are linked to, so that no other mapping moves. A jump from a shared library does not reach it.
const STUBS: usize = 0x10_0000;
const STUBS_BYTES: usize = 4_096;
const STUB_BYTES: usize = 32;
const JUMP_BYTES: usize = 5;

static TRAPPED: TurnCell<u32> = TurnCell::new(0);
static USED_BYTES: TurnCell<usize> = TurnCell::new(0);
/// That of the running thread in the library.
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
    /// Where the program goes on.
    place: usize,
    /// Where `enter` jumps to.
    next: usize,
}

/// Another thread runs, which has this stack in the library.
pub(crate) fn use_stack(top: usize) {
    STACK.set(top);
}

/// The filter has caught a call.
pub(crate) fn was_trapped(frame: Frame) {
    let (number, _) = frame.call();
    let is_near = (STUBS + STUBS_BYTES..1 << 31).contains(&frame.place());
    if is_near
        && CALLS.contains(&number)
        && TRAPPED.change(|count| (count + 1) % TRAPS) == TRAPS - 1
        && let Some((parts, bytes)) = frame.extended_vectors()
    {
        VECTOR_PARTS.set(parts);
        VECTOR_BYTES.set(bytes);
        use_stack(threads::running().library_stack.get());
        lay(number, frame.place());
    }
}

/// Changes the call that ends at `behind`, if it has the usual form and the machine allows that.
fn lay(number: usize, behind: usize) {
    const MOVE_TO_EAX: u8 = 0xb8;
    const MOVE_TO_ECX: u8 = 0xb9;
    const JUMP: u8 = 0xe9;
    const JUMP_THROUGH_NEXT_WORD: [u8; 6] = [0xff, 0x25, 0, 0, 0, 0];
    let with_word = |operation: u8, word: usize| {
        let [a, b, c, d] = (word as u32).to_le_bytes();
        [operation, a, b, c, d]
    };
    let (site, load) = (behind - CALL.len() - JUMP_BYTES, with_word(MOVE_TO_EAX, number));
    // SAFETY: the bytes are on the page of an instruction that has just run.
    if site / 4_096 != (behind - 1) / 4_096 || unsafe { *(site as *const [u8; JUMP_BYTES]) } != load {
        return;
    }
    let Some(stub) = new_stub() else { return };
    let entry = (enter as *const () as usize).to_le_bytes();
    let mut bytes = load.into_iter().chain(with_word(MOVE_TO_ECX, behind)).chain(JUMP_THROUGH_NEXT_WORD).chain(entry);
    let code: [u8; STUB_BYTES] = core::array::from_fn(|_| bytes.next().unwrap_or(0));
    // Written in this way, pages keep their rights, and a file that is mapped does not change.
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
        USED_BYTES.set(STUBS_BYTES);
    }
    (USED_BYTES.get() < STUBS_BYTES).then(|| STUBS + USED_BYTES.change(|bytes| bytes + STUB_BYTES))
}

/// Where stubs lead, with the place behind the call in `rcx`. Other threads may run before it goes on there, so it keeps
/// all vector registers.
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

/// Leads to the trap, which has the frame that handlers of signals need.
#[unsafe(naked)]
unsafe extern "C" fn for_handlers() {
    naked_asm!("ud2")
}

/// If a thread has come to the trap only for its handlers, it is back at its call.
pub(crate) fn returns(frame: Frame) -> bool {
    let is_it = frame.place() == for_handlers as *const () as usize;
    if is_it {
        frame.set(PLACE, frame.get(RCX));
    }
    is_it
}
