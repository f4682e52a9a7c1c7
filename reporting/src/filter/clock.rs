//! Times of today, as people type them: `18:04`, `18:04:30`, `18:04+01:00`.
//!
//! The zone is part of the text, so that a filter means the same in a link and on the command line.

use dacapo_core::{WallTime, calendar::DAY_SECONDS};

const SECOND_US: u64 = 1_000_000;

/// The beginning and the end of that minute or second, on the day that its zone has at `now`.
pub(super) fn span(text: &str, now: WallTime) -> Option<(WallTime, WallTime)> {
    let (clock, ahead) = match (text.split_once('+'), text.split_once('-')) {
        (Some((clock, zone)), _) => (clock, seconds(zone)?.0),
        (_, Some((clock, zone))) => (clock, -seconds(zone)?.0),
        _ => (text.strip_suffix('Z').unwrap_or(text), 0),
    };
    // No zone is further from UTC. `18:04-18:10` is refused by this, and not misread.
    if !(-12 * 3_600..=14 * 3_600).contains(&ahead) {
        return None;
    }
    let (since_midnight, length) = seconds(clock)?;
    let there = (now.0 / SECOND_US) as i64 + ahead;
    let from = there - there.rem_euclid(DAY_SECONDS as i64) + since_midnight - ahead;
    let time = |seconds: i64| WallTime((seconds.max(0) as u64).saturating_mul(SECOND_US));
    Some((time(from), time(from + length)))
}

/// Seconds since midnight, and how many seconds the last part stands for.
fn seconds(text: &str) -> Option<(i64, i64)> {
    let number =
        |part: &str| part.parse().ok().filter(|_| part.len() <= 2 && part.bytes().all(|digit| digit.is_ascii_digit()));
    match text.split(':').map(number).collect::<Option<Vec<i64>>>()?[..] {
        [hour @ 0..24, minute @ 0..60] => Some((hour * 3_600 + minute * 60, 60)),
        [hour @ 0..24, minute @ 0..60, second @ 0..60] => Some((hour * 3_600 + minute * 60 + second, 1)),
        _ => None,
    }
}
