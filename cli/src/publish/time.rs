//! Parses the `time` of a line, in the formats that other systems export.

use std::ops::Range;

use dacapo_core::{
    WallTime,
    calendar::{self, TimeForm},
};

use super::warnings::Warning;

/// As microseconds, a smaller number is before 1974, and more likely meant as seconds or milliseconds. A larger one is
/// at the end of the calendar or beyond it.
const NUMBERS: Range<u64> = 100_000_000_000_000..8_200_000_000_000_000_000;

/// The years 2000 to 2099, in microseconds.
const CENTURY: Range<u64> = 946_684_800_000_000..4_102_444_800_000_000;

/// Finer units, as `(name, units per microsecond, value at the start of 1970)`. No number is in [`CENTURY`] in two of them.
const UNITS: [(&str, u64, u64); 3] = [
    ("ticks of 100 ns since 1970", 10, 0),
    ("ticks of 100 ns since the year 1", 10, 621_355_968_000_000_000),
    ("nanoseconds since 1970", 1_000, 0),
];

/// Converts a time to RFC 3339. A number that is too large for microseconds has its unit guessed, and gets a warning.
pub(super) fn parse(written: &str, warnings: &mut Vec<Warning>) -> Result<String, String> {
    let plain = rfc3339(written)?;
    let Some(number) = written.parse::<u64>().ok().filter(|number| *number >= CENTURY.end) else { return Ok(plain) };
    let fitting = UNITS.into_iter().find_map(|(unit, per_us, in_1970)| {
        let us = number.checked_sub(in_1970)? / per_us;
        CENTURY.contains(&us).then(|| (unit, calendar::rfc3339_micros(WallTime(us))))
    });
    let (unit, time) = fitting.unwrap_or(("microseconds since 1970", plain));
    let sentence = format!("`time` {number} is read as {unit}, which is {time}; write it as a date to leave no doubt");
    warnings.push(Warning { about: "the unit of `time`", sentence });
    Ok(time)
}

/// Converts a date or a number of microseconds to RFC 3339. A time that is in RFC 3339 already is kept as it is.
fn rfc3339(written: &str) -> Result<String, String> {
    let text = &with_full_zone(written).unwrap_or_else(|| written.to_owned());
    if calendar::is_rfc3339(text) {
        return Ok(text.replace(' ', "T"));
    }
    match calendar::parse(text) {
        // Besides RFC 3339 and its relaxed form, there is only a number of microseconds.
        Some(parsed) if parsed.form == TimeForm::Relaxed || NUMBERS.contains(&parsed.time.0) => {
            Ok(calendar::rfc3339_micros(parsed.time))
        }
        _ => Err(format!(
            "`time` cannot be {written:?}; write it with its zone, as in 2021-03-01T12:00:00Z or 2021-03-01T13:00:00+01:00, or as microseconds since 1970"
        )),
    }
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

    #[test]
    fn a_zone_is_read_as_exports_write_it() {
        let time = |zone: &str| rfc3339(&format!("2021-03-01 12:00:00.5{zone}"));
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
    fn a_time_before_1970_is_kept_and_a_number_outside_the_calendar_is_refused() {
        assert_eq!(rfc3339("1904-02-29 12:00:00+01").as_deref(), Ok("1904-02-29T12:00:00+01:00"));
        for written in ["1900-02-29T12:00:00Z", "1614556800", "18446744073709551615"] {
            assert!(rfc3339(written).is_err(), "{written}");
        }
    }

    #[test]
    fn a_number_in_a_finer_unit_is_the_same_time_with_a_warning() {
        for (written, day, warns) in [
            ("2021-03-01", "2021-03-01", 0),
            ("1614556800000000", "2021-03-01", 0),
            ("16145568000000000", "2021-03-01", 1),
            ("637501536000000000", "2021-03-01", 1),
            ("1614556800000000000", "2021-03-01", 1),
            ("4102444800000000", "2100-01-01", 1),
        ] {
            let mut warnings = Vec::new();
            assert_eq!(parse(written, &mut warnings), Ok(format!("{day}T00:00:00.000000Z")));
            assert_eq!(warnings.len(), warns, "{written}");
        }
    }
}
