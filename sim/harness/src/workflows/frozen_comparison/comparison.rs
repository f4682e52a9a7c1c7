//! Which baselines and rules a run gets. A baseline is run only when a rule needs it.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use super::{
    baselines::{Baseline, is_contested, update_of},
    pair::Pair,
    rules::{self, Deviation, contested, direct_calls, final_reads::FinalRead, update},
    run::{NO_BASELINE, Obstacle, Run},
    usual::shape_of,
};
use crate::{
    engine::Engine,
    plan::{Plan, ending::UsualBehaviour},
    run::{End, RunOptions, Runner},
    workflows::variants::recording,
};

/// What the rules say of a run.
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
    /// Of the workflows that can be judged, by their indices.
    shapes: BTreeMap<usize, String>,
    pub(super) baselines: BTreeMap<Baseline, Option<(Plan, Rc<Run>)>>,
}

/// Runs the plan of a baseline; none if it does not get to its end.
pub(super) fn run_baseline(runner: &dyn Runner, plan: &Plan) -> Option<Run> {
    let options = RunOptions { engine: Engine::Event, ..RunOptions::default() };
    let (outcome, records) = recording(&options, true, |options| runner.run(plan, options)).ok()?;
    // A property of the end may count on a request that the baseline leaves out.
    let fails_at_end = outcome.end == End::Violated && outcome.violation.as_ref().is_some_and(|it| it.step == 0);
    (outcome.passed() || fails_at_end).then(|| Run::of(plan, &records))
}

impl<'a> Comparison<'a> {
    pub(super) fn new(runner: &'a dyn Runner, plan: &'a Plan, run: &'a Run) -> Self {
        let ended = run.workflows.iter().enumerate().filter(|(_, workflow)| workflow.is_final());
        let shapes = ended.map(|(index, workflow)| (index, shape_of(run, workflow))).collect();
        Self { runner, plan, run, shapes, baselines: BTreeMap::new() }
    }

    /// The workflows that are like none of these baselines.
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
        // Before anything is accused, a further baseline may show that it needs no fault.
        self.learn(Baseline::AsPlanned, &mut usual);
        self.apply_rules(&mut usual, is_thorough)
    }

    fn apply_rules(&mut self, usual: &mut UsualBehaviour, is_thorough: bool) -> Judgement {
        let (run, mut judgement) = (self.run, Judgement::default());
        for (index, workflow) in run.workflows.iter().enumerate() {
            judgement.unjudged.extend(workflow.obstacle.map(|obstacle| (index, obstacle)));
        }
        let is_whole = run.is_whole();
        let (mut suspects, mut of_keys) = (BTreeSet::new(), Vec::new());
        // Rivals within one workflow make it unusual, so they need not wait for a thorough seed.
        let has_rivals = |index: usize| {
            let (workflow, mut seen) = (&run.workflows[index], BTreeSet::new());
            let mut contested = workflow.steps.iter().map(|it| &run.steps[*it]).filter(|it| is_contested(run, it));
            contested.any(|step| !seen.insert((&step.key, &step.event_type)))
        };
        if is_whole && (is_thorough || self.unusual(usual).into_iter().any(has_rivals)) {
            (suspects, of_keys) = self.judge_shared_keys(usual);
        }
        if is_whole && is_thorough {
            judgement.deviations.extend(self.judge_direct_calls());
            of_keys.extend(self.judge_final_reads(&mut judgement));
        }
        if !suspects.is_empty() || !self.unusual(usual).is_empty() {
            self.judge_workflows(suspects, usual, &mut judgement);
        }
        // One mistake is told once.
        let accused: BTreeSet<u64> = judgement.deviations.iter().flat_map(|it| &it.requests).copied().collect();
        of_keys.retain(|deviation| !deviation.requests.iter().any(|it| accused.contains(it)));
        judgement.deviations.extend(of_keys);
        judgement
    }

    fn judge_workflows(
        &mut self,
        mut suspects: BTreeSet<usize>,
        usual: &mut UsualBehaviour,
        judgement: &mut Judgement,
    ) {
        self.learn(Baseline::FormerRelease, usual);
        suspects.extend(self.unusual(usual));
        let Some(baseline) = self.baseline(Baseline::AsArrived) else {
            return judgement.unjudged.extend(suspects.into_iter().map(|index| (index, NO_BASELINE)));
        };
        // Requests that faults have bunched up may race in this baseline, too. So its shapes excuse no other workflow.
        usual.learn_types(&baseline);
        for pair in Pair::all(self.run, &baseline, &suspects) {
            match rules::judge(&pair, usual) {
                Ok(Some(deviation)) if !self.is_of_former_release(&pair, &deviation, usual) => {
                    judgement.deviations.push(deviation);
                }
                Ok(_) => judgement.deviations.extend(self.lost_in_update(&pair)),
                Err(obstacle) => judgement.unjudged.extend(pair.workflows.iter().map(|index| (*index, obstacle))),
            }
        }
    }

    /// During a rolling update, a workflow is wrong only if it differs from both releases in the same way.
    fn is_of_former_release(&mut self, pair: &Pair<'_>, deviation: &Deviation, usual: &UsualBehaviour) -> bool {
        let Some(former) = self.baseline(Baseline::FormerRelease) else { return false };
        let pairs = Pair::all(self.run, &former, &pair.workflows.iter().copied().collect());
        !pairs.iter().any(|pair| matches!(rules::judge(pair, usual), Ok(Some(it)) if it.what == deviation.what))
    }

    /// Other faults may have decided how a workflow ends, so the update alone must lose the step too.
    fn lost_in_update(&mut self, pair: &Pair<'_>) -> Option<Deviation> {
        update_of(self.plan)?;
        for step in update::missing_steps(pair).into_iter().rev() {
            if update::has(&*self.baseline(Baseline::FormerRelease)?, step)
                && update::is_lost_in(&*self.baseline(Baseline::OnlyUpdate)?, step, pair.baseline)
            {
                return update::deviation(pair, step);
            }
        }
        None
    }

    /// Also returns the workflows that must be compared although they look usual.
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
            if update_of(self.plan).is_some() { Vec::new() } else { contested::find(run, &baseline, usual) };
        (suspects.copied().collect(), deviations)
    }

    fn judge_final_reads(&mut self, judgement: &mut Judgement) -> Vec<Deviation> {
        let (run, mut found) = (self.run, Vec::new());
        for read in &run.final_reads {
            let Some(decided) = self.baseline(Baseline::AsDecided) else { break };
            let read = FinalRead::new(run, read);
            let is_allowed = read.is_in_order(self.plan, &decided);
            let (kind, control) = if is_allowed {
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
                let more = [Baseline::AsArrived, Baseline::FormerRelease].map(|kind| self.baseline(kind));
                let others: Vec<&Run> = more.iter().flatten().chain([&control]).map(|it| &**it).collect();
                found.extend(read.deviation(&baseline, &others));
            }
        }
        found
    }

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
        let made = self.baselines.entry(kind).or_insert_with(|| {
            let plan = kind.plan(self.plan, self.run)?;
            let run = run_baseline(self.runner, &plan)?;
            Some((plan, Rc::new(run)))
        });
        made.as_ref().map(|(_, run)| Rc::clone(run))
    }
}
