//! Time jumps: those that a workload asks for, and the limit and the records of those that the simulator adds.
//!
//! A workload's jump is not a fault. A property may rely on the months that have passed, so shrinking and blame leave it alone.

use dacapo_core::{
    Timestamp,
    calendar::DAY_SECONDS,
    trace::{Record, What},
};
use dacapo_picture::words::{count, span};
use serde::{Deserialize, Serialize};

use super::{Plan, PlanDetails, PlanError};
use crate::basics::cast::simulator::simulator;

const DAY_US: u64 = DAY_SECONDS * 1_000_000;

/// The limit for all jumps of a plan together. From the latest start date, 63 bits of nanoseconds last for 62 more years.
const PASSED_MAX_US: u64 = 50 * 366 * DAY_US;

/// The limit for the simulator's own jumps together. They fit into the rest of those 62 years.
const SKIPPED_MAX_US: u64 = 10 * 366 * DAY_US;

/// The prefix of the record of a jump by the simulator.
const RECORD_START: &str = "moves all clocks ahead by ";

/// The wall clocks of all hosts jump ahead. Monotonic clocks do not, so no connection or delivery times out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TimeJump {
    /// When the jump happens, in microseconds of the run. `None` means when the faults end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_us: Option<u64>,
    /// By how many microseconds.
    pub by_us: u64,
}

impl TimeJump {
    pub(crate) fn describe(self) -> String {
        let when = self.at_us.map_or_else(|| "after the faults".to_owned(), |us| format!("at {}", Timestamp(us)));
        format!("all wall clocks jump ahead by {} {when}", length(self.by_us))
    }
}

impl PlanDetails {
    /// How far the simulator may move the clocks by itself. A workload with jumps at certain times relies on how much time
    /// passes, so then the limit is a tenth of its shortest such jump.
    pub(crate) fn skippable_us(&self) -> u64 {
        let timed = self.time_jumps.iter().filter(|jump| jump.at_us.is_some());
        timed.map(|jump| jump.by_us / 10).fold(SKIPPED_MAX_US, u64::min)
    }

    /// How much further the simulator may move the clocks after the faults.
    pub(crate) fn skippable_at_rest_us(&self) -> u64 {
        if self.rests_after_jumps { SKIPPED_MAX_US - self.skippable_us() } else { 0 }
    }

    /// The faults of a run cannot end before this time.
    pub(crate) fn last_time_jump_us(&self) -> u64 {
        self.time_jumps.iter().filter_map(|jump| jump.at_us).max().unwrap_or(0)
    }
}

impl Plan {
    /// A sentence on the jumps up to a time of the run, if there were any.
    pub(crate) fn describe_time_jumps(&self, until_us: u64) -> Option<String> {
        let at_us = |jump: &TimeJump| jump.at_us.unwrap_or(self.settings.duration_us);
        let mut jumps = self.details.time_jumps.clone();
        jumps.retain(|jump| at_us(jump) <= until_us);
        let last_us = jumps.iter().map(at_us).max()?;
        let passed = length(jumps.iter().map(|jump| jump.by_us).sum());
        Some(format!("The workload had let {passed} pass by then, with its last jump at {}.", Timestamp(last_us)))
    }

    pub(super) fn check_time_jumps(&self) -> Result<(), PlanError> {
        let details = &self.details;
        let passed_us = details.time_jumps.iter().map(|jump| jump.by_us).fold(0, u64::saturating_add);
        if passed_us > PASSED_MAX_US {
            let why = format!("{} pass in this run, the limit is 50 years; check the unit", length(passed_us));
            return Err(PlanError::Malformed(why));
        }
        if details.last_time_jump_us() > self.settings.duration_us {
            let (value, range) = (self.settings.duration_us, "at least the `at_us` of the last of `time_jumps`");
            return Err(PlanError::Setting { setting: "duration_us", value, range });
        }
        Ok(())
    }
}

/// The simulator's record of a jump of its own.
pub(crate) fn record(by_us: u64, purpose: &str) -> What {
    What::Said { text: format!("{RECORD_START}{} {purpose}", length(by_us)) }
}

/// The text of a record of a jump by the simulator, or `None` for any other record.
pub(crate) fn recorded(record: &Record) -> Option<&str> {
    let What::Said { text } = &record.what else { return None };
    (text.starts_with(RECORD_START) && record.node == simulator()).then_some(text)
}

/// Formats a duration, in days if it is at least one day.
pub(crate) fn length(us: u64) -> String {
    // Days are rounded down, unless less than a hundredth of a day is missing.
    if us < DAY_US { span(us) } else { count((us + DAY_US / 100) / DAY_US, "day", "days") }
}
