//! Checks determinism: runs a plan twice, and finds the first record in which the two runs differ.
//!
//! The fingerprints show whether the runs differ. A *checkpoint* is a hash taken every few hundred records. Checkpoints are
//! chained, so equal ones mean that everything before them was equal, and bisection finds the first that differ.
//! To find the record itself, the plan runs twice more up to that checkpoint, keeping only the records of that interval.
//! Nondeterminism need not show at the same step again, so this is tried several times.
//! A last run gathers the records that led to the difference ([`Context`]).
//!
//! For programs, the system calls are compared too, since they can differ while the records do not.

mod context;
mod field;

use dacapo_core::trace::{Fingerprint, Record};

pub use self::context::{Context, Subject};
pub(crate) use self::field::Field;
use crate::{
    findings::report,
    plans::plan::{Plan, PlanError},
    runs::{
        recorder::{CHECKPOINT_RECORDS, Keep},
        run::{
            Outcome, RunOptions, Runner,
            calls::{self, Calls},
        },
    },
};

/// How many records just before the first difference are shown, whatever they are about.
const BEFORE_RECORDS: u64 = 5;

/// At most this many further pairs of runs are searched for the differing record.
const TRIES_MAX: u32 = 8;

/// Two runs of one plan that are not the same.
#[derive(Debug)]
pub struct Difference {
    /// The plan's seed.
    pub seed: u64,
    /// The runs' fingerprints.
    pub fingerprints: (Fingerprint, Fingerprint),
    /// The first runs were equal up to this step at least.
    pub equal_until: u64,
    /// The last records before the difference, the same in both runs.
    pub before: Vec<Record>,
    /// The first record that differs, in one run; none if that run had ended.
    pub one: Option<Record>,
    /// The record of that step in the other run.
    pub other: Option<Record>,
    /// What led to them: of each event, operation, connection, key and node that they are about, the last records.
    pub led: Vec<Context>,
    /// How the system calls of programs differ, if they do.
    pub calls: Option<String>,
}

impl Difference {
    /// Returns how two runs of a plan differ, if they do. The first differing record is known only if both kept all records.
    pub(crate) fn between(one: &Outcome, other: &Outcome) -> Option<Box<Self>> {
        if one.fingerprint == other.fingerprint {
            return None;
        }
        let kept_all = [one, other].iter().all(|run| run.records.len() as u64 == run.steps);
        let (ones, others) = if kept_all { (&one.records[..], &other.records[..]) } else { (&[][..], &[][..]) };
        let first_differing = ones.iter().zip(others).take_while(|(one, other)| one == other).count();
        Some(Box::new(Self {
            seed: one.seed,
            fingerprints: (one.fingerprint, other.fingerprint),
            equal_until: equal_until(one, other),
            before: ones[first_differing.saturating_sub(BEFORE_RECORDS as usize)..first_differing].to_vec(),
            one: ones.get(first_differing).cloned(),
            other: others.get(first_differing).cloned(),
            led: Vec::new(),
            calls: None,
        }))
    }

    /// What differs in the two records.
    pub(crate) fn field(&self) -> Option<Field> {
        Field::of(self.one.as_ref()?, self.other.as_ref()?)
    }
}

/// The result of verifying a plan.
#[derive(Debug)]
pub struct Verified {
    /// The first run.
    pub outcome: Outcome,
    /// How the second differs, if it does.
    pub difference: Option<Box<Difference>>,
}

/// Carries the plan out twice and compares.
pub fn verify(runner: &dyn Runner, plan: &Plan, options: &RunOptions) -> Result<Verified, PlanError> {
    let first = AuditedRun::run(runner, plan, options)?;
    let difference = compare(runner, plan, options, &first)?.into_difference();
    Ok(Verified { outcome: first.outcome, difference })
}

/// A run with its system calls.
#[derive(Debug)]
pub(crate) struct AuditedRun {
    pub(crate) outcome: Outcome,
    pub(crate) calls: Calls,
}

impl AuditedRun {
    pub(crate) fn run(runner: &dyn Runner, plan: &Plan, options: &RunOptions) -> Result<Self, PlanError> {
        let mut calls = Calls::default();
        Ok(Self { outcome: runner.run_audited(plan, options, &mut calls)?, calls })
    }

    /// Describes how the system calls of `other` differ, if they do. Runs the plan again to find the first differing call.
    pub(crate) fn differing_calls(
        &self,
        other: &Self,
        runner: &dyn Runner,
        plan: &Plan,
        options: &RunOptions,
    ) -> Result<Option<String>, PlanError> {
        let Some(after) = self.calls.differ_after(&other.calls) else { return Ok(None) };
        let first = calls::first_differing(runner, plan, options, after)?;
        Ok(Some(report::difference::of_calls(after, first.as_ref())))
    }
}

/// How two runs of a plan compare.
#[derive(Debug)]
pub(crate) enum RunComparison {
    Equal,
    /// Only their system calls differ. Holds the text of the warning.
    Calls(String),
    /// Their traces differ.
    Traces(Box<Difference>),
}

impl RunComparison {
    /// Combines the difference of the traces and that of the system calls.
    pub(crate) fn new(plan: &Plan, traces: Option<Box<Difference>>, calls: Option<String>) -> Self {
        match (traces, calls) {
            (None, None) => Self::Equal,
            (None, Some(calls)) => Self::Calls(report::difference::of_calls_alone(plan, &calls)),
            (Some(mut difference), calls) => {
                difference.calls = calls;
                Self::Traces(difference)
            }
        }
    }

    /// How the traces differ, if they do.
    pub(crate) fn into_difference(self) -> Option<Box<Difference>> {
        if let Self::Traces(difference) = self { Some(difference) } else { None }
    }
}

/// Carries the plan out a second time and compares.
pub(crate) fn compare(
    runner: &dyn Runner,
    plan: &Plan,
    options: &RunOptions,
    first: &AuditedRun,
) -> Result<RunComparison, PlanError> {
    let second = AuditedRun::run(runner, plan, options)?;
    let mut traces = Difference::between(&first.outcome, &second.outcome);
    if let Some(difference) = &mut traces {
        find_first_difference(runner, plan, options, difference)?;
    }
    Ok(RunComparison::new(plan, traces, first.differing_calls(&second, runner, plan, options)?))
}

/// Adds the first record that differs, and what led to it, if further runs differ too.
fn find_first_difference(
    runner: &dyn Runner,
    plan: &Plan,
    options: &RunOptions,
    difference: &mut Difference,
) -> Result<(), PlanError> {
    let mut after = difference.equal_until;
    for _ in 0..TRIES_MAX {
        let found = probe(runner, plan, options, after)?;
        match found {
            IntervalOutcome::Found { before, one, other } => {
                difference.led = context::gather(runner, plan, options, one.as_deref(), other.as_deref())?;
                difference.before = before;
                difference.one = one.map(|record| *record);
                difference.other = other.map(|record| *record);
                break;
            }
            IntervalOutcome::Earlier(step) => after = step,
            IntervalOutcome::Equal => {
                // The nondeterminism shows only sometimes. Another pair of runs may differ at another step.
                let (one, other) = (runner.run(plan, options)?, runner.run(plan, options)?);
                if one.fingerprint != other.fingerprint {
                    after = equal_until(&one, &other);
                }
            }
        }
    }
    Ok(())
}

/// Returns the step of the last checkpoint that two runs share. Up to that step they are certainly equal.
fn equal_until(one: &Outcome, other: &Outcome) -> u64 {
    let (one, other) = (&one.checkpoints, &other.checkpoints);
    let (mut equal, mut differs) = (0, one.len().min(other.len()));
    while equal < differs {
        let middle = usize::midpoint(equal, differs);
        if one[middle] == other[middle] { equal = middle + 1 } else { differs = middle }
    }
    equal as u64 * CHECKPOINT_RECORDS
}

/// What two further runs show in the interval between two checkpoints.
enum IntervalOutcome {
    /// The first record that differs.
    Found { before: Vec<Record>, one: Option<Box<Record>>, other: Option<Box<Record>> },
    /// The runs already differ before the interval. They are equal up to this step.
    Earlier(u64),
    /// The runs are equal up to the end of the interval.
    Equal,
}

/// Runs the plan twice up to the next checkpoint after the step `after`, and compares the records since that step.
fn probe(runner: &dyn Runner, plan: &Plan, options: &RunOptions, after: u64) -> Result<IntervalOutcome, PlanError> {
    let through = after + CHECKPOINT_RECORDS;
    let keep = Keep::Between { after: after.saturating_sub(BEFORE_RECORDS), through };
    let keeping = RunOptions { keep, until: Some(through), ..options.clone() };
    let (one, other) = (runner.run(plan, &keeping)?, runner.run(plan, &keeping)?);
    if one.fingerprint == other.fingerprint {
        return Ok(IntervalOutcome::Equal);
    }
    let equal = equal_until(&one, &other);
    if equal < after {
        return Ok(IntervalOutcome::Earlier(equal));
    }
    let at = one.records.iter().zip(&other.records).take_while(|(one, other)| one == other).count();
    let before = one.records[at.saturating_sub(BEFORE_RECORDS as usize)..at].to_vec();
    let (one, other) = (one.records.into_iter().nth(at), other.records.into_iter().nth(at));
    Ok(IntervalOutcome::Found { before, one: one.map(Box::new), other: other.map(Box::new) })
}
