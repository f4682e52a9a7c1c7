//! Tracks the timers of keys in a run, and decides which of them must fire before the run ends (are *owed*).
//!
//! * A run waits for every timer that is due by the time at which its faults end, since the bus may have been down.
//! * A run [until rest](crate::plans::plan::PlanDetails::until_rest) then waits for the later ones in their order, each when services have
//!   nothing to do. It skips those that renew themselves, and ends before a lease that is kept alive would expire.
//! * A run ends at a moment when services have nothing to do.
//! * Timers that set themselves again may leave no such moment. Then the wall clock of the bus is stopped.

use std::collections::BTreeMap;

use dacapo_core::{
    CorrelationId, Event, Position, WallTime,
    timer::{Change, ID_PREFIX, TimerId},
};

/// A timer that is set more often than this after the faults is assumed to renew itself for ever.
const RENEWALS_MAX: u32 = 12;

/// How long a run waits for later timers, not counting jumps. A chain of timers with new names or keys may never end.
const REST_WITHIN_US: u64 = 120_000_000;

/// The timers that are set and have not fired, according to the log.
#[derive(Debug, Clone, Default)]
pub struct WaitingTimers {
    waiting: BTreeMap<TimerId, WaitingTimer>,
    position: Position,
    /// The bus's time and the end of the log when the faults ended, or at the last timer that was awaited.
    healed: Option<(WallTime, Position)>,
    /// The due time of the timer that has fired last since `healed`.
    last_fired: Option<WallTime>,
    /// Whether the wall clock of the bus is stopped.
    is_stopped: bool,
    /// When the run first waited for a later timer, and how often each timer has been set since.
    resting_since_us: Option<u64>,
    renewals: BTreeMap<TimerId, u32>,
}

#[derive(Debug, Clone)]
struct WaitingTimer {
    due: WallTime,
    set_at: Position,
    correlation: CorrelationId,
    /// Whether it has replaced a timer that had not fired.
    is_postponed: bool,
}

impl WaitingTimers {
    /// Updates the timers with a durable event.
    pub fn observe(&mut self, event: &Event) {
        // An event that proves durable only later is observed again.
        if event.position <= self.position {
            return;
        }
        self.position = event.position;
        let Some(Change { timer, due, .. }) = Change::of(event) else { return };
        // A change without a due time ends the timer. If the event's id has `ID_PREFIX`, it has fired; otherwise it is cancelled.
        if let Some(due) = due {
            if self.resting_since_us.is_some() {
                *self.renewals.entry(timer.clone()).or_default() += 1;
            }
            let (correlation, is_postponed) = (event.correlation.clone(), self.waiting.contains_key(&timer));
            self.waiting.insert(timer, WaitingTimer { due, set_at: event.position, correlation, is_postponed });
        } else if let Some(ended) = self.waiting.remove(&timer)
            && event.id.as_str().starts_with(ID_PREFIX)
        {
            self.last_fired = Some(ended.due);
        }
    }

    /// The timers that wait, and when each is due.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&TimerId, WallTime)> {
        self.waiting.iter().map(|(timer, waiting)| (timer, waiting.due))
    }

    pub(super) fn due(&self, timer: &TimerId) -> Option<WallTime> {
        Some(self.waiting.get(timer)?.due)
    }

    pub(crate) fn correlation(&self, timer: &TimerId) -> Option<&CorrelationId> {
        Some(&self.waiting.get(timer)?.correlation)
    }

    pub(super) fn latest_set(&self) -> Option<&TimerId> {
        self.waiting.iter().max_by_key(|(_, waiting)| waiting.set_at).map(|(timer, _)| timer)
    }

    /// Makes the next timer owed, and returns it. Returns `None` if the workflows rest, or a bound is reached.
    pub(super) fn await_next(&mut self, limit: WallTime, now_us: u64) -> Option<(TimerId, WallTime)> {
        if self.is_stopped || now_us > *self.resting_since_us.get_or_insert(now_us) + REST_WITHIN_US {
            return None;
        }
        let renews = |timer: &TimerId| self.renewals.get(timer).is_some_and(|count| *count > RENEWALS_MAX);
        // A timer that renews itself after firing is skipped. One that is postponed for ever is a lease: the run ends before it.
        let candidates = self.waiting.iter().filter(|(timer, waiting)| !renews(timer) || waiting.is_postponed);
        let (timer, waiting) = candidates.min_by_key(|(_, waiting)| waiting.due)?;
        if renews(timer) || waiting.due > limit {
            return None;
        }
        let (timer, due) = (timer.clone(), waiting.due);
        self.heal(due);
        Some((timer, due))
    }

    /// Records that the faults end at this time of the bus.
    pub fn heal(&mut self, now: WallTime) {
        (self.healed, self.last_fired) = (Some((now, self.position)), None);
    }

    /// The timers that must fire before the run ends.
    pub fn owed(&self) -> impl Iterator<Item = &TimerId> {
        self.waiting.iter().filter(|(_, waiting)| self.is_owed(waiting)).map(|(timer, _)| timer)
    }

    fn is_owed(&self, waiting: &WaitingTimer) -> bool {
        let Some((healed_at, healed_end)) = self.healed else { return false };
        // Once the clock is stopped, timers that were set after the healing are not waited for.
        waiting.due <= healed_at && (waiting.set_at <= healed_end || !self.is_stopped)
    }

    /// Called when the run does not come to rest. If timers may be the reason, the first such call returns the time at which
    /// to stop the bus's clock.
    pub fn stop(&mut self, now: WallTime) -> Option<WallTime> {
        let last_fired = self.last_fired.filter(|_| !self.is_stopped)?;
        self.is_stopped = true;
        // Timers that are catching up with a jump of the clock would go on until they have reached it.
        let are_behind = self.healed.is_some_and(|(healed_at, _)| last_fired <= healed_at);
        Some(if are_behind { last_fired } else { now })
    }
}
