//! Timers that a program has set: those that are files, and the one that sends a signal.

use core::sync::atomic::{AtomicI32, AtomicU64, Ordering::Relaxed};

use crate::{
    abi::{self, Timespec, errno, nr},
    raw::{self, Arguments, failed},
    threads, time,
};

/// Timers that a process can have at once.
const TIMERS_MAX: usize = 256;

struct Timer {
    /// Its file descriptor; -1: there is none. It is a counter of events, which reads like a timer.
    fd: AtomicI32,
    clock: AtomicI32,
    /// 0: it is not set.
    due_ns: AtomicU64,
    every_ns: AtomicU64,
}

static TIMERS: [Timer; TIMERS_MAX] = [const {
    Timer { fd: AtomicI32::new(-1), clock: AtomicI32::new(0), due_ns: AtomicU64::new(0), every_ns: AtomicU64::new(0) }
}; TIMERS_MAX];

/// The timer of `alarm` and `setitimer`.
static ALARM: Timer = Timer {
    fd: AtomicI32::new(-1),
    clock: AtomicI32::new(abi::CLOCK_MONOTONIC),
    due_ns: AtomicU64::new(0),
    every_ns: AtomicU64::new(0),
};

impl Timer {
    fn set(&self, due_ns: u64, every_ns: u64) {
        self.due_ns.store(due_ns, Relaxed);
        self.every_ns.store(every_ns, Relaxed);
    }

    /// How long until it is due, and how often it is then.
    fn left(&self) -> [u64; 2] {
        let due = self.due_ns.load(Relaxed);
        let left = if due == 0 { 0 } else { due.saturating_sub(threads::now_ns()).max(1) };
        [left, self.every_ns.load(Relaxed)]
    }

    /// How often it was due by now.
    fn expires(&self, now_ns: u64) -> u64 {
        let (due, every) = (self.due_ns.load(Relaxed), self.every_ns.load(Relaxed));
        if due == 0 || due > now_ns {
            return 0;
        }
        let more = (now_ns - due).checked_div(every).unwrap_or(0);
        self.due_ns.store(if every == 0 { 0 } else { due + (more + 1) * every }, Relaxed);
        1 + more
    }
}

fn all() -> impl Iterator<Item = &'static Timer> {
    TIMERS.iter().take_while(|timer| timer.fd.load(Relaxed) != -1)
}

fn timer(fd: i32) -> Option<&'static Timer> {
    all().find(|timer| timer.fd.load(Relaxed) == fd)
}

/// When the next one is due.
pub fn due_ns() -> Option<u64> {
    all().chain([&ALARM]).map(|timer| timer.due_ns.load(Relaxed)).filter(|due| *due > 0).min()
}

/// Whoever waits for a timer that is due hears of it.
pub fn expire(now_ns: u64) {
    for timer in all() {
        let count = timer.expires(now_ns);
        if count > 0 {
            raw::write(timer.fd.load(Relaxed), &count.to_ne_bytes());
            threads::touch();
        }
    }
    if ALARM.expires(now_ns) > 0 {
        threads::interrupt(None, abi::SIGALRM);
    }
}

/// A file descriptor is about to be closed.
pub fn closes(fd: i32) {
    if let Some(timer) = timer(fd) {
        timer.set(0, 0);
        // No file has this number; the place can be used again.
        timer.fd.store(-2, Relaxed);
    }
}

/// `timerfd_create`
pub fn create([clock, flags, ..]: Arguments) -> isize {
    let free = TIMERS.iter().find(|timer| timer.fd.load(Relaxed) < 0);
    let Some(free) = free else { return failed(errno::EMFILE) };
    // SAFETY: `eventfd2` takes a count and flags, and no pointer.
    let fd = unsafe { raw::call(nr::EVENTFD2, [0, flags, 0, 0, 0, 0]) };
    if fd >= 0 {
        free.set(0, 0);
        free.clock.store(clock as i32, Relaxed);
        free.fd.store(fd as i32, Relaxed);
    }
    fd
}

const fn times([left, every]: [u64; 2]) -> [Timespec; 2] {
    [Timespec::of_ns(every as i64), Timespec::of_ns(left as i64)]
}

/// `timerfd_settime` and `timerfd_gettime`
///
/// # Safety
/// The new setting is null or points to an aligned `itimerspec`. The old one, which is the second argument of
/// `timerfd_gettime`, is null or points to a writable one.
pub unsafe fn set_or_get(number: usize, [fd, flags, new, old, ..]: Arguments) -> isize {
    let Some(timer) = timer(fd as i32) else { return failed(errno::EINVAL) };
    let (new, old) = if number == nr::TIMERFD_GETTIME { (0, flags) } else { (new, old) };
    // SAFETY: the caller guarantees an `itimerspec`, which is two `Timespec`s, or null at `old` and at `new`; the
    // borrow of `old` ends before that of `new`. `read` fills the eight bytes of the local `count`.
    unsafe {
        if let Some(old) = (old as *mut [Timespec; 2]).as_mut() {
            *old = times(timer.left());
        }
        let Some([every, first]) = (new as *const [Timespec; 2]).as_ref() else { return 0 };
        let due_ns = match first.ns() {
            0 => 0,
            at if flags as i32 & abi::TIMER_ABSTIME != 0 => time::time_of(timer.clock.load(Relaxed), at).max(1),
            wait => time::after(wait).max(1),
        };
        timer.set(due_ns, every.ns() as u64);
        // What it has counted until now is forgotten.
        let mut count = [0_u8; 8];
        if raw::poll(&mut [abi::PollFd { fd: fd as i32, events: abi::POLLIN, revents: 0 }]) > 0 {
            raw::call(nr::READ, [fd, count.as_mut_ptr() as usize, 8, 0, 0, 0]);
        }
    }
    expire(threads::now_ns());
    0
}

/// `alarm`
pub fn alarm(seconds: usize) -> isize {
    let [left, _] = ALARM.left();
    ALARM.set(if seconds == 0 { 0 } else { time::after(seconds as i64 * 1_000_000_000) }, 0);
    left.div_ceil(1_000_000_000) as isize
}

/// `setitimer`, for the time that passes. Work takes no time here.
///
/// # Safety
/// `new` is null or points to an aligned `itimerval`, and `old` is null or points to a writable one.
pub unsafe fn set_interval([which, new, old, ..]: Arguments) -> isize {
    if which != 0 {
        return crate::process::refuses(b"a timer of work", errno::EINVAL);
    }
    let parts = |ns: u64| [ns / 1_000_000_000, ns % 1_000_000_000 / 1_000];
    // SAFETY: the caller guarantees an `itimerval`, which is four 64-bit numbers, or null at `old` and at `new`. The
    // borrow of `old` ends before that of `new`.
    unsafe {
        if let Some(old) = (old as *mut [[u64; 2]; 2]).as_mut() {
            let [left, every] = ALARM.left();
            *old = [parts(every), parts(left)];
        }
        if let Some(new) = (new as *const [[u64; 2]; 2]).as_ref() {
            let [every, first] = new.map(|[seconds, us]| seconds * 1_000_000_000 + us * 1_000);
            ALARM.set(if first == 0 { 0 } else { time::after(first as i64) }, every);
        }
    }
    0
}
