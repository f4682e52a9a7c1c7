//! Replacements for functions of the C library, which the dynamic loader finds before the originals. Most are only a fast
//! path: without them, the same system call would be trapped, which costs a few microseconds. They call into the *core*,
//! the copy of this library that simulates the calls (see `gate`), or into the kernel if there is no core.

use core::{
    ffi::{c_char, c_int, c_long, c_void},
    mem::transmute,
};

use crate::{
    abi::{self, Timespec, nr},
    gate, libc,
    libc::Original,
    names,
    raw::{self, Arguments},
};

/// # Safety
/// Every pointer among `arguments` is valid and aligned for system call `number`.
unsafe fn answer(number: usize, arguments: Arguments) -> isize {
    // SAFETY: the caller guarantees what the kernel and the core need.
    unsafe { gate::core().map_or_else(|| raw::call(number, arguments), |core| (core.call)(number, arguments)) }
}

/// Like `answer`, but a call that may block is a cancellation point. `syscall` does not use it, as it is never one.
///
/// # Safety
/// As for [`answer`].
unsafe fn answer_or_cancel(number: usize, arguments: Arguments) -> isize {
    let may_wait = matches!(
        number,
        nr::READ
            | nr::WRITE
            | nr::READV
            | nr::WRITEV
            | nr::CONNECT
            | nr::ACCEPT4
            | nr::SENDTO
            | nr::RECVFROM
            | nr::SENDMSG
            | nr::RECVMSG
            | nr::POLL
            | nr::EPOLL_WAIT
            | nr::EPOLL_PWAIT
            | nr::NANOSLEEP
            | nr::CLOCK_NANOSLEEP
    );
    // SAFETY: the caller's guarantee is what `answer` needs.
    let call = || unsafe { answer(number, arguments) };
    if may_wait { libc::cancellable(call) } else { call() }
}

macro_rules! calls {
    ($($name:ident($($argument:ident),*) = $number:ident;)*) => {
        $(
            #[doc = concat!("`", stringify!($name), "`")]
            ///
            /// # Safety
            /// Every pointer argument is valid and aligned for what the C function of this name reads or writes through
            /// it.
            #[cfg_attr(preload, unsafe(no_mangle))]
            pub unsafe extern "C" fn $name($($argument: usize),*) -> isize {
                let mut arguments = [0; 6];
                arguments.iter_mut().zip([$($argument),*]).for_each(|(to, from)| *to = from);
                // SAFETY: the C function has the arguments of its system call, in the same order, and the caller
                // guarantees their pointers. Those that it lacks are 0, which means "none" to the call.
                libc::returned(unsafe { answer_or_cancel(nr::$number, arguments) })
            }
        )*
    };
}

calls! {
    read(fd, bytes, count) = READ;
    write(fd, bytes, count) = WRITE;
    readv(fd, parts, count) = READV;
    writev(fd, parts, count) = WRITEV;
    pread64(fd, bytes, count, offset) = PREAD64;
    pwrite64(fd, bytes, count, offset) = PWRITE64;
    pread(fd, bytes, count, offset) = PREAD64;
    pwrite(fd, bytes, count, offset) = PWRITE64;
    fsync(fd) = FSYNC;
    fdatasync(fd) = FDATASYNC;
    ftruncate64(fd, length) = FTRUNCATE;
    ftruncate(fd, length) = FTRUNCATE;
    flock(fd, operation) = FLOCK;
    fstat(fd, status) = FSTAT;
    fstat64(fd, status) = FSTAT;
    fstatat(folder, path, status, flags) = NEWFSTATAT;
    fstatat64(folder, path, status, flags) = NEWFSTATAT;
    statx(folder, path, flags, mask, status) = STATX;
    mmap(place, length, protection, flags, fd, offset) = MMAP;
    mmap64(place, length, protection, flags, fd, offset) = MMAP;
    close(fd) = CLOSE;
    socket(domain, kind, protocol) = SOCKET;
    bind(fd, address, length) = BIND;
    listen(fd, backlog) = LISTEN;
    connect(fd, address, length) = CONNECT;
    accept4(fd, address, length, flags) = ACCEPT4;
    getsockname(fd, address, length) = GETSOCKNAME;
    getpeername(fd, address, length) = GETPEERNAME;
    setsockopt(fd, level, option, value, length) = SETSOCKOPT;
    getsockopt(fd, level, option, value, length) = GETSOCKOPT;
    sendto(fd, bytes, count, flags, address, length) = SENDTO;
    recvfrom(fd, bytes, count, flags, address, length) = RECVFROM;
    send(fd, bytes, count, flags) = SENDTO;
    recv(fd, bytes, count, flags) = RECVFROM;
    sendmsg(fd, message, flags) = SENDMSG;
    recvmsg(fd, message, flags) = RECVMSG;
    poll(fds, count, ms) = POLL;
    epoll_ctl(fd, operation, watched, event) = EPOLL_CTL;
    epoll_wait(fd, events, count, ms) = EPOLL_WAIT;
    epoll_pwait(fd, events, count, ms, signals) = EPOLL_PWAIT;
    clock_gettime(clock, time) = CLOCK_GETTIME;
    gettimeofday(time, zone) = GETTIMEOFDAY;
    time(place) = TIME;
    nanosleep(time, rest) = NANOSLEEP;
    sched_yield() = SCHED_YIELD;
    getrandom(bytes, count, flags) = GETRANDOM;
    fcntl(fd, command, argument) = FCNTL;
    ioctl(fd, request, argument) = IOCTL;
    fcntl64(fd, command, argument) = FCNTL;
    openat(folder, path, flags, mode) = OPENAT;
    openat64(folder, path, flags, mode) = OPENAT;
}

macro_rules! calls_of_paths {
    ($($name:ident($($argument:ident),*) = $number:ident[$($given:expr),*];)*) => {
        $(
            #[doc = concat!("`", stringify!($name), "`, as the newer call that every processor has.")]
            ///
            /// # Safety
            /// Every path is a C string, and every buffer is aligned and as large as the C function of this name
            /// requires.
            #[cfg_attr(preload, unsafe(no_mangle))]
            pub unsafe extern "C" fn $name($($argument: usize),*) -> isize {
                let mut arguments = [0; 6];
                arguments.iter_mut().zip([$($given),*]).for_each(|(to, from)| *to = from);
                // SAFETY: the caller guarantees the paths and buffers. The table below puts them where the newer call
                // expects them, and adds only numbers.
                libc::returned(unsafe { answer(nr::$number, arguments) })
            }
        )*
    };
}

/// The current folder.
const CWD: usize = abi::AT_FDCWD as usize;
const NOFOLLOW: usize = abi::AT_SYMLINK_NOFOLLOW as usize;

calls_of_paths! {
    stat(path, status) = NEWFSTATAT[CWD, path, status, 0];
    stat64(path, status) = NEWFSTATAT[CWD, path, status, 0];
    lstat(path, status) = NEWFSTATAT[CWD, path, status, NOFOLLOW];
    lstat64(path, status) = NEWFSTATAT[CWD, path, status, NOFOLLOW];
    open(path, flags, mode) = OPENAT[CWD, path, flags, mode];
    open64(path, flags, mode) = OPENAT[CWD, path, flags, mode];
    unlink(path) = UNLINKAT[CWD, path, 0];
    readlink(path, text, length) = READLINKAT[CWD, path, text, length];
    rename(old, new) = RENAMEAT2[CWD, old, CWD, new, 0];
    mkdir(path, mode) = MKDIRAT[CWD, path, mode];
    access(path, what) = FACCESSAT[CWD, path, what];
}

/// `syscall`
///
/// # Safety
/// Every pointer among the arguments is valid and aligned for what system call `number` reads or writes through it.
#[cfg_attr(preload, unsafe(no_mangle))]
#[expect(clippy::many_single_char_names, reason = "arguments of calls have no other names")]
pub unsafe extern "C" fn syscall(number: c_long, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> c_long {
    // SAFETY: number and arguments are unchanged, and the caller guarantees that the pointers are valid for that call.
    libc::returned(unsafe { answer(number as usize, [a, b, c, d, e, f]) }) as c_long
}

/// `clock_nanosleep`, which returns its error.
///
/// # Safety
/// `time` points to a `Timespec`, and `rest` is null or points to a writable one.
#[cfg_attr(preload, unsafe(no_mangle))]
pub unsafe extern "C" fn clock_nanosleep(clock: usize, flags: usize, time: usize, rest: usize) -> c_int {
    // SAFETY: the caller guarantees a `Timespec` at `time`, and a writable one or null at `rest`.
    -(unsafe { answer_or_cancel(nr::CLOCK_NANOSLEEP, [clock, flags, time, rest, 0, 0]) } as c_int)
}

/// `usleep`
#[cfg_attr(preload, unsafe(no_mangle))]
pub extern "C" fn usleep(us: u32) -> c_int {
    let time = Timespec::of_ns(i64::from(us) * 1_000);
    // SAFETY: `time` is a local that outlives the call, and null asks for no remaining time.
    unsafe { nanosleep(&raw const time as usize, 0) as c_int }
}

/// `sleep`
#[cfg_attr(preload, unsafe(no_mangle))]
pub extern "C" fn sleep(seconds: u32) -> u32 {
    let mut time = Timespec { seconds: i64::from(seconds), nanoseconds: 0 };
    // SAFETY: `time` is a local that outlives the call. It can serve as both arguments, because the duration is copied
    // before the remaining time is written.
    let result = unsafe { nanosleep(&raw const time as usize, &raw mut time as usize) };
    // After a signal, the result is the remaining time, rounded up.
    if result == 0 { 0 } else { time.seconds as u32 + u32::from(time.nanoseconds > 0) }
}

/// `sched_getcpu`, which the C library answers without a call.
#[cfg_attr(preload, unsafe(no_mangle))]
pub const extern "C" fn sched_getcpu() -> c_int {
    0
}

/// `timespec_get`, which the C library answers without a call.
///
/// # Safety
/// `time` points to a writable `Timespec`.
#[cfg_attr(preload, unsafe(no_mangle))]
pub unsafe extern "C" fn timespec_get(time: *mut Timespec, base: c_int) -> c_int {
    // SAFETY: the caller guarantees a writable `Timespec` at `time`, which is all that `clock_gettime` writes.
    unsafe { clock_gettime(abi::CLOCK_REALTIME as usize, time as usize) };
    base
}

/// `getentropy`
///
/// # Safety
/// `bytes` points to `count` writable bytes.
#[cfg_attr(preload, unsafe(no_mangle))]
pub unsafe extern "C" fn getentropy(bytes: *mut u8, count: usize) -> c_int {
    // SAFETY: the caller guarantees `count` writable bytes at `bytes`, and `getrandom` fills no more.
    unsafe { getrandom(bytes as usize, count, 0).min(0) as c_int }
}

/// `arc4random`
#[cfg_attr(preload, unsafe(no_mangle))]
pub extern "C" fn arc4random() -> u32 {
    let mut bytes = [0; 4];
    // SAFETY: `getrandom` fills four bytes, which is the size of the local array.
    unsafe { getrandom(bytes.as_mut_ptr() as usize, 4, 0) };
    u32::from_le_bytes(bytes)
}

/// Replaces C++'s `std::random_device`, for which libstdc++ takes random numbers from the processor.
#[cfg(preload)]
#[unsafe(export_name = "_ZNSt13random_device9_M_getvalEv")]
extern "C" fn random_device() -> u32 {
    arc4random()
}

/// `pthread_sigmask`, which returns its error.
///
/// # Safety
/// `set` is null or points to a `sigset_t`, and `old` is null or points to a writable one.
#[cfg_attr(preload, unsafe(no_mangle))]
pub unsafe extern "C" fn pthread_sigmask(how: usize, set: *const u64, old: usize) -> c_int {
    const UNBLOCK: i32 = 1;
    /// Signals 32 and 33. glibc cancels threads and changes users with these, and lets no program block them.
    const OF_GLIBC: u64 = 0b11 << 31;
    // SAFETY: the caller guarantees a `sigset_t` or null at `set` and at `old`; only the first eight bytes are used.
    // The changed copy of `set` is a local that outlives the call.
    unsafe {
        let set = set.as_ref().map(|set| if how as i32 == UNBLOCK { *set } else { *set & !OF_GLIBC });
        let set = set.as_ref().map_or(0, |set| core::ptr::from_ref(set) as usize);
        -(answer(nr::RT_SIGPROCMASK, [how, set, old, 8, 0, 0]) as c_int)
    }
}

/// `sigprocmask`
///
/// # Safety
/// `set` is null or points to a `sigset_t`, and `old` is null or points to a writable one.
#[cfg_attr(preload, unsafe(no_mangle))]
pub unsafe extern "C" fn sigprocmask(how: usize, set: *const u64, old: usize) -> c_int {
    // SAFETY: the caller guarantees a `sigset_t` or null at `set`, and a writable one or null at `old`.
    libc::returned(-unsafe { pthread_sigmask(how, set, old) } as isize) as c_int
}

type Resolve = unsafe extern "C" fn(*const c_char, *const c_char, *const names::Found, *mut *mut names::Found) -> c_int;

/// `getaddrinfo`
///
/// # Safety
/// `name` and `service` are null or C strings, `hints` is null or points to an `addrinfo`, and `out` points to a
/// writable pointer.
#[cfg_attr(preload, unsafe(no_mangle))]
pub unsafe extern "C" fn getaddrinfo(
    name: *const c_char,
    service: *const c_char,
    hints: *const names::Found,
    out: *mut *mut names::Found,
) -> c_int {
    static REAL: Original = Original::of(c"getaddrinfo");
    // SAFETY: the caller guarantees the two C strings, `hints` and `out`, which both branches use alike. The next
    // `getaddrinfo` is glibc's, which has the signature `Resolve`.
    unsafe {
        match gate::core() {
            Some(_) => names::resolve(0, name, service, hints, out),
            None => transmute::<*mut c_void, Resolve>(REAL.address())(name, service, hints, out),
        }
    }
}

/// `freeaddrinfo`
///
/// # Safety
/// `found` is null or a list from [`getaddrinfo`] that is not used afterwards.
#[cfg_attr(preload, unsafe(no_mangle))]
pub unsafe extern "C" fn freeaddrinfo(found: *mut names::Found) {
    static REAL: Original = Original::of(c"freeaddrinfo");
    // SAFETY: the caller gives up a list from `getaddrinfo`. Whether we or glibc made it, each entry is one block from
    // `malloc` that begins with an `addrinfo`, so either branch can free it; the next `freeaddrinfo` is glibc's.
    unsafe {
        if gate::core().is_some() {
            names::release(found);
        } else {
            transmute::<*mut c_void, unsafe extern "C" fn(*mut names::Found)>(REAL.address())(found);
        }
    }
}
