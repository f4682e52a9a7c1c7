//! Chooses which baselines and rules apply to a run. A baseline is run only when a rule needs it.
//! A workflow is *unusual* if no baseline has its *shape*, the digest of all that the rules check in it (`shape_of`).
//! A step is *contested* if another request writes its type on its key, and the two steps are then *rivals*.
//! A *suspect* is a workflow that is compared with its counterpart in a baseline.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use super::{
    baselines::{Baseline, is_contested, rolling_update},
    pair::Pair,
    rules::{self, Deviation, contested, direct_calls, final_reads::FinalRead, update},
    run::{NO_BASELINE, Obstacle, Run},
    usual::shape_of,
};
use crate::{
    engine::Engine,
    plan::{Plan, ending::UsualBehaviour},
    run::{End, RunOptions, Runner},
    workflows::variants::run_recording,
};

/// The result of applying the rules to a run.
#[derive(Default)]
pub(super) struct Judgement {
    pub(super) deviations: Vec<Deviation>,
    /// The workflows that were not judged, by their indices.
    pub(super) unjudged: BTreeMap<usize, Obstacle>,
    pub(super) has_compared_reads: bool,
}

/// A run, and the baselines that were made for it.
pub(super) struct Comparison<'a> {
    runner: &'a dyn Runner,
    plan: &'a Plan,
    run: &'a Run,
    /// The shapes of the workflows that can be judged, by workflow index.
    shapes: BTreeMap<usize, String>,
    pub(super) baselines: BTreeMap<Baseline, Option<(Plan, Rc<Run>)>>,
}

/// Runs the plan of a baseline. Returns `None` if the run does not reach its end.
pub(super) fn run_baseline(runner: &dyn Runner, plan: &Plan) -> Option<Run> {
    let options = RunOptions { engine: Engine::Event, ..RunOptions::default() };
    let (outcome, records) = run_recording(&options, true, |options| runner.run(plan, options)).ok()?;
    // A property that is checked at the end (step 0) may depend on a request that the baseline leaves out.
    let fails_at_end = outcome.end == End::Violated && outcome.violation.as_ref().is_some_and(|it| it.step == 0);
    (outcome.passed() || fails_at_end).then(|| Run::of(plan, &records))
}

impl<'a> Comparison<'a> {
    pub(super) fn new(runner: &'a dyn Runner, plan: &'a Plan, run: &'a Run) -> Self {
        let ended = run.workflows.iter().enumerate().filter(|(_, workflow)| workflow.is_final());
        let shapes = ended.map(|(index, workflow)| (index, shape_of(run, workflow))).collect();
        Self { runner, plan, run, shapes, baselines: BTreeMap::new() }
    }

    /// Returns the indices of the workflows whose shape is not in `usual`.
    pub(super) fn unusual(&self, usual: &UsualBehaviour) -> BTreeSet<usize> {
        self.shapes.iter().filter(|(_, shape)| !usual.has_shape(shape)).map(|(index, _)| *index).collect()
    }

    /// Judges the workflows, and with `is_thorough` also shared keys and the final state.
    pub(super) fn judge(&mut self, common: &UsualBehaviour, is_thorough: bool) -> Judgement {
        let mut usual = common.clone();
        let first = self.apply_rules(&mut usual, is_thorough);
        if first.deviations.is_empty() {
            return first;
        }
        // Before a deviation is reported, one more baseline may show that it also occurs without faults.
        self.learn(Baseline::AsPlanned, &mut usual);
        self.apply_rules(&mut usual, is_thorough)
    }

    fn apply_rules(&mut self, usual: &mut UsualBehaviour, is_thorough: bool) -> Judgement {
        let (run, mut judgement) = (self.run, Judgement::default());
        for (index, workflow) in run.workflows.iter().enumerate() {
            judgement.unjudged.extend(workflow.obstacle.map(|obstacle| (index, obstacle)));
        }
        let is_complete = run.is_complete();
        let (mut suspects, mut key_findings) = (BTreeSet::new(), Vec::new());
        // Rivals within one workflow make it unusual, so they are judged even if the seed is not thorough.
        let has_rivals = |index: usize| {
            let (workflow, mut seen) = (&run.workflows[index], BTreeSet::new());
            let mut contested = workflow.steps.iter().map(|it| &run.steps[*it]).filter(|it| is_contested(run, it));
            contested.any(|step| !seen.insert((&step.key, &step.event_type)))
        };
        if is_complete && (is_thorough || self.unusual(usual).into_iter().any(has_rivals)) {
            (suspects, key_findings) = self.judge_shared_keys(usual);
        }
        if is_complete && is_thorough {
            judgement.deviations.extend(self.judge_direct_calls());
            key_findings.extend(self.judge_final_reads(&mut judgement));
        }
        if !suspects.is_empty() || !self.unusual(usual).is_empty() {
            self.judge_workflows(suspects, usual, &mut judgement);
        }
        // Each bug is reported once: deviations of keys are dropped if one of their requests is already reported.
        let reported: BTreeSet<u64> = judgement.deviations.iter().flat_map(|it| &it.requests).copied().collect();
        key_findings.retain(|deviation| !deviation.requests.iter().any(|it| reported.contains(it)));
        judgement.deviations.extend(key_findings);
        judgement
    }

    fn judge_workflows(
        &mut self,
        mut suspects: BTreeSet<usize>,
        usual: &mut UsualBehaviour,
        judgement: &mut Judgement,
    ) {
        self.learn(Baseline::OldRelease, usual);
        suspects.extend(self.unusual(usual));
        let Some(baseline) = self.baseline(Baseline::AsArrived) else {
            return judgement.unjudged.extend(suspects.into_iter().map(|index| (index, NO_BASELINE)));
        };
        // Requests that faults have bunched up may race in this baseline too. So only its types are learnt, not its shapes.
        usual.learn_types(&baseline);
        for pair in Pair::all(self.run, &baseline, &suspects) {
            match rules::judge(&pair, usual) {
                Ok(Some(deviation)) if !self.matches_old_release(&pair, &deviation, usual) => {
                    judgement.deviations.push(deviation);
                }
                Ok(_) => judgement.deviations.extend(self.lost_in_update(&pair)),
                Err(obstacle) => judgement.unjudged.extend(pair.workflows.iter().map(|index| (*index, obstacle))),
            }
        }
    }

    /// Whether the old release of a rolling update explains the deviation. It counts only if it shows against both releases.
    fn matches_old_release(&mut self, pair: &Pair<'_>, deviation: &Deviation, usual: &UsualBehaviour) -> bool {
        let Some(old_release) = self.baseline(Baseline::OldRelease) else { return false };
        let pairs = Pair::all(self.run, &old_release, &pair.workflows.iter().copied().collect());
        !pairs.iter().any(|pair| matches!(rules::judge(pair, usual), Ok(Some(it)) if it.what == deviation.what))
    }

    /// Finds a step lost in a rolling update. Other faults may have changed the outcome, so the update alone must lose it too.
    fn lost_in_update(&mut self, pair: &Pair<'_>) -> Option<Deviation> {
        rolling_update(self.plan)?;
        for step in update::missing_steps(pair).into_iter().rev() {
            if update::has_step(&*self.baseline(Baseline::OldRelease)?, step)
                && update::is_lost_in(&*self.baseline(Baseline::OnlyUpdate)?, step, pair.baseline)
            {
                return update::deviation(pair, step);
            }
        }
        None
    }

    /// Returns the workflows that must be compared although they look usual, and the deviations on contested keys.
    fn judge_shared_keys(&mut self, usual: &mut UsualBehaviour) -> (BTreeSet<usize>, Vec<Deviation>) {
        let run = self.run;
        if !run.steps.iter().any(|step| is_contested(run, step)) {
            return Default::default();
        }
        let Some(baseline) = self.baseline(Baseline::AsDecided) else { return Default::default() };
        usual.learn_types(&baseline);
        let requests = contested::lacking_single_steps(run, &baseline, usual);
        let suspects = self.shapes.keys().filter(|it| !run.workflows[**it].requests.is_disjoint(&requests));
        let deviations =
            if rolling_update(self.plan).is_some() { Vec::new() } else { contested::find(run, &baseline, usual) };
        (suspects.copied().collect(), deviations)
    }

    /// Compares each final read with that of a baseline. A difference is checked against the baseline's *control*, which
    /// has the same requests with other random numbers, and against the other baselines.
    fn judge_final_reads(&mut self, judgement: &mut Judgement) -> Vec<Deviation> {
        let (run, mut found) = (self.run, Vec::new());
        for read in &run.final_reads {
            let Some(decided) = self.baseline(Baseline::AsDecided) else { break };
            let read = FinalRead::new(run, read);
            // The order of the run's decisions is used only if the workload allows it.
            let is_in_order = read.is_in_order(self.plan, &decided);
            let (kind, control) = if is_in_order {
                (Baseline::AsDecided, Baseline::DecidedControl)
            } else {
                (Baseline::AsArrived, Baseline::ArrivedControl)
            };
            let Some(baseline) = self.baseline(kind) else { continue };
            let Some(differs) = read.differs_in(&baseline) else { continue };
            if differs && !read.is_comparable_with(&baseline) {
                continue;
            }
            judgement.has_compared_reads = true;
            if differs && let Some(control) = self.baseline(control) {
                let more = [Baseline::AsArrived, Baseline::OldRelease].map(|kind| self.baseline(kind));
                let others: Vec<&Run> = more.iter().flatten().chain([&control]).map(|it| &**it).collect();
                found.extend(read.deviation(&baseline, &others));
            }
        }
        found
    }

    /// Compares the calls that programs have sent themselves, which the log does not have.
    fn judge_direct_calls(&mut self) -> Vec<Deviation> {
        let run = self.run;
        if !run.direct_calls.is_empty()
            && let Some(baseline) = self.baseline(Baseline::AsDecided)
            && run.direct_calls != baseline.direct_calls
            && direct_calls::logs_agree(run, &baseline)
            && let Some(control) = self.baseline(Baseline::DecidedControl)
        {
            return direct_calls::find(run, &baseline, &control);
        }
        Vec::new()
    }

    fn learn(&mut self, kind: Baseline, usual: &mut UsualBehaviour) {
        if let Some(baseline) = self.baseline(kind) {
            usual.learn(&baseline);
        }
    }

    fn baseline(&mut self, kind: Baseline) -> Option<Rc<Run>> {
        let cached = self.baselines.entry(kind).or_insert_with(|| {
            let plan = kind.plan(self.plan, self.run)?;
            let run = run_baseline(self.runner, &plan)?;
            Some((plan, Rc::new(run)))
        });
        cached.as_ref().map(|(_, run)| Rc::clone(run))
    }
}
