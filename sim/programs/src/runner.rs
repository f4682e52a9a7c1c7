//! Runs and draws plans for programs outside a Rust test, given a scenario. Campaigns, shrinking and blame build on this.

use std::{sync::Arc, time::Duration};

use dacapo_harness::{
    Family, Outcome, Plan, PlanError, Profile, RunOptions, Runner,
    plans::{
        plan::{Aim, planned},
        profile::Strength,
    },
    runs::run::calls::Calls,
};
use dacapo_properties::Scenario;

use crate::{
    error::ForkServerError,
    left_out,
    program::Program,
    run_request::{EVERYTHING_ENDS, KEEPS_RUNNING, STARTS_AGAIN},
    simulation::ONLY_ON_REQUEST,
    swarm::{self, FAMILIES},
    system::SystemSpec,
    trials::{Runs, TrialRunner},
};

/// The properties that every run of programs checks besides those of its scenario, as (name, sentence).
#[doc(hidden)]
pub const BUILT_IN_PROPERTIES: [(&str, &str); 4] =
    [("no_panic", "no program panics or aborts"), KEEPS_RUNNING, STARTS_AGAIN, EVERYTHING_ENDS];

/// Whether faults of this kind can be injected into programs.
pub fn can_meet(family: Family) -> bool {
    FAMILIES.contains(&family)
}

/// Carries out the plans of a scenario whose hosts are programs. Tests use [`Simulation`](crate::Simulation).
pub struct ProgramRunner<S>(TrialRunner<S>);

impl<S: Scenario> ProgramRunner<S> {
    /// Starts the fork server. When all operations of a run have ended, the run continues for `settling`, so that programs can
    /// finish their background work. The scenario's [cast](Scenario::cast) is these programs.
    pub fn start(scenario: S, programs: &[Program], settling: Duration) -> Result<Self, ForkServerError> {
        Self::start_recovering(scenario, programs, settling, Duration::ZERO)
    }

    /// As [`start`](Self::start), with the time of [`recover_within`](crate::Simulation::recover_within).
    #[doc(hidden)]
    pub fn start_recovering(
        scenario: S,
        programs: &[Program],
        settling: Duration,
        recovery: Duration,
    ) -> Result<Self, ForkServerError> {
        TrialRunner::start(scenario, SystemSpec::of(programs, settling, recovery)).map(Self)
    }

    /// Lets its trials share their baselines with those of other runners.
    #[doc(hidden)]
    #[must_use]
    pub fn sharing(self, runs: Arc<Runs>) -> Self {
        Self(self.0.sharing(runs))
    }
}

impl<S: Scenario> Runner for ProgramRunner<S> {
    fn scenario(&self) -> &dyn Scenario {
        self.0.scenario()
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        self.0.run(plan, options)
    }

    fn run_audited(&self, plan: &Plan, options: &RunOptions, calls: &mut Calls) -> Result<Outcome, PlanError> {
        self.0.run_audited(plan, options, calls)
    }
}

/// Draws the plan of a seed for programs, or returns `None` if no fault of this profile applies to them. The profile `swarm`
/// leaves out full and failing disks, which most programs do not survive, and need not.
pub fn draw(scenario: &dyn Scenario, seed: u64, profile: &Profile) -> Option<Plan> {
    try_draw(scenario, &[], seed, profile).map(|drawn| drawn.unwrap_or_else(|mistake| panic!("{mistake}")))
}

/// Draws a plan for these programs: faults aim at their links, and are of no kind that they are [without](Program::without).
/// The error is that of the workload's script.
#[doc(hidden)]
pub fn try_draw(
    scenario: &dyn Scenario,
    programs: &[Program],
    seed: u64,
    profile: &Profile,
) -> Option<Result<Plan, String>> {
    let profile = for_programs(profile);
    let hosts: Vec<_> = programs.iter().flat_map(Program::hosts).collect();
    let applies =
        |kind: &Family| swarm::is_met(*kind, scenario) || swarm::operations::is_met(*kind, scenario, &hosts, &profile);
    let none_apply = !profile.families.is_empty() && !profile.families.keys().any(applies);
    if none_apply || profile.is_of_cluster() {
        return None;
    }
    Some(swarm::draw(scenario, &hosts, seed, &profile))
}

/// Returns a kind of fault that a saved plan has, but that a campaign of these programs with this profile leaves out.
#[doc(hidden)]
pub fn left_out_of(plan: &Plan, programs: &[Program], profile: &Profile) -> Option<Family> {
    let hosts: Vec<_> = programs.iter().flat_map(Program::hosts).collect();
    let kinds = for_programs(profile).families;
    let is_chosen = |kind: Family| plan.profile == profile.name || kinds.contains_key(&kind);
    let trial = plan.trial().cloned().unwrap_or_default();
    for fault in plan.faults.iter().filter(|fault| !planned::is_planned(fault)) {
        // Only a campaign that names power cuts demands durability. It has each of its kinds on in every run.
        let names_its_faults = profile.family_permille >= 1_000;
        let is_lenient = trial.demands_durability && fault.family == Family::PowerCut && !names_its_faults;
        let mut narrowed = fault.clone();
        let is_left = left_out::narrow(&mut narrowed, &hosts);
        let hits_exempt_host = !is_left || narrowed != *fault;
        if !is_chosen(fault.family) || is_lenient || hits_exempt_host {
            return Some(fault.family);
        }
    }
    // Failures of providers count as resets: they are injected only where resets are allowed.
    let call = match &trial.aim {
        Some(Aim::Unavailable(call) | Aim::Silence(call)) => call,
        // A hold with a lead is a slow call to a provider. Without one it is only a race.
        Some(Aim::Hold(hold)) if hold.lead_us > 0 => &hold.step,
        _ => return None,
    };
    let mut spared = hosts.iter().filter(|host| host.without.contains(&Family::Reset));
    let Ok(point) = call.point.parse::<crate::observe::Point>();
    let is_spared = spared.any(|host| host.name == call.host || point.service() == Some(host.service.as_str()));
    (is_spared || !is_chosen(Family::Reset)).then_some(Family::Reset)
}

/// The profile with the kinds of faults that programs get by default.
fn for_programs(profile: &Profile) -> Profile {
    let mut profile = profile.clone();
    // A profile's name records the user's changes to it.
    let has_chosen_faults = profile.name.contains(":faults=");
    if swarm::is_default(&profile.name) && !has_chosen_faults {
        profile.families.retain(|family, _| !ONLY_ON_REQUEST.contains(family));
        profile.families.insert(Family::Lookup, Strength { count_min: 1, count_max: 2 });
    }
    profile
}
