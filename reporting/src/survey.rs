//! Statistics over the newest events: totals, durations, pending events, flows between services.
//!
//! Only a limited number of events is read, so that time and memory are bounded. The pages say how many.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_backends::Standing;
use dacapo_core::{Event, Position, store::StoreError};

use crate::{
    draw::map::Flows,
    log::Log,
    outcomes::{Outcomes, State},
};

/// The number of events in the *window*: the newest events, which a survey reads.
pub const WINDOW_EVENTS: usize = 5_000;

/// How a service has handled the events of one type.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct HandlingCounts {
    /// How often it was completed.
    pub(crate) count: u64,
    /// From the event to its completion, in microseconds, sorted.
    pub(crate) took_us: Vec<u64>,
    /// Completions at a later attempt than the first.
    pub(crate) redelivered: u64,
    /// The largest attempt.
    pub(crate) attempts_max: u32,
    /// How many were skipped.
    pub(crate) skipped: u64,
    /// How many were taken, and have not ended.
    pub(crate) pending: u64,
    /// How many have parked their lanes.
    pub(crate) parked: u64,
    /// The number of events that the handler emitted, by type.
    pub(crate) emitted: BTreeMap<String, u64>,
}

impl HandlingCounts {
    /// The duration that `permille` thousandths of the completions did not exceed.
    pub(crate) fn quantile_us(&self, permille: usize) -> Option<u64> {
        let last = self.took_us.len().checked_sub(1)?;
        self.took_us.get((last * permille).div_ceil(1_000)).copied()
    }
}

/// The statistics of the newest events of a log.
#[derive(Debug, Clone)]
pub(crate) struct LogStatistics {
    /// Where the log ended.
    pub(crate) end: Position,
    /// How many events were read.
    pub(crate) looked_at: u64,
    /// Events by type.
    pub(crate) types: BTreeMap<String, u64>,
    /// Events by source.
    pub(crate) sources: BTreeMap<String, u64>,
    /// By service and type.
    pub(crate) handled: BTreeMap<(String, String), HandlingCounts>,
    /// From sources to services that take their events.
    pub(crate) flows: Flows,
    /// The newest events, newest first.
    pub(crate) newest: Vec<Arc<Event>>,
    /// How services processed the newest events.
    pub(crate) outcomes: Outcomes,
}

/// At most this many of the newest events are reported.
const NEWEST_MAX: usize = 14;

impl LogStatistics {
    /// Surveys the newest events of a log.
    pub(crate) fn of(log: &mut Log, standing: &Standing) -> Result<Self, StoreError> {
        let events = log.newest(WINDOW_EVENTS)?;
        let outcomes = log.outcomes(&events, standing)?;
        let mut survey = Self {
            end: standing.end,
            looked_at: events.len() as u64,
            types: BTreeMap::new(),
            sources: BTreeMap::new(),
            handled: BTreeMap::new(),
            flows: Flows::new(),
            newest: events.iter().rev().take(NEWEST_MAX).cloned().collect(),
            outcomes: Outcomes::default(),
        };
        let type_at: BTreeMap<Position, String> =
            events.iter().map(|event| (event.position, event.event_type.to_string())).collect();
        for event in &events {
            *survey.types.entry(event.event_type.to_string()).or_default() += 1;
            *survey.sources.entry(event.source.to_string()).or_default() += 1;
            survey.add_event(event, &outcomes, &type_at);
        }
        for handled in survey.handled.values_mut() {
            handled.took_us.sort_unstable();
        }
        for event in &survey.newest {
            survey.outcomes.put(event.position, outcomes.of(event.position).to_vec());
            survey.outcomes.put_conflicts(event.position, outcomes.conflicts(event.position));
        }
        Ok(survey)
    }

    fn add_event(&mut self, event: &Event, outcomes: &Outcomes, type_at: &BTreeMap<Position, String>) {
        for handling in outcomes.of(event.position) {
            let service = handling.service.to_string();
            let event_type = event.event_type.to_string();
            let flow = self.flows.entry((event.source.to_string(), service.clone())).or_default();
            *flow.entry(event_type.clone()).or_default() += 1;
            let handled = self.handled.entry((service, event_type)).or_default();
            match &handling.state {
                State::Completed { attempt, at, produced, .. } => {
                    handled.count += 1;
                    handled.took_us.push(at.0.saturating_sub(event.time.0));
                    handled.redelivered += u64::from(*attempt > 1);
                    handled.attempts_max = handled.attempts_max.max(*attempt);
                    for position in produced {
                        if let Some(emitted) = type_at.get(position) {
                            *handled.emitted.entry(emitted.clone()).or_default() += 1;
                        }
                    }
                }
                State::Skipped { .. } => handled.skipped += 1,
                State::Parked { .. } => handled.parked += 1,
                State::Behind { .. } | State::Pending { .. } => handled.pending += 1,
            }
        }
    }

    /// Whether the window is the whole log.
    pub(crate) fn is_whole(&self) -> bool {
        self.looked_at == self.end.0
    }

    /// Sums of a service over all types that it takes.
    pub(crate) fn of_service(&self, service: &str) -> HandlingCounts {
        let mut sum = HandlingCounts::default();
        for handled in self.handled.iter().filter(|((name, _), _)| name == service).map(|(_, handled)| handled) {
            sum.count += handled.count;
            sum.redelivered += handled.redelivered;
            sum.skipped += handled.skipped;
            sum.pending += handled.pending;
            sum.parked += handled.parked;
            sum.attempts_max = sum.attempts_max.max(handled.attempts_max);
            sum.took_us.extend(&handled.took_us);
        }
        sum.took_us.sort_unstable();
        sum
    }
}
