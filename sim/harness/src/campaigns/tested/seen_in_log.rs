//! Warnings about single events: ticks that have failed, and calls whose default idempotency keys are at risk.

use std::collections::BTreeMap;

use dacapo_core::{
    Event, EventType,
    bookkeeping::CALL_REQUESTED,
    call::PLACE,
    readable::readable,
    tick::{self, TickFailed},
};
use dacapo_picture::words::count;
use dacapo_properties::one_key_per_intent::Risk;
use serde::{Deserialize, Serialize};

/// The runs with each warning, keyed by its text.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SeenInLog(BTreeMap<String, Runs>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Runs {
    count: u64,
    lowest_seed: Option<u64>,
}

impl SeenInLog {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Processes an event of a single run.
    pub(super) fn observe(&mut self, event: &Event) {
        if let Some(what) = failed_tick(event).or_else(|| alike_call(event)) {
            self.0.entry(what).or_default().count = 1;
        }
    }

    /// Records the risks of the calls of a single run, each with the call's type.
    pub(super) fn add_risks(&mut self, risks: &[(EventType, Risk)]) {
        for (call, risk) in risks {
            let courier = call.as_str().trim_start_matches(CALL_REQUESTED);
            self.0.entry(format!("calls of {courier} {}", risk.words())).or_default().count = 1;
        }
    }

    pub(super) fn set_seed(&mut self, seed: u64) {
        self.0.values_mut().for_each(|runs| runs.lowest_seed = Some(seed));
    }

    pub(super) fn add(&mut self, other: &Self) {
        for (what, more) in &other.0 {
            let runs = self.0.entry(what.clone()).or_default();
            runs.count += more.count;
            runs.lowest_seed = runs.lowest_seed.into_iter().chain(more.lowest_seed).min();
        }
    }

    pub(super) fn sentences(&self, noun: &'static str) -> impl Iterator<Item = String> {
        self.0.iter().map(move |(what, runs)| {
            let seed = runs.lowest_seed.map_or_default(|seed| format!(", first in {noun} {seed}"));
            format!("{what} ({}{seed})", count(runs.count, "run", "runs"))
        })
    }
}

fn failed_tick(event: &Event) -> Option<String> {
    if event.event_type.as_str() != tick::FAILED {
        return None;
    }
    let TickFailed { timer, cause, .. } = event.data.to().ok()?;
    Some(format!("a tick of the timer {} of {} {}", readable(&timer), event.source, cause.words()))
}

/// Warns of a call whose default idempotency key derives from the same inputs as that of an earlier call of its step.
/// The attribute `PLACE` counts such earlier calls.
fn alike_call(event: &Event) -> Option<String> {
    let courier = event.event_type.as_str().strip_prefix(CALL_REQUESTED)?;
    (event.attributes.get(PLACE)? != "0").then(|| {
        format!(
            "one step makes calls of {courier} that agree in key, method and path, so after a restore one may get the \
             idempotency key of another; give each its own"
        )
    })
}
