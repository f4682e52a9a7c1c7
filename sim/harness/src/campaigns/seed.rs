//! The run of one seed, for `dacapo sim`, `cargo test` and `replay`.
//!
//! An [`Examination`] runs, verifies and explains its plan. If that passes, the variants of its workflows are counted. For a few
//! seeds, the invariants are then tested with [lies](crate::runs::invariants): falsified versions of that run.

use super::{
    examination::Examination,
    result::{FinishedRun, SeedResult},
};
use crate::{
    Plan, PlanError, RunOptions, Runner, Tester,
    campaigns::workflows::{
        WorkflowSummary,
        variants::{count_variants, run_recording},
    },
    runs::invariants::LieTap,
};

/// Everything that is needed to run a seed.
pub struct SeedRunner<'a> {
    pub runner: &'a dyn Runner,
    pub tester: &'a Tester,
    pub examination: Examination<'a>,
    /// Whether a violation is worth the runs that explain it.
    pub explains: &'a dyn Fn(&SeedResult) -> bool,
}

impl SeedRunner<'_> {
    /// Runs the plan of a seed, and records what it has tested.
    pub fn run(&self, plan: &Plan, options: &RunOptions) -> Result<FinishedRun, PlanError> {
        let scenario = self.runner.scenario();
        let lies = LieTap::of(scenario, plan);
        self.tester.prepare_for(plan);
        let mut options = self.tester.watching(options.clone());
        if let Some(lies) = &lies {
            options = lies.added_to(&options);
        }
        let examine = |options: &RunOptions| self.examination.run_drawn(self.runner, plan, options, self.explains);
        let (mut run, log) = if plan.has_workflows(scenario) {
            run_recording(&options, examine)?
        } else {
            (examine(&options)?, Vec::new())
        };
        run.result = run.result.watched_by(self.tester);
        let result = &mut run.result;
        if result.has_passed() {
            if let Some(lies) = lies {
                result.tested.invariants.lies = lies.try_out(scenario, result.judged_plan(plan));
            }
            let had_faults = run.outcome.faults.iter().any(|fault| fault.begun > 0);
            count_variants(&log, had_faults, result);
        }
        let declared = WorkflowSummary::of_declared(result);
        result.tested.workflows.add(&declared);
        result.tested.snapshots = run.outcome.snapshots.clone();
        result.tested.runs.as_drawn = u64::from(!plan.has_trial());
        Ok(run)
    }
}
