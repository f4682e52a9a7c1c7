//! Facts that a server remembers from its commits, because an overview could not find them in the log at a bounded cost.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    Event, EventType, Key, Position, ServiceName, Source,
    tick::{self, TickFailed},
    timer,
};

use super::FailedCalls;

/// The maximum size of each map. Beyond it, the least recently seen entry is evicted.
const ENTRIES_MAX: usize = 256;

#[derive(Debug, Clone, Default)]
pub(crate) struct Sightings {
    /// The types of the timers that have fired, each with its latest event.
    pub(super) fired_types: BTreeMap<EventType, Position>,
    /// The latest failure of each periodic job, by its service's key and its name.
    pub(super) failed_ticks: BTreeMap<(Key, String), Arc<Event>>,
    /// The failed calls, by courier, status and `in_doubt`.
    failed_calls: BTreeMap<(Source, Option<u16>, bool), FailedCalls>,
}

impl Sightings {
    pub(crate) fn record(&mut self, events: &[Arc<Event>]) {
        for event in events {
            if has_fired(event) {
                self.fired_types.insert(event.event_type.clone(), event.position);
                trim(&mut self.fired_types, |position| *position);
            } else if event.event_type.as_str() == tick::FAILED
                && let Ok(TickFailed { timer, .. }) = event.data.to()
            {
                self.failed_ticks.insert((event.key.clone(), timer), Arc::clone(event));
                trim(&mut self.failed_ticks, |report| report.position);
            } else if let Some(mut calls) = FailedCalls::from_event(event) {
                let kind = (event.source.clone(), calls.status, calls.in_doubt);
                if let Some(earlier) = self.failed_calls.remove(&kind) {
                    calls.add_earlier(earlier);
                }
                self.failed_calls.insert(kind, calls);
                trim(&mut self.failed_calls, |calls| calls.position);
            }
        }
    }

    pub(super) fn failed_calls_of(&self, courier: &ServiceName) -> Vec<FailedCalls> {
        let own = self.failed_calls.iter().filter(|((source, ..), _)| source.as_str() == courier.as_str());
        own.map(|(_, calls)| calls.clone()).collect()
    }
}

/// Whether a timer of this log has fired the event. Imported events do not count.
pub(super) fn has_fired(event: &Event) -> bool {
    event.id.as_str().starts_with(timer::ID_PREFIX)
        && !event.event_type.is_reserved()
        && event.attributes.get(timer::IMPORTED).is_none()
}

fn trim<K: Ord, V>(entries: &mut BTreeMap<K, V>, seen_at: fn(&V) -> Position) {
    if entries.len() > ENTRIES_MAX {
        let oldest = entries.values().map(seen_at).min();
        entries.retain(|_, entry| Some(seen_at(entry)) != oldest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beyond_the_limit_the_entry_goes_that_was_seen_longest_ago() {
        let mut entries: BTreeMap<_, _> = (0..=ENTRIES_MAX).map(|n| (n, Position(1_000 - n as u64))).collect();
        trim(&mut entries, |position| *position);
        assert!(entries.into_keys().eq(0..ENTRIES_MAX));
    }
}
