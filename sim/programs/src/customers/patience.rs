//! Decides when a customer gives up an attempt and retries.
//!
//! A retry is what reveals a request that takes effect twice, so customers use a short timeout while a fault is active.
//! Without a fault, a slow response is only slow, and they use a long one.

use std::ops::Range;

use dacapo_harness::{Plan, Trigger, plans::fault::points};

/// How long a customer waits while no fault is active. After one such timeout, it waits twice as long.
const LONG_WAIT_US: u64 = 60_000_000;

/// The timeout rules of a plan. Times are those of the plan, in microseconds.
#[derive(Debug, Clone)]
pub(crate) struct Patience {
    short_us: u64,
    /// The periods in which the short wait applies.
    impatient: Vec<Range<u64>>,
    /// If true, the short wait counts from the start of a period, and so also applies to an attempt that is in flight by then.
    is_default: bool,
}

impl Patience {
    #[expect(clippy::single_range_in_vec_init, reason = "it is a list of stretches of time")]
    pub(crate) fn of(plan: &Plan) -> Self {
        let (default_us, end_us) = (plan.settings.attempt_deadline_us, plan.settings.duration_us);
        let period_of = |fault: &dacapo_harness::Fault| match fault.trigger {
            Trigger::At { us } if us <= end_us => Some(us..us.saturating_add(fault.duration_us).min(end_us) + 1),
            Trigger::At { .. } => None,
            Trigger::On { .. } => Some(points::earliest_us(&fault.trigger)..end_us + 1),
        };
        match plan.details.patience_us {
            Some(short_us) => Self { short_us, impatient: vec![0..end_us], is_default: false },
            None => Self {
                short_us: default_us,
                impatient: plan.faults.iter().filter_map(period_of).collect(),
                is_default: true,
            },
        }
    }

    /// Returns the timeout of an attempt that begins now. `long_waits` counts the earlier attempts that used up the long wait.
    pub(crate) fn wait_us(&self, now_us: u64, long_waits: u32) -> u64 {
        let impatient =
            self.impatient.iter().filter(|time| now_us < time.end && (self.is_default || time.start <= now_us));
        let waits = impatient.map(|time| time.start.saturating_sub(now_us) + self.short_us);
        // The attempt ends at the earliest of these timeouts. The long one doubles only once.
        waits.chain([self.long_us() << long_waits.min(1)]).min().unwrap_or(self.short_us)
    }

    /// The timeout while no fault is active.
    pub(crate) fn long_us(&self) -> u64 {
        self.short_us.max(LONG_WAIT_US)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_customer_is_impatient_only_where_a_fault_meets_its_attempt() {
        let patience = Patience { short_us: 15, impatient: vec![100..200, 500..501], is_default: true };
        let waits = [90, 150, 200, 600].map(|now_us| patience.wait_us(now_us, 0));
        assert_eq!(waits, [25, 15, 315, LONG_WAIT_US]);
        assert_eq!(patience.wait_us(600, 1), 2 * LONG_WAIT_US);
    }
}
