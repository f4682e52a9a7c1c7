//! The plans of the runs beside trials.

use dacapo_harness::{
    Plan, Settings,
    plan::{self, Linux, PlanDetails, StoreKind, Trial},
};

/// A run ends with its script or its test, and after this time at the latest.
const LASTING_US: u64 = 2 * 3_600_000_000;

/// What all plans of a test have in common.
pub(crate) fn blank(scenario: &str) -> Plan {
    let (profile, mask, operations, faults, bug) = Default::default();
    let settings = Settings { customers: 2, duration_us: LASTING_US, store: StoreKind::Disk, ..Settings::plain() };
    let (version, scenario) = (plan::VERSION, scenario.to_owned());
    let mut plan = Plan { version, seed: 0, scenario, profile, settings, mask, operations, faults, bug };
    let mut details = PlanDetails::default();
    (details.revision, details.whole_sectors, details.linux) = (plan::REVISION, true, Some(Linux::default()));
    plan.set_details(&details);
    plan
}

/// A plan with the requests of this trial, and without all in which its trials differ.
pub(crate) fn calm(plan: &Plan, trial: &Trial) -> Plan {
    let (mut details, mut bare) = (plan.details(), Trial::default());
    (bare.seed, bare.keeps_cookies, bare.asks_one_instance) =
        (trial.seed, trial.keeps_cookies, trial.asks_one_instance);
    bare.revision = trial.revision;
    bare.requests.clone_from(&trial.requests);
    bare.tables.clone_from(&trial.tables);
    (details.trial, details.linux) = (Some(bare), Some(Linux::default()));
    let mut calm = Plan { settings: plan.settings.clone(), ..blank("") };
    calm.set_details(&details);
    calm
}
