//! Elapsed time, for figures shown to people.

use std::time::Duration;

use dacapo_backends::clock::SystemClock;
use dacapo_core::{Timestamp, hooks::Clock as _};

/// A running stopwatch.
pub struct Stopwatch {
    clock: SystemClock,
    started_at: Timestamp,
}

impl Stopwatch {
    /// Starts a stopwatch.
    pub fn start() -> Self {
        let clock = SystemClock::default();
        let started_at = clock.now().monotonic;
        Self { clock, started_at }
    }

    /// The time since the start.
    pub fn elapsed(&self) -> Duration {
        self.clock.now().monotonic.since(self.started_at)
    }
}
