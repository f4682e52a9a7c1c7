//! The *head start* of a restarting Python program: all that it does before it could learn when it runs, or do anything that
//! others could see. That is mostly importing. It is the same in many runs, so a snapshot can hold it.
//!
//! A head start ends before the first simulated call that is not known to be local. The process then waits for the supervisor.

use core::slice;

use crate::{
    abi::{self, nr},
    files::{self, open},
    life::{Life, life},
    raw::Arguments,
    threads,
    turn_cell::TurnCell,
};

/// The calls that are local with any arguments, since a head start has only the descriptors of local calls.
const ALWAYS_LOCAL: &[&[usize]] = &[
    &[nr::STAT, nr::LSTAT, nr::FSTAT, nr::NEWFSTATAT, nr::STATX, nr::READLINK, nr::READLINKAT],
    &[nr::ACCESS, nr::FACCESSAT, nr::FACCESSAT2, nr::GETCWD, nr::GETDENTS64, nr::IOCTL, nr::CLOSE],
    &[nr::GETPID, nr::GETTID, nr::GETUID, nr::GETEUID, nr::GETGID, nr::GETEGID, nr::GETRANDOM],
    &[nr::UNAME, nr::SYSINFO, nr::PRLIMIT64, nr::SCHED_GETAFFINITY, nr::SET_TID_ADDRESS, nr::RSEQ],
    &[nr::RT_SIGACTION, nr::RT_SIGPROCMASK, nr::SIGALTSTACK],
    // `before_reading` decides about these.
    &[nr::CLOCK_GETTIME, nr::GETTIMEOFDAY, nr::TIME],
];

/// This module's part of the state that a host's processes share.
#[repr(C)]
pub(crate) struct HeadStart {
    is_on: TurnCell<bool>,
    /// The next reading of the wall clock is Python's own, and the program does not act on it.
    expects_reading: TurnCell<bool>,
    /// How many modules of Python the host has looked for.
    modules: TurnCell<u32>,
}

impl Life {
    /// Begins or ends the head start.
    pub fn set_head_start(&self, is_on: bool) {
        self.head_start.is_on.set(is_on);
    }

    /// Whether the host has a head start that has not ended yet.
    pub fn is_in_head_start(&self) -> bool {
        self.head_start.is_on.get()
    }

    /// Returns how many modules of Python the host has looked for.
    pub fn python_modules(&self) -> u32 {
        self.head_start.modules.get()
    }
}

/// Follows the imports of Python. It reads the wall clock once before its first module, and once in the module `logging`.
pub(crate) fn on_open(path: &[u8]) {
    let HeadStart { expects_reading, modules, .. } = &life().head_start;
    if path.ends_with(b"/pyvenv.cfg") {
        expects_reading.set(modules.get() == 0);
    } else if path.ends_with(b".pyc") {
        if modules.change(|count| count.saturating_add(1)) == 0 {
            expects_reading.set(false);
        } else if is_standard_logging(path) {
            expects_reading.set(true);
        }
    }
}

fn is_standard_logging(path: &[u8]) -> bool {
    let mut names = path.rsplit(|byte| *byte == b'/');
    [&b"__init__."[..], b"__pycache__", b"logging", b"python3."]
        .iter()
        .all(|start| names.next().is_some_and(|name| name.starts_with(start)))
}

/// Called before a clock is read. The monotonic one has no fixed origin, so it says nothing of when the program runs.
pub(crate) fn before_reading(me: usize, clock: i32) {
    let head_start = &life().head_start;
    if head_start.is_on.get() && clock != abi::CLOCK_MONOTONIC && !head_start.expects_reading.replace(false) {
        end(me);
    }
}

/// Called before a call that the library simulates.
///
/// # Safety
/// The path of an `open` among the `arguments` is null or a C string, and the address of a `connect` has its stated length.
pub(crate) unsafe fn before_call(me: usize, number: usize, arguments: Arguments) {
    // SAFETY: the caller guarantees the path and the address.
    if life().head_start.is_on.get() && !unsafe { is_local(number, arguments) } {
        end(me);
    }
}

fn end(me: usize) {
    life().head_start.is_on.set(false);
    threads::let_supervisor_work(me);
}

/// Whether a call has no effect outside the process, and the same result whenever it is made, if the disk has not changed.
///
/// # Safety
/// As for [`before_call`].
unsafe fn is_local(number: usize, [a, b, c, _, fifth, _]: Arguments) -> bool {
    const NAME_CACHE: &[u8] = b"/var/run/nscd/socket\0";
    const F_GETFD: i32 = 1;
    const F_SETFD: i32 = 2;
    // Faults of the disk may hit a read of the host's own files.
    let is_real = |fd: usize| open::get(fd as i32).is_none_or(|open| !open.is(open::OWN));
    // SAFETY: the caller guarantees the path.
    let path = |text: usize| unsafe { files::text(text) }.to_bytes();
    match number {
        nr::OPEN => reads_lasting_file(path(a), b as i32),
        nr::OPENAT => reads_lasting_file(path(b), c as i32),
        nr::READ | nr::PREAD64 => is_real(a),
        nr::MMAP => is_real(fifth),
        // Without flags, it only asks whether memory is mapped.
        nr::MSYNC => c == 0,
        // Before glibc reads `/etc/passwd`, it looks for a cache of names, which no host has.
        nr::SOCKET => a as i32 == abi::AF_UNIX,
        // SAFETY: the caller guarantees the address, whose name follows two bytes of family.
        nr::CONNECT => c > 2 && unsafe { slice::from_raw_parts((b + 2) as *const u8, c - 2) }.starts_with(NAME_CACHE),
        nr::FCNTL => matches!(b as i32, F_GETFD | F_SETFD | abi::F_GETFL),
        // A wait must take the run's time.
        nr::FUTEX => b as i32 & !abi::FUTEX_PRIVATE_FLAG == abi::FUTEX_WAKE,
        _ => ALWAYS_LOCAL.iter().any(|calls| calls.contains(&number)),
    }
}

/// Whether an `open` only reads a file that does not change by itself, as most in `/proc` do.
fn reads_lasting_file(path: &[u8], flags: i32) -> bool {
    // The loader opens this library by its descriptor.
    let is_lasting = !path.starts_with(b"/proc")
        || path.starts_with(b"/proc/self/fd/")
        || matches!(path, b"/proc/self/maps" | b"/proc/self/cgroup" | b"/proc/sys/vm/overcommit_memory");
    is_lasting && flags & (abi::O_WRONLY | abi::O_RDWR | abi::O_CREAT | abi::O_TRUNC) == 0
}
