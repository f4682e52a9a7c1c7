//! Checks a simulation that has a [`Test`]. The check's seed `n` stands for the `n`th trial.
//!
//! The suite's own seeds are not used directly: they have gaps, so `seeds(100)` would run fewer than 100 trials.

use std::sync::Arc;

use dacapo_harness::{
    Outcome, Plan, PlanError, Profile, RunOptions, Runner,
    campaigns::{extent::Extent, goal::Goal, tally::Tally},
    entry::simulation::{Check, CheckError, Checked, Environment, SetupError, Which},
    runs::run::calls::Calls,
};
use dacapo_properties::Scenario;

use super::{HarnessAdapter, Simulation};
use crate::{
    system::SystemSpec,
    trials::{Runs, Suite, Test, TrialRunner},
};

struct Trials {
    runner: TrialRunner<HarnessAdapter>,
    /// `None` when a saved plan is run.
    suite: Option<Suite>,
    /// The suite's own seeds, up to the last trial that the check names.
    seeds: Vec<u64>,
}

impl Simulation {
    pub(super) fn check_trials(
        &self,
        test: &Test,
        (runner, system): (TrialRunner<HarnessAdapter>, SystemSpec),
        mut which: Which,
        environment: Environment,
    ) -> Result<Checked, CheckError> {
        let wrong = |why: String| SetupError::Plan { whose: "the test".to_owned(), error: PlanError::Malformed(why) };
        let runs = Runs::start(system, test.clone(), Arc::default()).map_err(|error| wrong(error.to_string()))?;
        let mut trials = Trials { runner: runner.sharing(Arc::clone(&runs)), suite: None, seeds: Vec::new() };
        #[expect(clippy::print_stderr, reason = "it is the output of a test")]
        let print = |label: &str, line: &str| eprintln!("{label}: {line}");
        if let Which::Seeds(seeds) = &mut which {
            let (name, profile) = (self.definition.name, &self.definition.profile);
            let suite =
                Suite::learn(Arc::clone(&runs), name, profile, &|plan| self.apply_settings(plan), &print, &|_| {})
                    .map_err(wrong)?;
            let last = seeds.iter().max().copied().unwrap_or_default();
            trials.seeds = suite.seeds_from(1).take(last as usize).collect();
            seeds.retain(|seed| (1..=trials.seeds.len() as u64).contains(seed));
            seeds.iter().try_for_each(|seed| suite.plan(trials.seeds[*seed as usize - 1]).map(drop)).map_err(wrong)?;
            suite.left_out().iter().for_each(|line| print("left out", line));
            trials.suite = Some(suite);
        }
        let jobs = std::thread::available_parallelism().map_or(1, usize::from);
        let attended = crate::hold::of_test(&trials)?;
        let extent = |goal: &Goal, tally: &Tally| {
            let (substitutes, is_in_doubt) =
                (self.substitutes.iter().cloned().collect(), runs.branches().are_in_doubt());
            Extent { substitutes, is_in_doubt, ..trials.extent(goal, tally).unwrap_or_default() }
        };
        let check = self.definition.check(attended.as_deref().unwrap_or(&trials));
        let checked = Check { jobs, extent: &extent, ..check }.run(which, environment);
        for (label, line) in trials.suite.iter().flat_map(Suite::use_of_snapshots) {
            print(label, &line);
        }
        checked
    }
}

impl Trials {
    /// The suite's extent, with its own seeds replaced by the numbers of their trials.
    fn extent(&self, goal: &Goal, tally: &Tally) -> Option<Extent> {
        let suite = self.suite.as_ref()?;
        let mut extent = Extent { seeds_by_route: None, ..suite.extent(goal, tally, goal.judges_coverage()) };
        let claims = extent.claims.as_mut()?;
        let all = claims.requests.iter_mut().chain(&mut claims.rivals);
        let mut claimed: Vec<&mut u64> = all.flat_map(|it| it.seeds.iter_mut().chain(&mut it.holds)).collect();
        claimed.sort();
        let mut numbered = suite.seeds_from(1).zip(1..).peekable();
        for seed in claimed {
            while numbered.next_if(|(own, _)| *own < *seed).is_some() {}
            *seed = numbered.peek().map_or(u64::MAX, |(_, number)| *number);
        }
        Some(extent)
    }
}

impl Runner for Trials {
    fn scenario(&self) -> &dyn Scenario {
        self.runner.scenario()
    }

    /// `DACAPO_SEEDS` applies to all tests of a package, and may go beyond the last trial. Such seeds wrap around.
    fn draw_plan(&self, seed: u64, _: &Profile) -> Plan {
        let suite = self.suite.as_ref().expect("only a check of seeds draws plans");
        let nth =
            |index: u64| self.seeds.get(index as usize).copied().or_else(|| suite.seeds_from(1).nth(index as usize));
        let number = seed.checked_sub(1).and_then(nth).or_else(|| nth(seed % suite.count().unwrap_or(1)));
        let number = number.expect("the suite has a trial");
        Plan { seed, ..suite.plan(number).unwrap_or_else(|why| panic!("{why}")) }
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        self.runner.run(plan, options)
    }

    fn run_audited(&self, plan: &Plan, options: &RunOptions, calls: &mut Calls) -> Result<Outcome, PlanError> {
        self.runner.run_audited(plan, options, calls)
    }
}
