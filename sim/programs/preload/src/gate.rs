//! One page at a fixed address, with the instruction from which the filter lets every call pass. The filter outlasts `exec`,
//! and the library may be elsewhere afterwards.
//!
//! A program that glibc's loader has loaded has the library twice: the *core*, which the kernel has started and which
//! simulates, and a copy that the loader has brought for its [`exports`](crate::exports). That finds the core here.

use core::ffi::c_int;

use crate::{
    abi::{self, errno, nr},
    calls, files, names, patch, processor,
    raw::{self, Arguments},
    threads::layout::LAYOUT,
    turn_cell::TurnCell,
};

/// Far from where programs and runtimes want to be, and within 39 bits.
const GATE: usize = 0x3f_dac0_0000;

/// What the exports need of the core.
pub(crate) struct Core {
    pub(crate) call: unsafe fn(usize, Arguments) -> isize,
    /// A thread has taken a lock, or has given one back.
    pub(crate) has_locked: fn(usize),
    pub(crate) look_up: fn(&[u8], &mut [u32]) -> Result<usize, c_int>,
    /// The loader has done its work, and a part of glibc is at this address.
    pub(crate) is_loaded: unsafe fn(usize),
}

static OWN: Core = Core { call: calls::of_export, has_locked: calls::has_locked, look_up: names::look_up, is_loaded };
static CORE: TurnCell<Option<&'static Core>> = TurnCell::new(None);

/// The core, if this process is simulated.
pub(crate) fn core() -> Option<&'static Core> {
    CORE.get()
}

/// This copy is the core, and makes its calls through the gate from now on. Those that map it are harmless ones.
pub(crate) fn open() {
    let flags = abi::MAP_PRIVATE | abi::MAP_ANONYMOUS | abi::MAP_FIXED_NOREPLACE;
    // SAFETY: the mapping replaces none, and is never unmapped. It gets the eight bytes of `system_call`, which name no
    // address, and two pointers to statics.
    unsafe {
        if raw::call(nr::MMAP, [GATE, 24, abi::READ_AND_WRITE, flags, usize::MAX, 0]) != GATE as isize {
            raw::exit(72);
        }
        let code = (processor::system_call as *const usize).read_unaligned();
        (GATE as *mut [usize; 3]).write([code, &raw const OWN as usize, &raw const LAYOUT as usize]);
        processor::has_written_code(GATE);
        raw::call(nr::MPROTECT, [GATE, 24, abi::READ_AND_EXECUTE, 0, 0, 0]);
    }
    raw::use_routine(GATE);
    CORE.set(Some(&OWN));
}

/// Finds the core, if this process has one.
pub(crate) fn find() -> Option<&'static Core> {
    // SAFETY: `msync` without flags only says whether something is mapped. If so, it is the gate that `open` has written.
    unsafe {
        if raw::call(nr::MSYNC, [GATE, 24, 0, 0, 0, 0]) != raw::failed(errno::ENOMEM) {
            CORE.set((GATE as *const Option<&Core>).add(1).read());
        }
    }
    core()
}

pub(crate) fn contains(place: usize) -> bool {
    (GATE..GATE + 8).contains(&place)
}

/// # Safety
/// `c_library` is where the C library begins.
unsafe fn is_loaded(c_library: usize) {
    files::paths::set_loading(false);
    // SAFETY: the caller guarantees a loaded file.
    unsafe { patch::if_unfiltered(c_library) };
}
