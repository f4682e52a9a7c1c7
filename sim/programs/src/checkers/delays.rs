//! Computes the latest time at which a request may still arrive after its client has given up on it.

use dacapo_core::trace::{Record, What, history::Operation};

/// How long a request may be in transit, or wait in a server, while no fault is active. Long polls usually take 20 s.
const LATE_US: u64 = 25_000_000;

/// Any recovery time that the user allows beyond this is added to `LATE_US`.
const USUAL_RECOVERY_US: u64 = 60_000_000;

/// The faults of a run, in the order in which they began.
#[derive(Debug, Default)]
pub(super) struct Delays {
    periods: Vec<FaultPeriod>,
    extra_us: u64,
}

#[derive(Debug)]
struct FaultPeriod {
    fault: u32,
    began_us: u64,
    ended_us: Option<u64>,
}

impl Delays {
    pub(super) fn observe(&mut self, record: &Record) {
        // The fault that has ended, or `None` if all have.
        let ended = match record.what {
            What::FaultBegun { fault } => {
                return self.periods.push(FaultPeriod { fault, began_us: record.at.0, ended_us: None });
            }
            What::FaultEnded { fault } => Some(fault),
            What::Healed { bound_us } => {
                self.extra_us = bound_us.saturating_sub(USUAL_RECOVERY_US);
                None
            }
            _ => return,
        };
        for period in self.periods.iter_mut().filter(|it| ended.is_none_or(|fault| it.fault == fault)) {
            period.ended_us.get_or_insert(record.at.0);
        }
    }

    /// The latest time at which an operation with an unknown outcome may take effect. There is no limit if its client was
    /// stopped, since a server need not notice that nobody waits.
    pub(super) fn latest_us(&self, operation: &Operation) -> u64 {
        let Some((_, given_up)) = &operation.ended else { return u64::MAX };
        let late_us = LATE_US + self.extra_us;
        self.periods.iter().fold(given_up.at.0 + late_us, |latest_us, period| {
            let ended_us = period.ended_us.unwrap_or(u64::MAX);
            // TCP doubles its back-off, so a connection may stay idle for as long again as it was cut off.
            let resumed_us = ended_us.saturating_add(ended_us - period.began_us).saturating_add(late_us);
            if period.began_us <= latest_us { latest_us.max(resumed_us) } else { latest_us }
        })
    }
}
