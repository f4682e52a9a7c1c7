//! What campaigns, shrinking and blame need, for those who are no test: a scenario of their own, and its programs.

use std::{
    panic::{RefUnwindSafe, UnwindSafe},
    sync::Arc,
    time::Duration,
};

use dacapo_harness::{Family, Outcome, Plan, PlanError, Profile, RunOptions, Runner, profile::Strength, verify::Calls};
use dacapo_properties::Scenario;

use crate::{
    engine::Engine,
    fork_server::ForkServerError,
    program::Program,
    simulation::ASKED_FOR,
    swarm::{self, FAMILIES},
    system::SystemSpec,
    trials::Runs,
};

pub(crate) const KEEPS_RUNNING: (&str, &str) =
    ("keeps_running", "a program ends with an error only because of a fault, or if it is meant to");
pub(crate) const STARTS_AGAIN: (&str, &str) = ("starts_again", "a program that was stopped can start again");
pub(crate) const EVERYTHING_ENDS: (&str, &str) = ("everything_ends", "once faults stop, every request gets a response");

/// What is checked in every run of programs, besides the properties of its scenario: names and sentences.
#[doc(hidden)]
pub const BUILT_IN_PROPERTIES: [(&str, &str); 4] =
    [("no_panic", "no program panics or aborts"), KEEPS_RUNNING, STARTS_AGAIN, EVERYTHING_ENDS];

/// Whether programs can meet faults of this kind.
pub fn can_meet(family: Family) -> bool {
    FAMILIES.contains(&family)
}

/// Carries out the plans of a scenario whose hosts are programs. Tests use [`Simulation`](crate::Simulation).
pub struct ProgramRunner<S>(Engine<S>);

// Released programs may rely on these. The scenario of the calm runs would take them away, although no run changes it.
impl<S: UnwindSafe> UnwindSafe for ProgramRunner<S> {}
impl<S: RefUnwindSafe> RefUnwindSafe for ProgramRunner<S> {}

impl<S: Scenario> ProgramRunner<S> {
    /// Starts the process in which runs are made. When all operations of a run have ended, it goes on for as long as
    /// `settling`, for what programs do by themselves. The scenario's [cast](Scenario::cast) is these programs.
    pub fn start(scenario: S, programs: &[Program], settling: Duration) -> Result<Self, ForkServerError> {
        Self::start_recovering(scenario, programs, settling, Duration::ZERO)
    }

    /// The same, with the time of [`recover_within`](crate::Simulation::recover_within).
    #[doc(hidden)]
    pub fn start_recovering(
        scenario: S,
        programs: &[Program],
        settling: Duration,
        recovery: Duration,
    ) -> Result<Self, ForkServerError> {
        Engine::start(scenario, SystemSpec::of(programs, settling, recovery)).map(Self)
    }

    /// Lets its trials share their calm runs with those of other runners.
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

/// Draws the plan of a seed for programs; none if they can meet no fault of this profile. The profile `swarm` is
/// without disks that are full or fail, which most programs do not survive, and need not.
pub fn draw(scenario: &dyn Scenario, seed: u64, profile: &Profile) -> Option<Plan> {
    try_draw(scenario, &[], seed, profile).map(|drawn| drawn.unwrap_or_else(|mistake| panic!("{mistake}")))
}

/// The same for these programs: faults are aimed at their links, and are of no kind that they are [without](Program::without).
/// The error is that of the workload's script.
#[doc(hidden)]
pub fn try_draw(
    scenario: &dyn Scenario,
    programs: &[Program],
    seed: u64,
    profile: &Profile,
) -> Option<Result<Plan, String>> {
    let mut profile = profile.clone();
    if swarm::is_default(&profile.name) && !profile.name.contains(":faults=") {
        profile.families.retain(|family, _| !ASKED_FOR.contains(family));
        profile.families.insert(Family::Lookup, Strength { count_min: 1, count_max: 2 });
    }
    let meets_none = !profile.families.is_empty() && !profile.families.keys().any(|it| swarm::is_met(*it, scenario));
    if meets_none || profile.is_of_cluster() {
        return None;
    }
    let hosts: Vec<_> = programs.iter().flat_map(Program::hosts).collect();
    Some(swarm::draw(scenario, &hosts, seed, &profile))
}
