//! Calls whose 2xx came with a body that broke off or was late.
//!
//! * Such a call is asked again if that is safe: it only reads, or its outside remembers the idempotency key.
//! * It is done whatever follows. Unless a repeat brings a whole 2xx, its response has the first status and no body.
//! * Its courier keeps the delivery between attempts, since no other would know that it is done.
//! * A provider may break every body. So the third broken one ends the call.

use std::collections::BTreeMap;

use dacapo_core::{Event, EventId, Position};

use super::Outcome;

/// The most credit that a bus gives by default.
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
    /// Counts a broken 2xx. Returns whether the call may be asked again.
    pub(super) fn note(&mut self, call: &Event, outcome: Outcome) -> bool {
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
