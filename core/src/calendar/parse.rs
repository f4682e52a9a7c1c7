//! The parser of times, for the command line, the viewer and the server alike.

use super::{DAY_SECONDS, MICROS_PER_SECOND, day_number};
use crate::WallTime;

/// The digits of a fraction that a [`WallTime`] holds.
const FRACTION_DIGITS: usize = 6;

/// A time as it was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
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
#[non_exhaustive]
pub enum TimeForm {
    /// Exactly as RFC 3339 demands: `2026-03-01T12:00:00.25+01:00`.
    Rfc3339,
    /// As people type it: a day alone, no seconds, or numbers without their leading zeros.
    Relaxed,
    /// Microseconds since 1970, as in the `time` of an event.
    Microseconds,
}

/// Reads a time in any [`TimeForm`]. A day alone is its beginning in UTC, and a time of day needs its zone. Returns
/// `None` for any other text, and for a time before 1970.
pub fn parse(text: &str) -> Option<ParsedTime> {
    if is_digits(text) {
        let time = WallTime(text.parse().ok()?);
        return Some(ParsedTime { time, rounded_up: time, form: TimeForm::Microseconds });
    }
    // The parts of `2026-03-01T12:00:00.25+01:00`: date `2026-03-01`, clock `12:00:00`, fraction `25`, sign `+`, offset `01:00`.
    let (date, rest) = text.split_once(['T', 't', ' ']).unwrap_or((text, "00:00Z"));
    let (clock, zone) = rest.split_at(rest.find(['Z', 'z', '+', '-'])?);
    let (clock, fraction) = clock.split_once('.').map_or((clock, None), |(clock, fraction)| (clock, Some(fraction)));
    let (sign, offset) = zone.split_at(1);

    let [year @ ..=9_999, month, day] = parse_numbers(date, '-')?[..] else { return None };
    let local = day_number(year, month, day)? * DAY_SECONDS + parse_clock(clock)?;
    let utc = match sign {
        "+" => local.checked_sub(parse_clock(offset)?)?,
        "-" => local + parse_clock(offset)?,
        // The sign is `Z`, for UTC.
        _ if offset.is_empty() => local,
        _ => return None,
    };
    let (micros, rounding) = parse_fraction(fraction.unwrap_or_default())?;
    let time = WallTime(utc * MICROS_PER_SECOND + micros);

    let is_rfc3339 = has_widths(date, '-', &[4, 2, 2])
        && has_widths(clock, ':', &[2, 2, 2])
        && fraction != Some("")
        && (offset.is_empty() || has_widths(offset, ':', &[2, 2]));
    let form = if is_rfc3339 { TimeForm::Rfc3339 } else { TimeForm::Relaxed };
    Some(ParsedTime { time, rounded_up: WallTime(time.0 + rounding), form })
}

/// Reads `12:00` or `12:00:30`. The second 60 is a leap second, and counts as the first of the next minute.
fn parse_clock(clock: &str) -> Option<u64> {
    match parse_numbers(clock, ':')?[..] {
        [hour @ 0..24, minute @ 0..60] => Some(hour * 3_600 + minute * 60),
        [hour @ 0..24, minute @ 0..60, second @ 0..=60] => Some(hour * 3_600 + minute * 60 + second),
        _ => None,
    }
}

/// Returns the microseconds of a fraction, and what nines in its missing digits would add.
fn parse_fraction(fraction: &str) -> Option<(u64, u64)> {
    if fraction.is_empty() {
        return Some((0, 0));
    }
    if !is_digits(fraction) {
        return None;
    }
    let digits = &fraction[..fraction.len().min(FRACTION_DIGITS)];
    let unit = 10_u64.pow((FRACTION_DIGITS - digits.len()) as u32);
    Some((digits.parse::<u64>().ok()? * unit, unit - 1))
}

fn parse_numbers(text: &str, separator: char) -> Option<Vec<u64>> {
    // `parse` alone would take a sign.
    text.split(separator).map(|part| part.parse().ok().filter(|_| is_digits(part))).collect()
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

fn has_widths(text: &str, separator: char, widths: &[usize]) -> bool {
    text.split(separator).map(str::len).eq(widths.iter().copied())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        calendar::{rfc3339_micros, rfc3339_millis},
        digest::digest_of,
    };

    /// 2026-03-01T00:00:00Z.
    const MARCH: u64 = 1_772_323_200_000_000;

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
            ("2026-03-01T00:00.5Z", MARCH + 500_000, Relaxed),
            ("2026-03-01T0:0:0Z", MARCH, Relaxed),
            ("2026-03-01T0000:00:00Z", MARCH, Relaxed),
            ("2026-03-01T00:00:00.Z", MARCH, Relaxed),
            ("2026-03-01T01:00:00+1:00", MARCH, Relaxed),
            ("2026-03-01T01:00:15+01:00:15", MARCH, Relaxed),
            ("0", 0, Microseconds),
            ("1772323200250000", MARCH + 250_000, Microseconds),
        ] {
            assert_eq!(parse(text).map(|it| (it.time, it.form)), Some((WallTime(micros), form)), "{text}");
        }
    }

    #[test]
    fn only_a_fraction_is_rounded_up() {
        for (fraction, micros) in [("", 0), (".", 0), (".2", 299_999), (".250", 250_999), (".2500009", 250_000)] {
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
            "2026-02-29",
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
            "2026-03-01T12:00:00ZZ",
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
        const DAY: u64 = DAY_SECONDS * MICROS_PER_SECOND;
        let days = day_number(9_999, 12, 30).expect("is a day");
        for seed in 0..10_000 {
            // A day is left free at both ends, so that every zone stays within the years that can be written.
            let time = WallTime(DAY + digest_of(seed, &"time") % (days * DAY));
            let read = |text: &str| parse(text).unwrap_or_else(|| panic!("seed {seed}: {text} is refused"));
            assert_eq!(read(&time.0.to_string()).time, time, "seed {seed}");
            assert_eq!(read(&rfc3339_micros(time)).time, time, "seed {seed}");
            let shown = read(&rfc3339_millis(time));
            assert_eq!((shown.time.0, shown.rounded_up.0), (time.0 / 1_000 * 1_000, time.0 / 1_000 * 1_000 + 999));

            let minutes = digest_of(seed, &"zone") % (24 * 60);
            let offset = minutes * 60 * MICROS_PER_SECOND;
            for (sign, local) in [('+', time.0 + offset), ('-', time.0 - offset)] {
                let zone = format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60);
                let parsed = read(&rfc3339_micros(WallTime(local)).replace('Z', &zone));
                assert_eq!((parsed.time, parsed.form), (time, TimeForm::Rfc3339), "seed {seed}");
            }
        }
    }
}
