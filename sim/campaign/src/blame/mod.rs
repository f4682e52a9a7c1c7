//! Blame: the step at which the failure of a run became inevitable.
//!
//! From several steps of a failing run, random continuations (*futures*) are run. The share of those that fail the same way
//! estimates how likely the failure was at that moment. The step after which the share jumps decided the run. It is
//! often a fault or a decision long before the step at which a property detected the violation.
//!
//! The result says what made the failure likely, not which code is wrong. Shares are estimates, printed with their
//! sample.
//!
//! | module | content |
//! |---|---|
//! | `share` | estimates and their intervals |
//! | `locate` | finding the jump |
//! | `continuation` | plans that continue a run differently |

mod continuation;
mod locate;
mod share;

use std::{collections::BTreeMap, fmt, thread};

use dacapo_core::{
    digest::digest_of,
    trace::{Fingerprint, Record},
};
use dacapo_properties::Violation;

pub use self::share::Share;
use dacapo_harness::{
    basics::{
        cast::Cast,
        deadline::{Budget, Deadline, OutOfTime},
    },
    findings::finding::kinds::{Failing, Kinds},
    plans::plan::{Plan, PlanError},
    runs::{
        engine::Branch,
        recorder::{CHECKPOINT_RECORDS, Keep},
        run::{RunOptions, Runner},
    },
};

use self::{
    continuation::Past,
    locate::{Curve, locate, steepest},
};

/// The default number of futures that are tried from each step.
pub const SAMPLES: u64 = 24;

/// How many records are reported before and after the step.
const AROUND_RECORDS: usize = 4;

/// The options for analysing a failing run.
#[derive(Clone, Default)]
pub struct BlameOptions {
    /// How runs are carried out; only the engine matters.
    pub run: RunOptions,
    /// The time limit, if any.
    pub budget: Option<Budget>,
    /// Futures that are tried from each step; 0: [`SAMPLES`].
    pub samples: u64,
    /// Futures tried at once; 0 counts as 1. It changes nothing in the result.
    pub jobs: usize,
}

impl fmt::Debug for BlameOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlameOptions").field("samples", &self.samples).field("jobs", &self.jobs).finish_non_exhaustive()
    }
}

/// How certain the blamed step is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Certainty {
    /// The share jumps between two neighbouring steps.
    Located,
    /// Failure was as likely at the start as it ever was: no single step is to blame, the plan's operations are.
    FromTheStart,
    /// Time ran out: it is this step or one of those before it, back to the one that `before` was estimated at.
    TimeRanOut,
}

/// What is to blame.
#[derive(Debug)]
pub struct Blame {
    /// The kind of failure.
    pub failing: Failing,
    /// The violation of the original run.
    pub violation: Violation,
    /// The step at which failure became inevitable.
    pub step: u64,
    /// How certain that step is.
    pub certainty: Certainty,
    /// The last earlier step from which futures were tried.
    pub before_step: u64,
    /// How likely the failure was before the blamed step.
    pub before: Share,
    /// How likely the failure was after the blamed step.
    pub after: Share,
    /// The records around the step, oldest first.
    pub around: Vec<Record>,
    /// All estimates: for each step, the share of the futures from there that fail.
    pub curve: BTreeMap<u64, Share>,
    /// Runs that were made.
    pub runs: u64,
    /// Faults that were drawn for a future and left out, since they would have begun in the past.
    pub left_out: u64,
    /// Futures that were discarded, because their run did not reproduce the past. They count in no share.
    pub strayed: u64,
}

/// Why a run cannot be analysed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BlameError {
    /// The plan cannot be run.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// The plan does not fail.
    #[error("the plan passes, so there is no failure to explain; use one that fails, see `dacapo bugs list`")]
    Passes,
    /// No future reproduced the past of the run.
    #[error("this engine cannot continue a run in several ways; use --engine event")]
    NoBranches,
}

/// Finds the step at which failure became inevitable.
pub fn blame(runner: &dyn Runner, plan: &Plan, options: &BlameOptions) -> Result<Blame, BlameError> {
    let deadline = options.budget.as_ref().map(Deadline::within);
    let whole = RunOptions { keep: Keep::All, until: None, branch: None, ..options.run.clone() };
    let original = runner.run(plan, &whole)?;
    let Some(violation) = original.violation.as_deref() else { return Err(BlameError::Passes) };
    let kinds = Kinds::in_plans(runner.scenario(), &[plan]);
    let failing = kinds.of(violation.property, &violation.message);
    let mut estimator = Estimator {
        runner,
        plan,
        cast: Cast::of(runner.scenario(), plan.settings.customers),
        options,
        target: (kinds, failing),
        records: &original.records,
        checkpoints: &original.checkpoints,
        deadline,
        runs: 1,
        left_out: 0,
        strayed: 0,
    };
    let last = original.steps;
    let mut curve = Curve::from([(last, Share::CERTAIN)]);
    let samples = if options.samples == 0 { SAMPLES } else { options.samples };
    let located = locate(&mut curve, last, &mut |step, precision| estimator.share(step, precision.samples(samples)));
    let has_no_estimate = || curve.values().all(|share| share.of == 0 || *share == Share::CERTAIN);
    if estimator.strayed > 0 && has_no_estimate() {
        return Err(BlameError::NoBranches);
    }
    let ((before_step, step), mut certainty) = match located {
        Ok(steps) => (steps, Certainty::Located),
        Err(OutOfTime) => (steepest(&curve), Certainty::TimeRanOut),
    };
    let before = curve.get(&before_step).copied().unwrap_or_default();
    let after = curve.get(&step).copied().unwrap_or(Share::CERTAIN);
    // If the confidence interval at the start reaches that after the step, the share has not really risen.
    let (_, highest_at_start) = curve.get(&0).copied().unwrap_or_default().interval_permille();
    let (lowest_after, _) = after.interval_permille();
    if certainty == Certainty::Located && highest_at_start >= lowest_after {
        certainty = Certainty::FromTheStart;
    }
    let at = usize::try_from(step).unwrap_or(usize::MAX).min(original.records.len());
    let around = at.saturating_sub(AROUND_RECORDS + 1)..(at + AROUND_RECORDS).min(original.records.len());
    Ok(Blame {
        failing: Failing::of(violation),
        violation: violation.clone(),
        step,
        certainty,
        before_step,
        before,
        after,
        around: original.records[around].to_vec(),
        curve,
        runs: estimator.runs,
        left_out: estimator.left_out,
        strayed: estimator.strayed,
    })
}

/// Runs futures, and estimates the share of those that fail.
struct Estimator<'a> {
    runner: &'a dyn Runner,
    plan: &'a Plan,
    cast: Cast,
    options: &'a BlameOptions,
    /// The original failure, which a future must repeat, and what tells kinds of failures apart.
    target: (Kinds, Failing),
    records: &'a [Record],
    checkpoints: &'a [Fingerprint],
    deadline: Option<Deadline>,
    runs: u64,
    left_out: u64,
    strayed: u64,
}

/// The result of one future.
struct FutureOutcome {
    /// Whether it fails in the same way; `None` if it did not reproduce the past.
    fails: Option<bool>,
    left_out: u64,
    runs: u64,
}

impl Estimator<'_> {
    /// The share of failing futures after a step.
    fn share(&mut self, step: u64, samples: std::ops::Range<u64>) -> Result<Share, OutOfTime> {
        let past = Past::of(self.records, step);
        let fingerprint = self.fingerprint(step);
        let mut share = Share::default();
        let samples: Vec<u64> = samples.collect();
        for batch in samples.chunks(self.options.jobs.max(1)) {
            if let Some(deadline) = &self.deadline {
                deadline.check()?;
            }
            let this = &*self;
            let tried: Vec<FutureOutcome> = match batch {
                [only] => vec![this.try_future(&past, fingerprint, *only)],
                several => thread::scope(|scope| {
                    let threads: Vec<_> = several
                        .iter()
                        .map(|sample| scope.spawn(|| this.try_future(&past, fingerprint, *sample)))
                        .collect();
                    let strayed = || FutureOutcome { fails: None, left_out: 0, runs: 1 };
                    threads.into_iter().map(|thread| thread.join().unwrap_or_else(|_| strayed())).collect()
                }),
            };
            for tried in tried {
                self.runs += tried.runs;
                self.left_out += tried.left_out;
                match tried.fails {
                    Some(fails) => share = share.and(Share { failing: u64::from(fails), of: 1 }),
                    None => self.strayed += 1,
                }
            }
        }
        Ok(share)
    }

    /// The hash chained over the records of the past.
    fn fingerprint(&self, step: u64) -> Fingerprint {
        // The records of programs are not kept as they were hashed: secrets are masked, and the directory is in them.
        if self.plan.is_of_programs() {
            let until = RunOptions { keep: Keep::None, until: Some(step), ..self.options.run.clone() };
            return self.runner.run(self.plan, &until).map_or_default(|past| past.fingerprint);
        }
        let past = self.records.iter().take(usize::try_from(step).unwrap_or(usize::MAX));
        past.fold(Fingerprint::default(), dacapo_core::trace::Fingerprint::then)
    }

    /// Draws and runs the future with the number `sample`. `fingerprint` is that of the past, which it must reproduce.
    fn try_future(&self, past: &Past, fingerprint: Fingerprint, sample: u64) -> FutureOutcome {
        let seed = digest_of(digest_of(self.plan.seed, "blame"), &sample);
        let mut future = continuation::draw(self.plan, &self.cast, past, seed);
        let branch = Some(Branch { after_step: past.step, seed });
        let options = RunOptions { keep: Keep::None, branch, ..self.options.run.clone() };
        let mut tried = FutureOutcome { fails: None, left_out: future.left_out, runs: 1 };
        // A fault that begins at a point may have reached that point in the past. It is then left out too.
        // Without it another fault may reach its point, so this repeats.
        loop {
            // There is no past to reproduce.
            if past.step == 0 {
                break;
            }
            tried.runs += 1;
            let until = RunOptions { until: Some(past.step), ..options.clone() };
            let Ok(replayed) = self.runner.run(&future.plan, &until) else { return tried };
            if replayed.fingerprint == fingerprint {
                break;
            }
            let early = |id: u32| replayed.faults.iter().any(|fault| fault.id == id && fault.begun > 0);
            let before = future.plan.faults.len();
            future.plan.faults.retain(|fault| !(future.at_points.contains(&fault.id) && early(fault.id)));
            if future.plan.faults.len() == before {
                return tried;
            }
            tried.left_out += (before - future.plan.faults.len()) as u64;
        }
        let Ok(outcome) = self.runner.run(&future.plan, &options) else { return tried };
        let checkpoints_in_past = (past.step / CHECKPOINT_RECORDS) as usize;
        let mut pairs = outcome.checkpoints.iter().zip(self.checkpoints).take(checkpoints_in_past);
        if pairs.any(|(own, original)| own != original) {
            return tried;
        }
        let (kinds, failing) = &self.target;
        tried.fails = Some(outcome.violation.is_some_and(|violation| kinds.is(failing, &violation)));
        tried
    }
}
