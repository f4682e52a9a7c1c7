//! Times of today, as people type them: `18:04`, `18:04:30`, `18:04+01:00`.
//!
//! The zone is part of the text, so that a filter means the same in a link and on the command line.

use dacapo_core::{WallTime, calendar::DAY_SECONDS};

const SECOND_US: u64 = 1_000_000;

/// Returns the beginning and the end of the minute or second that `text` names, on the day that its zone has at `now`.
pub(super) fn span(text: &str, now: WallTime) -> Option<(WallTime, WallTime)> {
    let (clock, offset) = match (text.split_once('+'), text.split_once('-')) {
        (Some((clock, zone)), _) => (clock, parse_time(zone)?.0),
        (_, Some((clock, zone))) => (clock, -parse_time(zone)?.0),
        _ => (text.strip_suffix('Z').unwrap_or(text), 0),
    };
    // No zone is further from UTC. This also refuses a range such as `18:04-18:10`, which would be misread as a zone.
    if !(-12 * 3_600..=14 * 3_600).contains(&offset) {
        return None;
    }
    let (since_midnight, length) = parse_time(clock)?;
    let local_now = (now.0 / SECOND_US) as i64 + offset;
    let from = local_now - local_now.rem_euclid(DAY_SECONDS as i64) + since_midnight - offset;
    let time = |seconds: i64| WallTime((seconds.max(0) as u64).saturating_mul(SECOND_US));
    Some((time(from), time(from + length)))
}

/// Parses a time into seconds since midnight, and the length in seconds of its last unit.
fn parse_time(text: &str) -> Option<(i64, i64)> {
    let number =
        |part: &str| part.parse().ok().filter(|_| part.len() <= 2 && part.bytes().all(|digit| digit.is_ascii_digit()));
    match text.split(':').map(number).collect::<Option<Vec<i64>>>()?[..] {
        [hour @ 0..24, minute @ 0..60] => Some((hour * 3_600 + minute * 60, 60)),
        [hour @ 0..24, minute @ 0..60, second @ 0..60] => Some((hour * 3_600 + minute * 60 + second, 1)),
        _ => None,
    }
}
