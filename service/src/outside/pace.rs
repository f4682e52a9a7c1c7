//! Limits how many attempts a courier makes: per second, and at once.
//!
//! Attempts are spaced evenly, and idle time earns no burst, since providers count requests in windows that we do not know.
//! A call that waits for its turn keeps its delivery.

use std::time::Duration;

use dacapo_core::Timestamp;

/// The limits of one courier. By default there are none.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Pace {
    interval: Duration,
    at_once: Option<u32>,
    next_slot: Timestamp,
}

impl Pace {
    #[cfg(any(feature = "net", test))]
    pub(crate) fn new(rate: Option<f64>, at_once: Option<u32>) -> Result<Self, String> {
        /// Less than one attempt a day. Sums of times stay far from overflowing.
        const RATE_MIN: f64 = 0.000_01;
        /// The most credit that a bus gives by default.
        const AT_ONCE_MAX: u32 = 1_024;

        if rate.is_some_and(|rate| !(RATE_MIN..f64::INFINITY).contains(&rate)) {
            return Err(format!("its rate is out of range; give the attempts in a second, {RATE_MIN} or more"));
        }
        if at_once.is_some_and(|at_once| !(1..=AT_ONCE_MAX).contains(&at_once)) {
            return Err(format!("its number of calls at once is out of range; choose between 1 and {AT_ONCE_MAX}"));
        }
        let interval = rate.map_or(Duration::ZERO, |rate| Duration::from_secs_f64(rate.recip()));
        Ok(Self { interval, at_once, next_slot: Timestamp::ZERO })
    }

    pub(super) fn is_limited(&self) -> bool {
        self.at_once.is_some() || !self.interval.is_zero()
    }

    /// Returns the earliest time at which another attempt may begin, or `None` if one of those in flight must end first.
    pub(super) fn free_at(&self, in_flight: usize) -> Option<Timestamp> {
        self.at_once.is_none_or(|at_once| in_flight < at_once as usize).then_some(self.next_slot)
    }

    /// Returns whether an attempt may begin now, and if so, counts it.
    pub(super) fn try_admit(&mut self, now: Timestamp, in_flight: usize) -> bool {
        let is_free = self.free_at(in_flight).is_some_and(|at| at <= now);
        if is_free && !self.interval.is_zero() {
            self.next_slot = now + self.interval;
        }
        is_free
    }
}
