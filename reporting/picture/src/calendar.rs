//! Wall times as people read them: RFC 3339 in UTC.
//!
//! Events carry microseconds since 1970. This module only formats and parses them: no decision depends on a date.

use dacapo_core::{
    WallTime,
    calendar::{self, TimeForm},
};

/// `2026-11-21T08:15:30.250Z`, to the millisecond.
pub use dacapo_core::calendar::rfc3339_millis as show;

/// The start of the year 10000, which a zone offset can reach. From there on, the output of [`show`] cannot be parsed.
const END: WallTime = WallTime(253_402_300_800_000_000);

/// Parses a day such as `2026-11-21`, or a time with its zone such as `2026-11-21T08:15:30.25Z`. A bare number is rejected.
pub fn parse(text: &str) -> Option<WallTime> {
    calendar::parse(text).filter(|it| it.form != TimeForm::Microseconds && it.time < END).map(|it| it.time)
}

/// Parses like [`parse`], but takes a time without a zone as UTC. A browser's date field sends that form.
pub fn parse_in_utc(text: &str) -> Option<WallTime> {
    parse(text).or_else(|| parse(&format!("{text}Z")))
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
        assert_eq!((parse("4711"), parse("9999-12-31T23:00-01:00")), (None, None));
    }
}
