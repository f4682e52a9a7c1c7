//! Safe wrappers of the real system calls on files. Those that return an `isize` return a result, or a negated `errno`.

use core::{
    ffi::CStr,
    ops::{Deref, DerefMut},
    ptr::NonNull,
};

use crate::{
    abi::{self, Timespec, nr},
    raw,
};

/// The current folder, for calls that take a folder.
const CWD: usize = abi::AT_FDCWD as usize;

/// A time that `utimensat` does not change.
const OMITTED: Timespec = Timespec { seconds: 0, nanoseconds: (1 << 30) - 2 };

/// `struct stat`. Its layout differs between processors only in the middle and in the padding at the end.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Status {
    /// The device that the file is on.
    pub(crate) device: u64,
    /// The inode number.
    pub(crate) number: u64,
    middle: [u32; 8],
    /// The size in bytes.
    pub(crate) size: i64,
    /// `st_blksize`: the preferred size of a write.
    pub(crate) block: u64,
    /// The 512-byte blocks in use.
    pub(crate) blocks: i64,
    /// `st_atime`: when the file was last read.
    pub(crate) read: Timespec,
    /// `st_mtime`: when its content last changed.
    pub(crate) changed: Timespec,
    /// `st_ctime`: when anything about it last changed.
    pub(crate) touched: Timespec,
    rest: [u64; if cfg!(target_arch = "x86_64") { 3 } else { 1 }],
}

// These are indices in `Status::middle`. The group follows the user.
const MODE_AT: usize = if cfg!(target_arch = "x86_64") { 2 } else { 0 };
const LINKS_AT: usize = if cfg!(target_arch = "x86_64") { 0 } else { 1 };
const USER_AT: usize = if cfg!(target_arch = "x86_64") { 3 } else { 2 };
const RDEV_AT: usize = if cfg!(target_arch = "x86_64") { 6 } else { 4 };

impl Status {
    /// Builds a status from a size, an `atime` and an `mtime`.
    pub(crate) fn of(size: u64, read: Timespec, changed: Timespec) -> Self {
        Self { size: size as i64, read, changed, ..Self::default() }
    }

    /// Type and permissions.
    pub(crate) const fn mode(&self) -> u32 {
        self.middle[MODE_AT]
    }

    /// Sets the type (`S_IF…`), and keeps the permissions.
    pub(crate) const fn set_kind(&mut self, kind: u32) {
        self.middle[MODE_AT] = self.mode() & !abi::S_IFMT | kind;
    }

    /// Returns the count of hard links.
    pub(crate) const fn links(&self) -> u32 {
        self.middle[LINKS_AT]
    }

    pub(crate) const fn set_links(&mut self, links: u32) {
        self.middle[LINKS_AT] = links;
    }

    /// Returns its user and its group.
    pub(super) const fn owner(&self) -> [u32; 2] {
        [self.middle[USER_AT], self.middle[USER_AT + 1]]
    }

    pub(super) const fn set_owner(&mut self, owner: [u32; 2]) {
        [self.middle[USER_AT], self.middle[USER_AT + 1]] = owner;
    }

    pub(crate) const fn set_mode(&mut self, mode: u32) {
        self.middle[MODE_AT] = mode;
    }

    /// Returns `st_rdev`: which device the file is, if it is one.
    pub(crate) const fn rdev(&self) -> u32 {
        self.middle[RDEV_AT]
    }

    pub(crate) const fn set_rdev(&mut self, device: u32) {
        self.middle[RDEV_AT] = device;
    }

    /// Whether it is of this type (`S_IF…`).
    pub(crate) const fn is(&self, kind: u32) -> bool {
        self.mode() & abi::S_IFMT == kind
    }
}

/// Makes a call with a folder and a path. The other arguments are numbers, or pointers that the caller guarantees.
fn path_call(number: usize, folder: usize, path: &CStr, [c, d, e]: [usize; 3]) -> isize {
    // SAFETY: `path` is a borrowed C string. The callers, all in this module, pass only numbers and pointers to their
    // own locals or borrowed slices, of the size that the call uses.
    unsafe { raw::call(number, [folder, path.as_ptr() as usize, c, d, e, 0]) }
}

/// A call that takes numbers only.
fn plain_call(number: usize, arguments: raw::Arguments) -> isize {
    // SAFETY: the callers, all in this module, pass calls through which the kernel reads and writes no memory. `mmap`
    // gets no fixed address.
    unsafe { raw::call(number, arguments) }
}

/// Converts a raw result to a `Result` whose error is the `errno`.
pub(crate) const fn done(result: isize) -> Result<isize, i32> {
    if result < 0 { Err(-result as i32) } else { Ok(result) }
}

/// What follows the last slash of a path.
pub(crate) fn last_name(path: &[u8]) -> &[u8] {
    path.rsplit(|byte| *byte == b'/').next().unwrap_or_default()
}

/// Opens a file.
pub(crate) fn open(path: &CStr, flags: i32, mode: u32) -> isize {
    path_call(nr::OPENAT, CWD, path, [flags as usize, mode as usize, 0])
}

/// Writes the target of a symbolic link to `text`, and returns its length.
pub(crate) fn read_link(path: &CStr, text: &mut [u8]) -> isize {
    path_call(nr::READLINKAT, CWD, path, [text.as_mut_ptr() as usize, text.len(), 0])
}

/// `fstatat` of a path.
pub(crate) fn status(path: &CStr, flags: i32) -> Result<Status, i32> {
    let mut status = Status::default();
    let result = path_call(nr::NEWFSTATAT, CWD, path, [&raw mut status as usize, flags as usize, 0]);
    if result < 0 { Err(-result as i32) } else { Ok(status) }
}

/// `fstatat` of an entry of an open folder. A link is not followed.
pub(crate) fn status_at(folder: i32, name: &CStr) -> Result<Status, i32> {
    let mut status = Status::default();
    let rest = [&raw mut status as usize, abi::AT_SYMLINK_NOFOLLOW as usize, 0];
    let result = path_call(nr::NEWFSTATAT, folder as usize, name, rest);
    if result < 0 { Err(-result as i32) } else { Ok(status) }
}

/// `fstat`
pub(crate) fn status_of(fd: i32) -> Result<Status, i32> {
    let mut status = Status::default();
    // SAFETY: `fstat` writes a `struct stat` to the local `status`, which is at least as large on both processors.
    let result = unsafe { raw::call(nr::FSTAT, [fd as usize, &raw mut status as usize, 0, 0, 0, 0]) };
    if result < 0 { Err(-result as i32) } else { Ok(status) }
}

/// Sets the `atime` and `mtime` of a path, without following a link. A time that is `None` stays unchanged.
pub(crate) fn set_times(path: &CStr, read: Option<Timespec>, changed: Option<Timespec>) -> isize {
    let times = [read.unwrap_or(OMITTED), changed.unwrap_or(OMITTED)];
    path_call(nr::UTIMENSAT, CWD, path, [&raw const times as usize, abi::AT_SYMLINK_NOFOLLOW as usize, 0])
}

/// Sets the times of an open file.
pub(crate) fn set_times_of(fd: i32, read: Option<Timespec>, changed: Option<Timespec>) -> isize {
    let times = [read.unwrap_or(OMITTED), changed.unwrap_or(OMITTED)];
    // SAFETY: `utimensat` reads the two local `times`. The null path means the open file itself.
    unsafe { raw::call(nr::UTIMENSAT, [fd as usize, 0, &raw const times as usize, 0, 0, 0]) }
}

/// Makes a folder.
pub(crate) fn make_folder(path: &CStr, mode: u32) -> isize {
    path_call(nr::MKDIRAT, CWD, path, [mode as usize, 0, 0])
}

/// Sets permissions.
pub(crate) fn set_mode(path: &CStr, mode: u32) {
    path_call(nr::FCHMODAT, CWD, path, [mode as usize, 0, 0]);
}

/// Sets the umask, and returns the previous one.
pub(crate) fn set_mask(mask: u32) -> u32 {
    plain_call(nr::UMASK, [mask as usize, 0, 0, 0, 0, 0]) as u32
}

/// Removes a name; with `AT_REMOVEDIR`, that of a folder.
pub(crate) fn remove(path: &CStr, flags: i32) -> isize {
    path_call(nr::UNLINKAT, CWD, path, [flags as usize, 0, 0])
}

/// Makes a symbolic link.
pub(crate) fn make_link(text: &CStr, path: &CStr) -> isize {
    // SAFETY: both pointers of `symlinkat` are C strings that are borrowed for the call.
    unsafe { raw::call(nr::SYMLINKAT, [text.as_ptr() as usize, CWD, path.as_ptr() as usize, 0, 0, 0]) }
}

/// Gives a file an additional name (`linkat`), or a new one (`renameat2`).
pub(crate) fn name_also(number: usize, old: &CStr, new: &CStr, flags: i32) -> isize {
    let (old, new) = (old.as_ptr() as usize, new.as_ptr() as usize);
    // SAFETY: both paths are C strings that are borrowed for the call. The callers in `tree` pass `linkat` or
    // `renameat2`, which take no other pointer; the signature does not enforce that.
    unsafe { raw::call(number, [CWD, old, CWD, new, flags as usize, 0]) }
}

/// Writes the current folder to `text`. Returns its length, including the final zero.
pub(crate) fn current_folder(text: &mut [u8]) -> isize {
    // SAFETY: `getcwd` writes at most `text.len()` bytes to the exclusively borrowed `text`.
    unsafe { raw::call(nr::GETCWD, [text.as_mut_ptr() as usize, text.len(), 0, 0, 0, 0]) }
}

/// `chdir`
pub(crate) fn change_folder(path: &CStr) -> isize {
    // SAFETY: the only pointer of `chdir` is the path, a C string that is borrowed for the call.
    unsafe { raw::call(nr::CHDIR, [path.as_ptr() as usize, 0, 0, 0, 0, 0]) }
}

/// `getdents64`
pub(crate) fn entries(fd: i32, out: &mut [u8]) -> isize {
    // SAFETY: `getdents64` writes at most `out.len()` bytes to the exclusively borrowed `out`.
    unsafe { raw::call(nr::GETDENTS64, [fd as usize, out.as_mut_ptr() as usize, out.len(), 0, 0, 0]) }
}

/// `lseek`. `from` is 0 for the beginning, 1 for the current position, and 2 for the end.
pub(crate) fn seek(fd: i32, offset: i64, from: i32) -> isize {
    plain_call(nr::LSEEK, [fd as usize, offset as usize, from as usize, 0, 0, 0])
}

/// Sets the size of an open file.
pub(crate) fn resize(fd: i32, size: usize) -> isize {
    plain_call(nr::FTRUNCATE, [fd as usize, size, 0, 0, 0, 0])
}

/// Moves an open file to the descriptor `new`, which outlasts `exec`.
pub(crate) fn move_to(fd: i32, new: i32) {
    plain_call(nr::DUP3, [fd as usize, new as usize, 0, 0, 0, 0]);
    raw::close(fd);
}

/// `read`
pub(crate) fn read(fd: i32, out: &mut [u8]) -> isize {
    // SAFETY: `read` writes at most `out.len()` bytes to the exclusively borrowed `out`.
    unsafe { raw::call(nr::READ, [fd as usize, out.as_mut_ptr() as usize, out.len(), 0, 0, 0]) }
}

/// Maps zeroed memory for the rest of the process's life. Returns `None` if there is no memory.
pub(crate) fn memory(size: usize) -> Option<&'static mut [u8]> {
    const READ_AND_WRITE: usize = 3;
    // `MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE`: no space is reserved for what is never touched.
    const PRIVATE_WITHOUT_FILE: usize = 0x4022;
    let address = plain_call(nr::MMAP, [0, size, READ_AND_WRITE, PRIVATE_WITHOUT_FILE, usize::MAX, 0]);
    // SAFETY: `mmap` has succeeded, so `address` is a new private mapping of `size` zeroed bytes with no other reference
    // to it. Only a `Mapping` that has taken this slice unmaps it.
    (address > 0).then(|| unsafe { core::slice::from_raw_parts_mut(address as *mut u8, size) })
}

/// Zeroed anonymous memory, which is unmapped when this is dropped.
pub(crate) struct Mapping(NonNull<[u8]>);

impl Mapping {
    pub(crate) fn new(size: usize) -> Option<Self> {
        memory(size).map(|bytes| Self(bytes.into()))
    }

    /// Unmaps the pages that the first `length` bytes do not need.
    pub(crate) fn shorten(&mut self, length: usize) {
        /// The largest page of any system.
        const PAGE_MAX: usize = 64 << 10;
        let new_length = length.max(1).next_multiple_of(PAGE_MAX);
        if new_length < self.0.len() {
            // SAFETY: this is the end of the mapping, which is borrowed exclusively and no longer includes it afterwards.
            unsafe { raw::call(nr::MUNMAP, [self.0.addr().get() + new_length, self.0.len() - new_length, 0, 0, 0, 0]) };
            self.0 = NonNull::slice_from_raw_parts(self.0.cast(), new_length);
        }
    }
}

// SAFETY: it owns its memory, as a `Box` does.
unsafe impl Send for Mapping {}

impl Deref for Mapping {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        // SAFETY: `self` owns the memory, and is borrowed for as long as the result.
        unsafe { self.0.as_ref() }
    }
}

impl DerefMut for Mapping {
    fn deref_mut(&mut self) -> &mut [u8] {
        // SAFETY: `self` owns the memory, and is borrowed exclusively for as long as the result.
        unsafe { self.0.as_mut() }
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: this is all that is left of the mapping that `new` has made, and every borrow of it has ended.
        unsafe { raw::call(nr::MUNMAP, [self.0.addr().get(), self.0.len(), 0, 0, 0, 0]) };
    }
}
