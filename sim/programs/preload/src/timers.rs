//! Simulated timers: their common type, and the POSIX timers, `alarm` and `setitimer`, which send signals.

use crate::{
    abi::{self, Timespec, errno, nr},
    descriptors,
    life::own,
    raw::{Arguments, failed},
    signals, threads, time,
    turn_cell::TurnCell,
};

#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct Timer {
    clock: i32,
    /// The run's time of the next expiry; 0 if the timer is disarmed.
    due_ns: u64,
    interval_ns: u64,
}

/// The signal that a POSIX timer sends, from its `sigevent`.
#[derive(Clone, Copy)]
struct Event {
    /// 0 if no signal is sent.
    signal: i32,
    /// The id of the receiving thread; 0 for any thread of the process.
    thread: i32,
    value: usize,
}

/// The POSIX timers, indexed by id. A slot without an event is free.
static POSIX: [(TurnCell<Timer>, TurnCell<Option<Event>>); 32] =
    [const { (TurnCell::new(Timer::new(0)), TurnCell::new(None)) }; 32];
/// All ids that were ever given out are below this.
static POSIX_USED: TurnCell<usize> = TurnCell::new(0);

impl Timer {
    pub(crate) const fn new(clock: i32) -> Self {
        Self { clock, due_ns: 0, interval_ns: 0 }
    }

    /// Writes its setting to `old`. Returns the timer with the setting at `new`, if there is one.
    ///
    /// # Safety
    /// `new` is null or points to an aligned `itimerspec`, and `old` is null or points to a writable one.
    pub(crate) unsafe fn exchange(self, flags: usize, new: usize, old: usize) -> Option<Self> {
        // SAFETY: the caller guarantees two `Timespec`s or null at both, and the new ones are copied first.
        let (new, old) =
            unsafe { ((new as *const [Timespec; 2]).as_ref().copied(), (old as *mut [Timespec; 2]).as_mut()) };
        if let Some(old) = old {
            *old = to_itimerspec(self.remaining());
        }
        let [interval, first] = new?;
        // A due time of 0 would disarm the timer, hence `max(1)`.
        let due_ns = match first.ns() {
            0 => 0,
            at if flags as i32 & abi::TIMER_ABSTIME != 0 => time::time_of(self.clock, at).max(1),
            wait => time::after(wait).max(1),
        };
        Some(Self { due_ns, interval_ns: interval.ns() as u64, ..self })
    }

    pub(crate) fn due_ns(self) -> Option<u64> {
        (self.due_ns > 0).then_some(self.due_ns)
    }

    /// Returns the nanoseconds until the timer expires, and its interval.
    fn remaining(self) -> [u64; 2] {
        [self.due_ns().map_or(0, |due| due.saturating_sub(time::host_ns()).max(1)), self.interval_ns]
    }

    /// Returns how often it has expired by now, and moves it to its next time.
    pub(crate) fn expire(&mut self, now_ns: u64) -> u64 {
        let Some(late_ns) = self.due_ns().and_then(|due| now_ns.checked_sub(due)) else { return 0 };
        let count = 1 + late_ns.checked_div(self.interval_ns).unwrap_or(0);
        self.due_ns = if self.interval_ns == 0 { 0 } else { self.due_ns + count * self.interval_ns };
        count
    }
}

/// Returns when the next timer of this process expires.
pub(crate) fn due_ns() -> Option<u64> {
    let timers = POSIX[..POSIX_USED.get()].iter().map(|(timer, _)| timer).chain([&own().alarm]);
    timers.filter_map(|timer| timer.get().due_ns()).chain(descriptors::due_ns()).min()
}

/// Sends the signals of the timers that are due.
pub(crate) fn expire(now_ns: u64) {
    let expires = |cell: &TurnCell<Timer>| {
        let mut timer = cell.get();
        let count = timer.expire(now_ns);
        cell.set(timer);
        count > 0
    };
    for (id, (timer, event)) in POSIX[..POSIX_USED.get()].iter().enumerate() {
        const SI_TIMER: i32 = -2;
        let Some(Event { signal, thread, value }) = event.get() else { continue };
        if !expires(timer) || signal < 1 {
            continue;
        }
        let origin = signals::Origin { code: SI_TIMER, process: id as i32, user: 0, value };
        match threads::known_as(thread as u64) {
            Some(thread) => signals::direct_from(threads::get(thread), signal, origin),
            None => signals::send(own(), signal, origin),
        }
    }
    if expires(&own().alarm) {
        const SI_KERNEL: i32 = 0x80;
        signals::send(own(), abi::SIGALRM, signals::Origin { code: SI_KERNEL, ..Default::default() });
    }
}

/// The child of a `fork` inherits no POSIX timer.
pub(crate) fn after_fork() {
    POSIX.iter().for_each(delete);
}

const fn to_itimerspec([left, interval]: [u64; 2]) -> [Timespec; 2] {
    [Timespec::of_ns(interval as i64), Timespec::of_ns(left as i64)]
}

/// `timer_create`
///
/// # Safety
/// `how` is null or points to an aligned `struct sigevent`, and `out` to a writable `int`.
pub(crate) unsafe fn create_posix([clock, how, out, ..]: Arguments) -> isize {
    const SIGEV_NONE: i32 = 1;
    const SIGEV_THREAD_ID: i32 = 4;
    // These clocks measure processor time; a negative one is that of a given process or thread.
    if matches!(clock as i32, ..0 | abi::CLOCK_PROCESS_CPUTIME_ID | abi::CLOCK_THREAD_CPUTIME_ID) {
        return crate::process::refuses(b"a timer of work", errno::EINVAL);
    }
    let Some(id) = POSIX.iter().position(|(_, event)| event.get().is_none()) else { return failed(errno::EAGAIN) };
    // SAFETY: the caller guarantees the structure, which begins with a value, a signal, its kind and a thread.
    let event = match unsafe { (how as *const [i32; 5]).as_ref() } {
        None => Event { signal: abi::SIGALRM, thread: 0, value: id },
        Some([.., SIGEV_NONE, _]) => Event { signal: 0, thread: 0, value: 0 },
        Some(&[low, high, signal @ 1..=64, kind, thread]) => Event {
            signal,
            thread: if kind == SIGEV_THREAD_ID { thread } else { 0 },
            value: (high as usize) << 32 | low as u32 as usize,
        },
        Some(_) => return failed(errno::EINVAL),
    };
    POSIX_USED.change(|used| used.max(id + 1));
    POSIX[id].0.set(Timer::new(clock as i32));
    POSIX[id].1.set(Some(event));
    // SAFETY: the caller guarantees an `int`.
    unsafe { (out as *mut i32).write(id as i32) };
    0
}

fn delete((timer, event): &(TurnCell<Timer>, TurnCell<Option<Event>>)) {
    timer.set(Timer::default());
    event.set(None);
}

/// `timer_settime`, `timer_gettime`, `timer_getoverrun` and `timer_delete`
///
/// # Safety
/// As for [`set_or_get`].
pub(crate) unsafe fn control_posix(number: usize, [id, second, new, old, ..]: Arguments) -> isize {
    let Some(found) = POSIX.get(id as u32 as usize).filter(|(_, event)| event.get().is_some()) else {
        return failed(errno::EINVAL);
    };
    let (new, old) = match number {
        nr::TIMER_SETTIME => (new, old),
        nr::TIMER_GETTIME => (0, second),
        _ => (0, 0),
    };
    // SAFETY: the caller guarantees both settings.
    if let Some(timer) = unsafe { found.0.get().exchange(second, new, old) } {
        found.0.set(timer);
    }
    if number == nr::TIMER_DELETE {
        delete(found);
    }
    0
}

/// `alarm`
pub(crate) fn alarm(seconds: usize) -> isize {
    let [left, _] = own().alarm.get().remaining();
    let due_ns = if seconds == 0 { 0 } else { time::after(seconds as i64 * 1_000_000_000) };
    own().alarm.set(Timer { due_ns, ..Timer::default() });
    left.div_ceil(1_000_000_000) as isize
}

/// `setitimer`, only for `ITIMER_REAL`. Timers of processor time are refused, since computing takes no simulated time.
///
/// # Safety
/// `new` is null or points to an aligned `itimerval`, and `old` is null or points to a writable one.
pub(crate) unsafe fn set_interval([which, new, old, ..]: Arguments) -> isize {
    if which != 0 {
        return crate::process::refuses(b"a timer of work", errno::EINVAL);
    }
    let parts = |ns: u64| [ns / 1_000_000_000, ns % 1_000_000_000 / 1_000];
    // SAFETY: the caller guarantees an `itimerval`, which is four 64-bit numbers, or null at `old` and at `new`. The
    // borrow of `old` ends before that of `new`.
    unsafe {
        if let Some(old) = (old as *mut [[u64; 2]; 2]).as_mut() {
            let [left, every] = own().alarm.get().remaining();
            *old = [parts(every), parts(left)];
        }
        if let Some(new) = (new as *const [[u64; 2]; 2]).as_ref() {
            let [every, first] = new.map(|[seconds, us]| seconds * 1_000_000_000 + us * 1_000);
            let due_ns = if first == 0 { 0 } else { time::after(first as i64) };
            own().alarm.set(Timer { due_ns, interval_ns: every, ..Timer::default() });
        }
    }
    0
}
