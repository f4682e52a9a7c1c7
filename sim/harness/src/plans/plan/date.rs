//! The date at which runs of programs begin.

use std::{ops::Range, sync::OnceLock};

use dacapo_core::{WallTime, calendar::DAY_SECONDS};
use dacapo_picture::calendar;

use super::PlanDetails;

/// When every run begins by the wall clock: 2026-01-01T00:00:00Z, in microseconds.
pub const EPOCH_US: u64 = 1_767_225_600_000_000;

/// The years 1980 to 2199. Clocks count nanoseconds in 63 bits, and faults move them.
pub(super) const DATES_US: Range<u64> = 315_532_800_000_000..7_258_118_400_000_000;

impl PlanDetails {
    /// What wall clocks show when the run begins, in microseconds since 1970.
    pub fn epoch_us(&self) -> u64 {
        self.date_us.unwrap_or(EPOCH_US)
    }
}

/// Formats a date so that [`parse_date`] can read it. `None` stands for the default.
pub fn show_date(date_us: Option<u64>) -> String {
    calendar::show(WallTime(date_us.unwrap_or(EPOCH_US))).replace(".000Z", "Z")
}

/// Reads a day, a time with its zone, or `today`. Returns microseconds since 1970.
pub fn parse_date(text: &str) -> Result<u64, String> {
    let date = if text == "today" { Some(WallTime(after_today())) } else { calendar::parse(text) };
    date.map(|date| date.0).filter(|us| DATES_US.contains(us)).ok_or_else(|| {
        format!("{text:?} is no date from 1980 to 2199; write `today`, 2030-06-01 or 2030-06-01T12:00:00Z")
    })
}

/// One hour after the end of the current day in UTC. The value is the same all day, and neither a run nor its preparation
/// (an hour earlier) predates anything that was created today.
fn after_today() -> u64 {
    static DAY: OnceLock<u64> = OnceLock::new();
    let day = DAY.get_or_init(|| std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() / DAY_SECONDS);
    ((day + 1) * DAY_SECONDS + 3_600) * 1_000_000
}
