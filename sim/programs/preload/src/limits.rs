//! Resource limits. Every host starts with the same limits, whatever those of the shell that has started the run are.
//!
//! The kernel enforces those that concern only the process, as far as the caller's hard limits allow.

use crate::{
    abi::{errno, nr},
    life::own,
    process::decimal,
    raw::{self, failed},
    shared_page::FDS_MAX,
};

/// A soft and a hard limit.
type Limit = [u64; 2];

const UNLIMITED: u64 = u64::MAX;

const FSIZE: usize = 1;
const DATA: usize = 2;
const STACK: usize = 3;
const CORE: usize = 4;
const NOFILE: usize = 7;

/// Not even root can have more descriptors.
const NR_OPEN: u64 = 1 << 20;

/// Indexed by resource number: the name and unit in `/proc/self/limits`, and the limit at a host's start.
const RESOURCES: [(&str, &str, Limit); 16] = [
    ("cpu time", "seconds", [UNLIMITED; 2]),
    ("file size", "bytes", [UNLIMITED; 2]),
    ("data size", "bytes", [UNLIMITED; 2]),
    ("stack size", "bytes", [8 << 20, UNLIMITED]),
    ("core file size", "bytes", [0, UNLIMITED]),
    ("resident set", "bytes", [UNLIMITED; 2]),
    ("processes", "processes", [UNLIMITED; 2]),
    ("open files", "files", [FDS_MAX as u64, NR_OPEN]),
    ("locked memory", "bytes", [8 << 20; 2]),
    ("address space", "bytes", [UNLIMITED; 2]),
    ("file locks", "locks", [UNLIMITED; 2]),
    ("pending signals", "signals", [32_768; 2]),
    ("msgqueue size", "bytes", [819_200; 2]),
    ("nice priority", "", [0; 2]),
    ("realtime priority", "", [0; 2]),
    ("realtime timeout", "us", [UNLIMITED; 2]),
];

/// The limits of a process.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct Limits([Limit; RESOURCES.len()]);

impl Default for Limits {
    fn default() -> Self {
        Self(RESOURCES.map(|(.., limit)| limit))
    }
}

/// Gives the calling process the real limits from which hosts start. It must precede an `exec`, at which the limit of the
/// stack decides where memory is mapped. It neither allocates nor locks.
pub fn reset() {
    for (resource, (.., [soft, _])) in RESOURCES.into_iter().enumerate() {
        enforce(resource, if matches!(resource, STACK | CORE | NOFILE) { soft } else { UNLIMITED });
    }
}

/// `prlimit64` for this process, `getrlimit` and `setrlimit`.
///
/// # Safety
/// `new` and `old` are each null or point to a `struct rlimit`; that at `old` is writable.
pub(crate) unsafe fn exchange(resource: usize, new: usize, old: usize) -> isize {
    // The kernel ignores the upper half of the argument.
    let resource = resource as u32 as usize;
    let mut limits = own().limits.get();
    let Some(&previous) = limits.0.get(resource) else { return failed(errno::EINVAL) };
    if new != 0 {
        // SAFETY: the caller guarantees a `struct rlimit`, which is two 64-bit numbers.
        let [soft, hard] = unsafe { (new as *const Limit).read_unaligned() };
        if soft > hard {
            return failed(errno::EINVAL);
        }
        let [_, previous_hard] = previous;
        let lacks_privilege = hard > previous_hard && own().users.get().user() != 0;
        let exceeds_nr_open = resource == NOFILE && hard > NR_OPEN;
        if lacks_privilege || exceeds_nr_open {
            return failed(errno::EPERM);
        }
        limits.0[resource] = [soft, hard];
        own().limits.set(limits);
        // The other limits count real time, the simulator's mappings or the real user's processes, or allow real core dumps.
        if matches!(resource, FSIZE | DATA | STACK | NOFILE) {
            enforce(resource, soft);
        }
    }
    if old != 0 {
        // SAFETY: the caller guarantees a writable `struct rlimit`.
        unsafe { (old as *mut Limit).write_unaligned(previous) };
    }
    0
}

/// Writes `/proc/self/limits`.
pub(crate) fn write(fd: i32) {
    let column = |text: &[u8], width: usize| {
        raw::write(fd, text);
        raw::write(fd, &[b' '; 22][text.len()..width]);
    };
    raw::write(fd, b"Limit                     Soft Limit           Hard Limit           Units     \n");
    for ((name, unit, _), limit) in RESOURCES.into_iter().zip(own().limits.get().0) {
        raw::write(fd, b"Max ");
        column(name.as_bytes(), 22);
        for value in limit {
            let buffer = &mut [0; 20];
            column(if value == UNLIMITED { b"unlimited" } else { decimal(value, buffer) }, 21);
        }
        column(unit.as_bytes(), 10);
        raw::write(fd, b"\n");
    }
}

/// Sets a real soft limit. The real hard one stays, since it could not be raised again.
fn enforce(resource: usize, soft: u64) {
    let mut real: Limit = [0; 2];
    // SAFETY: the kernel writes and reads the local `real`, which is laid out as a `struct rlimit`.
    unsafe {
        if raw::call(nr::PRLIMIT64, [0, resource, 0, &raw mut real as usize, 0, 0]) == 0 {
            real[0] = soft.min(real[1]);
            raw::call(nr::PRLIMIT64, [0, resource, &raw const real as usize, 0, 0, 0]);
        }
    }
}
