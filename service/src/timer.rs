//! Work that a service does at intervals.

use std::{panic::Location, time::Duration};

use dacapo_core::WallTime;

use crate::{intern::intern, service::Request};

/// The prefix of a timer's route. No HTTP path begins with it.
pub(crate) const ROUTE_PREFIX: &str = "timer ";

/// The shortest interval. A shorter one would be over before its commit is durable.
const INTERVAL_MIN: Duration = Duration::from_millis(10);

/// Makes [`Service::tick`](crate::Service::tick) take effect once in each interval, however many instances there are.
///
/// Intervals count from 1970. An instance that starts makes the call for the current one, if none has. An interval in
/// which no instance ran is left out. The log remembers which intervals have taken effect, by the timer's name.
#[derive(Debug, Clone)]
pub struct Timer {
    pub(crate) route: &'static str,
    pub(crate) interval_us: u64,
    /// Where in the source the timer is declared, such as `orders.rs:12`.
    pub(crate) location: String,
}

impl Timer {
    /// A timer, with a name that is unique in its service.
    ///
    /// # Panics
    /// When the interval is shorter than 10 ms.
    #[track_caller]
    pub fn every(interval: Duration, name: &str) -> Self {
        assert!(
            interval >= INTERVAL_MIN,
            "the timer {name} has an interval of {interval:?}; give it {INTERVAL_MIN:?} or more"
        );
        let (caller, interval_us) = (Location::caller(), u64::try_from(interval.as_micros()).unwrap_or(u64::MAX));
        Self {
            route: intern(&format!("{ROUTE_PREFIX}{name}")),
            interval_us,
            location: format!("{}:{}", caller.file(), caller.line()),
        }
    }

    /// Its name.
    pub fn name(&self) -> &'static str {
        &self.route[ROUTE_PREFIX.len()..]
    }
}

/// One interval of a [`Timer`].
#[derive(Debug, Clone, Copy)]
pub struct Tick<'a> {
    /// The timer's name.
    pub timer: &'a str,
    /// When the interval began. It is the same in every instance and attempt, so a decision may depend on it.
    pub time: WallTime,
    pub(crate) request: &'a Request,
}
