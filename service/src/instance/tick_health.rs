//! Tracks whether the ticks of a timer succeed, and decides when a failure is reported to the bus.

use std::time::Duration;

use dacapo_core::{Timestamp, tick::Cause};

/// A tick that has restarted this many times counts as failing, although it continues.
const RESTARTS_MAX: u32 = 8;

/// The minimum time between reports. Each one stays in the log, and a timer may fail a hundred times a second.
const REPORT_EVERY: Duration = Duration::from_secs(60);

/// The first and the longest delay before a tick that has failed is tried again.
const RETRY_FIRST: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(600);

#[derive(Debug, Clone, Default)]
pub(super) struct TickHealth {
    /// The latest failure. It is cleared when a tick succeeds.
    pub(super) failure: Option<Cause>,
    /// The number of restarts since the last successful tick, across intervals.
    restarts: u32,
    /// The delay before the latest retry. It is zero after a success.
    retry_delay: Duration,
    /// The bus has not answered a report of the latest failure.
    pub(super) is_unreported: bool,
    reported_at: Option<Timestamp>,
}

impl TickHealth {
    pub(super) fn record_success(&mut self) {
        *self = Self { reported_at: self.reported_at, ..Self::default() };
    }

    pub(super) fn record_failure(&mut self, cause: Cause) {
        (self.failure, self.is_unreported) = (Some(cause), true);
    }

    /// The delay before the next retry, which doubles until a tick succeeds.
    pub(super) fn next_retry_delay(&mut self) -> Duration {
        self.retry_delay = (self.retry_delay * 2).clamp(RETRY_FIRST, RETRY_MAX);
        self.retry_delay
    }

    pub(super) fn record_restart(&mut self, timer: &str, cause: Cause) {
        self.restarts = self.restarts.saturating_add(1);
        if self.restarts == RESTARTS_MAX {
            tracing::warn!(
                timer,
                "the tick of the timer {timer} keeps starting again; let it read fewer keys, or schedule an event for each key"
            );
        }
        if self.restarts >= RESTARTS_MAX {
            // A tick that conflicts until its time is over still counts as a conflict.
            self.record_failure(if self.failure == Some(Cause::Conflicts) { Cause::Conflicts } else { cause });
        }
    }

    /// Returns the failure that is to be reported now, if any.
    pub(super) fn take_report(&mut self, now: Timestamp) -> Option<Cause> {
        if !self.is_unreported || self.reported_at.is_some_and(|at| now < at + REPORT_EVERY) {
            return None;
        }
        self.reported_at = Some(now);
        self.failure
    }
}
