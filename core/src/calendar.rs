//! Writes and reads times as RFC 3339 does, for the command line, the viewer and the server alike.

use chrono::{DateTime, Datelike as _, FixedOffset, NaiveDate, NaiveTime, SecondsFormat, Utc};

use crate::WallTime;

/// Seconds of a day.
pub const DAY_SECONDS: u64 = 86_400;

/// The digits of a fraction that a [`WallTime`] holds.
const FRACTION_DIGITS: usize = 6;

/// A time as it was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ParsedTime {
    /// The time, with zeros for the digits that the text lacks. Digits beyond microseconds are cut off.
    pub time: WallTime,
    /// The time, with nines for the digits that a fraction lacks. A time without a fraction is not rounded.
    pub rounded_up: WallTime,
    /// The form of the text, for callers whose protocol allows only some.
    pub form: TimeForm,
}

/// How a time was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeForm {
    /// Exactly as RFC 3339 demands: `2026-03-01T12:00:00.25+01:00`.
    Rfc3339,
    /// As people type it: a day alone, no seconds, or numbers without their leading zeros.
    Relaxed,
    /// Microseconds since 1970, as in the `time` of an event.
    Microseconds,
}

/// The date and time of day in UTC. The calendar ends with the year 262142, and a later time gives that end.
pub fn utc(time: WallTime) -> DateTime<Utc> {
    i64::try_from(time.0).ok().and_then(DateTime::from_timestamp_micros).unwrap_or(DateTime::<Utc>::MAX_UTC)
}

/// `2026-11-21T08:15:30.250Z`, to the millisecond.
pub fn rfc3339_millis(time: WallTime) -> String {
    rfc3339(time, SecondsFormat::Millis)
}

/// `2026-11-21T08:15:30.250417Z`, to the microsecond.
pub fn rfc3339_micros(time: WallTime) -> String {
    rfc3339(time, SecondsFormat::Micros)
}

/// Whether the text is a time in [`TimeForm::Rfc3339`]. It may be before 1970.
pub fn is_rfc3339(text: &str) -> bool {
    parse_rfc3339(text).is_some()
}

/// Reads a time in any [`TimeForm`]. A day alone is its beginning in UTC, and a time of day needs its zone. Returns
/// `None` for any other text, and for a time before 1970. A leap second counts as the first of the next minute.
pub fn parse(text: &str) -> Option<ParsedTime> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        let time = WallTime(text.parse().ok()?);
        return Some(ParsedTime { time, rounded_up: time, form: TimeForm::Microseconds });
    }
    let (written, form) = match parse_rfc3339(text) {
        Some(written) => (written, TimeForm::Rfc3339),
        None => (parse_relaxed(text)?, TimeForm::Relaxed),
    };
    let time = WallTime(written.timestamp_micros().try_into().ok()?);
    Some(ParsedTime { time, rounded_up: WallTime(time.0 + rounding(text)), form })
}

fn rfc3339(time: WallTime, digits: SecondsFormat) -> String {
    // chrono puts a sign before a year of more than four digits.
    utc(time).to_rfc3339_opts(digits, true).trim_start_matches('+').to_owned()
}

fn parse_rfc3339(text: &str) -> Option<DateTime<FixedOffset>> {
    // chrono also takes Unicode's minus sign, which other readers of the text would refuse.
    DateTime::parse_from_rfc3339(text).ok().filter(|_| text.is_ascii())
}

fn parse_relaxed(text: &str) -> Option<DateTime<FixedOffset>> {
    let text = text.replacen(['T', 't', ' '], "T", 1).replace(['Z', 'z'], "+00:00");
    let time = if text.contains('T') {
        ["%FT%T%.f%:z", "%FT%R%:z"].iter().find_map(|format| DateTime::parse_from_str(&text, format).ok())?
    } else {
        NaiveDate::parse_from_str(&text, "%F").ok()?.and_time(NaiveTime::MIN).and_utc().fixed_offset()
    };
    (time.year() <= 9_999).then_some(time)
}

/// The microseconds that nines in the missing digits of a time's fraction would add.
fn rounding(text: &str) -> u64 {
    let Some((_, fraction)) = text.split_once('.') else { return 0 };
    let digits = fraction.bytes().take_while(u8::is_ascii_digit).count();
    10_u64.pow(FRACTION_DIGITS.saturating_sub(digits) as u32) - 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digest::digest_of;

    /// 2026-03-01T00:00:00Z.
    const MARCH: u64 = 1_772_323_200_000_000;

    #[test]
    fn times_are_written_to_the_digit_that_is_asked_for() {
        let time = WallTime(951_782_400_123_456);
        assert_eq!(rfc3339_millis(time), "2000-02-29T00:00:00.123Z");
        assert_eq!(rfc3339_micros(time), "2000-02-29T00:00:00.123456Z");
    }

    #[test]
    fn the_earliest_and_the_latest_times_are_written() {
        assert_eq!(rfc3339_millis(WallTime(0)), "1970-01-01T00:00:00.000Z");
        assert_eq!(rfc3339_millis(WallTime(253_402_300_800_000_000)), "10000-01-01T00:00:00.000Z");
        assert_eq!(rfc3339_micros(WallTime(u64::MAX)), "262142-12-31T23:59:59.999999Z");
    }

    #[test]
    fn rfc_3339_has_years_before_1970_and_only_ascii() {
        assert!(is_rfc3339("1904-02-29T12:00:00-05:00"));
        for text in ["1900-02-29T12:00:00Z", "1904-02-29", "2026-03-01T12:00:00\u{2212}05:00"] {
            assert!(!is_rfc3339(text), "{text}");
        }
    }

    #[test]
    fn every_form_is_read_and_named() {
        use TimeForm::{Microseconds, Relaxed, Rfc3339};
        for (text, micros, form) in [
            ("1970-01-01T00:00:00Z", 0, Rfc3339),
            ("2026-03-01T00:00:00Z", MARCH, Rfc3339),
            ("2026-03-01t00:00:00z", MARCH, Rfc3339),
            ("2026-03-01 01:30:00+01:30", MARCH, Rfc3339),
            ("2026-02-28T19:00:00-05:00", MARCH, Rfc3339),
            ("2026-02-28T23:59:60Z", MARCH, Rfc3339),
            ("2026-03-01T00:00:00.25Z", MARCH + 250_000, Rfc3339),
            ("2026-03-01T00:00:00.123456789012345678901234Z", MARCH + 123_456, Rfc3339),
            ("9999-12-31T23:59:59Z", 253_402_300_799_000_000, Rfc3339),
            ("2026-03-01", MARCH, Relaxed),
            ("2026-3-1", MARCH, Relaxed),
            ("2026-03-01T00:00Z", MARCH, Relaxed),
            ("2026-03-01T0:0:0Z", MARCH, Relaxed),
            ("2026-03-01 01:00+01:00", MARCH, Relaxed),
            ("2026-3-1t0:00:00.5z", MARCH + 500_000, Relaxed),
            ("0", 0, Microseconds),
            ("1772323200250000", MARCH + 250_000, Microseconds),
        ] {
            assert_eq!(parse(text).map(|it| (it.time, it.form)), Some((WallTime(micros), form)), "{text}");
        }
    }

    #[test]
    fn only_a_fraction_is_rounded_up() {
        for (fraction, micros) in [("", 0), (".2", 299_999), (".250", 250_999), (".2500009", 250_000)] {
            let parsed = parse(&format!("2026-03-01T00:00:00{fraction}Z")).expect("is a time");
            assert_eq!(parsed.rounded_up, WallTime(MARCH + micros), "{fraction}");
        }
    }

    #[test]
    fn what_is_no_time_is_refused() {
        for text in [
            "",
            "yesterday",
            "-1",
            "+1",
            "18446744073709551616",
            "1969-12-31",
            "10000-01-01",
            "+10000-01-01",
            "2026-02-29",
            "2100-02-29",
            "2026-04-31",
            "2026-13-01",
            "2026-03",
            "2026-03-01-01",
            "2026-+3-01",
            "2026-03-01Z",
            "2026-03-01T",
            "2026-03-01T12Z",
            "2026-03-01T12:00",
            "2026-03-01T12:00:00",
            "2026-03-01T24:00:00Z",
            "2026-03-01T12:60:00Z",
            "2026-03-01T12:00:61Z",
            "2026-03-01T12:00:00.éZ",
            "2026-03-01T12:00:00.1234567xZ",
            "2026-03-01T12:00.5Z",
            "2026-03-01T12:00:00.Z",
            "2026-03-01T12:00:00ZZ",
            "2026-03-01T12:00:00+1:00",
            "2026-03-01T12:00:00+01:00:15",
            "2026-03-01T12:00:00+",
            "2026-03-01T12:00:00+01",
            "2026-03-01T12:00:00+24:00",
            "1970-01-01T00:00:00+00:01",
        ] {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }

    #[test]
    fn a_time_that_is_written_in_any_zone_is_read_back() {
        const SECOND: u64 = 1_000_000;
        const DAY: u64 = DAY_SECONDS * SECOND;
        let days = parse("9999-12-30").expect("is a day").time.0 / DAY;
        for seed in 0..10_000 {
            // A day is left free at both ends, so that every zone stays within the years that can be written.
            let time = WallTime(DAY + digest_of(seed, &"time") % (days * DAY));
            let read = |text: &str| parse(text).unwrap_or_else(|| panic!("seed {seed}: {text} is refused"));
            assert_eq!(read(&time.0.to_string()).time, time, "seed {seed}");
            assert_eq!(read(&rfc3339_micros(time)).time, time, "seed {seed}");
            let shown = read(&rfc3339_millis(time));
            assert_eq!((shown.time.0, shown.rounded_up.0), (time.0 / 1_000 * 1_000, time.0 / 1_000 * 1_000 + 999));

            let minutes = digest_of(seed, &"zone") % (24 * 60);
            let offset = minutes * 60 * SECOND;
            for (sign, local) in [('+', time.0 + offset), ('-', time.0 - offset)] {
                let zone = format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60);
                let parsed = read(&rfc3339_micros(WallTime(local)).replace('Z', &zone));
                assert_eq!((parsed.time, parsed.form), (time, TimeForm::Rfc3339), "seed {seed}");
            }
        }
    }
}
