//! The plans for the baseline runs of trials.

use dacapo_harness::{
    Plan, Settings,
    plans::plan::{self, Linux, StoreKind, Trial},
};

/// A run ends with its script or its test, and after this time at the latest.
const DURATION_US: u64 = 2 * 3_600_000_000;

/// Returns the plan as it runs. In a plan with a trial, the seed is only the plan's number, and the trial has the run's seed.
pub(crate) fn with_seed_of_trial(plan: Plan) -> Plan {
    Plan { seed: plan.trial().map_or(plan.seed, |trial| trial.seed), ..plan }
}

/// Returns a plan with only what all plans of a test have in common.
pub(crate) fn blank(scenario: &str) -> Plan {
    let settings = Settings { customers: 2, duration_us: DURATION_US, store: StoreKind::Disk, ..Settings::plain() };
    let mut plan = Plan::empty(scenario, 0, settings);
    let details = &mut plan.details;
    (details.revision, details.whole_sectors, details.linux) = (plan::REVISION, true, Some(Linux::default()));
    plan
}

/// Returns a plan with the requests of this trial, but without anything in which the trials of a test differ.
pub(crate) fn baseline(plan: &Plan, trial: &Trial) -> Plan {
    let mut bare = Trial::default();
    (bare.seed, bare.keeps_cookies, bare.asks_one_instance) =
        (trial.seed, trial.keeps_cookies, trial.asks_one_instance);
    (bare.revision, bare.pipelines_end_at_sync) = (trial.revision, trial.pipelines_end_at_sync);
    bare.requests.clone_from(&trial.requests);
    bare.tables.clone_from(&trial.tables);
    let mut details = plan.details.clone();
    (details.trial, details.linux) = (Some(bare), Some(Linux::default()));
    Plan { details, ..Plan::empty("", 0, plan.settings.clone()) }
}
