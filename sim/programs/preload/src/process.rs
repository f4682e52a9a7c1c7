//! System calls by which a process learns about itself and its machine, or exits; and the refusal of unsupported calls.

use core::sync::atomic::Ordering::Relaxed;

use crate::{
    abi::{self, errno, nr},
    family::ends,
    message::{self, Message, Refusal, Text},
    raw::{Arguments, failed},
    signals, threads, time,
};

/// The file descriptor of the host's output, wherever a process redirects its own.
pub const SAID_FD: i32 = 1_002;

/// The file descriptor of this library's own file, from which it is loaded into new programs.
pub const LIBRARY_FD: i32 = 1_003;

/// Sends a sentence for the trace.
pub(crate) fn say(words: &[&[u8]]) {
    Message::Remark(&*Text::of(words)).send();
}

/// `exit_group`
pub(crate) fn exit(code: i32) -> ! {
    // A status of `wait` has the exit code in its second byte.
    ends::end((code & 0xff) << 8)
}

/// `kill`, `tgkill`
///
/// # Safety
/// No argument is a pointer, but the signal may end the process before this returns.
pub(crate) unsafe fn kill(_: usize, number: usize, arguments: Arguments) -> isize {
    let [process, second, third, ..] = arguments.map(|argument| argument as i32);
    if number == nr::KILL { signals::kill(process, second) } else { signals::kill_thread(Some(process), second, third) }
}

/// `times`
///
/// # Safety
/// `out` is null or points to a writable `struct tms`.
pub(crate) unsafe fn times(me: usize, out: usize) -> isize {
    // A tick is a hundredth of a second.
    let ticks = |clock| time::read(me, clock).ns() / 10_000_000;
    if out != 0 {
        // SAFETY: the caller guarantees these four numbers.
        unsafe { (out as *mut [i64; 4]).write_unaligned([ticks(abi::CLOCK_PROCESS_CPUTIME_ID), 0, 0, 0]) };
    }
    ticks(abi::CLOCK_MONOTONIC) as isize
}

/// `sched_getaffinity`: every machine has two processors.
///
/// # Safety
/// `mask` points to `length` writable bytes.
pub(crate) unsafe fn processors([_, length, mask, ..]: Arguments) -> isize {
    if length < 8 {
        return failed(errno::EINVAL);
    }
    // SAFETY: the caller guarantees `length` writable bytes at `mask`, and `length` is at least the eight that are
    // written.
    unsafe { (mask as *mut u64).write_unaligned(crate::scheduling::AFFINITY.load(Relaxed).into()) };
    8
}

/// `getcpu`
///
/// # Safety
/// `processor` and `node` are each null or point to an aligned, writable `u32`.
pub(crate) unsafe fn processor([processor, node, ..]: Arguments) -> isize {
    for place in [processor, node] {
        // SAFETY: the caller guarantees that each pointer is null or points to a writable `u32`; one is borrowed at a
        // time.
        if let Some(place) = unsafe { (place as *mut u32).as_mut() } {
            *place = 0;
        }
    }
    0
}

/// `getrusage`. It reports only the simulated processor time, which is short.
///
/// # Safety
/// `usage` points to a writable `struct rusage` (144 bytes).
pub(crate) unsafe fn usage(me: usize, [_, usage, ..]: Arguments) -> isize {
    let cpu_time = time::read(me, abi::CLOCK_PROCESS_CPUTIME_ID);
    let mut numbers = [0_i64; 18];
    (numbers[0], numbers[1]) = (cpu_time.seconds, cpu_time.nanoseconds / 1_000);
    // SAFETY: the caller guarantees a `struct rusage` at `usage`, which is as large as these 18 numbers.
    unsafe { (usage as *mut [i64; 18]).write_unaligned(numbers) };
    0
}

/// `sysinfo`: the same on every machine, as in `/proc/meminfo`.
///
/// # Safety
/// `info` points to a writable `struct sysinfo` (112 bytes).
pub(crate) unsafe fn machine(me: usize, [info, ..]: Arguments) -> isize {
    const GB: u64 = 1 << 30;
    let uptime_s = time::read(me, abi::CLOCK_MONOTONIC).seconds as u64;
    // The uptime; three loads; total, free, shared and buffer memory; total and free swap; the number of processes; total and
    // free high memory; the unit of memory.
    let numbers = [uptime_s, 0, 0, 0, 8 * GB, 4 * GB, 0, 0, 0, 0, 1, 0, 0, 1];
    // SAFETY: the caller guarantees a `struct sysinfo` at `info`, which is as large as these 14 numbers.
    unsafe { (info as *mut [u64; 14]).write_unaligned(numbers) };
    0
}

/// The kernel that every host is told to have.
pub(crate) const KERNEL_RELEASE: &str = "6.1.0";
pub(crate) const KERNEL_VERSION: &str = "#1 SMP Dacapo";

/// `uname`, with the host's name.
///
/// # Safety
/// The first argument points to a writable `struct utsname`: six fields of 65 bytes.
pub(crate) unsafe fn system(arguments: Arguments) -> isize {
    let machine = if cfg!(target_arch = "x86_64") { "x86_64" } else { "aarch64" };
    let mut fields = [[0_u8; 65]; 6];
    for (field, text) in fields.iter_mut().zip(["Linux", "", KERNEL_RELEASE, KERNEL_VERSION, machine, "(none)"]) {
        field[..text.len()].copy_from_slice(text.as_bytes());
    }
    let name = threads::shared_page().and_then(|page| crate::names::of(page, page.address.load(Relaxed)));
    fields[1].iter_mut().zip(name.into_iter().flatten()).for_each(|(to, from)| *to = from);
    // SAFETY: the caller guarantees these six fields.
    unsafe { (arguments[0] as *mut [[u8; 65]; 6]).write(fields) };
    0
}

/// Refuses a call that is not simulated. The trace gets its name, and the program an error that libraries can handle.
pub(crate) fn refuses(what: &[u8], error: i32) -> isize {
    message::refuse(Refusal::Call, &[what]);
    failed(error)
}

/// Refuses a number that has no name here, such as `ioctl 35094`.
pub(crate) fn refuses_number(what: &[u8], number: u64, error: i32) -> isize {
    message::refuse(Refusal::Call, &[what, b" ", decimal(number, &mut [0; 20])]);
    failed(error)
}

/// Refuses a call that is listed in `nr`, and derives the kind of refusal from its number.
pub(crate) fn refuse_listed(number: usize, name: &str, error: i32) -> isize {
    let kind = match number {
        nr::MSGGET | nr::MQ_OPEN => Refusal::MessageQueue,
        nr::CHROOT | nr::MOUNT | nr::MOUNT_SETATTR | nr::UNSHARE => Refusal::Sandbox,
        nr::RT_SIGQUEUEINFO | nr::RT_TGSIGQUEUEINFO => Refusal::QueuedSignal,
        _ => Refusal::Call,
    };
    refuse_named(kind, name, error)
}

fn refuse_named(kind: Refusal, name: &str, error: i32) -> isize {
    let mut lowercase = [0; 32];
    let length = lowercase.iter_mut().zip(name.bytes()).map(|(to, from)| *to = from.to_ascii_lowercase()).count();
    message::refuse(kind, &[&lowercase[..length]]);
    failed(error)
}

/// Formats a number in decimal, in the given buffer.
pub(crate) fn decimal(mut number: u64, buffer: &mut [u8; 20]) -> &[u8] {
    let digits = &mut buffer[..=number.checked_ilog10().unwrap_or(0) as usize];
    for digit in digits.iter_mut().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
    digits
}
