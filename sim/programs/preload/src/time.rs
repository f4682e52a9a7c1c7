//! Clocks, sleeps and futexes. A host's clocks show the run's time, with the host's own offset and drift.

use core::sync::atomic::{AtomicU32, Ordering::Relaxed, Ordering::SeqCst};

use crate::{
    abi::{self, Timespec, errno},
    head_start,
    life::life,
    linux,
    raw::{Arguments, failed},
    shared_page::{ORIGIN_NS, SharedPage},
    signals,
    threads::{self, Wait, Woken, turns},
};

/// Each reading of a clock advances it by this much simulated work. Runtimes repeat a loop until it lasts more than a
/// microsecond; with shorter steps, .NET would compute for minutes.
const WORK_NS: u64 = 1_100;

/// When such work has put a host this far ahead of the run's time, a thread that reads a clock waits for the run.
const LEAD_NS_MAX: u64 = 1_000_000;

/// A timed wait ends this much later than requested, as with Linux's default timer slack.
const SLACK_NS: u64 = 50_000;

/// Returns the run's time, or the later one at which the host has last read a clock.
pub(crate) fn host_ns() -> u64 {
    threads::now_ns().max(life().worked_until_ns.get())
}

/// Returns when a wait with this deadline really ends.
pub(crate) fn with_slack(due_ns: u64) -> u64 {
    if linux::rules().clock_moves { due_ns.saturating_add(SLACK_NS) } else { due_ns }
}

/// Advances the host's time for one reading of a clock. This needs no supervisor: the run catches up when the host waits.
fn next_reading_ns(me: usize) -> u64 {
    let (now_ns, until_ns) = (threads::clock_ns(me), &life().worked_until_ns);
    if !linux::rules().clock_moves {
        return now_ns;
    }
    if let lead_ns @ LEAD_NS_MAX.. = until_ns.get().saturating_sub(now_ns) {
        turns::stall(me, lead_ns);
    }
    until_ns.set(host_ns() + WORK_NS);
    until_ns.get()
}

/// How far the host's clocks are ahead of the run's time.
fn ahead_ns(page: &SharedPage, now_ns: u64) -> i64 {
    let elapsed_ns = now_ns.saturating_sub(page.clock_since_ns.load(Relaxed));
    let drift = match page.clock_drift_ppb.load(Relaxed) {
        0 => 0,
        ppb => i128::from(elapsed_ns) * i128::from(ppb) / 1_000_000_000,
    };
    page.clock_ahead_ns.load(Relaxed) + life().skew_ns.get() + drift as i64
}

/// Returns what a clock of the host shows when the run's time is `now_ns`.
pub(crate) fn shows(clock: i32, now_ns: u64) -> i64 {
    let Some(page) = threads::shared_page() else { return 0 };
    let ahead = ahead_ns(page, now_ns);
    let passed = now_ns as i64 + ahead;
    match clock {
        abi::CLOCK_REALTIME | abi::CLOCK_REALTIME_COARSE | abi::CLOCK_TAI => page.wall_origin_ns.load(Relaxed) + passed,
        // Work takes hardly any simulated time.
        abi::CLOCK_PROCESS_CPUTIME_ID | abi::CLOCK_THREAD_CPUTIME_ID => passed / 100,
        _ => ORIGIN_NS as i64 + passed - linux::rules().uptime_lost_ns,
    }
}

/// Returns the run's time at which a clock of the host will show `shown_ns`.
pub(crate) fn time_of(clock: i32, shown_ns: i64) -> u64 {
    after(shown_ns.saturating_sub(shows(clock, host_ns())))
}

/// Reads a clock for the program, which takes a little simulated time.
pub(crate) fn read(me: usize, clock: i32) -> Timespec {
    head_start::before_reading(me, clock);
    let shown = shows(clock, next_reading_ns(me));
    if clock != abi::CLOCK_MONOTONIC {
        return Timespec::of_ns(shown);
    }
    // The monotonic clock must not go back, but the accumulated drift is rounded when its rate changes.
    let shown = shown.max(life().counters.monotonic_ns.get());
    life().counters.monotonic_ns.set(shown);
    Timespec::of_ns(shown)
}

/// Reads the processor's counter, one tick per nanosecond. It never repeats a value, as programs compare its readings.
pub(crate) fn counter(me: usize) -> u64 {
    let ticks = (read(me, abi::CLOCK_MONOTONIC).ns() as u64).max(life().counters.ticks.get() + 1);
    life().counters.ticks.set(ticks);
    ticks
}

/// Returns the run's time at which `ns` will have passed on the host's clock. That takes longer if the clock is slow.
pub(crate) fn after(ns: i64) -> u64 {
    let Ok(ns @ 1..) = u64::try_from(ns) else { return threads::now_ns() };
    let lag_ns = match threads::shared_page().map_or(0, |page| page.clock_drift_ppb.load(Relaxed)) {
        // A clock that loses `-ppb` nanoseconds in a second needs `ns * -ppb / (10^9 + ppb)` more.
        ppb @ -999_999_999..0 => (u128::from(ns) * -ppb as u128).div_ceil((1_000_000_000 + ppb) as u128),
        _ => 0,
    };
    host_ns().saturating_add(ns).saturating_add(u64::try_from(lag_ns).unwrap_or(u64::MAX))
}

/// `nanosleep`, and `clock_nanosleep` with a relative time. After a signal, the remaining time is written to `rest`.
///
/// # Safety
/// `rest` is null or points to an aligned, writable `Timespec`, until this returns.
pub(crate) unsafe fn sleep(me: usize, time: Timespec, rest: usize) -> isize {
    let due_ns = after(time.ns());
    let woken = threads::wait(me, Wait::Time, Some(due_ns));
    let left = due_ns.saturating_sub(host_ns());
    if left == 0 || !matches!(woken, Woken::Interrupted { .. }) {
        return 0;
    }
    // SAFETY: the caller guarantees that `rest` is null or points to a writable `Timespec`, also after the wait.
    if let Some(rest) = unsafe { (rest as *mut Timespec).as_mut() } {
        *rest = Timespec::of_ns(left as i64);
    }
    failed(errno::EINTR)
}

/// `clock_nanosleep`
///
/// # Safety
/// `rest` is null or points to an aligned, writable `Timespec`, until this returns.
pub(crate) unsafe fn sleep_until(me: usize, clock: i32, flags: i32, time: Timespec, rest: usize) -> isize {
    if flags & abi::TIMER_ABSTIME == 0 {
        // SAFETY: the caller guarantees that `rest` is null or points to a writable `Timespec`, which is all that
        // `sleep` requires.
        return unsafe { sleep(me, time, rest) };
    }
    match threads::wait(me, Wait::Time, Some(time_of(clock, time.ns()))) {
        Woken::Interrupted { .. } => failed(errno::EINTR),
        _ => 0,
    }
}

/// The locks of the C library and of Rust's standard library have this value while other threads wait for them.
const CONTENDED: usize = 2;

/// `futex`
///
/// # Safety
/// For the operations that wait or requeue, `word` points to an aligned `u32` that is changed only atomically. For
/// those that wait, `time` is null or points to an aligned `Timespec`.
pub(crate) unsafe fn futex(me: usize, [word, operation, value, time, other, bits]: Arguments) -> isize {
    let operation = operation as i32;
    let command = operation & !(abi::FUTEX_PRIVATE_FLAG | abi::FUTEX_CLOCK_REALTIME);
    let has_bits = matches!(command, abi::FUTEX_WAIT_BITSET | abi::FUTEX_WAKE_BITSET);
    let is_shared = operation & abi::FUTEX_PRIVATE_FLAG == 0;
    // The last argument is a bit set, or the value that `FUTEX_CMP_REQUEUE` expects.
    let (expected, value) = (bits as u32, value as u32 as usize);
    let bits = if has_bits { bits as u32 } else { u32::MAX };
    match command {
        abi::FUTEX_WAIT | abi::FUTEX_WAIT_BITSET => {
            // SAFETY: this operation waits, so the caller guarantees an aligned `u32` at `word` that is changed only
            // atomically.
            let current = unsafe { &*(word as *const AtomicU32) }.load(SeqCst);
            if current != value as u32 {
                return failed(errno::EAGAIN);
            }
            // SAFETY: this operation waits, so the caller guarantees a `Timespec` or null at `time`. It is read before
            // the wait.
            let time = unsafe { (time as *const Timespec).as_ref() };
            let deadline = time.map(|time| {
                if command == abi::FUTEX_WAIT {
                    return after(time.ns());
                }
                let is_wall = operation & abi::FUTEX_CLOCK_REALTIME != 0;
                time_of(if is_wall { abi::CLOCK_REALTIME } else { abi::CLOCK_MONOTONIC }, time.ns())
            });
            let woken = if is_shared {
                turns::wait_shared(me, word, bits, deadline)
            } else {
                threads::wait(me, Wait::Futex(word, bits, value == CONTENDED), deadline)
            };
            match woken {
                Woken::There => 0,
                Woken::Interrupted { restarts } => signals::interrupted(restarts && deadline.is_none()),
                Woken::TimedOut => failed(errno::ETIMEDOUT),
            }
        }
        abi::FUTEX_WAKE | abi::FUTEX_WAKE_BITSET => {
            let woken = threads::wake(word, bits, value);
            let elsewhere = if is_shared && woken < value { turns::wake_elsewhere(word) } else { 0 };
            (woken + elsewhere).min(value) as isize
        }
        abi::FUTEX_REQUEUE | abi::FUTEX_CMP_REQUEUE => {
            // SAFETY: this operation requeues, so the caller guarantees an aligned `u32` at `word` that is changed only
            // atomically. `other` is used only as a number, and `time` is here the most waiters to move.
            let current = unsafe { &*(word as *const AtomicU32) }.load(SeqCst);
            if command == abi::FUTEX_CMP_REQUEUE && current != expected {
                return failed(errno::EAGAIN);
            }
            let woken = threads::wake(word, u32::MAX, value);
            (woken + threads::requeue(word, other, time)) as isize
        }
        _ => failed(errno::ENOSYS),
    }
}
