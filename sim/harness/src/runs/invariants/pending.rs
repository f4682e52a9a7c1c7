//! The deliveries, calls and timers that are still pending when a run ends. A pending call is a delivery to its courier.

use std::collections::BTreeSet;

use dacapo_core::{CorrelationId, Event, Key};
use dacapo_properties::log::Log;

use crate::runs::engine::waiting_timers::WaitingTimers;

#[derive(Default)]
pub(super) struct PendingWork {
    keys: BTreeSet<Key>,
    correlations: BTreeSet<CorrelationId>,
}

impl PendingWork {
    pub(super) fn of(log: &Log) -> Self {
        let (mut pending, mut timers) = (Self::default(), WaitingTimers::default());
        for event in log.entries().iter().map(|entry| &*entry.event) {
            timers.observe(event);
            if log.services().any(|(_, service)| service.takes(event) && service.done(event.position).is_none()) {
                pending.keys.insert(event.key.clone());
                pending.correlations.insert(event.correlation.clone());
            }
        }
        for (timer, _) in timers.iter() {
            pending.keys.insert(timer.key.clone());
            pending.correlations.extend(timers.correlation(timer).cloned());
        }
        pending
    }

    /// Whether any of that work shares a key or a correlation with the event.
    pub(super) fn concerns(&self, event: &Event) -> bool {
        self.keys.contains(&event.key) || self.correlations.contains(&event.correlation)
    }
}
