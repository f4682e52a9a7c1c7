//! A replacement for the vDSO, the small library through which Linux offers its clock to programs. This one reads the
//! simulated clock without a trap, which matters because Go reads it all the time.

use core::mem::offset_of;

use crate::{
    abi::Timespec,
    files::system,
    image::{EXECUTABLE, Header, PT_DYNAMIC, PT_LOAD, READABLE, Segment},
    processor::{self, CLOCK_SYMBOL},
    threads, time,
};

/// The offsets in `names` of the names of the library, the symbol and its version.
const NAMES_AT: [usize; 3] = [1, 24, 56];

#[repr(C)]
struct Library {
    header: Header,
    segments: [Segment; 2],
    dynamic: [[usize; 2]; 10],
    /// `Elf64_Sym`: name, kind and section in one word; value; size.
    symbols: [[usize; 3]; 2],
    /// `Elf64_Verdef` with its `Elf64_Verdaux`.
    versions: [[u32; 7]; 2],
    /// One bucket, two symbols.
    hash: [u32; 5],
    version_of_symbol: [u16; 2],
    names: [u8; 80],
}

/// Builds the library in new memory, and returns its address.
pub(crate) fn build() -> Option<usize> {
    /// A global function in section 1.
    const FUNCTION: usize = 0x0001_0012 << 32;
    let start = system::memory(size_of::<Library>())?.as_mut_ptr().cast::<()>().cast::<Library>();
    let texts = [&b"linux-vdso.so.1"[..], CLOCK_SYMBOL[0], CLOCK_SYMBOL[1]];
    let mut names = [0; 80];
    NAMES_AT.into_iter().zip(texts).for_each(|(at, text)| names[at..][..text.len()].copy_from_slice(text));
    let segment = |kind, flags, at, memory_bytes| Segment {
        kind,
        flags,
        offset: at,
        address: at,
        physical: at,
        file_bytes: memory_bytes,
        memory_bytes,
        alignment: 8,
    };
    // Format 1 and flags; index and one name; hash; offsets of the `Elf64_Verdaux` and the next entry; the name; no next name.
    let version = |n: usize, flags: u32, index: u32, next| {
        [1 | flags << 16, index | 1 << 16, hash(texts[n]), 20, next, NAMES_AT[n] as u32, 0]
    };
    let library = Library {
        header: Header::for_library(2),
        segments: [
            segment(PT_LOAD, READABLE | EXECUTABLE, 0, size_of::<Library>()),
            segment(PT_DYNAMIC, READABLE, offset_of!(Library, dynamic), 160),
        ],
        dynamic: [
            [4, offset_of!(Library, hash)],                        // `DT_HASH`
            [5, offset_of!(Library, names)],                       // `DT_STRTAB`
            [6, offset_of!(Library, symbols)],                     // `DT_SYMTAB`
            [10, names.len()],                                     // `DT_STRSZ`
            [11, 24],                                              // `DT_SYMENT`
            [14, NAMES_AT[0]],                                     // `DT_SONAME`
            [0x6fff_fff0, offset_of!(Library, version_of_symbol)], // `DT_VERSYM`
            [0x6fff_fffc, offset_of!(Library, versions)],          // `DT_VERDEF`
            [0x6fff_fffd, 2],                                      // `DT_VERDEFNUM`
            [0, 0],                                                // `DT_NULL`
        ],
        // The function lies outside the library, but programs only add the symbol's value to the base address.
        symbols: [[0; 3], [FUNCTION | NAMES_AT[1], (clock as *const () as usize).wrapping_sub(start as usize), 1]],
        // The library's own name as the base version, which takes 28 bytes, and then the symbol's version.
        versions: [version(0, 1, 1, 28), version(2, 0, 2, 0)],
        hash: [1, 2, 1, 0, 0],
        version_of_symbol: [0, 2],
        names,
    };
    // SAFETY: the memory is new, as large as a `Library`, and aligned to a page.
    unsafe { start.write(library) };
    Some(start as usize)
}

/// The hash of a name, as ELF defines it.
fn hash(name: &[u8]) -> u32 {
    name.iter().fold(0, |hash: u32, byte| {
        let sum = (hash << 4).wrapping_add(u32::from(*byte));
        (sum ^ (sum >> 24 & 0xf0)) & 0x0fff_ffff
    })
}

/// `clock_gettime`
unsafe extern "C" fn clock(clock: i32, out: *mut Timespec) -> i32 {
    extern "C" fn read(clock: usize) -> i64 {
        time::read(threads::running_index(), clock as i32).ns()
    }
    // SAFETY: the caller's stack may be too small for a wait; the thread's own in the library is free while the program runs.
    // The caller guarantees a writable `Timespec`.
    unsafe {
        out.write(Timespec::of_ns(processor::call_on(clock as usize, read, threads::running().library_stack.get())));
    };
    0
}

#[cfg(test)]
mod tests {
    #[test]
    fn versions_have_the_hashes_that_runtimes_ask_for() {
        assert_eq!([super::hash(b"LINUX_2.6"), super::hash(b"LINUX_2.6.39")], [0x03ae_75f6, 0x075f_cb89]);
    }
}
