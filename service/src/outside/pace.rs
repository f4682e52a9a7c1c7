//! How many attempts a courier may make: in a second, and at once.
//!
//! Attempts are spaced evenly, and idle time earns no burst, since outsides count in windows that we do not know. A call that
//! waits for its turn keeps its delivery.

use std::time::Duration;

use dacapo_core::Timestamp;

/// By default there is no limit.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Pace {
    gap: Duration,
    at_once: Option<u32>,
    next: Timestamp,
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
        let gap = rate.map_or(Duration::ZERO, |rate| Duration::from_secs_f64(rate.recip()));
        Ok(Self { gap, at_once, next: Timestamp::ZERO })
    }

    pub(super) fn is_limited(&self) -> bool {
        self.at_once.is_some() || !self.gap.is_zero()
    }

    /// From when on an attempt may begin beside those under way. None if one of them must end first.
    pub(super) fn free_at(&self, under_way: usize) -> Option<Timestamp> {
        self.at_once.is_none_or(|at_once| under_way < at_once as usize).then_some(self.next)
    }

    /// Counts an attempt, if it may begin now.
    pub(super) fn admits(&mut self, now: Timestamp, under_way: usize) -> bool {
        let is_free = self.free_at(under_way).is_some_and(|at| at <= now);
        if is_free && !self.gap.is_zero() {
            self.next = now + self.gap;
        }
        is_free
    }
}
