//! The runs of one seed, for `dacapo sim`, `cargo test` and `replay`.
//!
//! 1. Its plan runs as it was drawn. Unless that passes, nothing follows.
//!    For a few seeds, the invariants are then tested with [lies](crate::invariants): falsified versions of that run.
//! 2. It may run again as in a strict campaign. What fails there is a warning.
//!
//! `sampling` says which of these a seed gets, and an [`Examination`] verifies and explains each.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};

use super::{
    examination::Examination,
    policy::Policy,
    result::{FinishedRun, SeedResult},
    sampling::{self, RerunRule, RunFeatures},
};
use crate::{
    Family, Harm, Plan, PlanError, Profile, RunOptions, Runner, Tester,
    invariants::LieTap,
    report::Telling,
    workflows::{
        WorkflowSummary,
        variants::{PassedRun, run_recording},
    },
};

/// Why a run is made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Purpose {
    AsDrawn,
    AsIfStrict,
}

impl Purpose {
    pub(crate) const fn words(self) -> &'static str {
        match self {
            Self::AsDrawn => "as drawn",
            Self::AsIfStrict => "as if strict",
        }
    }

    /// Reads a journal's counts of runs. Up to 0.8.0, a journal may also count the runs of a comparison, which are dropped.
    pub(crate) fn read_counts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<Self, u64>, D::Error> {
        #[derive(Deserialize)]
        struct StoredCounts {
            as_drawn: Option<u64>,
            as_if_strict: Option<u64>,
        }
        let StoredCounts { as_drawn, as_if_strict } = StoredCounts::deserialize(deserializer)?;
        let counts = [(Self::AsDrawn, as_drawn), (Self::AsIfStrict, as_if_strict)];
        Ok(counts.into_iter().filter_map(|(purpose, runs)| Some((purpose, runs?))).collect())
    }
}

/// Everything that is needed to make the runs of a seed.
pub struct SeedRuns<'a> {
    pub runner: &'a dyn Runner,
    pub policy: &'a Policy,
    /// The profile that the user has asked for.
    pub profile: &'a Profile,
    /// Draws a plan, before a policy has marked it.
    pub draw: &'a dyn Fn(u64, &Profile) -> Result<Plan, PlanError>,
    pub tester: &'a Tester,
    pub examination: Examination<'a>,
    /// Whether a violation is worth the runs that explain it.
    pub explains: &'a dyn Fn(&SeedResult) -> bool,
    /// Gives the command that repeats the seed strictly. If it is `None`, runs that could only warn are skipped.
    pub repeat_strictly: Option<&'a dyn Fn() -> String>,
}

impl SeedRuns<'_> {
    /// Makes all runs of a seed, starting with `plan`. Returns the first run, with the counts and warnings of all.
    pub fn run(&self, plan: &Plan, options: &RunOptions) -> Result<FinishedRun, PlanError> {
        let lies = LieTap::of(self.runner.scenario(), plan);
        let (mut run, first) = self.examine(&self.examination, plan, options, lies.as_ref())?;
        run.result = run.result.watched_by(self.tester);
        let result = &mut run.result;
        if let Some(lies) = lies.filter(|_| result.has_passed()) {
            result.tested.invariants.lies = lies.try_out(self.runner.scenario(), result.judged_plan(plan));
        }
        result.tested.changed_keys.excuse_for(plan, self.examination.accepted);
        let declared = WorkflowSummary::of_declared(result, plan);
        result.tested.workflows.add(&declared);
        if plan.has_trial() {
            return Ok(run);
        }
        result.tested.count_runs(Purpose::AsDrawn, 1);
        if !result.has_passed() {
            return Ok(run);
        }
        let scenario = self.runner.scenario();
        let options = RunOptions { engine: options.engine, ..RunOptions::default() };
        let update = plan.faults.iter().any(|fault| matches!(fault.what, Harm::RollingUpdate { .. }));
        let facts = RunFeatures { update, programs: scenario.has_programs_on_bus(), ..result.local.timing.facts };
        let rerun = sampling::rerun_rule(plan.seed, self.policy, facts);
        let second = self.rerun_as_strict(rerun, result, &options)?.filter(|second| second.plan != *plan);
        for passed in first.iter().chain(&second) {
            passed.count_variants(result);
        }
        Ok(run)
    }

    /// Runs a drawn plan. If it passes, the records of its workflows are returned too.
    fn examine(
        &self,
        examination: &Examination<'_>,
        plan: &Plan,
        options: &RunOptions,
        lies: Option<&LieTap>,
    ) -> Result<(FinishedRun, Option<PassedRun>), PlanError> {
        self.tester.prepare_for(plan);
        let mut options = self.tester.watching(options.clone());
        if let Some(lies) = lies {
            options = lies.added_to(&options);
        }
        let run = |options: &RunOptions| examination.run_drawn(self.runner, plan, options, self.explains);
        if !plan.has_workflows(self.runner.scenario()) {
            return Ok((run(&options)?, None));
        }
        let (run, records) = run_recording(&options, run)?;
        let had_faults = run.outcome.faults.iter().any(|fault| fault.begun > 0);
        let passed = PassedRun { plan: run.result.judged_plan(plan).clone(), records, had_faults };
        let passed = run.result.has_passed().then_some(passed);
        Ok((run, passed))
    }

    /// Makes the second run, if the rule asks for one, and adds its counts and warnings to `result`. Returns it if it passed.
    fn rerun_as_strict(
        &self,
        rerun: RerunRule,
        result: &mut SeedResult,
        options: &RunOptions,
    ) -> Result<Option<PassedRun>, PlanError> {
        let Some(repeat) = self.repeat_strictly else { return Ok(None) };
        let Some(plan) = self.second_plan(result.seed, rerun)? else { return Ok(None) };
        let examination =
            Examination { telling: Telling::Story, accepted: self.examination.accepted, ..Examination::PLAIN };
        let (second, passed) = match self.examine(&examination, &plan, options, None) {
            Ok((run, passed)) => (run.result, passed),
            Err(error) => (SeedResult::unusable(plan.seed, options.engine, error.to_string()), None),
        };
        result.tested.count_runs(Purpose::AsIfStrict, 1);
        result.tested.add_called(&self.tester.take());
        result.tested.invariants.add_reach(&second.marks.invariants.coverage);
        result.tested.workflows.add(&WorkflowSummary::of_declared(&second, &plan));
        result.warn_of(second, &plan, repeat);
        Ok(passed)
    }

    /// The plan with the new kinds of faults and the longer run; `None` if it can show nothing new.
    fn second_plan(&self, seed: u64, rerun: RerunRule) -> Result<Option<Plan>, PlanError> {
        let scenario = self.runner.scenario();
        if rerun == RerunRule::Never || (rerun == RerunRule::ForProviders && scenario.calls().is_empty()) {
            return Ok(None);
        }
        let strict = Policy::strict_if(true);
        let profile = strict.profile(self.profile, scenario);
        let plan = strict.mark_update((self.draw)(seed, &profile)?).with_strict_end(scenario);
        let is_relevant =
            |kind: Family| kind.is_of_outsides() || (rerun == RerunRule::ForNewFaults && kind.is_of_deadlines());
        let has_fault = plan.new_faults().any(|fault| is_relevant(fault.family));
        Ok((rerun == RerunRule::Always || has_fault).then_some(plan))
    }
}
