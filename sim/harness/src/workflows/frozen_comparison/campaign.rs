//! The workflows of one seed of a campaign.

use std::{
    collections::BTreeSet,
    sync::{Mutex, PoisonError},
};

use dacapo_core::{trace::Record, workflow::Variant};
use dacapo_properties::{Operation, Scenario};

use super::{
    PROPERTY,
    baselines::without_faults,
    comparison::{Comparison, Judgement, run_baseline},
    run::{NOT_SAMPLED, Run, recording},
    sought::{Sought, message},
    usual::Usual,
};
use crate::{
    acceptance::Acceptance,
    campaign::result::SeedResult,
    engine::Engine,
    plan::{Expects, Plan, PlanDetails, PlanError, rest::has_bus},
    run::{Outcome, RunOptions, Runner},
    tested::ledger::Claims,
    verify::Calls,
    workflows::summary::{Found, Origin, WorkflowSummary},
};

/// The seeds whose baselines all others are compared with. Each worker runs them once, as far as it needs them.
const COMMON_SEEDS: usize = 3;
const COMMON_SEEDS_OF_PROGRAMS: usize = 1;

/// One of so many seeds is judged for shared keys and final reads, which takes a baseline of its own. That costs half of a
/// seed. Campaigns of programs have fewer seeds, and their read models lie outside the log.
const THOROUGH_EVERY: u64 = 4;
const THOROUGH_OF_PROGRAMS_EVERY: u64 = 2;

/// The baselines of programs cost more than their seed. A campaign that would only warn judges one of so many seeds.
const SAMPLE_OF_PROGRAMS_EVERY: u64 = 20;
const SAMPLE_OF_PROGRAMS_FIRST: u64 = 5;

/// Of the workload's reads, so many are sent again at the end.
const FINAL_READS_MAX: usize = 40;

/// A seed runs as drawn, and perhaps again with the new kinds of faults.
const RUNS_MAX: usize = 2;

/// Draws the plan of a seed.
type Draw<'a> = &'a dyn Fn(u64) -> Option<Plan>;

/// What a worker keeps from one seed to the next. It only saves work.
#[derive(Debug, Default)]
pub struct CommonBaselines {
    /// What the first baseline has shown, the first two, and so on.
    usual: Vec<Usual>,
    /// The variants of baselines that it has reported. Its seeds ascend, and the first report counts.
    reported: BTreeSet<Variant>,
}

/// A runner that keeps the runs of one seed, to judge their workflows afterwards.
pub struct WorkflowJudge<'a> {
    runner: &'a dyn Runner,
    has_bus: bool,
    passed: Mutex<Vec<Passed>>,
}

struct Passed {
    plan: Plan,
    records: Vec<Record>,
    had_faults: bool,
}

impl Runner for WorkflowJudge<'_> {
    fn scenario(&self) -> &dyn Scenario {
        self.runner.scenario()
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        self.keeping(plan, options, |options| self.runner.run(plan, options))
    }

    fn run_audited(&self, plan: &Plan, options: &RunOptions, calls: &mut Calls) -> Result<Outcome, PlanError> {
        self.keeping(plan, options, |options| self.runner.run_audited(plan, options, calls))
    }

    fn claims(&self) -> Option<Claims> {
        self.runner.claims()
    }
}

impl<'a> WorkflowJudge<'a> {
    pub fn new(runner: &'a dyn Runner) -> Self {
        Self { runner, has_bus: has_bus(runner.scenario()), passed: Mutex::default() }
    }

    /// Adds the workflows of the seed to its result. If they are to fail it, returns the plan whose run does.
    pub fn judge(
        self,
        result: &mut SeedResult,
        common: &mut CommonBaselines,
        draw: Draw<'_>,
        accepted: &[Acceptance],
    ) -> Option<Plan> {
        if result.failure.is_some() || result.accepted.is_some() {
            return None;
        }
        let runner = self.runner;
        let passed = self.passed.into_inner().unwrap_or_else(PoisonError::into_inner);
        for (index, Passed { mut plan, records, had_faults }) in passed.into_iter().enumerate() {
            let (mut run, summary) = (Run::of(&plan, &records), &mut result.tested.workflows);
            let origin = Origin::of(&plan, result.seed, result.engine);
            summary.add_variants(&run.variants, &origin, had_faults);
            if !had_faults || run.steps.is_empty() {
                continue;
            }
            let is_costly = plan.behaviour().costly_runs;
            let is_asked_for = runner.scenario().demands_baseline_endings();
            if is_costly && !is_asked_for && result.seed % SAMPLE_OF_PROGRAMS_EVERY != SAMPLE_OF_PROGRAMS_FIRST {
                summary.add_unjudged(NOT_SAMPLED, run.workflows.len());
                continue;
            }
            let every = if is_costly { THOROUGH_OF_PROGRAMS_EVERY } else { THOROUGH_EVERY };
            let thorough = index == 0 && result.seed % every == 1;
            if thorough
                && !is_costly
                && run.is_whole()
                && run.final_reads.is_empty()
                && let Some(reading) = with_final_reads(&plan)
                && let Some(again) = run_passing(runner, &reading, result.engine)
            {
                (plan, run) = (reading, again);
            }
            let (judgement, usual) = common.judge(runner, (&plan, &run), thorough, draw, summary);
            summary.add_judgement(&run, &judgement);
            // A second run mostly shows the same again.
            let of_first_run: Vec<String> = summary.found.keys().cloned().collect();
            for deviation in &judgement.deviations {
                if let Some(acceptance) = accepted.iter().find(|it| it.fits(&plan, PROPERTY, &message(deviation))) {
                    summary.add_accepted(acceptance, 1);
                    continue;
                }
                let what = &deviation.what;
                let seeking =
                    || plan.clone().seeking(Some(Sought { what: what.clone(), thorough, usual: usual.clone() }));
                if index == 0 && runner.scenario().demands_baseline_endings() {
                    return Some(seeking());
                }
                if !of_first_run.contains(what) {
                    let first = || Found::new(origin.clone(), &seeking(), &deviation.requests);
                    summary.found.entry(what.clone()).or_insert_with(first).times += 1;
                }
            }
        }
        None
    }

    fn keeping(
        &self,
        plan: &Plan,
        options: &RunOptions,
        run: impl FnOnce(&RunOptions) -> Result<Outcome, PlanError>,
    ) -> Result<Outcome, PlanError> {
        // A bus with a planted bug or a lying disk says nothing about its services.
        if !self.has_bus || plan.has_trial() || plan.bug.is_some() || plan.expects() == Expects::Detection {
            return run(options);
        }
        let (outcome, records) = recording(options, run)?;
        let mut passed = self.passed.lock().unwrap_or_else(PoisonError::into_inner);
        if outcome.passed() && passed.len() < RUNS_MAX && passed.iter().all(|it| it.plan != *plan) {
            let had_faults = outcome.faults.iter().any(|fault| fault.begun > 0);
            passed.push(Passed { plan: plan.clone(), records, had_faults });
        }
        Ok(outcome)
    }
}

impl CommonBaselines {
    /// Judges a run by as few of them as clear it, or else by all. Also returns what these have shown.
    fn judge(
        &mut self,
        runner: &dyn Runner,
        (plan, run): (&Plan, &Run),
        is_thorough: bool,
        draw: Draw<'_>,
        summary: &mut WorkflowSummary,
    ) -> (Judgement, Usual) {
        let seeds_max = if plan.behaviour().costly_runs { COMMON_SEEDS_OF_PROGRAMS } else { COMMON_SEEDS };
        let mut comparison = Comparison::new(runner, plan, run);
        let (mut usual, mut seeds) = (Usual::default(), 0);
        let judgement = loop {
            if seeds == seeds_max || comparison.unusual(&usual).is_empty() {
                let judgement = comparison.judge(&usual, is_thorough);
                if seeds == seeds_max || judgement.deviations.is_empty() {
                    break judgement;
                }
            }
            if self.usual.len() == seeds {
                self.run_next(runner, draw, summary);
            }
            usual = self.usual[seeds].clone();
            seeds += 1;
        };
        for (plan, baseline) in comparison.baselines.values().flatten() {
            self.report(plan, baseline, summary);
        }
        (judgement, usual)
    }

    fn run_next(&mut self, runner: &dyn Runner, draw: Draw<'_>, summary: &mut WorkflowSummary) {
        let mut usual = self.usual.last().cloned().unwrap_or_default();
        if let Some(plan) = draw(self.usual.len() as u64 + 1).map(|plan| without_faults(&plan))
            && let Some(baseline) = run_baseline(runner, &plan)
        {
            usual.learn(&baseline);
            self.report(&plan, &baseline, summary);
        }
        self.usual.push(usual);
    }

    fn report(&mut self, plan: &Plan, baseline: &Run, summary: &mut WorkflowSummary) {
        for variant in baseline.variants.keys() {
            if self.reported.insert(variant.clone()) {
                summary.add_of_baseline(variant, plan);
            }
        }
    }
}

impl WorkflowSummary {
    fn add_judgement(&mut self, run: &Run, judgement: &Judgement) {
        self.judged += (run.workflows.len() - judgement.unjudged.len()) as u64;
        self.with_reads += u64::from(!run.final_reads.is_empty());
        self.with_compared_reads += u64::from(!run.final_reads.is_empty() && judgement.has_compared_reads);
        for why in judgement.unjudged.values() {
            self.add_unjudged(why, 1);
        }
    }
}

/// The plan that sends the workload's reads again at its end; none if it has no read that stands by itself.
fn with_final_reads(plan: &Plan) -> Option<Plan> {
    let mut final_reads: Vec<Operation> = Vec::new();
    for read in plan.operations.iter().filter(|it| it.method_name() == "GET" && !it.path.contains("${")) {
        let is_new = final_reads.iter().all(|it| it.service != read.service || it.path != read.path);
        if is_new && final_reads.len() < FINAL_READS_MAX {
            final_reads.push(Operation { after: Vec::new(), at_us: 0, ..read.clone() });
        }
    }
    if final_reads.is_empty() {
        return None;
    }
    let mut reading = plan.clone();
    reading.set_details(&PlanDetails { final_reads, ..reading.details() });
    Some(reading)
}

fn run_passing(runner: &dyn Runner, plan: &Plan, engine: Engine) -> Option<Run> {
    let options = RunOptions { engine, ..RunOptions::default() };
    let (outcome, records) = recording(&options, |options| runner.run(plan, options)).ok()?;
    outcome.passed().then(|| Run::of(plan, &records))
}
