//! Campaigns: many seeds, on one or several threads.
//!
//! Each run is single-threaded. The results are put together in the order of the seeds, so they do not depend on the
//! threads.
//!
//! `dacapo sim` and the checks of tests use the same loop, sums and verdict as [`explore`], with workers of their own.

#[doc(hidden)]
pub mod detailed;
#[doc(hidden)]
pub mod end;
#[doc(hidden)]
pub mod examination;
#[doc(hidden)]
pub mod mix;
pub(crate) mod new_faults;
#[doc(hidden)]
pub mod pulse;
#[doc(hidden)]
pub mod result;
mod sampling;
#[doc(hidden)]
pub mod schedule;
#[doc(hidden)]
pub mod seed;
#[doc(hidden)]
pub mod tally;
mod threads;
mod timing;
#[doc(hidden)]
pub mod verdict;

use std::{collections::BTreeMap, ops::ControlFlow, time::Duration};

use dacapo_core::{planted::Bug, trace::Fingerprint};

use self::{result::run_plan, tally::Tally};
use crate::{
    engines::Engines,
    fault::Family,
    marks::{Mark, Reach, Reached},
    plan::{Plan, PlanError},
    profile::Profile,
    report::Telling,
    run::{Outcome, RunOptions, Runner},
    verify::Difference,
};
pub use crate::{
    judging::{policy, properties},
    marks::chances::SEEDS_CONCLUSIVE,
};

/// The seeds of a campaign that names none. They are the same in every clone of a project.
pub fn default_seeds(count: usize) -> Vec<u64> {
    (1..=count as u64).collect()
}

/// How seeds are explored.
#[derive(Debug, Clone, Default)]
pub struct Campaign {
    /// The profile from which plans are drawn.
    pub profile: Profile,
    /// A planted bug.
    pub bug: Option<Bug>,
    /// The engines that execute the runs. `run.engine` is ignored.
    pub engines: Engines,
    /// Runs at once; 0 counts as 1.
    pub jobs: usize,
    /// Go on after a failure.
    pub keep_going: bool,
    /// Run each seed twice and compare.
    pub verify: bool,
    /// How each run is carried out.
    pub run: RunOptions,
}

/// The report that one seed has finished.
#[derive(Debug)]
pub struct Progress<'a> {
    /// How many seeds have finished.
    pub done: usize,
    /// The total number of seeds.
    pub of: usize,
    /// The outcome of this seed.
    pub outcome: &'a Outcome,
    /// How its second run differs, if it was verified and does.
    pub difference: Option<&'a Difference>,
}

/// The results of a campaign.
#[derive(Debug, Default)]
pub struct Report {
    /// Seeds that were run, in the order given.
    pub seeds: Vec<u64>,
    /// The runs that did not pass, in the order of the seeds.
    pub failed: Vec<Outcome>,
    /// The differences of the seeds whose second run differed from the first.
    pub differing: Vec<Difference>,
    /// How many runs lost data to a lying or rotting disk, and passed because the loss was noticed.
    pub noticed: u64,
    /// The seeds' fingerprints, chained in the order of the seeds.
    pub fingerprint: Fingerprint,
    /// Simulated time of all runs.
    pub simulated: Duration,
    /// Events in all logs.
    pub events: u64,
    /// Records of all traces.
    pub steps: u64,
    /// How many operations (succeeded, were refused, were skipped).
    pub operations: (u64, u64, u64),
    /// For each family, how many faults (began, never began).
    pub faults: BTreeMap<Family, (u64, u64)>,
    /// Each property: sentence and how often it was checked.
    pub checks: BTreeMap<&'static str, (&'static str, u64)>,
    /// Situations that properties met, by property and name.
    pub sometimes: BTreeMap<(&'static str, &'static str), u64>,
    /// Marks that were reached.
    pub reached: Reached,
    /// Marks that could have been reached and were not. A rare one is listed only if this many runs should have reached it.
    pub missed: Vec<Mark>,
    /// Whether the campaign was stopped before all seeds were done.
    pub interrupted: bool,
}

impl Report {
    /// Whether every seed passed.
    pub fn passed(&self) -> bool {
        self.failed.is_empty() && self.differing.is_empty()
    }
}

/// Explores seeds. `progress` is called for each as it is done, in whatever order; it may stop the campaign.
pub fn explore(
    runner: &dyn Runner,
    seeds: &[u64],
    campaign: &Campaign,
    progress: &mut dyn FnMut(Progress<'_>) -> ControlFlow<()>,
) -> Result<Report, PlanError> {
    let campaign = &Campaign { engines: campaign.engines.for_profile(&campaign.profile), ..campaign.clone() };
    let run_seed = |seed| {
        let plan = Plan { bug: campaign.bug, ..Plan::draw(runner.scenario(), seed, &campaign.profile) };
        let options = RunOptions { engine: campaign.engines.of(seed), ..campaign.run.clone() };
        run_plan(runner, &plan, campaign.verify, Telling::Brief, &options)
    };
    let mut tally = Tally::of(&campaign.profile.name);
    let runs = threads::run(seeds, campaign, &run_seed, progress, &mut tally)?;
    let mut missed = tally.marks.missed(&Reach::of(runner.scenario().name(), &campaign.profile, campaign.engines));
    missed.retain(|mark| !tally.chances.excuse(mark.name));
    Ok(Report {
        noticed: tally.noticed,
        fingerprint: tally.chained,
        simulated: Duration::from_micros(tally.simulated_us),
        events: tally.events,
        steps: tally.records,
        operations: tally.answers,
        faults: tally.families,
        checks: tally.properties,
        sometimes: tally.sometimes,
        reached: tally.marks,
        missed,
        interrupted: runs.seeds.len() < seeds.len(),
        ..runs
    })
}
