//! Priorities, limits and capabilities. Their calls take a process id, and no simulated id may reach the kernel.

use core::sync::atomic::{AtomicI32, AtomicU8, Ordering::Relaxed};

use crate::{
    abi::{Timespec, errno, nr},
    limits,
    raw::{Arguments, failed},
    threads,
};

/// The nice value that the program has set. It has no effect: the seed decides which thread runs.
static NICE: AtomicI32 = AtomicI32::new(0);

/// The processors that the process has asked for, a bit for each. That has no effect either.
pub(crate) static AFFINITY: AtomicU8 = AtomicU8::new(BOTH_CPUS);
const BOTH_CPUS: u8 = 0b11;

/// The capabilities that root has in a container of Docker, a bit for each.
pub(crate) const BOUNDING_SET: u64 = 0xa804_25fb;

/// Handles the `sched_*` calls that take a process id.
///
/// # Safety
/// Every pointer among the arguments is valid and aligned for system call `number`.
pub(crate) unsafe fn answer(number: usize, arguments @ [id, second, third, ..]: Arguments) -> isize {
    let is_affinity_call = matches!(number, nr::SCHED_GETAFFINITY | nr::SCHED_SETAFFINITY);
    if (id as u32).cast_signed() < 0 {
        return failed(if is_affinity_call { errno::ESRCH } else { errno::EINVAL });
    }
    // SAFETY: the caller guarantees the pointers, and each is used as its call says.
    unsafe {
        match number {
            nr::SCHED_GETPARAM => return parameters(arguments),
            nr::SCHED_GETAFFINITY => return crate::process::processors(arguments),
            nr::SCHED_SETAFFINITY => {
                // The arguments are the mask's length and its address.
                let wanted = if second == 0 { 0 } else { *(third as *const u8) & BOTH_CPUS };
                if wanted == 0 {
                    return failed(errno::EINVAL);
                }
                // Only a process with one thread changes the mask, so a thread that pins itself does not halve the others' count.
                if threads::all().count() == 1 && is_own(id) {
                    AFFINITY.store(wanted, Relaxed);
                }
            }
            nr::SCHED_RR_GET_INTERVAL => *(second as *mut Timespec) = Timespec::of_ns(4_000_000),
            // Setting a policy or its parameters has no effect, and the policy is always 0, `SCHED_OTHER`.
            _ => {}
        }
    }
    0
}

/// Whether an id means this process, or one of its threads.
fn is_own(id: usize) -> bool {
    id as i32 <= 0 || id as i32 == crate::life::own().number.get() || threads::known_as(u64::from(id as u32)).is_some()
}

/// `setpriority`
pub(crate) fn set_priority([_, id, nice, ..]: Arguments) -> isize {
    if !is_own(id) {
        return if crate::life::life().member(id as i32).is_some() { 0 } else { failed(errno::ESRCH) };
    }
    NICE.store((nice as i32).clamp(-20, 19), Relaxed);
    0
}

/// `getpriority`. As in the kernel, the result is 20 minus the nice value.
pub(crate) fn priority([_, id, ..]: Arguments) -> isize {
    if is_own(id) { (20 - NICE.load(Relaxed)) as isize } else { failed(errno::ESRCH) }
}

/// `sched_getparam`. No thread has a real-time priority.
///
/// # Safety
/// `out` is null or points to an aligned, writable `int`.
pub(crate) unsafe fn parameters([_, out, ..]: Arguments) -> isize {
    // SAFETY: the caller guarantees an `int` or null at `out`.
    let Some(out) = (unsafe { (out as *mut i32).as_mut() }) else { return failed(errno::EINVAL) };
    *out = 0;
    0
}

/// `prlimit64`
///
/// # Safety
/// `new` and `old` are each null or point to a `struct rlimit`; that at `old` is writable.
pub(crate) unsafe fn limit([id, which, new, old, ..]: Arguments) -> isize {
    // SAFETY: the caller guarantees both pointers.
    if is_own(id) { unsafe { limits::exchange(which, new, old) } } else { failed(errno::ESRCH) }
}

/// `capget`
///
/// # Safety
/// `header` is null or points to a writable version and process, and `out` is null or has the room that this version needs.
pub(crate) unsafe fn capabilities([header, out, ..]: Arguments) -> isize {
    const VERSIONS: [u32; 3] = [0x1998_0330, 0x2007_1026, 0x2008_0522];
    // SAFETY: the caller guarantees two 32-bit numbers or null at `header`.
    let Some([version, id]) = (unsafe { (header as *mut [u32; 2]).as_mut() }) else { return failed(errno::EFAULT) };
    let is_known = VERSIONS.contains(version);
    // The kernel answers an unknown version with its newest one.
    if !is_known {
        *version = VERSIONS[2];
    }
    if out == 0 {
        return 0;
    }
    if !is_known {
        return failed(errno::EINVAL);
    }
    if !is_own(*id as usize) {
        return failed(errno::ESRCH);
    }
    // The first version has only the lower 32 capabilities.
    let halves = if *version == VERSIONS[0] { 1 } else { 2 };
    for half in 0..halves {
        let set = (crate::life::own().users.get().capabilities() >> (32 * half)) as u32;
        // SAFETY: the caller guarantees the effective, permitted and inheritable set for each half that this version has.
        unsafe { (out as *mut [u32; 3]).add(half).write_unaligned([set, set, 0]) };
    }
    0
}
