//! How a correlation or a workflow begins and ends. [`dacapo_check::history::progress`] tells how far it has come.

use std::sync::Arc;

pub(crate) use dacapo_check::history::progress::*;
use dacapo_core::{Event, bookkeeping::is_bookkeeping};
pub(crate) use dacapo_picture::causes::{called, step_name};

/// Returns the first event that is not bookkeeping, or else the first of all. `events` must not be empty.
pub(crate) fn beginning(events: &[Arc<Event>]) -> &Arc<Event> {
    events.iter().find(|event| !is_bookkeeping(&event.event_type)).unwrap_or(&events[0])
}

/// Returns the events that show how it ended: the last one on the beginning's key, and the last of all if a later step wrote it.
pub(crate) fn ending(events: &[Arc<Event>]) -> Vec<&Arc<Event>> {
    let first = beginning(events);
    let mut newest_first = events.iter().rev().filter(|event| !is_bookkeeping(&event.event_type));
    let last = newest_first.clone().next().unwrap_or(first);
    let on_key = newest_first.find(|event| event.key == first.key).unwrap_or(first);
    let mut ending = Vec::new();
    if on_key.position != first.position {
        ending.push(on_key);
    }
    // The events of one step have the same cause and time.
    if (&last.causation, last.time) != (&on_key.causation, on_key.time) {
        ending.push(last);
    }
    ending
}
