//! The *gate* is one page at a fixed address. It holds the system call instruction from which the seccomp filter allows every
//! call. The address is fixed because the filter outlasts `exec`, after which the library may be loaded elsewhere.
//!
//! A program that glibc's loader has loaded contains this library twice. The *core* was executed by the kernel, and does the
//! simulation. The loader adds a second copy for its [`exports`](crate::exports), which finds the core through the gate.

use core::ffi::c_int;

use crate::{
    abi::{self, errno, nr},
    calls, files, names, patch, processor,
    raw::{self, Arguments},
    threads::layout::LAYOUT,
    turn_cell::TurnCell,
};

/// The gate's address. It is far from those that programs and runtimes ask for, and fits into 39 bits.
const GATE: usize = 0x3f_dac0_0000;

/// The gate holds three words: the code that makes a call, a pointer to the [`Core`], and a pointer to the threads' `LAYOUT`.
const GATE_BYTES: usize = 24;

/// The functions of the core that the exports call.
pub(crate) struct Core {
    /// Handles a system call.
    pub(crate) call: unsafe fn(usize, Arguments) -> isize,
    /// Reports that a thread has taken or released a lock.
    pub(crate) after_lock: fn(usize),
    /// Resolves a host name. Returns the number of IPv4 addresses written, or an error of `getaddrinfo`.
    pub(crate) look_up: fn(&[u8], &mut [u32]) -> Result<usize, c_int>,
    /// Reports that the loader has finished, and that a part of glibc is at this address.
    pub(crate) on_loaded: unsafe fn(usize),
}

static OWN: Core = Core { call: calls::from_export, after_lock: calls::after_lock, look_up: names::look_up, on_loaded };
static CORE: TurnCell<Option<&'static Core>> = TurnCell::new(None);

/// The core, if this process is simulated.
pub(crate) fn core() -> Option<&'static Core> {
    CORE.get()
}

/// Maps the gate and makes this copy the core, which then makes its calls through the gate. The calls here count as harmless.
pub(crate) fn open() {
    let flags = abi::MAP_PRIVATE | abi::MAP_ANONYMOUS | abi::MAP_FIXED_NOREPLACE;
    // SAFETY: the mapping replaces none, and is never unmapped. It gets the eight bytes of `system_call`, which are
    // position-independent, and two pointers to statics.
    unsafe {
        if raw::call(nr::MMAP, [GATE, GATE_BYTES, abi::READ_AND_WRITE, flags, usize::MAX, 0]) != GATE as isize {
            raw::exit(72);
        }
        let code = (processor::system_call as *const usize).read_unaligned();
        (GATE as *mut [usize; 3]).write([code, &raw const OWN as usize, &raw const LAYOUT as usize]);
        processor::has_written_code(GATE);
        raw::call(nr::MPROTECT, [GATE, GATE_BYTES, abi::READ_AND_EXECUTE, 0, 0, 0]);
    }
    raw::use_routine(GATE);
    CORE.set(Some(&OWN));
}

/// Finds the core, if this process has one.
pub(crate) fn find() -> Option<&'static Core> {
    // SAFETY: `msync` without flags only says whether something is mapped. If so, it is the gate that `open` has written.
    unsafe {
        if raw::call(nr::MSYNC, [GATE, GATE_BYTES, 0, 0, 0, 0]) != raw::failed(errno::ENOMEM) {
            CORE.set((GATE as *const Option<&Core>).add(1).read());
        }
    }
    core()
}

/// Whether an address is in the gate's code, which is its first word.
pub(crate) fn contains(address: usize) -> bool {
    (GATE..GATE + 8).contains(&address)
}

/// # Safety
/// `c_library` is where the C library begins.
unsafe fn on_loaded(c_library: usize) {
    files::paths::set_loading(false);
    // SAFETY: the caller guarantees a loaded file.
    unsafe { patch::if_unfiltered(c_library) };
}
