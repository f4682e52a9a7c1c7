//! The Gregorian calendar: days counted from 1970, and times as RFC 3339 writes them.
//!
//! For showing and reading times; nothing is decided by a date.

mod parse;

#[doc(hidden)]
pub use self::parse::{ParsedTime, TimeForm, parse};
use crate::WallTime;

const MICROS_PER_SECOND: u64 = 1_000_000;
/// Seconds of a day.
pub const DAY_SECONDS: u64 = 86_400;

/// The number of a day, counted from the first of January 1970, which is 0. None for earlier days, and for those that
/// the calendar does not have.
pub fn day_number(year: u64, month: u64, day: u64) -> Option<u64> {
    if year < 1970 || !(1..=12).contains(&month) || day == 0 || day > days_of_month(year, month) {
        return None;
    }
    let before_month: u64 = (1..month).map(|month| days_of_month(year, month)).sum();
    Some(days_before_year(year) + before_month + day - 1)
}

/// Year, month and day of a [`day_number`].
pub fn date(day_number: u64) -> (u64, u64, u64) {
    // At most a few years too late, since a year has at least 365 days.
    let mut year = 1970 + day_number / 365;
    while days_before_year(year) > day_number {
        year -= 1;
    }
    let mut day = day_number - days_before_year(year);
    let mut month = 1;
    while day >= days_of_month(year, month) {
        day -= days_of_month(year, month);
        month += 1;
    }
    (year, month, day + 1)
}

/// `2026-11-21T08:15:30.250Z`, to the millisecond.
pub fn rfc3339_millis(time: WallTime) -> String {
    format!("{}.{:03}Z", format_seconds(time), time.0 / 1_000 % 1_000)
}

/// `2026-11-21T08:15:30.250417Z`, to the microsecond.
pub fn rfc3339_micros(time: WallTime) -> String {
    format!("{}.{:06}Z", format_seconds(time), time.0 % MICROS_PER_SECOND)
}

fn format_seconds(time: WallTime) -> String {
    let seconds = time.0 / MICROS_PER_SECOND;
    let (year, month, day) = date(seconds / DAY_SECONDS);
    let second_of_day = seconds % DAY_SECONDS;
    let (hour, minute, second) = (second_of_day / 3_600, second_of_day / 60 % 60, second_of_day % 60);
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}")
}

fn days_of_month(year: u64, month: u64) -> u64 {
    let is_leap = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
    match month {
        2 if is_leap => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// Days before the first of January of a year, counted from 1970.
fn days_before_year(year: u64) -> u64 {
    let leap_days = |year: u64| year / 4 - year / 100 + year / 400;
    (year - 1970) * 365 + leap_days(year - 1) - leap_days(1969)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_day_of_four_centuries_goes_there_and_back() {
        for number in 0..146_097 {
            let (year, month, day) = date(number);
            assert_eq!(day_number(year, month, day), Some(number));
        }
    }

    #[test]
    fn days_that_no_calendar_has_have_no_number() {
        for (year, month, day) in
            [(2026, 2, 29), (2100, 2, 29), (2026, 13, 1), (2026, 0, 1), (2026, 4, 31), (1969, 1, 1)]
        {
            assert_eq!(day_number(year, month, day), None, "{year}-{month}-{day}");
        }
    }

    #[test]
    fn times_are_written_to_the_digit_that_is_asked_for() {
        let time = WallTime(951_782_400_123_456);
        assert_eq!(rfc3339_millis(time), "2000-02-29T00:00:00.123Z");
        assert_eq!(rfc3339_micros(time), "2000-02-29T00:00:00.123456Z");
    }
}
