//! A courier's estimate of the bus's wall clock. That clock has dated the calls, so only it can give their ages.
//!
//! * Each delivery says when the bus sent it. From then on, the monotonic clock counts.
//! * If the courier's own wall clock is ahead of that, it is either wrong, or the delivery is stale, as after a suspension. Where
//!   it matters, the courier gives the call back. If the lead is still there at the redelivery, its own clock is wrong.
//! * A call whose attributes are full has no room for the time. The courier's own wall clock is used then.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, Now, Position, WallTime,
    call::{DELIVERED, delivered_at},
};

/// The most calls in `given_back`. The redelivery of any one of them settles the question for all.
const GIVEN_BACK_MAX: usize = 1_024;

/// Whether a delivered call lacks the bus's time, although it has room for that. Only a bus that is too old sends such a call.
pub(super) fn lacks_bus_time(call: &Event) -> bool {
    delivered_at(call).is_none() && call.attributes.clone().with(DELIVERED, &u64::MAX.to_string()).is_ok()
}

#[derive(Debug, Clone, Default)]
pub(super) struct BusClock {
    /// The time of the last delivery, by the bus's wall clock and by the courier's monotonic clock.
    latest: Option<Now>,
    /// By how many microseconds the courier's own wall clock is known to be ahead.
    lead_us: i64,
    /// The calls that were given back, each with the lead that the own clock seemed to have then.
    given_back: BTreeMap<Position, i64>,
}

impl BusClock {
    pub(super) fn on_delivery(&mut self, own: Now, call: &Event) {
        self.latest = delivered_at(call).map(|wall| Now { wall, ..own });
        // A call that was given back is here again, so the lead that it showed was real.
        if let Some(&lead_us) = self.given_back.get(&call.position) {
            self.lead_us = lead_us;
            self.given_back.clear();
        }
        // The known lead is never more than a delivery shows.
        self.lead_us = if self.latest.is_some() { self.lead_us.min(self.apparent_lead_us(own)) } else { 0 };
    }

    /// Returns the courier's monotonic time with the bus's wall time.
    pub(super) fn now(&self, own: Now) -> Now {
        let Some(latest) = self.latest else { return own };
        Now { wall: WallTime(latest.wall.0.saturating_add(own.monotonic.0.saturating_sub(latest.monotonic.0))), ..own }
    }

    /// Returns the latest time that the bus's clock may show. That is its time if the last delivery is stale.
    pub(super) fn upper_bound(&self, own: Now) -> Now {
        Now { wall: WallTime(own.wall.0.saturating_add_signed(self.lead_us.saturating_neg())), ..own }
    }

    /// Records that this call is given back to learn the time.
    pub(super) fn give_back(&mut self, own: Now, call: Position) {
        if self.given_back.len() < GIVEN_BACK_MAX {
            self.given_back.insert(call, self.apparent_lead_us(own));
        }
    }

    fn apparent_lead_us(&self, own: Now) -> i64 {
        own.wall.0.wrapping_sub(self.now(own).wall.0) as i64
    }
}
