//! The comparison of a seed's run.

use std::collections::BTreeSet;

use dacapo_core::workflow::Variant;
use dacapo_properties::Operation;

use super::{
    PROPERTY,
    baselines::without_faults,
    comparison::{Comparison, Judgement, run_baseline},
    rules::Deviation,
    run::Run,
    sought::message,
};
use crate::{
    Engine, RunOptions, Runner, Tested,
    acceptance::Acceptance,
    campaign::{result::SeedResult, seed::Purpose},
    plan::{
        Plan, PlanDetails,
        ending::{Sought, UsualBehaviour},
    },
    workflows::{
        summary::{DeviationCount, Origin, WorkflowSummary},
        variants::{PassedRun, recording},
    },
};

/// The seeds whose baselines all others are compared with. Each worker runs them once, as far as it needs them.
const COMMON_SEEDS: usize = 3;
const COMMON_SEEDS_OF_PROGRAMS: usize = 1;

/// Of the workload's reads, so many are sent again at the end.
const FINAL_READS_MAX: usize = 40;

/// Draws the plan of a seed.
type Draw<'a> = &'a dyn Fn(u64) -> Option<Plan>;

/// What a worker keeps from one seed to the next. It only saves work.
#[derive(Debug, Default)]
pub struct CommonBaselines {
    /// What the first baseline has shown, the first two, and so on.
    usual: Vec<UsualBehaviour>,
    /// The variants of baselines that it has reported. Its seeds ascend, and the first report counts.
    reported: BTreeSet<Variant>,
}

/// Compares the runs that it is handed.
pub(crate) struct WorkflowJudge<'a> {
    pub(crate) runner: &'a dyn Runner,
    pub(crate) draw: Draw<'a>,
    pub(crate) accepted: &'a [Acceptance],
    pub(crate) common: &'a mut CommonBaselines,
}

impl WorkflowJudge<'_> {
    /// The plan whose run fails for the first deviation, if there is one.
    pub(crate) fn deviating_plan(&mut self, run: PassedRun, thorough: bool, result: &mut SeedResult) -> Option<Plan> {
        self.deviations(run, thorough, result).into_iter().next().map(|(_, plan)| plan)
    }

    /// Notes each deviation as a warning.
    pub(crate) fn warn(&mut self, run: PassedRun, result: &mut SeedResult) {
        for (Deviation { what, requests, .. }, plan) in self.deviations(run, false, result) {
            let first = || DeviationCount::new(Origin::of(&plan, result.engine), &plan, &requests);
            result.tested.workflows.found.entry(what).or_insert_with(first).times += 1;
        }
    }

    /// The deviations that are not accepted, each with the plan that seeks it.
    fn deviations(&mut self, passed: PassedRun, thorough: bool, result: &mut SeedResult) -> Vec<(Deviation, Plan)> {
        let PassedRun { mut plan, records, had_faults } = passed;
        let (mut run, tested, mut found) = (Run::of(&plan, &records), &mut result.tested, Vec::new());
        if !had_faults || run.steps.is_empty() {
            return found;
        }
        let lacks_reads = thorough && !plan.behaviour().costly_runs && run.is_whole() && run.final_reads.is_empty();
        if lacks_reads && let Some(reading) = with_final_reads(&plan) {
            tested.count_runs(Purpose::FinalReads, 1);
            if let Some(again) = run_passing(self.runner, &reading, result.engine) {
                (plan, run) = (reading, again);
            }
        }
        let (judgement, usual) = self.common.judge(self.runner, (&plan, &run), thorough, self.draw, tested);
        tested.workflows.add_judgement(&run, &judgement);
        for deviation in judgement.deviations {
            if let Some(acceptance) = self.accepted.iter().find(|it| it.fits(&plan, PROPERTY, &message(&deviation))) {
                tested.workflows.add_accepted(acceptance, 1);
            } else {
                let sought = Sought { what: deviation.what.clone(), thorough, usual: usual.clone() };
                found.push((deviation, plan.clone().seeking(Some(sought))));
            }
        }
        found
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
        tested: &mut Tested,
    ) -> (Judgement, UsualBehaviour) {
        let seeds_max = if plan.behaviour().costly_runs { COMMON_SEEDS_OF_PROGRAMS } else { COMMON_SEEDS };
        let mut comparison = Comparison::new(runner, plan, run);
        let (mut usual, mut seeds) = (UsualBehaviour::default(), 0);
        let judgement = loop {
            if seeds == seeds_max || comparison.unusual(&usual).is_empty() {
                let judgement = comparison.judge(&usual, is_thorough);
                if seeds == seeds_max || judgement.deviations.is_empty() {
                    break judgement;
                }
            }
            if self.usual.len() == seeds {
                self.run_next(runner, draw, &mut tested.workflows);
                tested.count_runs(Purpose::Baseline, 1);
            }
            usual = self.usual[seeds].clone();
            seeds += 1;
        };
        for (plan, baseline) in comparison.baselines.values().flatten() {
            self.report(plan, baseline, &mut tested.workflows);
            tested.count_runs(Purpose::Baseline, 1);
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
            *self.unjudged.entry((*why).to_owned()).or_default() += 1;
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
    let (outcome, records) = recording(&options, true, |options| runner.run(plan, options)).ok()?;
    outcome.passed().then(|| Run::of(plan, &records))
}
