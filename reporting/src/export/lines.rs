//! Events and records as JSON Lines.

use std::sync::Arc;

use dacapo_core::{Event, json};
use dacapo_picture::{detail::Detail, run::Run};

/// Writes a line for each event, in the format of the bus's HTTP responses.
pub fn events(events: &[Arc<Event>]) -> String {
    let mut out = String::new();
    for event in events {
        let line = serde_json::to_string(event).unwrap_or_else(|error| panic!("events are plain data: {error}"));
        out.push_str(&json::one_line(line));
        out.push('\n');
    }
    out
}

/// Writes a line for each record, as `replay --trace` does.
pub fn records(run: &Run) -> String {
    Detail::of(run).trace(&run.records)
}
