//! Work that a service does at intervals.

use std::{panic::Location, time::Duration};

use dacapo_core::WallTime;

use crate::{intern::intern, service::Request};

/// How the route of a timer begins; no path does.
pub(crate) const TIMER: &str = "timer ";

/// A shorter interval is over before its commit is durable.
const EVERY_MIN: Duration = Duration::from_millis(10);

/// Makes [`Service::tick`](crate::Service::tick) take effect once in each interval, however many instances there are.
///
/// Intervals count from 1970. An instance that starts makes the call for the current one, if none has. An interval in
/// which no instance ran is left out. The log remembers which intervals have taken effect, by the timer's name.
#[derive(Debug, Clone)]
pub struct Timer {
    pub(crate) route: &'static str,
    pub(crate) every_us: u64,
    /// Where it is set, as `orders.rs:12`.
    pub(crate) place: String,
}

impl Timer {
    /// A timer, with a name that is unique in its service.
    ///
    /// # Panics
    /// When the interval is shorter than 10 ms.
    #[track_caller]
    pub fn every(interval: Duration, name: &str) -> Self {
        assert!(
            interval >= EVERY_MIN,
            "the timer {name} has an interval of {interval:?}; give it {EVERY_MIN:?} or more"
        );
        let (caller, every_us) = (Location::caller(), u64::try_from(interval.as_micros()).unwrap_or(u64::MAX));
        Self {
            route: intern(&format!("{TIMER}{name}")),
            every_us,
            place: format!("{}:{}", caller.file(), caller.line()),
        }
    }

    /// Its name.
    pub fn name(&self) -> &'static str {
        &self.route[TIMER.len()..]
    }
}

/// One interval of a [`Timer`].
#[derive(Debug, Clone, Copy)]
pub struct Tick<'a> {
    /// The timer's name.
    pub timer: &'a str,
    /// When the interval began. It is the same in every instance and attempt, so a decision may rest on it.
    pub time: WallTime,
    pub(crate) request: &'a Request,
}
