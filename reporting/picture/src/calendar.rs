//! Wall times as people read them: RFC 3339 in UTC.
//!
//! Events bear microseconds since 1970. Only reading them happens here, and nothing is decided by a date.

use dacapo_core::{
    WallTime,
    calendar::{DAY_SECONDS, day_number},
};

/// `2026-11-21T08:15:30.250Z`, to the millisecond.
pub use dacapo_core::calendar::rfc3339_millis as show;

const MICROS_PER_SECOND: u64 = 1_000_000;

/// Reads `2026-11-21`, or `2026-11-21T08:15:30Z` with an optional fraction of a second.
pub fn parse(text: &str) -> Option<WallTime> {
    let (date, clock) = match text.split_once('T') {
        Some((date, clock)) => (date, Some(clock.strip_suffix('Z')?)),
        None => (text, None),
    };
    let (year, month, day) = three(date, '-')?;
    let seconds_of_day = match clock {
        None => 0,
        Some(clock) => {
            let (hour, minute, second) = three(clock.split('.').next()?, ':')?;
            if hour > 23 || minute > 59 || second > 59 {
                return None;
            }
            hour * 3_600 + minute * 60 + second
        }
    };
    let micros = match clock.and_then(|clock| clock.split_once('.')) {
        None => 0,
        Some((_, fraction)) if fraction.len() <= 6 && fraction.bytes().all(|byte| byte.is_ascii_digit()) => {
            format!("{fraction:0<6}").parse::<u64>().ok()?
        }
        Some(_) => return None,
    };
    let days = day_number(year, month, day)?;
    Some(WallTime((days * DAY_SECONDS + seconds_of_day) * MICROS_PER_SECOND + micros))
}

fn three(text: &str, separator: char) -> Option<(u64, u64, u64)> {
    let mut parts = text.split(separator).map(|part| {
        let digits = !part.is_empty() && part.len() <= 4 && part.bytes().all(|byte| byte.is_ascii_digit());
        if digits { part.parse::<u64>().ok() } else { None }
    });
    let three = (parts.next()??, parts.next()??, parts.next()??);
    parts.next().is_none().then_some(three)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_shown_and_read_back() {
        for (micros, text) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_400_000_000, "2000-02-29T00:00:00.000Z"),
            (1_709_251_199_999_000, "2024-02-29T23:59:59.999Z"),
            (1_795_162_530_250_000, "2026-11-20T08:15:30.250Z"),
            (4_107_542_400_000_000, "2100-03-01T00:00:00.000Z"),
        ] {
            assert_eq!(show(WallTime(micros)), text);
            assert_eq!(parse(text), Some(WallTime(micros)), "{text}");
        }
        assert_eq!(parse("1970-01-02"), Some(WallTime(86_400_000_000)));
    }

    #[test]
    fn what_is_no_time_is_refused() {
        for text in
            ["", "yesterday", "2026-13-01", "2026-02-29", "2026-01-01T24:00:00Z", "2026-01-01T00:00:00", "1969-01-01"]
        {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
