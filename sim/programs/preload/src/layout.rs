//! Gives a program the same addresses in every run, whether or not the kernel randomises them. Randomisation cannot simply
//! be turned off, since Docker's default profile refuses that `personality` call.
//!
//! The kernel puts a mapping at the highest free address below a random base. So all free addresses between a fixed
//! ceiling and that base are reserved, and mappings go down from the ceiling. A program's stack and heap get fixed places.

use core::ffi::{CStr, c_char};

use crate::{
    abi::{self, nr},
    libc::Original,
    loader,
    raw::{self, Arguments},
    turn_cell::TurnCell,
};

// These positions are in 4,096ths of the address space. Those of a program are near where Linux loads it, since sanitizers
// accept few others.
const STACK_TOP: usize = 0xaa2;
const HEAP: usize = 0xaa4;
const PROGRAM_CEILING: usize = 0xad0;
/// The ceiling for a forked test function. It lies between the test's executable and the base, however Linux randomises them.
const FUNCTION_CEILING: usize = 0xde0;
/// The fallback ceiling. The base is far lower if the stack has no limit.
const LOW_CEILING: usize = 0x80;

/// Some file systems align mappings of this size and more, and others do not.
pub(crate) const HUGE_PAGE: usize = 2 << 20;

/// The largest page of any system.
const PAGE_MAX: usize = 64 << 10;

/// This much of the stack is mapped at once, so that no other mapping can take its place.
const STACK_BYTES: usize = 8 << 20;

const MAP_GROWSDOWN: usize = 0x100;

/// The ceiling in effect. Mappings from this address up are hidden from `/proc/self/maps`.
static HIDDEN_FROM: TurnCell<usize> = TurnCell::new(usize::MAX);

/// Pins the address of the fork server's heap, which forked test functions inherit, unless a constructor has used the heap.
///
/// # Safety
/// `count` and `arguments` are `main`'s `argc` and `argv`, still where the kernel has put them.
pub(crate) unsafe fn pin_for_fork_server(count: usize, arguments: *const *mut c_char) {
    static BREAK: Original = Original::of(c"__curbrk");
    // SAFETY: glibc's variable is a pointer, which is null until the heap is used. The caller guarantees both lists.
    unsafe {
        let variables = arguments.add(count + 1);
        let last = (0..usize::MAX).map(|n| *variables.add(n)).take_while(|text| !text.is_null()).last();
        let heap_end = BREAK.address().cast::<usize>().as_ref();
        if let (Some(last), Some(0)) = (last, heap_end) {
            let end = last.addr() + CStr::from_ptr(last).count_bytes() + 1;
            inform_kernel(arguments.addr(), [(*arguments).addr(), (*variables).addr(), end]);
        }
    }
}

/// Pins the addresses that a forked test function maps from here on. It runs in a new thread, so those include its stack and
/// what it allocates.
pub(crate) fn pin_for_function() {
    reserve_above(FUNCTION_CEILING);
}

/// Pins all addresses of the program that is about to be loaded. Returns its stack.
///
/// # Safety
/// `stack` is as the kernel has made it, and nothing uses the heap.
pub(crate) unsafe fn pin_for_program(stack: *mut usize) -> *mut usize {
    let Some(ceiling) = reserve_above(PROGRAM_CEILING) else { return stack };
    // SAFETY: the caller guarantees the stack and the heap.
    let Some(moved) = (unsafe { move_stack_and_heap(stack) }) else { return stack };
    HIDDEN_FROM.set(ceiling);
    moved
}

/// Whether a line of `/proc/self/maps` describes a mapping that the kernel has placed, and that is not the program's.
pub(crate) fn hides(line: &[u8]) -> bool {
    let digits = line.iter().map_while(|digit| char::from(*digit).to_digit(16));
    let start = digits.fold(0, |start, digit| start << 4 | digit as usize);
    start >= HIDDEN_FROM.get() && !(address(STACK_TOP - 1)..address(PROGRAM_CEILING)).contains(&start)
}

/// `mmap`, at an address that does not depend on the file system of the file.
///
/// # Safety
/// Any mapping that the call replaces is the program's.
pub(crate) unsafe fn map(mut arguments: Arguments) -> isize {
    let [hint, bytes, _, flags, ..] = arguments;
    let is_placed = hint != 0 || flags & (abi::MAP_ANONYMOUS | abi::MAP_FIXED | abi::MAP_FIXED_NOREPLACE) != 0;
    // A large file gets an anonymous reservation first, whose address no file system has a say in, and then replaces it.
    let reserved = if is_placed || bytes < HUGE_PAGE { None } else { map_anonymous(0, bytes, 0, 0) };
    if let Some(start) = reserved {
        arguments[0] = start;
        arguments[3] = flags | abi::MAP_FIXED;
    }
    // SAFETY: the call replaces what the caller guarantees, or the reservation, which nothing uses.
    unsafe {
        let result = raw::call(nr::MMAP, arguments);
        if let Some(start) = reserved.filter(|_| result < 0) {
            unmap(start, bytes);
        }
        result
    }
}

/// Converts a position in 4,096ths to an address. The size of the address space differs between machines, and is inferred
/// from the kernel's initial stack, which is at its end.
fn address(position: usize) -> usize {
    static END: TurnCell<usize> = TurnCell::new(0);
    if END.get() == 0 {
        END.set((&raw const position).addr().next_power_of_two());
    }
    END.get() / 4_096 * position
}

/// Reserves all free addresses above a ceiling at `position`, or at `LOW_CEILING`, and returns the ceiling's address.
/// Returns `None` if the kernel places mappings in another way, or the address space is limited.
fn reserve_above(position: usize) -> Option<usize> {
    const MADV_DONTDUMP: usize = 16;
    /// Larger than any gap between the existing mappings.
    const LARGE: usize = 1 << 28;
    // Two probes show how far down the kernel has got, and whether it places mappings downwards.
    let (first, lowest) = (map_anonymous(0, LARGE, 0, 0)?, map_anonymous(0, LARGE, 0, 0)?);
    let ceiling =
        [position, LOW_CEILING].map(address).into_iter().find(|ceiling| *ceiling < lowest && lowest < first)?;
    map_anonymous(ceiling, lowest - ceiling, 0, abi::MAP_FIXED_NOREPLACE)?;
    // SAFETY: the advice changes no memory. It also keeps the kernel from joining the next mapping to this one.
    unsafe { raw::call(nr::MADVISE, [ceiling, lowest - ceiling, MADV_DONTDUMP, 0, 0, 0]) };
    // Fills the remaining gaps above the ceiling with ever smaller mappings.
    for bytes in [256 << 10, 32 << 10, 4 << 10] {
        let below = core::iter::from_fn(|| map_anonymous(0, bytes, 0, 0)).find(|start| *start < ceiling)?;
        // SAFETY: this was just mapped, and shows that no gap of its size is left.
        unsafe { unmap(below, bytes) };
    }
    Some(ceiling)
}

/// Copies the arguments, the variables and the auxiliary vector to a new stack, and returns that.
///
/// # Safety
/// As for [`pin_for_program`].
unsafe fn move_stack_and_heap(old: *mut usize) -> Option<*mut usize> {
    const PLATFORM: usize = 15;
    const RANDOM_BYTES: usize = 16;
    const STACK_ALIGNMENT: usize = 16;
    const RLIMIT_STACK: usize = 3;
    // SAFETY: the caller guarantees a count, two lists of C strings that end with null, and pairs up to type 0. The new
    // stack has room for all of that: Linux takes arguments up to 128 KiB, or up to a quarter of the limit but at most 6 MiB.
    unsafe {
        let mut limits = [STACK_BYTES; 2];
        raw::call(nr::PRLIMIT64, [0, RLIMIT_STACK, 0, &raw mut limits as usize, 0, 0]);
        let bytes = limits[0].clamp(256 << 10, STACK_BYTES) & !(PAGE_MAX - 1);
        // An aligned stack could begin with a huge page, which every `exec` would have to clear.
        let top = address(STACK_TOP) - PAGE_MAX;
        map_anonymous(top - bytes, bytes, abi::READ_AND_WRITE, abi::MAP_FIXED_NOREPLACE | MAP_GROWSDOWN)?;
        let end = top - size_of::<usize>();
        let mut free = end;
        // Copies what word `word` of the old stack points to, a C string unless `bytes` is given, and points the word to the copy.
        let mut push = |word: usize, bytes: Option<usize>| {
            let from = *old.add(word) as *const u8;
            let bytes = bytes.unwrap_or_else(|| CStr::from_ptr(from.cast()).count_bytes() + 1);
            free -= bytes;
            (free as *mut u8).copy_from_nonoverlapping(from, bytes);
            *old.add(word) = free;
            free
        };
        // The words of the old stack: `argc`, the arguments, null, the variables, null, and the auxiliary vector.
        let argument_count = *old;
        let variables_start = argument_count + 2;
        let variables_end = (variables_start..usize::MAX).find(|word| *old.add(*word) == 0)?;
        // Programs that set their process title expect the strings to be contiguous. Each fold yields its lowest string.
        let variables = (variables_start..variables_end).rev().fold(end, |_, word| push(word, None));
        let arguments = (1..=argument_count).rev().fold(variables, |_, word| push(word, None));
        // Two entries of the auxiliary vector point to data on the stack.
        let mut entry = variables_end + 1;
        while *old.add(entry) != 0 {
            if let kind @ (PLATFORM | loader::AT_RANDOM) = *old.add(entry) {
                push(entry + 1, (kind == loader::AT_RANDOM).then_some(RANDOM_BYTES));
            }
            entry += 2;
        }
        let word_count = entry + 2;
        let new = ((free - word_count * size_of::<usize>()) & !(STACK_ALIGNMENT - 1)) as *mut usize;
        new.copy_from_nonoverlapping(old, word_count);
        inform_kernel(new.addr(), [arguments, variables, end]);
        Some(new)
    }
}

/// Moves the heap, and tells the kernel where the stack is, for `/proc/self`. This needs no privilege. A kernel without
/// `CONFIG_CHECKPOINT_RESTORE` refuses it, and the heap stays where it is.
///
/// # Safety
/// Nothing uses the heap.
unsafe fn inform_kernel(stack: usize, [arguments, variables, end]: [usize; 3]) {
    const SET_MM: usize = 35;
    const SET_MM_MAP: usize = 14;
    // No new auxiliary vector (null, of length 0), and no new executable (descriptor -1).
    const SAME_VECTOR_AND_FILE: [usize; 2] = [0, 0xffff_ffff << 32];
    /// `struct prctl_mm_map`
    #[repr(C)]
    struct Map {
        code: [usize; 2],
        data: [usize; 2],
        heap: [usize; 2],
        stack: usize,
        // The start and end of the arguments, then those of the environment.
        texts: [usize; 4],
        rest: [usize; 2],
    }
    let (heap, texts) = ([address(HEAP); 2], [arguments, variables, variables, end]);
    // The kernel only demands that the code is not empty, and that the data does not end before it begins.
    let map = Map { code: [heap[0] - 1, heap[0]], data: heap, heap, stack, texts, rest: SAME_VECTOR_AND_FILE };
    // SAFETY: the kernel reads the local `map`, and the caller guarantees the rest.
    unsafe { raw::call(nr::PRCTL, [SET_MM, SET_MM_MAP, &raw const map as usize, size_of::<Map>(), 0, 0]) };
}

fn map_anonymous(start: usize, bytes: usize, prot: usize, flags: usize) -> Option<usize> {
    let flags = flags | abi::MAP_PRIVATE | abi::MAP_ANONYMOUS;
    // SAFETY: no caller passes `MAP_FIXED`, so no mapping is replaced.
    let mapped = usize::try_from(unsafe { raw::call(nr::MMAP, [start, bytes, prot, flags, usize::MAX, 0]) });
    mapped.ok().filter(|mapped| start == 0 || start == *mapped)
}

/// # Safety
/// Nothing uses the range.
unsafe fn unmap(start: usize, bytes: usize) {
    // SAFETY: the caller guarantees that.
    unsafe { raw::call(nr::MUNMAP, [start, bytes, 0, 0, 0, 0]) };
}
