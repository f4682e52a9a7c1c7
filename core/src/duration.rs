//! Durations as people write and read them.

use std::time::Duration;

/// Parses a number with its unit: `250ms`, `90s`, `1.5m`, `2h`, `30d`. Returns `None` for any other text, or if the microseconds
/// do not fit into 64 bits.
pub fn parse(text: &str) -> Option<Duration> {
    let unit_at = text.find(|letter: char| !letter.is_ascii_digit() && letter != '.')?;
    let (number, unit) = text.split_at(unit_at);
    let unit_us: u64 = match unit {
        "ms" => 1_000,
        "s" => 1_000_000,
        "m" => 60_000_000,
        "h" => 3_600_000_000,
        "d" => 86_400_000_000,
        _ => return None,
    };
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let whole = if whole.is_empty() && !fraction.is_empty() { 0 } else { whole.parse::<u64>().ok()? };
    // Integer arithmetic is used, so that no digit is rounded.
    let fraction_us = match fraction {
        "" => 0,
        digits if digits.len() <= 9 => {
            digits.parse::<u64>().ok()?.checked_mul(unit_us)? / 10_u64.pow(digits.len() as u32)
        }
        _ => return None,
    };
    whole.checked_mul(unit_us)?.checked_add(fraction_us).map(Duration::from_micros)
}

/// Formats a duration for people: `0.8 s`, `12 s`, `3 min 5 s`, `2 h 4 min`.
pub fn show(duration: Duration) -> String {
    let seconds = duration.as_secs_f64();
    let whole = seconds.round() as u64;
    match whole {
        _ if seconds < 10.0 => format!("{seconds:.1} s"),
        0..120 => format!("{whole} s"),
        120..7_200 => format!("{} min {} s", whole / 60, whole % 60),
        _ => format!("{} h {} min", whole / 3_600, whole / 60 % 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_a_unit() {
        for (text, ms) in [("250ms", 250), ("90s", 90_000), ("15m", 900_000), ("1.5h", 5_400_000), (".5s", 500)] {
            assert_eq!(parse(text), Some(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "90", "s", ".s", "-1s", "1.2.3s", "1 s", "1w", "0.1234567890s", "9999999999999999999s"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn durations_are_shown_as_people_say_them() {
        let shown = [840, 12_400, 185_000, 7_440_000].map(|ms| show(Duration::from_millis(ms)));
        assert_eq!(shown, ["0.8 s", "12 s", "3 min 5 s", "2 h 4 min"]);
    }
}
