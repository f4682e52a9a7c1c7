//! The bus's wall clock, as a courier knows it. That clock has dated the calls, so only it can tell their ages.
//!
//! * Each delivery says when the bus has sent it. From there, the monotonic clock counts on.
//! * If the courier's own wall clock shows more, either that is wrong, or the delivery is stale, as after a suspension. Where it
//!   matters, the courier gives the call back. A lead that is still there at its next delivery is a wrong clock.
//! * A bus up to 0.5.0 tells no time, so the courier's own wall clock counts.

use std::collections::BTreeMap;

use dacapo_core::{Event, Now, Position, WallTime, call::delivered_at};

/// One answer settles all questions, so further ones need not be kept.
const QUESTIONS_MAX: usize = 1_024;

#[derive(Debug, Clone, Default)]
pub(super) struct BusClock {
    /// The time of the last delivery by the bus, and by the monotonic clock.
    latest: Option<Now>,
    /// By how many microseconds the own wall clock is known to be ahead.
    lead_us: i64,
    /// The calls that were given back, each with the lead that seemed to be there.
    questions: BTreeMap<Position, i64>,
}

impl BusClock {
    pub(super) fn receive(&mut self, own: Now, call: &Event) {
        self.latest = delivered_at(call).map(|wall| Now { wall, ..own });
        if let Some(&lead_us) = self.questions.get(&call.position) {
            self.lead_us = lead_us;
            self.questions.clear();
        }
        self.lead_us = if self.latest.is_some() { self.lead_us.min(self.apparent_lead_us(own)) } else { 0 };
    }

    /// The own monotonic time with the bus's wall time.
    pub(super) fn now(&self, own: Now) -> Now {
        let Some(latest) = self.latest else { return own };
        Now { wall: WallTime(latest.wall.0.saturating_add(own.monotonic.0.saturating_sub(latest.monotonic.0))), ..own }
    }

    /// The bus's time if the last delivery is stale.
    pub(super) fn at_the_latest(&self, own: Now) -> Now {
        Now { wall: WallTime(own.wall.0.saturating_add_signed(self.lead_us.saturating_neg())), ..own }
    }

    /// Notes that this call is given back to learn the time.
    pub(super) fn ask_again(&mut self, own: Now, call: Position) {
        if self.questions.len() < QUESTIONS_MAX {
            self.questions.insert(call, self.apparent_lead_us(own));
        }
    }

    fn apparent_lead_us(&self, own: Now) -> i64 {
        own.wall.0.wrapping_sub(self.now(own).wall.0) as i64
    }
}
