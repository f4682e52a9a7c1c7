//! Detects that the wall clock of a bus has jumped relative to its monotonic clock.
//!
//! Timers follow the wall clock, so a wrong one fires them for good, however soon it is corrected. A jump is only reported:
//! the bus cannot know whether the time before it or after it is right.

use std::{collections::VecDeque, fmt, time::Duration};

use dacapo_core::{Now, Position, Timestamp, duration};
use serde::{Deserialize, Serialize};

/// A smaller jump is an ordinary correction.
const MIN_JUMP: Duration = Duration::from_secs(10);

/// A jump is shown for as long as a failed timer is.
const SHOWN_FOR: Duration = Duration::from_hours(2 * 24);

/// Only the latest jumps are kept. The log has all.
const JUMPS_MAX: usize = 8;

/// The wall clock of a bus has jumped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClockJump {
    /// The size of the jump.
    pub by_ms: u64,
    /// It has jumped to a later time.
    pub is_forward: bool,
    /// Where the log ended then.
    pub position: Position,
    /// How long ago that was, by the monotonic clock.
    pub ago_ms: u64,
}

impl fmt::Display for ClockJump {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (by, position) = (duration::show(Duration::from_millis(self.by_ms)), self.position);
        let (direction, effect) = if self.is_forward { ("forward", "early") } else { ("back", "late") };
        if self.ago_ms > 0 {
            write!(f, "{} ago, ", duration::show(Duration::from_millis(self.ago_ms)))?;
        }
        write!(
            f,
            "the bus's clock jumped {direction} by {by}, so timers may fire {effect}; check the clock, and the events \
             after position {position}"
        )
    }
}

/// Detects jumps by comparing each clock reading that a bus acts on with the previous one.
#[derive(Debug, Default)]
pub(crate) struct ClockWatch {
    last: Option<Now>,
    jumps: VecDeque<(Timestamp, ClockJump)>,
    /// All jumps since the server's start.
    pub(crate) count: u64,
}

impl ClockWatch {
    /// Returns the jump since the last call, if there was one.
    pub(crate) fn observe(&mut self, now: Now, end: impl FnOnce() -> Position) -> Option<ClockJump> {
        let last = self.last.replace(now)?;
        let expected = Duration::from_micros(last.wall.0) + now.monotonic.since(last.monotonic);
        let wall = Duration::from_micros(now.wall.0);
        let by = wall.abs_diff(expected);
        if by <= MIN_JUMP {
            return None;
        }
        let jump = ClockJump { by_ms: by.as_millis() as u64, is_forward: wall > expected, position: end(), ago_ms: 0 };
        if self.jumps.len() == JUMPS_MAX {
            self.jumps.pop_front();
        }
        self.jumps.push_back((now.monotonic, jump));
        self.count += 1;
        Some(jump)
    }

    /// Returns the jumps that are still shown, the earliest first.
    pub(crate) fn recent(&self, now: Timestamp) -> Vec<ClockJump> {
        let recent = self.jumps.iter().filter(|(at, _)| now.since(*at) <= SHOWN_FOR);
        recent.map(|(at, jump)| ClockJump { ago_ms: now.since(*at).as_millis() as u64, ..*jump }).collect()
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::WallTime;

    use super::*;

    const SECOND: u64 = 1_000_000;

    fn observe(watch: &mut ClockWatch, monotonic: u64, wall: u64) -> Option<(u64, bool)> {
        let now = Now { monotonic: Timestamp(monotonic * SECOND), wall: WallTime(wall * SECOND) };
        watch.observe(now, || Position(7)).map(|jump| (jump.by_ms / 1_000, jump.is_forward))
    }

    #[test]
    fn a_jump_and_its_correction_are_told_but_no_pause_and_no_small_step() {
        let mut watch = ClockWatch::default();
        let times = [(0, 100), (500, 600), (501, 611), (502, 9_612), (508, 618)];
        let jumps = times.map(|(monotonic, wall)| observe(&mut watch, monotonic, wall));
        assert_eq!(jumps, [None, None, None, Some((9_000, true)), Some((9_000, false))]);
        assert_eq!(watch.recent(Timestamp(510 * SECOND))[0].ago_ms, 8_000);
        assert_eq!(watch.recent(Timestamp(505 * SECOND) + SHOWN_FOR).len(), 1);
    }

    #[test]
    fn all_jumps_are_counted_and_the_latest_are_kept() {
        let mut watch = ClockWatch::default();
        for hour in 0..=20 {
            observe(&mut watch, 0, hour * 3_600);
        }
        assert_eq!((watch.count, watch.recent(Timestamp(0)).len()), (20, JUMPS_MAX));
    }
}
