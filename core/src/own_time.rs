//! An event's own time: when it happened by its publisher, which an import or a CloudEvent states in the attribute `time`.

use std::ops::Range;

use chrono::{DateTime, Datelike as _, Timelike as _};

use crate::{
    WallTime,
    calendar::{self, TimeForm},
};

/// The attribute's name.
pub const ATTRIBUTE: &str = "time";

/// A time in another year is a mistake, or stands for "not set", as the years 1 and 9999 do in many programs.
const YEARS: Range<i32> = 1900..2100;

/// As microseconds, a smaller number is before 1974, and more likely meant as seconds or milliseconds.
const MICROSECONDS_MIN: u64 = 100_000_000_000_000;

/// The years 2000 to 2099, in microseconds.
const CENTURY: Range<u64> = 946_684_800_000_000..4_102_444_800_000_000;

/// Finer units, as `(name, units per microsecond, value at the start of 1970)`. No number is in [`CENTURY`] in two of them.
const UNITS: [(&str, u64, u64); 3] = [
    ("ticks of 100 ns since 1970", 10, 0),
    ("ticks of 100 ns since the year 1", 10, 621_355_968_000_000_000),
    ("nanoseconds since 1970", 1_000, 0),
];

/// A time that may be stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnTime {
    /// In the part of RFC 3339 that all readers take: with a capital `T` and `Z`, and without a leap second.
    pub text: String,
    /// The unit of a number that was too large for microseconds.
    pub guessed_unit: Option<&'static str>,
}

/// Reads a time in the formats that other systems export. The error says why it is refused, and what to write.
pub fn parse(written: &str) -> Result<OwnTime, String> {
    if let Some((unit, time)) = written.parse().ok().and_then(in_finer_unit) {
        return Ok(OwnTime { text: calendar::rfc3339_micros(time), guessed_unit: Some(unit) });
    }
    let text = rfc3339(written).ok_or_else(|| {
        format!(
            "`time` cannot be {written:?}; write it with its zone as RFC 3339 does, as in 2021-03-01T12:00:00Z or \
             2021-03-01T13:00:00+01:00, or as microseconds since 1970"
        )
    })?;
    if !has_plausible_year(&text) {
        let (first, last) = (YEARS.start, YEARS.end - 1);
        return Err(format!("`time` {written:?} is not in the years {first} to {last}; correct it, or leave it out"));
    }
    Ok(OwnTime { text, guessed_unit: None })
}

/// Reads a stored attribute, which may be any text, and ignores what [`parse`] refuses. A time before 1970 counts as the start
/// of that year.
pub(crate) fn of_attribute(text: &str) -> Option<WallTime> {
    parse(text).ok()?;
    calendar::parse(text).map(|parsed| parsed.time).or_else(|| has_plausible_year(text).then_some(WallTime(0)))
}

fn has_plausible_year(text: &str) -> bool {
    DateTime::parse_from_rfc3339(text).is_ok_and(|time| YEARS.contains(&time.year()))
}

fn in_finer_unit(number: u64) -> Option<(&'static str, WallTime)> {
    UNITS.into_iter().find_map(|(unit, per_us, in_1970)| {
        let us = number.checked_sub(in_1970)? / per_us;
        CENTURY.contains(&us).then_some((unit, WallTime(us)))
    })
}

/// Converts a date or a number of microseconds to RFC 3339. A time that is in RFC 3339 already keeps its zone and its digits.
fn rfc3339(written: &str) -> Option<String> {
    let text = &with_full_zone(written).unwrap_or_else(|| written.to_owned());
    let is_leap_second = DateTime::parse_from_rfc3339(text).is_ok_and(|time| time.nanosecond() >= 1_000_000_000);
    if calendar::is_rfc3339(text) && !is_leap_second {
        return Some(text.replace(' ', "T").to_ascii_uppercase());
    }
    let parsed = calendar::parse(text)?;
    let is_too_small = parsed.form == TimeForm::Microseconds && parsed.time.0 < MICROSECONDS_MIN;
    (!is_too_small).then(|| calendar::rfc3339_micros(parsed.time))
}

/// Converts other spellings of a zone to RFC 3339: PostgreSQL's `+01`, `strftime`'s `+0100`, `UTC`, and a space before them.
fn with_full_zone(text: &str) -> Option<String> {
    let clock = text.find(':')?;
    let (local, zone) = text.split_at(clock + text[clock..].find(['+', '-', 'U'])?);
    // The first three characters are `UTC`, or a sign and the hours.
    let zone = match zone.split_at_checked(3)? {
        ("UTC", "") => "Z".to_owned(),
        _ if zone.contains(':') => zone.to_owned(),
        (hours, "") => format!("{hours}:00"),
        (hours, minutes) if minutes.len() == 2 => format!("{hours}:{minutes}"),
        _ => return None,
    };
    Some(format!("{}{zone}", local.trim_end()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(written: &str) -> Result<String, String> {
        parse(written).map(|time| time.text)
    }

    #[test]
    fn a_zone_is_read_as_exports_write_it() {
        let time = |zone: &str| text(&format!("2021-03-01 12:00:00.5{zone}"));
        for (zone, full) in
            [("+00", "+00:00"), ("-0330", "-03:30"), (" +0100", "+01:00"), (" +01:00", "+01:00"), (" UTC", "Z")]
        {
            assert_eq!(time(zone), Ok(format!("2021-03-01T12:00:00.5{full}")));
        }
        for zone in ["+130", "+2400", "+0é", " CET", " UTC+1", "+"] {
            assert!(time(zone).is_err_and(|why| why.contains(&format!(".5{zone}\""))), "{zone}");
        }
    }

    #[test]
    fn a_time_is_written_as_strict_readers_take_it() {
        assert_eq!(text("2021-03-01t12:00:00z").as_deref(), Ok("2021-03-01T12:00:00Z"));
        assert_eq!(text("2016-12-31T23:59:60Z").as_deref(), Ok("2017-01-01T00:00:00.000000Z"));
    }

    #[test]
    fn a_time_before_1970_is_kept_and_an_implausible_one_is_refused() {
        assert_eq!(text("1904-02-29 12:00:00+01").as_deref(), Ok("1904-02-29T12:00:00+01:00"));
        assert_eq!(of_attribute("1904-02-29T12:00:00+01:00"), Some(WallTime(0)));
        for written in [
            "1900-02-29T12:00:00Z",
            "0001-01-01T00:00:00Z",
            "9999-12-31",
            "1614556800",
            "1614556800000",
            "4102444800000000",
            "18446744073709551615",
        ] {
            assert!(parse(written).is_err(), "{written}");
            assert_eq!(of_attribute(written), None, "{written}");
        }
    }

    #[test]
    fn a_number_in_a_finer_unit_is_the_same_time() {
        for (written, is_guessed) in [
            ("2021-03-01", false),
            ("1614556800000000", false),
            ("16145568000000000", true),
            ("637501536000000000", true),
            ("1614556800000000000", true),
        ] {
            let time = parse(written).expect(written);
            assert_eq!((&*time.text, time.guessed_unit.is_some()), ("2021-03-01T00:00:00.000000Z", is_guessed));
        }
    }
}
