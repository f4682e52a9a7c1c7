//! Timers that a program has set: those that are files, and those that send a signal.

use core::sync::atomic::{AtomicI32, AtomicU64, Ordering::Relaxed};

use crate::{
    abi::{self, Timespec, errno, nr},
    held::Held,
    life::own,
    raw::{self, Arguments, failed},
    signals, threads, time,
};

/// Timers that a process can have at once.
const TIMERS_MAX: usize = 256;

#[repr(C)]
pub(crate) struct Timer {
    /// Its file descriptor; -1: there is none. It is a counter of events, which reads like a timer.
    fd: AtomicI32,
    clock: AtomicI32,
    /// 0: it is not set.
    due_ns: AtomicU64,
    every_ns: AtomicU64,
}

static TIMERS: [Timer; TIMERS_MAX] = [const { Timer::new(-1) }; TIMERS_MAX];

/// Whom a timer of POSIX tells, and how.
#[derive(Clone, Copy)]
struct Event {
    /// 0: nobody.
    signal: i32,
    /// 0: any.
    thread: i32,
    value: usize,
}

/// By their ids.
static POSIX: [(Timer, Held<Option<Event>>); 32] = [const { (Timer::new(0), Held::new(None)) }; 32];

impl Timer {
    const fn new(fd: i32) -> Self {
        Self {
            fd: AtomicI32::new(fd),
            clock: AtomicI32::new(0),
            due_ns: AtomicU64::new(0),
            every_ns: AtomicU64::new(0),
        }
    }

    /// Tells its setting, and takes a new one. Returns whether there was one.
    ///
    /// # Safety
    /// `new` is null or points to an aligned `itimerspec`, and `old` is null or points to a writable one.
    unsafe fn exchange(&self, flags: usize, new: usize, old: usize) -> bool {
        // SAFETY: the caller guarantees two `Timespec`s or null at both, and the new ones are copied first.
        let (new, old) =
            unsafe { ((new as *const [Timespec; 2]).as_ref().copied(), (old as *mut [Timespec; 2]).as_mut()) };
        if let Some(old) = old {
            *old = times(self.left());
        }
        let Some([every, first]) = new else { return false };
        let due_ns = match first.ns() {
            0 => 0,
            at if flags as i32 & abi::TIMER_ABSTIME != 0 => time::time_of(self.clock.load(Relaxed), at).max(1),
            wait => time::after(wait).max(1),
        };
        self.set(due_ns, every.ns() as u64);
        true
    }

    pub(crate) fn set(&self, due_ns: u64, every_ns: u64) {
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
    all()
        .chain([&own().alarm])
        .chain(POSIX.iter().map(|(timer, _)| timer))
        .map(|timer| timer.due_ns.load(Relaxed))
        .filter(|due| *due > 0)
        .min()
}

/// Whoever waits for a timer that is due hears of it.
pub fn expire(now_ns: u64) {
    for timer in all() {
        let count = timer.expires(now_ns);
        if count > 0 {
            raw::write(timer.fd.load(Relaxed), &count.to_ne_bytes());
            threads::touch_all();
        }
    }
    for (id, (timer, event)) in POSIX.iter().enumerate() {
        const OF_TIMER: i32 = -2;
        let Some(Event { signal: signal @ 1.., thread, value }) = event.get().filter(|_| timer.expires(now_ns) > 0)
        else {
            continue;
        };
        let origin = signals::Origin { code: OF_TIMER, process: id as i32, user: 0, value };
        match threads::known_as(thread as u64) {
            Some(thread) => signals::direct_from(threads::get(thread), signal, origin),
            None => signals::send(own(), signal, origin),
        }
    }
    if own().alarm.expires(now_ns) > 0 {
        signals::send(own(), abi::SIGALRM, signals::Origin { code: 0x80, ..Default::default() });
    }
}

/// This is the child of a `fork`. Its parent goes on counting in the files that both have.
pub(crate) fn are_forked() {
    all().for_each(|timer| timer.set(0, 0));
    POSIX.iter().for_each(delete);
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
    let fd = raw::counter(flags as i32);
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
    // SAFETY: the caller guarantees both settings.
    if unsafe { timer.exchange(flags, new, old) } {
        // What it has counted until now is forgotten.
        if raw::poll(&mut [abi::PollFd { fd: fd as i32, events: abi::POLLIN, revents: 0 }]) > 0 {
            crate::files::system::read(fd as i32, &mut [0; 8]);
        }
        expire(threads::now_ns());
    }
    0
}

/// `timer_create`
///
/// # Safety
/// `how` is null or points to an aligned `struct sigevent`, and `out` to a writable `int`.
pub(crate) unsafe fn create_posix([clock, how, out, ..]: Arguments) -> isize {
    const SILENT: i32 = 1;
    const TO_THREAD: i32 = 4;
    if matches!(clock as i32, ..0 | abi::CLOCK_PROCESS_CPUTIME_ID | abi::CLOCK_THREAD_CPUTIME_ID) {
        return crate::process::refuses(b"a timer of work", errno::EINVAL);
    }
    let Some(id) = POSIX.iter().position(|(_, event)| event.get().is_none()) else { return failed(errno::EAGAIN) };
    // SAFETY: the caller guarantees the structure, which begins with a value, a signal, its kind and a thread.
    let event = match unsafe { (how as *const [i32; 5]).as_ref() } {
        None => Event { signal: abi::SIGALRM, thread: 0, value: id },
        Some([.., SILENT, _]) => Event { signal: 0, thread: 0, value: 0 },
        Some(&[low, high, signal @ 1..=64, kind, thread]) => Event {
            signal,
            thread: if kind == TO_THREAD { thread } else { 0 },
            value: (high as usize) << 32 | low as u32 as usize,
        },
        Some(_) => return failed(errno::EINVAL),
    };
    POSIX[id].0.clock.store(clock as i32, Relaxed);
    POSIX[id].1.set(Some(event));
    // SAFETY: the caller guarantees an `int`.
    unsafe { (out as *mut i32).write(id as i32) };
    0
}

fn delete((timer, event): &(Timer, Held<Option<Event>>)) {
    timer.set(0, 0);
    event.set(None);
}

/// `timer_settime`, `timer_gettime`, `timer_getoverrun` and `timer_delete`
///
/// # Safety
/// As for [`set_or_get`].
pub(crate) unsafe fn of_posix(number: usize, [id, second, new, old, ..]: Arguments) -> isize {
    let Some(found) = POSIX.get(id as u32 as usize).filter(|(_, event)| event.get().is_some()) else {
        return failed(errno::EINVAL);
    };
    let (new, old) = match number {
        nr::TIMER_SETTIME => (new, old),
        nr::TIMER_GETTIME => (0, second),
        _ => (0, 0),
    };
    // SAFETY: the caller guarantees both settings.
    unsafe { found.0.exchange(second, new, old) };
    if number == nr::TIMER_DELETE {
        delete(found);
    }
    0
}

/// `alarm`
pub fn alarm(seconds: usize) -> isize {
    let [left, _] = own().alarm.left();
    own().alarm.set(if seconds == 0 { 0 } else { time::after(seconds as i64 * 1_000_000_000) }, 0);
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
            let [left, every] = own().alarm.left();
            *old = [parts(every), parts(left)];
        }
        if let Some(new) = (new as *const [[u64; 2]; 2]).as_ref() {
            let [every, first] = new.map(|[seconds, us]| seconds * 1_000_000_000 + us * 1_000);
            own().alarm.set(if first == 0 { 0 } else { time::after(first as i64) }, every);
        }
    }
    0
}
