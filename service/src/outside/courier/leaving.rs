//! The graceful shutdown of a courier, and its pause by an operator.
//!
//! * The courier begins no new attempt, and gives each of its calls back to the bus. It marks those that cannot have taken effect,
//!   and the bus tells the next courier. Otherwise an external service without idempotency keys would never get such a call.
//! * To shut down, the courier sets its credit to 0, and the bus says when the last delivery has been sent. The courier then waits
//!   for its attempts in flight, and until their completions are durable.

use std::time::Duration;

use dacapo_core::{Now, Position, Timestamp, wire::Credit};

use super::Courier;
use crate::{
    instance::{Input, Machine as _},
    outside::Transport,
};

/// How long a courier that shuts down waits for its attempts in flight. Kubernetes kills after 30 s by default.
const GRACE_PERIOD: Duration = Duration::from_secs(20);
/// The same under the planted bug `conflict-is-final`.
const GRACE_PERIOD_WITHOUT_DOUBT: Duration = Duration::from_secs(2);

/// The longest wait for the last delivery. A bus that hangs, or is cut off, never says which one that is.
const LAST_DELIVERY_WITHIN: Duration = Duration::from_secs(1);

/// The deadlines of a courier that is shutting down.
#[derive(Debug, Clone, Copy)]
pub(super) struct Leaving {
    ends_at: Timestamp,
    /// Until when it waits for deliveries that are on their way.
    last_delivery_by: Option<Timestamp>,
}

impl Leaving {
    pub(super) fn next_deadline(self) -> Timestamp {
        self.last_delivery_by.unwrap_or(self.ends_at)
    }
}

impl<T: Transport> Courier<T> {
    pub(super) fn begin_shutdown(&mut self, now: Now) {
        let tracks_doubts = self.instance.service().doubts.is_some();
        let gives_back = self.instance.inner.has_session();
        self.leaving.get_or_insert(Leaving {
            ends_at: now.monotonic + if tracks_doubts { GRACE_PERIOD } else { GRACE_PERIOD_WITHOUT_DOUBT },
            last_delivery_by: gives_back.then(|| now.monotonic + LAST_DELIVERY_WITHIN),
        });
        if gives_back || (tracks_doubts && self.attempts_in_flight() > 0) {
            // New keys go to other instances meanwhile.
            self.instance.inner.send_if_up(Credit { request: None, credit: 0 });
        }
    }

    /// Gives the calls that have no attempt in flight back to the bus. A call that has had a 2xx is finished with that instead.
    pub(super) fn give_calls_back(&mut self) {
        let idle = self.open.iter().filter(|(_, open)| open.attempt.is_none()).map(|(position, _)| *position);
        for position in idle.collect::<Vec<Position>>() {
            let event = &self.open[&position].event;
            // `broken` holds the responses with a 2xx whose bodies broke off.
            match self.instance.service().broken.first_of(event).cloned() {
                Some(done) => self.finish(position, done),
                None => self.pause_because(position, Duration::ZERO, ""),
            }
        }
    }

    /// Ends the courier if nothing is left to wait for.
    pub(super) fn shut_down_if_done(&mut self, now: Now) {
        let Some(leaving) = &mut self.leaving else { return };
        let is_late = now.monotonic >= leaving.ends_at;
        // Once the bus has recalled the calls, it has sent its last delivery.
        leaving.last_delivery_by.take_if(|by| self.is_recalled || *by <= now.monotonic);
        let awaits_bus = leaving.last_delivery_by.is_some() || self.instance.inner.has_undeferred_deliveries();
        self.open.retain(|_, open| open.attempt.is_some() && !is_late);
        if self.open.is_empty() && (is_late || !awaits_bus || !self.instance.inner.has_session()) {
            self.leaving = None;
            self.instance.handle_input(now, Input::Shutdown);
        }
    }
}
