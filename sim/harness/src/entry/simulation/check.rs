//! Runs a check: saved plans first, then the seeds. It ends at the first violation.

use std::{path::Path, time::Duration};

use super::{
    alarm::Alarm,
    checked::Checked,
    demands::Demands,
    error::{CheckError, SetupError},
    part,
    runs::Runs,
    summary::{self, print_uncaptured},
    which::{Environment, Which},
    workers, workflows,
};
use crate::{
    basics::cast::Cast,
    campaigns::{
        end::CampaignEnd,
        extent::Extent,
        goal::Goal,
        tally::Tally,
        verdict::{Conclusion, Verdict},
    },
    plans::{
        plan::{Plan, requests::INSPECTIONS_FROM},
        profile::Profile,
    },
    runs::{engine::Engine, run::Runner},
};

/// What to run, and what to demand of the runs.
pub struct Check<'a> {
    /// Carries the plans out.
    pub runner: &'a dyn Runner,
    /// What plans are drawn from.
    pub profile: &'a Profile,
    /// Changes a plan that was drawn.
    pub change: &'a dyn Fn(&mut Plan),
    /// The engine for a plan of this seed.
    pub engine_of: &'a dyn Fn(u64) -> Engine,
    /// What must hold, and what must happen.
    pub demands: &'a Demands,
    /// Finds out what there was to try, once the runs have ended.
    pub extent: &'a dyn Fn(&Goal, &Tally) -> Extent,
    /// How long to shrink a failing plan, by the system's clock. Zero: not at all; [`Duration::MAX`]: as long as the
    /// time of a run suggests.
    pub shrink_within: Duration,
    /// Plans that are tried at once while shrinking; 0 counts as 1.
    pub jobs: usize,
    /// Whether to run every plan twice and compare the traces. Otherwise only the first plan is run twice.
    pub twice: bool,
    /// The folder of plans that are run first.
    pub regressions: Option<&'a Path>,
    /// Where the plans of failures are saved; none: in `dacapo` in cargo's target directory.
    pub plans: Option<&'a Path>,
}

impl Check<'_> {
    /// Runs the saved plans, then `which`, unless the environment overrides that. If the environment names a single seed,
    /// the logs of its handlers are shown.
    pub fn run(&self, which: Which, environment: Environment) -> Result<Checked, CheckError> {
        let mut runs = Runs::new(self, environment);
        let may_have_workers = workers::is_first_check() && self.demands.is_parallel;
        if may_have_workers {
            runs.serve_if_worker();
        }
        let asked_for = which.clone();
        // `demands_situations` says whether the check is also judged by what never happened in it.
        let (which, demands_situations) = environment.choose(which);
        let mut goal = self.demands.goal(self.runner.scenario(), self.profile, self.engine_of);
        goal.is_sample = !demands_situations;
        // A recorded test without a trial has no seed, whatever the environment asks for.
        let has_no_trial = (self.extent)(&goal, &Tally::default()).has_no_trial;
        let which = if has_no_trial { Which::Seeds(Vec::new()) } else { which };
        // In a partition of a check on many machines, this has the journal.
        let mut share = match (&which, environment.partition) {
            (Which::Seeds(seeds), Some(partition)) if seeds.len() > 1 => {
                Some(part::begin(self, partition, seeds, demands_situations)?)
            }
            _ => None,
        };
        if let Which::Seeds(seeds) = &which {
            if let Some(share) = &share {
                runs.alarm = Alarm::of_partition(share.second_journal()?, seeds.clone());
            }
            if may_have_workers {
                runs.start_workers(seeds);
            }
        }
        let mut tally = Tally::default();
        let is_seed_of_environment = which != asked_for && environment.names_one();
        let folder = self.regressions.filter(|_| !is_seed_of_environment);
        if let Some(skipped) = self.regressions.filter(|_| folder.is_none()) {
            print_uncaptured(&format!(
                "note: DACAPO_SEED runs one seed, without the regressions in {}",
                skipped.display()
            ));
        }
        let ran = folder.map_or(Ok(()), |folder| runs.regressions(folder, &mut tally));
        // The chained fingerprint of the regressions alone.
        let regressions = tally.chained.0;
        let ran = ran.and_then(|()| match which {
            Which::Plan(file) => runs.file(&file, &mut tally),
            Which::Seeds(seeds) if seeds.is_empty() && !has_no_trial => Err(SetupError::NoSeeds.into()),
            Which::Seeds(seeds) => runs.seeds(&goal, seeds, share.as_mut(), &mut tally),
        });
        runs.end_workers();
        let checked = Checked::of(&tally, runs.seeds, runs.regressions);
        let extent = (self.extent)(&goal, &tally);
        if let Some(share) = share {
            // What was never tested is judged after merging.
            let failure = ran.as_ref().err().map(|error| (share.place, error.to_string()));
            let written = share.end(&part::End {
                regressions,
                missed: goal.unmet(&tally),
                tested: tally.tested,
                faults: tally.faults,
                failure,
                strict: goal.is_strict,
                cut_short: tally.cut_short,
                undecided: runs.undecided,
                goal,
                routes: extent.routes.clone(),
                trials: tally.trials,
                extent,
            });
            return ran.and(written.map_err(CheckError::from)).map(|()| checked);
        }
        ran?;
        tally.gaps = runs.undecided;
        extent.record_in(&mut tally);
        let verdict = Verdict::of(&goal, &extent, &tally, CampaignEnd::SeedsDone);
        summary::print(self, &tally, &verdict, checked.seeds.len());
        workflows::save_variants(self, &tally);
        if verdict.conclusion() != Conclusion::Passed {
            let seeds = if tally.has_run_saved_plan { tally.seeds.max(1) } else { tally.seeds } as usize;
            return Err(CheckError::Inconclusive { missed: summary::reasons(&tally, &verdict), seeds });
        }
        Ok(checked)
    }

    /// The plan of a seed, with the test's own changes.
    pub(super) fn draw(&self, seed: u64) -> Result<Plan, SetupError> {
        let draw = |profile: &Profile| Ok::<_, SetupError>(self.runner.draw_plan(seed, profile));
        let mut plan = self.demands.mix.draw(self.runner.scenario(), seed, self.profile, draw)?;
        if self.demands.awaits_marks() {
            plan = plan.doubting_bus();
        }
        (self.change)(&mut plan);
        if plan.operation_count() == 0 {
            return Err(SetupError::NoOperations(seed));
        }
        if plan.operations.iter().any(|operation| operation.id >= INSPECTIONS_FROM) {
            return Err(SetupError::TooManyOperations { seed, operations: plan.operations.len() });
        }
        let cast = Cast::of(self.runner.scenario(), plan.settings.customers);
        for operation in &plan.operations {
            let asks_bus = self.runner.scenario().has_programs_on_bus()
                && operation.service.as_str() == crate::basics::cast::bus().as_str();
            if !asks_bus && !cast.services.iter().any(|(service, _)| *service == operation.service) {
                let known: Vec<&str> = cast.services.iter().map(|(service, _)| service.as_str()).collect();
                return Err(SetupError::NoSuchService {
                    operation: operation.id,
                    service: operation.service.to_string(),
                    known: known.join(", "),
                });
            }
            if operation.customer >= cast.customers {
                return Err(SetupError::NoSuchCustomer {
                    operation: operation.id,
                    customer: operation.customer,
                    customers: cast.customers,
                });
            }
        }
        Ok(plan)
    }
}
