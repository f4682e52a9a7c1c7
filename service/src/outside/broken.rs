//! Tracks calls whose 2xx response came with a body that broke off or was late.
//!
//! * Such a call is repeated if that is safe: it only reads, or its external service remembers the idempotency key.
//! * Its effect is `done`, whatever follows. Unless a repeat brings a complete 2xx, it gets the first status and no body.
//! * Its courier keeps the delivery between attempts, since no other courier would know that the call is done.
//! * A provider may break every body. So the third broken one ends the call.

use std::collections::BTreeMap;

use dacapo_core::{Event, EventId, Position};

use super::Outcome;

/// The most calls that are tracked. It is the most credit that a bus gives by default.
const CALLS_MAX: usize = 1_024;

const BROKEN_BODIES_MAX: u32 = 3;

#[derive(Debug, Clone, Default)]
pub(super) struct BrokenResponses(BTreeMap<Position, BrokenResponse>);

#[derive(Debug, Clone)]
struct BrokenResponse {
    call: EventId,
    first: Outcome,
    count: u32,
}

impl BrokenResponses {
    /// Counts a broken 2xx. Returns whether the call may be repeated.
    pub(super) fn record(&mut self, call: &Event, outcome: Outcome) -> bool {
        if self.first_of(call).is_none() {
            if self.0.len() >= CALLS_MAX {
                self.0.pop_first();
            }
            self.0.insert(call.position, BrokenResponse { call: call.id.clone(), first: outcome, count: 0 });
        }
        let broken = self.0.get_mut(&call.position).expect("it is there, or was put in above");
        broken.count += 1;
        broken.count < BROKEN_BODIES_MAX
    }

    /// The first broken 2xx of a call.
    pub(super) fn first_of(&self, call: &Event) -> Option<&Outcome> {
        self.0.get(&call.position).filter(|broken| broken.call == call.id).map(|broken| &broken.first)
    }

    pub(super) fn forget(&mut self, position: Position) {
        self.0.remove(&position);
    }
}
