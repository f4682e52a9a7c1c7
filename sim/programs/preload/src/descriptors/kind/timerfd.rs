//! `timerfd`. Every process that has the timer wakes when it is due, and the first of them adds to its `eventfd`.

use super::{Kind, open_eventfd, set_readable, wrong_kind};
use crate::{
    abi::nr,
    descriptors::{Description, description, kind_of},
    life::life,
    raw::{self, Arguments},
    threads,
    timers::Timer,
};

/// `timerfd_create`
pub(crate) fn create([clock, flags, ..]: Arguments) -> isize {
    open_eventfd(Kind::Timerfd(Timer::new(clock as i32)), flags as i32)
}

/// `timerfd_settime` and `timerfd_gettime`
///
/// # Safety
/// The new setting is null or points to an aligned `itimerspec`. The old one, which is the second argument of
/// `timerfd_gettime`, is null or points to a writable one.
pub(crate) unsafe fn set_or_get(number: usize, [fd, flags, new, old, ..]: Arguments) -> isize {
    let fd = fd as i32;
    let (Some(description), Some(Kind::Timerfd(timer))) = (description(fd), kind_of(fd)) else { return wrong_kind(fd) };
    let (new, old) = if number == nr::TIMERFD_GETTIME { (0, flags) } else { (new, old) };
    // SAFETY: the caller guarantees both settings.
    let Some(timer) = (unsafe { timer.exchange(flags, new, old) }) else { return 0 };
    set_readable(fd, false);
    update(fd, description, timer);
    // Other processes have gone to sleep without knowing this deadline, and this one may close the timer before it is due.
    if let Some(due_ns) = description.kind.get().due_ns().filter(|_| description.is_shared()) {
        life().living().for_each(|process| _ = process.wake_ns.change(|wake_ns| wake_ns.min(due_ns)));
    }
    0
}

/// Adds the timer's expirations until now to its `eventfd`, and stores the timer.
pub(super) fn update(fd: i32, description: &Description, mut timer: Timer) {
    let count = timer.expire(threads::now_ns());
    description.kind.set(Kind::Timerfd(timer));
    if count > 0 {
        raw::write(fd, &count.to_ne_bytes());
        threads::touch_all();
    }
}
