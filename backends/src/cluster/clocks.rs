//! Compares the wall clock of a bus with that of its database, since a timer that has fired early cannot be taken back.
//!
//! * The database's clock is read every few seconds, and carried forward by the monotonic clock. So a jump of the bus's wall
//!   clock shows at once.
//! * The clocks count as skewed only if the round trip of the reading cannot explain their difference.
//! * While the bus's clock is far ahead, timers wait for the database's. They also wait for the first reading.

use std::{fmt, time::Duration};

use dacapo_core::{
    WallTime, duration,
    time::{Now, Timestamp},
};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::{Database, Node};

/// Clocks that differ by more than this are skewed. Synchronised clocks differ by much less.
const MAX_SKEW: Duration = Duration::from_secs(5);

/// How soon a member notices that the database's clock was set, or that another server has become the primary.
const READ_INTERVAL: Duration = Duration::from_secs(5);

/// The clock of a bus is far from that of its database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClockSkew {
    /// The difference between the clocks.
    pub by_ms: u64,
    /// The bus's clock shows the later time.
    pub bus_is_ahead: bool,
    /// Timers wait for the database's clock.
    pub delays_timers: bool,
}

/// A reading of the database's clock, which showed `time` at some moment between `asked` and `answered`.
#[derive(Debug, Clone, Copy)]
pub struct ClockReading {
    pub time: WallTime,
    pub asked: Timestamp,
    pub answered: Timestamp,
}

/// What a member knows of its database's clock.
#[derive(Debug, Clone, Copy)]
pub(super) enum DatabaseClock {
    Unread,
    /// This kind of database has no clock.
    Absent,
    Read(ClockReading),
}

impl ClockReading {
    /// Compares this reading with the bus's clock. Returns `None` if the clocks agree.
    pub fn skew(self, now: Now, ignores_database_clock: bool) -> Option<ClockSkew> {
        let (bus_time, db_time) = (Duration::from_micros(now.wall.0), Duration::from_micros(self.time.0));
        // The range in which the database's clock must be now.
        let earliest = db_time + now.monotonic.since(self.answered);
        let latest = db_time + now.monotonic.since(self.asked);
        let bus_is_ahead = bus_time > latest + MAX_SKEW;
        let by_ms = bus_time.abs_diff(earliest).as_micros().div_ceil(1_000) as u64;
        let delays_timers = bus_is_ahead && !ignores_database_clock;
        let bus_is_behind = bus_time + MAX_SKEW < earliest;
        (bus_is_ahead || bus_is_behind).then_some(ClockSkew { by_ms, bus_is_ahead, delays_timers })
    }
}

impl ClockSkew {
    /// How much later timers fire than the bus's clock says.
    pub(crate) fn delay(self) -> Duration {
        if self.delays_timers { Duration::from_millis(self.by_ms) } else { Duration::ZERO }
    }
}

impl fmt::Display for ClockSkew {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let by = duration::show(Duration::from_millis(self.by_ms));
        let side = if self.bus_is_ahead { "ahead of" } else { "behind" };
        write!(f, "the bus's clock is {by} {side} the database's, ")?;
        f.write_str(if self.delays_timers {
            "so timers wait for the database's; set the wrong clock, or add --ignore-database-clock if the bus's is right"
        } else {
            "and timers follow the bus's; set the wrong clock"
        })
    }
}

impl Node {
    /// Returns `None` if the clocks agree, or have not been compared yet.
    pub(crate) fn clock_skew(&self, now: Now) -> Option<ClockSkew> {
        let DatabaseClock::Read(reading) = self.database_clock.get() else { return None };
        reading.skew(now, self.config.ignore_database_clock)
    }

    /// How much later timers must fire than this wall clock says.
    pub(crate) fn timer_delay(&self, now: Now) -> Duration {
        match self.database_clock.get() {
            DatabaseClock::Unread if !self.config.ignore_database_clock => Duration::MAX,
            _ => self.clock_skew(now).map_or(Duration::ZERO, ClockSkew::delay),
        }
    }

    /// Reads the database's clock periodically, and never returns. After a failure the last reading stays in use.
    pub(super) async fn watch_clock(&self) {
        let mut was_skewed = false;
        loop {
            let asked = self.now();
            let time = match self.call(Database::time).await {
                Ok(Some(time)) => time,
                Ok(None) => break,
                Err(_) => {
                    sleep(self.config.lease).await;
                    continue;
                }
            };
            self.database_clock.set(DatabaseClock::Read(ClockReading { time, asked, answered: self.now() }));
            let skew = self.clock_skew(self.world.clock.now());
            match skew {
                Some(skew) if !was_skewed => tracing::warn!("{skew}"),
                None if was_skewed => tracing::info!("the bus's clock agrees with the database's again"),
                _ => {}
            }
            was_skewed = skew.is_some();
            sleep(READ_INTERVAL).await;
        }
        self.database_clock.set(DatabaseClock::Absent);
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;

    /// A minute after a reading of 1,000 s that took 20 s. So the database's clock shows 1,060 to 1,080 s.
    fn skew_at(wall_seconds: u64) -> Option<(u64, u64)> {
        let reading =
            ClockReading { time: WallTime(1_000 * SECOND), asked: Timestamp(0), answered: Timestamp(20 * SECOND) };
        let skew =
            reading.skew(Now { monotonic: Timestamp(80 * SECOND), wall: WallTime(wall_seconds * SECOND) }, false)?;
        Some((skew.by_ms / 1_000, skew.delay().as_secs()))
    }

    #[test]
    fn a_slow_or_old_reading_is_no_skew() {
        assert_eq!([1_055, 1_070, 1_085].map(skew_at), [None; 3]);
    }

    #[test]
    fn only_a_clock_that_is_ahead_delays_timers_and_until_the_database_has_surely_come_as_far() {
        assert_eq!([1_054, 1_086].map(skew_at), [Some((6, 0)), Some((26, 26))]);
    }
}
