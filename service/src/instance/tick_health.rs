//! Whether the ticks of a timer get their work done, and when the bus is told that they do not.

use std::time::Duration;

use dacapo_core::{Timestamp, tick::Cause};

/// A tick that has started again so often counts as failing, although it goes on.
const RESTARTS_MAX: u32 = 8;

/// Each report stays in the log, and a timer may fail a hundred times a second.
const REPORT_EVERY: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Default)]
pub(super) struct TickHealth {
    /// It lasts until a tick succeeds.
    pub(super) failure: Option<Cause>,
    /// Since the last tick that succeeded, in whichever intervals.
    restarts: u32,
    /// The bus has not answered a report of the latest failure.
    pub(super) is_unreported: bool,
    reported_at: Option<Timestamp>,
}

impl TickHealth {
    pub(super) fn succeeded(&mut self) {
        *self = Self { reported_at: self.reported_at, ..Self::default() };
    }

    pub(super) fn failed(&mut self, cause: Cause) {
        (self.failure, self.is_unreported) = (Some(cause), true);
    }

    pub(super) fn started_again(&mut self, timer: &str, cause: Cause) {
        self.restarts = self.restarts.saturating_add(1);
        if self.restarts == RESTARTS_MAX {
            tracing::warn!(
                timer,
                "the tick of the timer {timer} keeps starting again; let it read fewer keys, or schedule an event for each key"
            );
        }
        if self.restarts >= RESTARTS_MAX {
            // A tick that conflicts until its time is over has not failed in another way.
            self.failed(if self.failure == Some(Cause::Conflicts) { Cause::Conflicts } else { cause });
        }
    }

    /// The failure that is to be reported now.
    pub(super) fn take_report(&mut self, now: Timestamp) -> Option<Cause> {
        if !self.is_unreported || self.reported_at.is_some_and(|at| now < at + REPORT_EVERY) {
            return None;
        }
        self.reported_at = Some(now);
        self.failure
    }
}
