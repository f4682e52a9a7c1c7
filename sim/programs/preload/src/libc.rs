//! The few functions of the system's C library that this library calls, and the originals of those that it replaces.
//! They are not available in the *core*, the copy of this library that the kernel has executed (see `gate`).

use core::{
    ffi::{CStr, c_char, c_int, c_void},
    ptr::null_mut,
    sync::atomic::{AtomicPtr, Ordering::Relaxed},
};

#[link(name = "c")]
unsafe extern "C" {
    safe fn getauxval(kind: usize) -> usize;
    fn __errno_location() -> *mut c_int;
    fn malloc(size: usize) -> *mut c_void;
    fn free(memory: *mut c_void);
    fn strndup(text: *const c_char, length: usize) -> *mut c_char;
    fn inet_aton(text: *const c_char, address: *mut u32) -> c_int;
    fn getservbyname_r(
        name: *const c_char,
        protocol: *const c_char,
        entry: *mut ServiceEntry,
        room: *mut u8,
        length: usize,
        found: *mut *mut ServiceEntry,
    ) -> c_int;
    fn pthread_setcanceltype(kind: c_int, before: *mut c_int) -> c_int;
}

/// `struct servent`
#[derive(Default)]
#[repr(C)]
struct ServiceEntry {
    names: [usize; 2],
    port: c_int,
    protocol: usize,
}

/// Returns the port that `/etc/services` has for a name.
pub(crate) fn port_of(service: &CStr, protocol: &CStr) -> Option<u16> {
    let (mut entry, mut buffer, mut found) = (ServiceEntry::default(), [0; 1_024], null_mut());
    // SAFETY: it reads two borrowed C strings, and writes the three locals, within the length of `buffer`.
    unsafe {
        getservbyname_r(
            service.as_ptr(),
            protocol.as_ptr(),
            &raw mut entry,
            buffer.as_mut_ptr(),
            buffer.len(),
            &raw mut found,
        );
    }
    (!found.is_null()).then_some(u16::from_be(entry.port as u16))
}

/// Parses an IPv4 address, also in a short form such as `0` or `127.1`.
pub(crate) fn parse_ipv4(text: &CStr) -> Option<[u8; 4]> {
    let mut address = 0;
    // SAFETY: it reads a borrowed C string, and writes four bytes to the local.
    (unsafe { inet_aton(text.as_ptr(), &raw mut address) } != 0).then_some(address.to_ne_bytes())
}

/// Copies a text to a C string from `malloc`. Returns null if there is no memory.
pub(crate) fn duplicate(text: &[u8]) -> *mut c_char {
    // SAFETY: it reads no more than the borrowed slice has.
    unsafe { strndup(text.as_ptr().cast(), text.len()) }
}

/// Runs `call` as a cancellation point, as the C library does: `pthread_cancel` signals the thread only during the call.
pub(crate) fn cancellable(call: impl FnOnce() -> isize) -> isize {
    const CANCEL_ASYNCHRONOUS: c_int = 1;
    let mut previous = 0;
    // SAFETY: the pointer is to a local. If the thread ends in there or in `call`, no frame has anything to drop.
    unsafe { pthread_setcanceltype(CANCEL_ASYNCHRONOUS, &raw mut previous) };
    let result = call();
    // SAFETY: the pointer is to a local, and `previous` is a cancellation type that the C library has returned.
    unsafe { pthread_setcanceltype(previous, &raw mut previous) };
    result
}

/// Returns an entry of this program's auxiliary vector.
pub(crate) fn auxv_entry(kind: usize) -> usize {
    getauxval(kind)
}

/// Sets the error number of this thread, and returns what a failed call returns.
pub(crate) fn fail(error: c_int) -> isize {
    // SAFETY: `__errno_location` returns this thread's own `errno`, which is valid for as long as the thread lives.
    unsafe { *__errno_location() = error };
    -1
}

/// Converts a system call's result to the C library's convention: a negated error becomes -1, and sets `errno`.
pub(crate) fn returned(result: isize) -> isize {
    if (-4095..0).contains(&result) { fail(-result as c_int) } else { result }
}

/// Allocates zeroed memory for a `T` with `malloc`. Returns null if there is no memory.
pub(crate) fn allocate<T>() -> *mut T {
    // SAFETY: `malloc` accepts any size, and the zeros are written only if it has returned a block of one `T`. The
    // block is aligned to 16 bytes, which is enough for `Found`, the only `T`.
    unsafe {
        let memory = malloc(size_of::<T>()).cast::<T>();
        if !memory.is_null() {
            memory.write_bytes(0, 1);
        }
        memory
    }
}

/// `free`
///
/// # Safety
/// `memory` is null or a block from `malloc`, such as [`allocate`] returns, and is not used or freed afterwards.
pub(crate) unsafe fn give_back(memory: *mut u8) {
    // SAFETY: the caller gives up a block from `malloc`, so it is freed once.
    unsafe { free(memory.cast()) };
}

/// The function that this library replaces: the next definition of its name, which is looked up at first use.
pub(crate) struct Original {
    name: &'static CStr,
    found: AtomicPtr<c_void>,
}

impl Original {
    /// The function of this name.
    pub(crate) const fn of(name: &'static CStr) -> Self {
        Self { name, found: AtomicPtr::new(null_mut()) }
    }

    pub(crate) fn is_found(&self) -> bool {
        !self.found.load(Relaxed).is_null()
    }

    /// Returns the function's address, or null if no other library defines it.
    pub(crate) fn address(&self) -> *mut c_void {
        let found = self.found.load(Relaxed);
        if !found.is_null() {
            return found;
        }
        let found = crate::symbols::next(self.name).unwrap_or(0) as *mut c_void;
        self.found.store(found, Relaxed);
        found
    }
}
