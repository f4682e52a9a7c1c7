//! Finds handlers that get conflict after conflict, because what they read changes before they complete. This fails no campaign.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    Event, Position, ServiceName,
    readable::readable,
    wire::{Conflict, Deliver},
};
use dacapo_picture::words::count;
use serde::{Deserialize, Serialize};

/// This many conflicts for one event cause a warning. The alert in `ops/alerts.yaml` has the same number.
const IN_A_ROW: u32 = 8;

/// The handlers with too many conflicts, keyed by a description of the handler.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Losers(BTreeMap<String, Losses>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Losses {
    most: u32,
    runs: u64,
    lowest_seed: Option<u64>,
}

/// The events of one run that were delivered and are not completed, each with the number of its conflicts.
#[derive(Debug, Default)]
pub(super) struct OpenEvents(BTreeMap<(Position, ServiceName), (Arc<Event>, u32)>);

impl OpenEvents {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn delivered(&mut self, service: &ServiceName, Deliver { event, .. }: &Deliver) {
        self.0.insert((event.position, service.clone()), (Arc::clone(event), 0));
    }

    /// Returns the event, if it was open.
    pub(super) fn completed(&mut self, service: &ServiceName, position: Position) -> Option<Arc<Event>> {
        self.0.remove(&(position, service.clone())).map(|(event, _)| event)
    }

    /// Counts a conflict. `losers` are those of a single run.
    pub(super) fn lost(&mut self, service: &ServiceName, conflict: &Conflict, losers: &mut Losers) {
        let Some((event, conflicts)) = self.0.get_mut(&(conflict.position, service.clone())) else { return };
        *conflicts += 1;
        if *conflicts >= IN_A_ROW {
            let losses = losers.0.entry(format!("the handler of {service} for {}", event.event_type)).or_default();
            (losses.most, losses.runs) = (losses.most.max(*conflicts), 1);
        }
    }
}

impl Losers {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn set_seed(&mut self, seed: u64) {
        self.0.values_mut().for_each(|losses| losses.lowest_seed = Some(seed));
    }

    pub(super) fn add(&mut self, other: &Self) {
        for (handler, more) in &other.0 {
            let losses = self.0.entry(handler.clone()).or_default();
            losses.most = losses.most.max(more.most);
            losses.runs += more.runs;
            losses.lowest_seed = losses.lowest_seed.into_iter().chain(more.lowest_seed).min();
        }
    }

    pub(super) fn sentences(&self, noun: &'static str) -> impl Iterator<Item = String> {
        self.0.iter().map(move |(handler, Losses { most, runs, lowest_seed })| {
            let seed = lowest_seed.map_or_default(|seed| format!(", first in {noun} {seed}"));
            format!(
                "{} met up to {most} conflicts in a row, since a key that it demands kept changing ({}{seed}); give the \
                 frequent events a key of their own",
                readable(handler),
                count(*runs, "run", "runs")
            )
        })
    }
}
