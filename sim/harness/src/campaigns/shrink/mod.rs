//! Shrinking: the smallest plan that still fails the same way.
//!
//! First, whole groups are removed: the requests that the violation does not name, whatever comes after the failure, all faults,
//! and those of a family or a host. Then single items are removed (`ddmin`). Then what is left is lowered: strengths, durations,
//! times and settings. The seed never changes, and random draws during a run depend only on it and on identities, so removing
//! one item does not change the timing of another.
//! The store in memory and the event engine are tried early, since they make all further runs cheaper.
//! Shrinking never makes a plan larger. If it finds a smaller plan that breaks the same property in another way,
//! [`shrink_run`] returns that one too.
//!
//! | module | what lives there |
//! |---|---|
//! | `target` | what else a smaller plan must keep, so that it passes after a fix |
//! | `one_id` | a shortcut for when the failing id is known |
//! | `sequences` | keeping only the requests that are connected to a suspect |
//! | `trials` | trying candidates, each once, on several threads |
//! | `guess` | keeping the named request with those that it overlapped, or with one later fault |
//! | `ddmin` | taking chunks out of any list |
//! | `items` | what can be taken out of a plan |
//! | `clients` | fewer clients, with fewer operations |
//! | `lower` | earlier, shorter, weaker, less |
//! | `sendable` | what must stay, so that the workload could send the plan |
//! | `recorded` | fewer requests of a recorded test |
//! | `one_fault` | one fault that hits one request at the right moment |
//! | `settings` | plain settings, fewer customers |
//! | `variations` | fewer switches of threads, slow calls and pieces of streams |
//! | `watch` | the default budget, and progress |

mod clients;
mod ddmin;
mod guess;
mod items;
mod lower;
mod one_fault;
mod one_id;
mod recorded;
mod sendable;
mod sequences;
mod settings;
mod target;
mod trials;
mod variations;
mod watch;

use std::{collections::BTreeSet, fmt, sync::Arc, time::Duration};

use dacapo_core::system::SystemClock;
use dacapo_properties::Violation;

pub use self::watch::{Watch, automatic_runs, budget_for};
use self::{
    items::Item,
    sendable::FixedNumbers,
    target::{CandidateOutcome, TargetFailure},
    trials::{Limits, Trials, size},
    watch::Progress,
};
use crate::{
    basics::deadline::{Budget, OutOfTime},
    campaigns::detailed::DetailedRun,
    findings::{
        finding::kinds::{Failing, Kinds},
        report::minimality::Minimality,
    },
    plans::plan::{Plan, PlanError},
    runs::{
        engine::Engine,
        recorder::Keep,
        run::{Outcome, RunOptions, Runner},
    },
    stories::explain,
};

/// With at most this many items, removing them one by one costs less than searching for the moment of a fault.
const OVERLAP_ITEMS_MIN: usize = 8;

/// Items are lowered one by one only in a plan with at most this many. A larger plan is assumed to resist shrinking.
const LOWERED_ITEMS_MAX: usize = 40;

/// The most operations and faults for which shrinking tries to remove one while making two operations overlap.
const MEETING_ITEMS_MAX: usize = 12;

/// The most operations for which shrinking tries to trade one for a smaller amount in another.
const TRADED_ITEMS_MAX: usize = 16;

/// How a plan is shrunk.
#[derive(Clone, Default)]
pub struct ShrinkOptions {
    /// How candidates are run; only the engine matters.
    pub run: RunOptions,
    /// How long shrinking may take, with the clock that measures it. `None` means no limit.
    pub budget: Option<Budget>,
    /// Candidates tried at once; 0 counts as 1. It changes nothing in the result.
    pub jobs: usize,
}

impl ShrinkOptions {
    /// Options for this engine, with a budget on the system's clock.
    pub(crate) fn within(budget: Duration, engine: Engine, jobs: usize) -> Self {
        let run = RunOptions { engine, ..RunOptions::default() };
        Self { run, budget: Some((Arc::new(SystemClock::new()), budget)), jobs }
    }
}

impl fmt::Debug for ShrinkOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let budget = self.budget.as_ref().map(|(_, budget)| budget);
        f.debug_struct("ShrinkOptions").field("budget", &budget).field("jobs", &self.jobs).finish_non_exhaustive()
    }
}

/// The result of shrinking.
#[derive(Debug)]
pub struct Shrunk {
    /// The smaller plan.
    pub plan: Plan,
    /// The kind of failure, which is that of the original plan.
    pub failing: Failing,
    /// The violation in the smaller plan.
    pub violation: Violation,
    /// Its run.
    pub outcome: Outcome,
    /// Whether it could be smaller.
    pub minimality: Minimality,
    /// The number of runs.
    pub runs: u64,
    /// The number of runs that were avoided, since their plan had been tried before.
    pub known: u64,
}

/// Why a plan cannot be shrunk.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ShrinkError {
    /// It cannot be carried out.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// It does not fail.
    #[error("the plan passes, so there is nothing to shrink; use one that fails, see `dacapo bugs list`")]
    Passes,
}

/// Shrinks a plan that fails.
pub fn shrink(runner: &dyn Runner, plan: &Plan, options: &ShrinkOptions) -> Result<Shrunk, ShrinkError> {
    let (mut limits, first) = (Limits::of(options, None), with_records(runner, plan, options)?);
    Ok(shrink_until(runner, (plan, &first), options, &mut limits, Watch::NOBODY)?.0)
}

/// Shrinks the plan of an existing run, trying at most `runs_max` candidates. If a still smaller plan was met that breaks the
/// property in another way, that is shrunk as well, within the same budget: it may be another mistake.
pub fn shrink_run(
    runner: &dyn Runner,
    run: &DetailedRun,
    options: &ShrinkOptions,
    runs_max: Option<usize>,
    watch: Watch<'_>,
) -> Result<(Shrunk, Option<Shrunk>), ShrinkError> {
    let mut limits = Limits::of(options, runs_max);
    limits.run_time = run.took;
    shrink_with_other(runner, (&run.plan, &run.outcome), options, limits, watch)
}

/// A plan, and its run with all records.
type Start<'a> = (&'a Plan, &'a Outcome);

fn with_records(runner: &dyn Runner, plan: &Plan, options: &ShrinkOptions) -> Result<Outcome, PlanError> {
    runner.run(plan, &RunOptions { keep: Keep::All, until: None, branch: None, ..options.run.clone() })
}

fn shrink_with_other(
    runner: &dyn Runner,
    start: Start<'_>,
    options: &ShrinkOptions,
    mut limits: Limits,
    watch: Watch<'_>,
) -> Result<(Shrunk, Option<Shrunk>), ShrinkError> {
    let (shrunk, other) = shrink_until(runner, start, options, &mut limits, watch)?;
    let Some(other) = other.filter(|other| size(other) < size(&shrunk.plan) && limits.has_time()) else {
        return Ok((shrunk, None));
    };
    let first = with_records(runner, &other, options)?;
    let watch = Watch { note: watch.note, ..Watch::NOBODY };
    let (other, _) = shrink_until(runner, (&other, &first), options, &mut limits, watch)?;
    Ok((shrunk, Some(other)))
}

/// Shrinks a plan for a slower engine on the event engine. Returns `None` unless it fails in the same way there.
fn on_event_engine(
    runner: &dyn Runner,
    plan: &Plan,
    is_same: &dyn Fn(&Violation) -> bool,
    options: &ShrinkOptions,
    watch: Watch<'_>,
) -> Option<Shrunk> {
    if options.run.engine == Engine::Event || plan.is_of_cluster() || plan.is_of_programs() {
        return None;
    }
    // The other half of the time is for the plan's own engine, in case the result passes there.
    let budget = options.budget.clone().map(|(clock, time)| (clock, time / 2));
    let options =
        ShrinkOptions { run: RunOptions { engine: Engine::Event, ..options.run.clone() }, budget, jobs: options.jobs };
    let first = with_records(runner, plan, &options).ok()?;
    if !first.violation.as_deref().is_some_and(is_same) {
        return None;
    }
    // The smaller plans may pass on the plan's own engine, so they are not reported to the watcher.
    let watch = Watch { note: watch.note, ..Watch::NOBODY };
    shrink_until(runner, (plan, &first), &options, &mut Limits::of(&options, None), watch)
        .ok()
        .map(|(shrunk, _)| shrunk)
}

/// Returns the shrunk plan, and the smallest plan found that fails in another way.
fn shrink_until(
    runner: &dyn Runner,
    (plan, first): Start<'_>,
    options: &ShrinkOptions,
    limits: &mut Limits,
    watch: Watch<'_>,
) -> Result<(Shrunk, Option<Plan>), ShrinkError> {
    let plan = &plan.clone().without_actions();
    let plain_run = RunOptions { keep: Keep::None, until: None, branch: None, ..options.run.clone() };
    let Some(violation) = first.violation.as_deref() else { return Err(ShrinkError::Passes) };
    let records = &first.records;
    let named = explain::named_operations(runner.scenario(), records, violation);
    let is_costly = plan.is_of_programs() && size(plan) > OVERLAP_ITEMS_MIN;
    // Guesses at a much smaller plan, in the order in which they are tried.
    let mut guesses = if is_costly { guess::candidates(plan, records, &named) } else { Vec::new() };
    let id = explain::FailingId::of(runner.scenario(), plan, records, violation);
    guesses.extend(id.iter().flat_map(|id| one_id::candidates(plan, records, &id.request_sets)));
    let sequences = sequences::of_failure(plan, records, id.as_ref(), &named);
    guesses.extend((!named.is_empty()).then(|| items::with_only_operations(plan, named)));
    guesses.extend(one_id::candidates(plan, records, &[sequences]));
    let trial = plan.trial().map(|trial| (trial.clone(), recorded::named(records, violation)));
    let kinds = Kinds::in_plans(runner.scenario(), &[plan]);
    let failing = kinds.of(violation.property, &violation.message);
    // The id's sets of requests widen. The second has the requests of all its keys.
    let of_id = id.as_ref().map(|id| id.request_sets[1].clone());
    let judgement = &first.reached.invariants;
    let has_workflow = runner.scenario().declarations().list().iter().any(|it| it.steps().is_some());
    // Step 0 is the end of the run. A violated declaration does not end its run either.
    let has_run_to_end = judgement.first.is_some() || violation.step == 0;
    let target = TargetFailure {
        kinds: kinds.clone(),
        failing: failing.clone(),
        resting: id.filter(|_| violation.step == 0),
        stuck: (has_workflow && has_run_to_end).then(|| judgement.stuck.clone()),
    };
    let progress = Progress::of(watch, plan);
    let cheap = on_event_engine(runner, plan, &|other| kinds.is(&failing, other), options, watch);
    let trials = Trials::new(runner, &plain_run, target, options.jobs, limits, progress);
    let fixed = FixedNumbers::of(&plan.operations);
    let mut shrinking = Shrinker { plan: plan.clone(), trials, fixed: &fixed };
    shrinking.limit_steps(violation.step);
    if cheap.is_some_and(|cheap| shrinking.adopt(cheap)) {
        guesses.clear();
    }
    let done = match trial {
        Some((trial, named)) => shrinking.shrink_trial(&trial, &named),
        None => shrinking.run_passes(first, guesses, of_id),
    };
    let minimality = match done {
        Ok(()) => Minimality::Minimal,
        Err(OutOfTime) => Minimality::TimeRanOut,
    };
    let Shrinker { plan, trials, .. } = shrinking;
    let outcome = runner.run(&plan, &plain_run)?;
    let violation = outcome.violation.as_deref().filter(|violation| kinds.is(&failing, violation)).cloned();
    let violation = violation.unwrap_or_else(|| panic!("only plans that break {} were taken", failing.property));
    let Trials { runs, known, otherwise, .. } = trials;
    Ok((Shrunk { plan, failing: Failing::of(&violation), violation, outcome, minimality, runs, known }, otherwise))
}

/// The state of shrinking. `plan` is the smallest failing plan so far.
struct Shrinker<'a> {
    plan: Plan,
    trials: Trials<'a>,
    fixed: &'a FixedNumbers,
}

impl Shrinker<'_> {
    /// Runs all passes. `guesses` are based on what the violation names. `of_id` are the requests of its id, if it has one.
    fn run_passes(&mut self, first: &Outcome, guesses: Vec<Plan>, of_id: Option<Vec<u64>>) -> Result<(), OutOfTime> {
        self.try_these(guesses)?;
        self.try_these(settings::in_memory(&self.plan))?;
        self.cut_what_came_too_late(first)?;
        if let Some(own) = of_id {
            self.shrink_for_id(&own)?;
            // Of several faults, one often only delays a request. The full search below can move that request instead.
            if self.plan.faults.len() <= 1 {
                return Ok(());
            }
        }
        self.cut_groups()?;
        self.take_kinds_of_variations_out()?;
        self.keep_one_fault()?;
        loop {
            let before = self.plan.clone();
            self.try_these(settings::plain(&self.plan).into_iter().chain(settings::without_spread(&self.plan)))?;
            self.take_items_out()?;
            while self.try_these(clients::smaller(&self.plan))? {}
            self.take_variations_out()?;
            self.lower()?;
            // If the round has changed nothing, try three last resorts. Each adopts a smaller plan if it finds one.
            if self.plan == before
                && self.is_minimal()?
                && !self.let_one_fault_do_all()?
                && !self.let_operations_meet()?
            {
                return Ok(());
            }
        }
    }

    /// Adopts the result of another engine if it fails on this one too, even if the time has run out.
    fn adopt(&mut self, Shrunk { plan, runs, .. }: Shrunk) -> bool {
        self.trials.runs += runs + 1;
        let CandidateOutcome::Fails(step) = self.trials.run(&plan) else { return false };
        self.trials.progress.found(&plan);
        self.plan = plan;
        self.limit_steps(step);
        true
    }

    /// Limits the steps of further runs, given a failure at `step`. A smaller plan fails sooner, so a much longer run is assumed to
    /// pass. There is no limit if the failure is at the end of the run, or if stuck workflows matter, which only the end shows.
    fn limit_steps(&mut self, step: u64) {
        self.trials.steps_max = (step > 0 && self.trials.target.stuck.is_none()).then_some(step * 2 + 1_000);
    }

    /// Adopts the first of these that still fails. Returns whether there was one.
    fn try_these(&mut self, candidates: impl IntoIterator<Item = Plan>) -> Result<bool, OutOfTime> {
        // An unchanged plan is not smaller.
        let (whole, fixed) = (self.plan.clone(), self.fixed);
        Ok(self.take_first(candidates.into_iter().filter(|it| *it != whole && fixed.are_kept_in(it)))?.is_some())
    }

    /// Takes the first candidate that still fails, and returns its index.
    fn take_first(&mut self, mut candidates: impl Iterator<Item = Plan>) -> Result<Option<usize>, OutOfTime> {
        let Some((index, plan, step)) = self.trials.first(&mut candidates)? else { return Ok(None) };
        self.plan = plan;
        self.limit_steps(step);
        Ok(Some(index))
    }

    /// Removes the faults and operations that begin after the failure, since they play no part in it.
    fn cut_what_came_too_late(&mut self, first: &Outcome) -> Result<(), OutOfTime> {
        let fired = |id: u32| first.faults.iter().any(|fault| fault.id == id && fault.begun > 0);
        let mut without = self.plan.clone();
        without.faults.retain(|fault| fired(fault.id));
        let end_us = u64::try_from(first.simulated.as_micros()).unwrap_or(u64::MAX);
        without.operations.retain(|operation| operation.at_us <= end_us);
        items::adjust_mask(&mut without);
        if without == self.plan {
            return Ok(());
        }
        self.try_these([without]).map(drop)
    }

    /// Tries the plan without all faults, then with plain settings, and then without each group of faults, once for each.
    fn cut_groups(&mut self) -> Result<(), OutOfTime> {
        let operations = items::operations(&self.plan);
        self.try_these([items::with_only(&self.plan, &operations)])?;
        self.try_these(settings::plain(&self.plan))?;
        let mut groups = &items::fault_groups(&self.plan)[..];
        loop {
            let whole = self.plan.clone();
            let without = |group: &BTreeSet<u32>| {
                let faults = whole.faults.iter().filter(|it| !group.contains(&it.id)).map(|it| Item::Fault(it.id));
                items::with_only(&whole, &faults.chain(items::operations(&whole)).collect::<Vec<_>>())
            };
            let is_left = |n: &usize| whole.faults.iter().any(|fault| groups[*n].contains(&fault.id));
            let left: Vec<usize> = (0..groups.len()).filter(is_left).collect();
            let Some(gone) = self.take_first(left.iter().map(|n| without(&groups[*n])))? else { break };
            groups = &groups[left[gone] + 1..];
        }
        Ok(())
    }

    /// Removes faults, since few are usually needed. If one is, it may need only the request that it affects.
    fn keep_one_fault(&mut self) -> Result<(), OutOfTime> {
        self.ddmin(items::faults(&self.plan), &items::operations(&self.plan))?;
        let whole = self.plan.clone();
        if whole.faults.is_empty() || size(&whole) <= OVERLAP_ITEMS_MIN {
            return Ok(());
        }
        let records = self.trials.records(&whole);
        self.try_these(one_fault::candidates(&whole, &records)).map(drop)
    }

    /// Removes faults and then operations, repeatedly, until no single item can be removed.
    fn take_items_out(&mut self) -> Result<(), OutOfTime> {
        loop {
            let before = self.plan.faults.len() + self.plan.operations.len();
            let (faults, operations) = (items::faults(&self.plan), items::operations(&self.plan));
            self.ddmin(faults, &operations)?;
            let faults = items::faults(&self.plan);
            self.ddmin(operations, &faults)?;
            if self.plan.faults.len() + self.plan.operations.len() == before {
                return Ok(());
            }
        }
    }

    fn take_kinds_of_variations_out(&mut self) -> Result<(), OutOfTime> {
        while self.try_these(variations::without_kinds(&self.plan))? {}
        Ok(())
    }

    /// Leaves only the variations that the failure needs, so that the report can name them.
    fn take_variations_out(&mut self) -> Result<(), OutOfTime> {
        self.take_kinds_of_variations_out()?;
        let Some(recorded) = variations::recorded(&self.plan) else { return Ok(()) };
        let (whole, records) = (self.plan.clone(), self.trials.records(&recorded));
        let mut ids = variations::ids(&records);
        // The records of variations count as steps.
        self.limit_steps(records.len() as u64);
        let is_narrowed = whole.details.linux.as_ref().is_some_and(|linux| linux.only.len() == ids.len());
        if !is_narrowed && !self.try_these([variations::with_only(&whole, &ids)])? {
            return Ok(());
        }
        ddmin::ddmin(&mut ids, &mut |candidates| {
            self.take_first(candidates.map(|ids| variations::with_only(&whole, &ids)))
        })
    }

    /// Shrinks `items`, while `others` stay.
    fn ddmin(&mut self, mut items: Vec<Item>, others: &[Item]) -> Result<(), OutOfTime> {
        let whole = self.plan.clone();
        ddmin::ddmin(&mut items, &mut |candidates| {
            self.take_first(candidates.map(|candidate| items::with_only(&whole, &[&candidate[..], others].concat())))
        })
    }

    /// Lowers whatever can be lowered, one thing at a time.
    fn lower(&mut self) -> Result<(), OutOfTime> {
        while self.try_these(lower::sooner(&self.plan.clone()))? {}
        while self.try_these(settings::with_fewer_customers(&self.plan))? {}
        while self.try_these(settings::with_one_lowered(&self.plan))? {}
        if self.plan.faults.len() + self.plan.operations.len() > LOWERED_ITEMS_MAX {
            return Ok(());
        }
        while self.try_these(lower::with_faults_joined(&self.plan.clone()))? {}
        for which in 0..self.plan.faults.len() {
            while self.try_these(lower::with_fault_lowered(&self.plan.clone(), which))? {}
        }
        for which in 0..self.plan.operations.len() {
            while self.try_these(lower::with_operation_lowered(&self.plan.clone(), which))? {}
        }
        if self.plan.operations.len() <= TRADED_ITEMS_MAX {
            self.try_these(lower::with_operation_traded(&self.plan.clone()))?;
        }
        Ok(())
    }

    /// Tries a single fault at full strength. A fault that hits only a share may need others, which it then no longer does.
    fn let_one_fault_do_all(&mut self) -> Result<bool, OutOfTime> {
        self.try_these(lower::with_one_full_fault(&self.plan))
    }

    /// Tries fewer items with operations at other times. That takes many runs, so it comes when nothing else helps.
    fn let_operations_meet(&mut self) -> Result<bool, OutOfTime> {
        Ok(size(&self.plan) <= MEETING_ITEMS_MAX
            && self.try_these(lower::with_meeting_operations(&self.plan.clone()))?)
    }

    /// Tries once more to remove each single item, with no limit on steps. A plan that still fails is adopted.
    fn is_minimal(&mut self) -> Result<bool, OutOfTime> {
        self.trials.steps_max = None;
        let all: Vec<Item> = items::faults(&self.plan).into_iter().chain(items::operations(&self.plan)).collect();
        let whole = self.plan.clone();
        let without = |index: usize| {
            let mut rest = all.clone();
            rest.remove(index);
            items::with_only(&whole, &rest)
        };
        let smaller = self.try_these((0..all.len()).map(without))?;
        Ok(!smaller)
    }
}
