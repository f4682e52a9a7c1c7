//! A time limit for searches, with a clock that is passed in.

use std::{sync::Arc, time::Duration};

use dacapo_core::{Timestamp, hooks::Clock};

/// Time ran out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OutOfTime;

/// How long a search may take, and the clock that measures it.
pub type Budget = (Arc<dyn Clock>, Duration);

/// When to stop.
#[derive(Clone)]
pub struct Deadline {
    clock: Arc<dyn Clock>,
    at: Timestamp,
}

impl Deadline {
    /// Returns the deadline at which the budget, counted from now, is used up.
    pub fn within((clock, budget): &Budget) -> Self {
        let us = u64::try_from(budget.as_micros()).unwrap_or(u64::MAX);
        Self { clock: Arc::clone(clock), at: Timestamp(clock.now().monotonic.0.saturating_add(us)) }
    }

    /// Fails if the deadline has passed.
    pub fn check(&self) -> Result<(), OutOfTime> {
        self.begin(Duration::ZERO).map(drop)
    }

    /// Returns the present time, unless work of this length would end behind the deadline.
    pub(crate) fn begin(&self, length: Duration) -> Result<Timestamp, OutOfTime> {
        let now = self.now();
        if self.at.since(now) <= length { Err(OutOfTime) } else { Ok(now) }
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.clock.now().monotonic
    }
}
