//! The timers for keys in a run, and what they mean for its end.
//!
//! * A run waits for every timer that is due by the time at which its faults end, since the bus may have been down.
//! * It waits for no later one, and ends at a moment when services have nothing to do.
//! * Timers that set themselves again may leave no such moment. Then the wall clock of the bus is stopped.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, Position, WallTime,
    timer::{Change, ID_PREFIX, TimerId},
};

/// The timers that wait, by the log.
#[derive(Debug, Clone, Default)]
pub struct WaitingTimers {
    waiting: BTreeMap<TimerId, Waiting>,
    position: Position,
    /// The bus's time and the end of the log when the faults ended.
    healed: Option<(WallTime, Position)>,
    /// When the timer was due that has fired last since then.
    last_fired: Option<WallTime>,
    is_stopped: bool,
}

#[derive(Debug, Clone, Copy)]
struct Waiting {
    due: WallTime,
    set_at: Position,
}

impl WaitingTimers {
    /// Takes a durable event.
    pub fn observe(&mut self, event: &Event) {
        // What was proved durable later comes once more.
        if event.position <= self.position {
            return;
        }
        self.position = event.position;
        let Some(Change { timer, due, .. }) = Change::of(event) else { return };
        if let Some(due) = due {
            self.waiting.insert(timer, Waiting { due, set_at: event.position });
        } else if let Some(ended) = self.waiting.remove(&timer)
            && event.id.as_str().starts_with(ID_PREFIX)
        {
            self.last_fired = Some(ended.due);
        }
    }

    /// The faults end at this time of the bus.
    pub fn heal(&mut self, now: WallTime) {
        (self.healed, self.last_fired) = (Some((now, self.position)), None);
    }

    /// The timers that must fire before the run ends.
    pub fn owed(&self) -> impl Iterator<Item = &TimerId> {
        self.waiting.iter().filter(|(_, waiting)| self.is_owed(waiting)).map(|(timer, _)| timer)
    }

    fn is_owed(&self, waiting: &Waiting) -> bool {
        let Some((healed_at, healed_end)) = self.healed else { return false };
        waiting.due <= healed_at && (waiting.set_at <= healed_end || !self.is_stopped)
    }

    /// The run does not come to rest. If timers may be the reason, this returns the time at which to stop the bus's clock,
    /// once.
    pub fn stop(&mut self, now: WallTime) -> Option<WallTime> {
        let last_fired = self.last_fired.filter(|_| !self.is_stopped)?;
        self.is_stopped = true;
        // Timers that are catching up with a jump of the clock would go on until they have reached it.
        let are_behind = self.healed.is_some_and(|(healed_at, _)| last_fired <= healed_at);
        Some(if are_behind { last_fired } else { now })
    }
}
