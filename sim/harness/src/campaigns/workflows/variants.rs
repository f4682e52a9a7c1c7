//! Counts the variants of the workflows in a run. They are derived from its log alone, as in production.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use dacapo_core::{
    Event, Key,
    trace::{Record, What},
    workflow::{Steps, Variant, Workflow},
};
use dacapo_properties::Scenario;

use super::Origin;
use crate::{
    RunOptions,
    campaigns::result::SeedResult,
    plans::plan::{Expects, Plan, PlanError, rest::has_bus},
    runs::run::tapped,
};

/// Adds the variants in the records of a run that has passed to its result.
pub(crate) fn count_variants(records: &[Record], had_faults: bool, result: &mut SeedResult) {
    let (mut log, mut lost_keys, mut steps) = (Vec::<&Arc<Event>>::new(), BTreeSet::new(), Steps::default());
    for record in records {
        if let What::CommitDurable { commit } = &record.what {
            log.extend(commit.events.iter().filter(|event| !is_from_simulator(event)));
        } else if let What::LogReplaced { position, .. } = record.what {
            // A restore has cut the log back to `position`.
            let kept = log.partition_point(|event| event.position <= position);
            lost_keys.extend(log.drain(kept..).map(|event| event.key.clone()));
        }
    }
    for event in log {
        steps.push(event);
    }
    let (variants, origin) = (count(&steps, &steps.workflows(), &lost_keys), Origin::of(result));
    result.tested.workflows.add_variants(&variants, &origin, had_faults);
}

impl Plan {
    /// Whether the run's workflows are analysed. A bus with a planted bug or a lying disk says nothing about its services.
    pub(crate) fn has_workflows(&self, scenario: &dyn Scenario) -> bool {
        has_bus(scenario) && !self.has_trial() && self.bug.is_none() && self.expects() != Expects::Detection
    }
}

/// Calls `run`, and also returns the records of the log.
pub(crate) fn run_recording<T>(
    options: &RunOptions,
    run: impl FnOnce(&RunOptions) -> Result<T, PlanError>,
) -> Result<(T, Vec<Record>), PlanError> {
    let recorded = Arc::new(Mutex::new(Vec::new()));
    let recorded_in_tap = Arc::clone(&recorded);
    let outcome = run(&tapped(options, move |record| {
        let records = || recorded_in_tap.lock().unwrap_or_else(PoisonError::into_inner);
        // A runner may repeat a run, and the last one counts.
        if record.step == 1 {
            records().clear();
        }
        if matches!(record.what, What::CommitDurable { .. } | What::LogReplaced { .. }) {
            records().push(record.clone());
        }
    }))?;
    let records = std::mem::take(&mut *recorded.lock().unwrap_or_else(PoisonError::into_inner));
    Ok((outcome, records))
}

fn count(steps: &Steps, workflows: &[Workflow], lost_keys: &BTreeSet<Key>) -> BTreeMap<Variant, u64> {
    let mut variants = BTreeMap::new();
    for workflow in workflows {
        // A restore leaves incomplete workflows, which are not the doing of the services' code.
        if !workflow.is_partial && !lost_keys.contains(&steps.all()[workflow.steps[0]].key) {
            *variants.entry(steps.variant(workflow)).or_default() += 1;
        }
    }
    variants
}

/// Whether the simulator's own operator or hostile client published the event.
fn is_from_simulator(event: &Event) -> bool {
    let (source, event_type) = (event.source.as_str(), event.event_type.as_str());
    source == "stranger" || (source == "operator" && event_type == "Noted")
}
