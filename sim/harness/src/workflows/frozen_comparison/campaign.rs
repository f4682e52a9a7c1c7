//! Compares the run of one seed with baselines during a campaign, and records the deviations.
//! A *thorough* comparison also covers what no single workflow shows: keys that requests share, and the final reads.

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
        Plan,
        ending::{Sought, UsualBehaviour},
    },
    workflows::{
        summary::{DeviationCount, Origin, WorkflowSummary},
        variants::{PassedRun, run_recording},
    },
};

/// The number of seeds whose baselines all runs are compared with. Each worker runs them once, and only when needed.
const COMMON_SEEDS: usize = 3;
const COMMON_SEEDS_OF_PROGRAMS: usize = 1;

/// At most this many of the workload's reads are sent again at the end.
const FINAL_READS_MAX: usize = 40;

/// Draws the plan of a seed.
type Draw<'a> = &'a dyn Fn(u64) -> Option<Plan>;

/// The baselines of the first seeds, which a worker caches from one seed to the next. It only saves work.
#[derive(Debug, Default)]
pub struct CommonBaselines {
    /// Element `n` holds what the first `n + 1` baselines have shown together.
    usual: Vec<UsualBehaviour>,
    /// The baseline variants that this worker has reported. Its seeds ascend, and only the first report counts.
    reported: BTreeSet<Variant>,
}

/// Compares runs that have passed with their baselines.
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

    /// Records each deviation as a warning.
    pub(crate) fn warn(&mut self, run: PassedRun, result: &mut SeedResult) {
        for (Deviation { what, requests, .. }, plan) in self.deviations(run, false, result) {
            let first = || DeviationCount::new(Origin::of(&plan, result.engine), &plan, &requests);
            result.tested.workflows.found.entry(what).or_insert_with(first).times += 1;
        }
    }

    /// The deviations that are not accepted, each with the plan that seeks it.
    fn deviations(&mut self, passed: PassedRun, thorough: bool, result: &mut SeedResult) -> Vec<(Deviation, Plan)> {
        let PassedRun { mut plan, records, had_faults } = passed;
        let mut run = Run::of(&plan, &records);
        let tested = &mut result.tested;
        let mut found = Vec::new();
        if !had_faults || run.steps.is_empty() {
            return found;
        }
        // A thorough comparison needs final reads. If the run has none, it is repeated with some, unless runs are costly.
        let lacks_reads = thorough && !plan.behaviour().costly_runs && run.is_complete() && run.final_reads.is_empty();
        if lacks_reads && let Some(with_reads) = with_final_reads(&plan) {
            tested.count_runs(Purpose::FinalReads, 1);
            if let Some(again) = run_passing(self.runner, &with_reads, result.engine) {
                (plan, run) = (with_reads, again);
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
    /// Judges a run by as few common baselines as suffice to clear it, or else by all. Also returns what those have shown.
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
            let has_used_all = seeds == seeds_max;
            if has_used_all || comparison.unusual(&usual).is_empty() {
                let judgement = comparison.judge(&usual, is_thorough);
                if has_used_all || judgement.deviations.is_empty() {
                    break judgement;
                }
            }
            // One more common baseline is needed. It is run only if no earlier seed has needed it.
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
                summary.add_baseline_variant(variant, plan);
            }
        }
    }
}

impl WorkflowSummary {
    fn add_judgement(&mut self, run: &Run, judgement: &Judgement) {
        self.judged += (run.workflows.len() - judgement.unjudged.len()) as u64;
        self.with_reads += u64::from(!run.final_reads.is_empty());
        self.with_compared_reads += u64::from(!run.final_reads.is_empty() && judgement.has_compared_reads);
        for reason in judgement.unjudged.values() {
            *self.unjudged.entry((*reason).to_owned()).or_default() += 1;
        }
    }
}

/// Returns the plan with the workload's reads repeated at its end, or `None` if there is no read without a placeholder.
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
    let mut with_reads = plan.clone();
    with_reads.details.final_reads = final_reads;
    Some(with_reads)
}

fn run_passing(runner: &dyn Runner, plan: &Plan, engine: Engine) -> Option<Run> {
    let options = RunOptions { engine, ..RunOptions::default() };
    let (outcome, records) = run_recording(&options, true, |options| runner.run(plan, options)).ok()?;
    outcome.passed().then(|| Run::of(plan, &records))
}
