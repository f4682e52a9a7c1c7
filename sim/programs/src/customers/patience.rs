//! When a customer gives an attempt up, and asks again.
//!
//! Asking again is what shows a request that takes effect twice, so customers are impatient where a fault is on. Where
//! none is, a slow answer is only slow.

use std::ops::Range;

use dacapo_harness::{Trigger, fault::points};

use crate::script::ParsedPlan;

/// How long a customer waits where no fault is on. After that it waits twice as long.
const LONG_WAIT_US: u64 = 60_000_000;

/// The rules of a plan. Times are those of the plan, in microseconds.
#[derive(Debug, Clone)]
pub(crate) struct Patience {
    short_us: u64,
    /// When the short wait counts.
    impatient: Vec<Range<u64>>,
    /// Whether it counts from when the trouble begins, and so also for an attempt that is under way by then.
    is_default: bool,
}

impl Patience {
    #[expect(clippy::single_range_in_vec_init, reason = "it is a list of stretches of time")]
    pub(crate) fn of(plan: &ParsedPlan) -> Self {
        let (default_us, end_us) = (plan.settings.attempt_deadline_us, plan.settings.duration_us);
        let begins = |fault: &dacapo_harness::Fault| match fault.trigger {
            Trigger::At { us } if us <= end_us => Some(us..us.saturating_add(fault.duration_us).min(end_us) + 1),
            Trigger::At { .. } => None,
            Trigger::On { .. } => Some(points::earliest_us(&fault.trigger)..end_us + 1),
        };
        match plan.details().patience_us {
            Some(short_us) => Self { short_us, impatient: vec![0..end_us], is_default: false },
            None if !plan.behaviour().patient_customers => {
                Self { short_us: default_us, impatient: vec![0..u64::MAX], is_default: false }
            }
            None => Self {
                short_us: default_us,
                impatient: plan.faults.iter().filter_map(begins).collect(),
                is_default: true,
            },
        }
    }

    /// How long an attempt may take that begins now. The operation has had so many attempts that ran out of the long wait.
    pub(crate) fn wait_us(&self, now_us: u64, long_waits: u32) -> u64 {
        let impatient =
            self.impatient.iter().filter(|time| now_us < time.end && (self.is_default || time.start <= now_us));
        let waits = impatient.map(|time| time.start.saturating_sub(now_us) + self.short_us);
        waits.chain([self.long_us() << long_waits.min(1)]).min().unwrap_or(self.short_us)
    }

    /// The wait where no fault is on.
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
