//! The fallback where the machine allows no seccomp filter. Each system call instruction in glibc is replaced by an illegal
//! instruction, so the call is still trapped. Calls that a program makes without glibc then reach the kernel.

use crate::{
    abi::{self, nr},
    image::{EXECUTABLE, FUNCTIONS, Image, PT_LOAD},
    life::life,
    processor::{self, CALL, REFUSED_CALL},
    raw,
};

/// Patches a library's system calls, if there is no filter.
///
/// # Safety
/// A library is mapped at `start`, and stays there.
pub(crate) unsafe fn if_unfiltered(start: usize) {
    /// The page sizes that a system may have.
    const PAGE_SIZES: [usize; 3] = [4 << 10, 16 << 10, 64 << 10];
    if !life().is_unfiltered.get() {
        return;
    }
    // SAFETY: the caller guarantees the library.
    let image = unsafe { Image::at(start) };
    let functions = function_starts(&image);
    for segment in image.segments.iter().filter(|it| it.kind == PT_LOAD && it.flags & EXECUTABLE != 0) {
        let first = start + segment.address;
        let protect = |rights| {
            PAGE_SIZES.iter().any(|page| {
                let arguments = [first & !(page - 1), segment.memory_bytes + first % page, rights, 0, 0, 0];
                // SAFETY: the code stays executable. The kernel refuses an address that does not begin one of its pages.
                unsafe { raw::call(nr::MPROTECT, arguments) == 0 }
            })
        };
        if protect(abi::READ_AND_EXECUTE | abi::READ_AND_WRITE) {
            // SAFETY: the segment is mapped and now writable, and none of its code runs meanwhile.
            let code = unsafe { core::slice::from_raw_parts_mut(first as *mut u8, segment.memory_bytes) };
            let length = code.len();
            // Each function reaches to the next one, or to the end of the segment.
            let mut offsets = functions.clone().filter_map(|address| address.checked_sub(first)).peekable();
            while let Some(offset) = offsets.next() {
                let end = offsets.peek().map_or(length, |next| length.min(*next));
                if let Some(function) = code.get_mut(offset..end) {
                    patch(function);
                }
            }
            protect(abi::READ_AND_EXECUTE);
        }
    }
}

/// Returns the start addresses of a library's functions, in order, from the table that unwinding uses.
fn function_starts(image: &Image) -> impl Iterator<Item = usize> + Clone {
    /// Version 1; a pointer and a count of 32 bits; pairs of offsets from the table.
    const USUAL_FORMAT: u32 = u32::from_le_bytes([1, 0x1b, 0x03, 0x3b]);
    let table = image
        .segments
        .iter()
        .find(|segment| segment.kind == FUNCTIONS)
        .map(|segment| (image.start + segment.address, segment.memory_bytes));
    // SAFETY: the segment is mapped, and its words are aligned.
    let words =
        table.map_or(&[][..], |(place, bytes)| unsafe { core::slice::from_raw_parts(place as *const i32, bytes / 4) });
    // The format, the pointer and the count take three words. The first word of each pair is a function's start.
    let pairs = if words.len() > 3 && words[0] as u32 == USUAL_FORMAT { &words[3..] } else { &[] };
    pairs.iter().step_by(2).map(move |offset| (words.as_ptr() as usize).wrapping_add_signed(*offset as isize))
}

/// Replaces a function's system calls. It is decoded from its start, since their bytes may occur inside other instructions.
fn patch(function: &mut [u8]) {
    let Some(last) = function.windows(CALL.len()).rposition(|bytes| bytes == CALL) else { return };
    let mut at = 0;
    while at <= last
        && let Some(length) = processor::instruction_length(&function[at..])
    {
        if function[at..].starts_with(&CALL) {
            function[at..][..CALL.len()].copy_from_slice(&REFUSED_CALL);
            processor::has_written_code(function[at..].as_ptr() as usize);
        }
        at += length;
    }
}
