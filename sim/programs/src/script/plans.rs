//! A plan whose details are parsed only once, and the plans for the baseline runs of trials.

use std::{
    ops::Deref,
    sync::{Arc, OnceLock},
};

use dacapo_harness::{
    Plan, Settings,
    plan::{self, Behaviour, Linux, PlanDetails, StoreKind, Trial},
};

/// A run ends with its script or its test, and after this time at the latest.
const DURATION_US: u64 = 2 * 3_600_000_000;

/// A plan that parses its details once, and shares them with its clones. The details hold the trial with all fixtures, as JSON.
#[derive(Debug, Clone)]
pub(crate) struct ParsedPlan {
    plan: Plan,
    details: Arc<OnceLock<PlanDetails>>,
}

impl ParsedPlan {
    pub(crate) fn new(plan: Plan) -> Self {
        Self { plan, details: Arc::default() }
    }

    pub(crate) fn details(&self) -> &PlanDetails {
        self.details.get_or_init(|| self.plan.details())
    }

    pub(crate) fn trial(&self) -> Option<&Trial> {
        self.details().trial.as_ref()
    }

    pub(crate) fn behaviour(&self) -> Behaviour {
        self.plan.behaviour_with(self.details())
    }

    /// Returns the plan as it runs. In a plan with a trial, the seed is only the plan's number, and the trial has the run's seed.
    pub(crate) fn with_seed_of_trial(mut self) -> Self {
        self.plan.seed = self.trial().map_or(self.seed, |trial| trial.seed);
        self
    }

    /// Returns its [`baseline`] plan.
    pub(crate) fn baseline(&self, trial: &Trial) -> Plan {
        baseline_with(&self.settings, self.details().clone(), trial)
    }

    pub(crate) fn without_faults(mut self) -> Self {
        self.plan.faults.clear();
        self
    }
}

impl Deref for ParsedPlan {
    type Target = Plan;

    fn deref(&self) -> &Plan {
        &self.plan
    }
}

/// Returns a plan with only what all plans of a test have in common.
pub(crate) fn blank(scenario: &str) -> Plan {
    let (profile, mask, operations, faults, bug) = Default::default();
    let settings = Settings { customers: 2, duration_us: DURATION_US, store: StoreKind::Disk, ..Settings::plain() };
    let (version, scenario) = (plan::VERSION, scenario.to_owned());
    let mut plan = Plan { version, seed: 0, scenario, profile, settings, mask, operations, faults, bug };
    let mut details = PlanDetails::default();
    (details.revision, details.whole_sectors, details.linux) = (plan::REVISION, true, Some(Linux::default()));
    plan.set_details(&details);
    plan
}

/// Returns a plan with the requests of this trial, but without anything in which the trials of a test differ.
pub(crate) fn baseline(plan: &Plan, trial: &Trial) -> Plan {
    baseline_with(&plan.settings, plan.details(), trial)
}

fn baseline_with(settings: &Settings, mut details: PlanDetails, trial: &Trial) -> Plan {
    let mut bare = Trial::default();
    (bare.seed, bare.keeps_cookies, bare.asks_one_instance) =
        (trial.seed, trial.keeps_cookies, trial.asks_one_instance);
    bare.revision = trial.revision;
    bare.requests.clone_from(&trial.requests);
    bare.tables.clone_from(&trial.tables);
    (details.trial, details.linux) = (Some(bare), Some(Linux::default()));
    let mut baseline = Plan { settings: settings.clone(), ..blank("") };
    baseline.set_details(&details);
    baseline
}
