//! Reads ELF programs and libraries, from files and from memory, and maps them.

use core::{ffi::CStr, ops::Range};

use crate::{
    abi::{self, errno, nr},
    files::system::{self, done},
    processor, raw,
};

pub(crate) const PT_LOAD: u32 = 1;
pub(crate) const PT_DYNAMIC: u32 = 2;
pub(crate) const PT_INTERP: u32 = 3;
/// `PT_GNU_EH_FRAME`: the segment with the index of the unwind information, which lists the functions.
pub(crate) const FUNCTIONS: u32 = 0x6474_e550;

/// Bits of a segment's `flags`.
pub(crate) const EXECUTABLE: u32 = 1;
pub(crate) const READABLE: u32 = 4;

const SEGMENTS_MAX: usize = 64;

/// `Elf64_Ehdr`
#[repr(C)]
#[derive(Clone, Copy, Default)]
pub(crate) struct Header {
    identity: [u8; 16],
    kind: u16,
    machine: u16,
    version: u32,
    pub(crate) entry: usize,
    /// The offset of the table of segments (program headers), which has `phnum` entries.
    pub(crate) phoff: usize,
    shoff: usize,
    flags: u32,
    bytes: u16,
    segment_bytes: u16,
    pub(crate) phnum: u16,
    section_fields: [u16; 3],
}

impl Header {
    /// The magic number, followed by: 64 bits, little-endian, version 1.
    const IDENTITY: [u8; 16] = *b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0";
    const ET_EXEC: u16 = 2;
    const ET_DYN: u16 = 3;

    /// Builds the header of a library whose table of segments follows directly.
    pub(crate) fn for_library(segment_count: u16) -> Self {
        Self {
            identity: Self::IDENTITY,
            kind: Self::ET_DYN,
            machine: processor::MACHINE,
            version: 1,
            phoff: size_of::<Self>(),
            bytes: size_of::<Self>() as u16,
            segment_bytes: size_of::<Segment>() as u16,
            phnum: segment_count,
            ..Self::default()
        }
    }
}

/// `Elf64_Phdr`
#[repr(C)]
#[derive(Clone, Copy, Default)]
pub(crate) struct Segment {
    pub(crate) kind: u32,
    pub(crate) flags: u32,
    pub(crate) offset: usize,
    pub(crate) address: usize,
    pub(crate) physical: usize,
    pub(crate) file_bytes: usize,
    pub(crate) memory_bytes: usize,
    pub(crate) alignment: usize,
}

/// Returns the range of virtual addresses that the loadable segments span.
fn extent(segments: &[Segment]) -> Range<usize> {
    let loaded = || segments.iter().filter(|segment| segment.kind == PT_LOAD);
    let end = loaded().map(|segment| segment.address.saturating_add(segment.memory_bytes)).max();
    loaded().map(|segment| segment.address).min().unwrap_or(0)..end.unwrap_or(0)
}

/// A library in memory.
pub(crate) struct Image {
    pub(crate) start: usize,
    pub(crate) segments: &'static [Segment],
}

impl Image {
    /// # Safety
    /// A library whose addresses begin with 0 is mapped at `start`, and stays there.
    pub(crate) unsafe fn at(start: usize) -> Self {
        // SAFETY: the caller guarantees its first segment, in which are the header and the table of segments.
        unsafe {
            let header = &*(start as *const Header);
            Self {
                start,
                segments: core::slice::from_raw_parts((start + header.phoff) as *const _, header.phnum.into()),
            }
        }
    }

    pub(crate) fn extent(&self) -> Range<usize> {
        self.start..self.start + extent(self.segments).end
    }
}

/// Applies this library's relative relocations, as a loader would. The library can call nothing before that.
///
/// # Safety
/// The kernel has just mapped the library at `start`, and `dynamic` is its dynamic section.
#[cfg(preload)]
pub(crate) unsafe extern "C" fn relocate(start: usize, mut dynamic: *const [usize; 2]) {
    // `DT_RELA` and `DT_RELASZ`: where the table of relocations is, and its size.
    const TABLE: usize = 7;
    const TABLE_BYTES: usize = 8;
    let (mut table, mut bytes) = (0, 0);
    // SAFETY: the section ends with the kind 0. Its table has entries of three words, which name writable words.
    unsafe {
        while (*dynamic)[0] != 0 {
            match *dynamic {
                [TABLE, value] => table = start + value,
                [TABLE_BYTES, value] => bytes = value,
                _ => {}
            }
            dynamic = dynamic.add(1);
        }
        let (mut entry, end) = (table as *const [usize; 3], table + bytes);
        while (entry as usize) < end {
            if let [place, processor::RELATIVE, value] = *entry {
                ((start + place) as *mut usize).write_volatile(start + value);
            }
            entry = entry.add(1);
        }
    }
}

/// An open file that may be a program.
pub(crate) struct File(i32);

impl File {
    pub(crate) fn open(path: &CStr) -> Result<Self, i32> {
        // A copied file may still lack its content.
        crate::files::pending::fill(path);
        // Only a file's owner may ask for `O_NOATIME`.
        done(system::open(path, abi::CLOEXEC | abi::O_NOATIME, 0))
            .or_else(|_| done(system::open(path, abi::CLOEXEC, 0)))
            .map(|fd| Self(fd as i32))
    }

    /// Fills `out` from `offset`. Returns whether the file had enough bytes.
    pub(crate) fn read_at<T: Plain>(&self, out: &mut [T], offset: usize) -> bool {
        let arguments = [self.0 as usize, out.as_mut_ptr() as usize, size_of_val(out), offset, 0, 0];
        // SAFETY: the kernel writes at most the bytes of `out`, for whose type any bytes are valid.
        unsafe { raw::call(nr::PREAD64, arguments) == size_of_val(out) as isize }
    }

    /// Reads the ELF header and the table of segments. Fails with `ENOEXEC` unless this is a program for this processor.
    pub(crate) fn read_program(&self) -> Result<Program<'_>, i32> {
        let (mut header, mut segments) = ([Header::default()], [Segment::default(); SEGMENTS_MAX]);
        let is_whole = self.read_at(&mut header, 0);
        let [header] = header;
        let is_valid = is_whole
            && header.identity[..6] == Header::IDENTITY[..6]
            && header.machine == processor::MACHINE
            && matches!(header.kind, Header::ET_EXEC | Header::ET_DYN)
            && segments.get_mut(..header.phnum.into()).is_some_and(|segments| self.read_at(segments, header.phoff));
        if is_valid && !extent(&segments).is_empty() {
            Ok(Program { file: self, header, segments })
        } else {
            Err(errno::ENOEXEC)
        }
    }
}

impl Drop for File {
    fn drop(&mut self) {
        raw::close(self.0);
    }
}

/// Types that consist only of numbers, without padding, so any bytes are a valid value.
pub(crate) trait Plain {}
impl Plain for u8 {}
impl Plain for Header {}
impl Plain for Segment {}

pub(crate) struct Program<'a> {
    file: &'a File,
    pub(crate) header: Header,
    segments: [Segment; SEGMENTS_MAX],
}

impl Program<'_> {
    /// Returns the path of the program's dynamic loader, or `None` if it is linked statically.
    pub(crate) fn interpreter<'a>(&self, buffer: &'a mut [u8; 256]) -> Option<&'a [u8]> {
        let segment = self.segments.iter().find(|segment| segment.kind == PT_INTERP)?;
        self.file.read_at(&mut buffer[..segment.file_bytes.min(256)], segment.offset);
        buffer.split(|byte| *byte == 0).next()
    }

    /// Returns the virtual address of the table of segments, without the load bias.
    pub(crate) fn table_address(&self) -> usize {
        let has_table =
            |it: &&Segment| it.kind == PT_LOAD && (it.offset..it.offset + it.file_bytes).contains(&self.header.phoff);
        self.segments.iter().find(has_table).map_or(0, |segment| segment.address + self.header.phoff - segment.offset)
    }

    /// Maps the program as the kernel would. Returns the load bias, which is added to each of its virtual addresses.
    pub(crate) fn map(&self, page: usize) -> Result<usize, i32> {
        const PROT_NONE: usize = 0;
        const NO_FILE: i32 = -1;
        let Range { start, end } = extent(&self.segments);
        let anonymous = abi::MAP_PRIVATE | abi::MAP_ANONYMOUS;
        let loaded = || self.segments.iter().filter(|segment| segment.kind == PT_LOAD);
        let map = |address: usize, end: usize, prot, flags, fd: i32, offset| {
            // SAFETY: a fixed mapping lies within the range that the first mapping has reserved, which replaces nothing.
            done(unsafe { raw::call(nr::MMAP, [address, end - address, prot, flags, fd as usize, offset]) })
                .map(|it| it as usize)
        };
        let start = start & !(page - 1);
        // The whole range is reserved first. An `ET_EXEC` must be at its own addresses; others go where the kernel finds room.
        let bias = if self.header.kind == Header::ET_EXEC {
            map(start, end, PROT_NONE, anonymous | abi::MAP_FIXED_NOREPLACE, NO_FILE, 0)? - start
        } else {
            let alignment = loaded().map(|segment| segment.alignment).fold(page, usize::max);
            let reserved = map(0, end - start + alignment - page, PROT_NONE, anonymous, NO_FILE, 0)?;
            reserved.next_multiple_of(alignment) - start
        };
        for segment in loaded() {
            // ELF has the three bits in the opposite order.
            let prot = (segment.flags.reverse_bits() >> 29) as usize;
            let first_page = (bias + segment.address) & !(page - 1);
            // Where the segment's zero-filled part (`.bss`) begins.
            let mut zeros = bias + segment.address + segment.file_bytes;
            if segment.file_bytes == 0 {
                zeros = first_page;
            } else {
                let offset = segment.offset & !(page - 1);
                map(first_page, zeros, prot, abi::MAP_PRIVATE | abi::MAP_FIXED, self.file.0, offset)?;
            }
            // The zeros fill the rest of the last page from the file, and then anonymous pages.
            let next_page = zeros.next_multiple_of(page);
            let segment_end = bias + segment.address + segment.memory_bytes;
            let is_writable = prot & abi::PROT_WRITE as usize != 0;
            if segment.memory_bytes > segment.file_bytes && is_writable {
                // SAFETY: it is the rest of a page that was just mapped, writable and private.
                unsafe { (zeros as *mut u8).write_bytes(0, next_page - zeros) };
            }
            if segment_end > next_page {
                map(next_page, segment_end, prot, anonymous | abi::MAP_FIXED, NO_FILE, 0)?;
            }
        }
        Ok(bias)
    }
}
