//! Runs candidate plans to find one that still fails in the same way.
//!
//! Each plan is run once, and its result is cached. Several threads may run a batch at once. The first failing plan of the batch
//! is chosen, so the number of threads affects only the time that this takes.

use std::{
    collections::{BTreeMap, BTreeSet},
    thread,
    time::Duration,
};

use dacapo_core::{digest::digest_of, trace::Record};

use super::{
    ShrinkOptions,
    target::{CandidateOutcome, TargetFailure},
    watch::Progress,
};
use crate::{
    basics::deadline::{Deadline, OutOfTime},
    plans::plan::Plan,
    runs::{
        recorder::Keep,
        run::{RunOptions, Runner},
    },
};

/// A candidate is tried only if there is time for this many runs: its own, the last one of shrinking, and that of the story.
const RUNS_TO_END: u32 = 3;

/// The limits that end shrinking early.
pub(super) struct Limits {
    deadline: Option<Deadline>,
    /// How many candidates may be tried.
    runs_max: usize,
    /// The digests of the candidates that a single job would have tried. Those that further jobs try in advance do not count.
    counted: BTreeSet<u64>,
    /// How long the latest runs took.
    pub(super) run_time: Duration,
}

impl Limits {
    pub(super) fn of(options: &ShrinkOptions, runs_max: Option<usize>) -> Self {
        let deadline = options.budget.as_ref().map(Deadline::within);
        Self { deadline, runs_max: runs_max.unwrap_or(usize::MAX), counted: BTreeSet::new(), run_time: Duration::ZERO }
    }

    /// Whether there is time to shrink another plan.
    pub(super) fn has_time(&self) -> bool {
        self.deadline.as_ref().is_none_or(|deadline| deadline.begin(self.run_time * (RUNS_TO_END + 1)).is_ok())
    }

    /// How many of these candidates may be tried, from the first on.
    fn allowed(&self, digests: &[u64]) -> usize {
        let mut new = BTreeSet::new();
        let fits = |digest: &&u64| {
            new.extend((!self.counted.contains(*digest)).then_some(**digest));
            self.counted.len() + new.len() <= self.runs_max
        };
        digests.iter().take_while(fits).count()
    }
}

/// Tries candidates.
pub(super) struct Trials<'a> {
    runner: &'a dyn Runner,
    options: RunOptions,
    /// What candidates must break, and how.
    pub(super) target: TargetFailure,
    jobs: usize,
    limits: &'a mut Limits,
    pub(super) progress: Progress<'a>,
    /// The result of each plan by its digest, with the limit of steps under which it ran.
    seen: BTreeMap<u64, (CandidateOutcome, u64)>,
    /// The number of runs.
    pub(super) runs: u64,
    /// The number of candidates whose result was cached.
    pub(super) known: u64,
    /// A run that continues beyond this step counts as passing.
    pub(super) steps_max: Option<u64>,
    /// The smallest candidate that breaks the property in another way.
    pub(super) otherwise: Option<Plan>,
}

impl<'a> Trials<'a> {
    pub(super) fn new(
        runner: &'a dyn Runner,
        options: &RunOptions,
        target: TargetFailure,
        jobs: usize,
        limits: &'a mut Limits,
        progress: Progress<'a>,
    ) -> Self {
        let options = RunOptions { keep: Keep::None, clock: None, ..options.clone() };
        let seen = BTreeMap::new();
        let jobs = jobs.max(1);
        Self {
            runner,
            options,
            target,
            jobs,
            limits,
            progress,
            seen,
            runs: 0,
            known: 0,
            steps_max: None,
            otherwise: None,
        }
    }

    /// The records of a plan's run; none if it cannot be run.
    pub(super) fn records(&mut self, plan: &Plan) -> Vec<Record> {
        self.runs += 1;
        let outcome = self.runner.run(plan, &RunOptions { keep: Keep::All, ..self.options.clone() });
        outcome.map_or_default(|outcome| outcome.records)
    }

    /// The first candidate that still fails in the same way, as (index, plan, step of the failure).
    pub(super) fn first(
        &mut self,
        candidates: &mut dyn Iterator<Item = Plan>,
    ) -> Result<Option<(usize, Plan, u64)>, OutOfTime> {
        let mut tried = 0;
        loop {
            let (batch, digests) = self.batch(candidates);
            if batch.is_empty() {
                return Ok(None);
            }
            let allowed = self.limits.allowed(&digests);
            let results = self.run_batch(&batch[..allowed], &digests[..allowed])?;
            let failing = results.iter().position(|fate| matches!(fate, CandidateOutcome::Fails(_)));
            self.limits.counted.extend(&digests[..failing.map_or(allowed, |index| index + 1)]);
            // Candidates after the first failing one are tried only with several jobs, so they must have no effect.
            for (plan, fate) in batch.iter().zip(&results).take(failing.unwrap_or(allowed)) {
                let is_smallest = |than: &Plan| size(plan) < size(than);
                if *fate == CandidateOutcome::FailsOtherwise && self.otherwise.as_ref().is_none_or(is_smallest) {
                    self.otherwise = Some(plan.clone());
                }
            }
            let found = batch.into_iter().zip(results).enumerate().find_map(|(index, (plan, fate))| {
                // Later candidates may have failed too, but the first counts.
                let CandidateOutcome::Fails(step) = fate else { return None };
                Some((tried + index, plan, step))
            });
            if let Some((_, plan, _)) = &found {
                self.progress.found(plan);
                return Ok(found);
            }
            if allowed < digests.len() {
                return Err(OutOfTime);
            }
            tried += digests.len();
        }
    }

    /// The next candidates with their digests: an untried one for each job, and none after one that is known to fail.
    fn batch(&self, candidates: &mut dyn Iterator<Item = Plan>) -> (Vec<Plan>, Vec<u64>) {
        let (mut batch, mut digests, mut free) = (Vec::new(), Vec::new(), self.jobs);
        while free > 0
            && let Some(plan) = candidates.next()
        {
            let digest = digest_of(0, &plan.to_json());
            match self.cached(digest) {
                None => free -= 1,
                Some(CandidateOutcome::Fails(_)) => free = 0,
                Some(CandidateOutcome::Passes | CandidateOutcome::FailsOtherwise) => {}
            }
            batch.push(plan);
            digests.push(digest);
        }
        (batch, digests)
    }

    /// The cached result of a plan. A pass counts only if it ran for enough steps, since the plan may fail later.
    fn cached(&self, digest: u64) -> Option<CandidateOutcome> {
        let (fate, limit) = *self.seen.get(&digest)?;
        (fate != CandidateOutcome::Passes || limit >= self.steps_max.unwrap_or(u64::MAX)).then_some(fate)
    }

    fn run_batch(&mut self, batch: &[Plan], digests: &[u64]) -> Result<Vec<CandidateOutcome>, OutOfTime> {
        let bound = self.steps_max.unwrap_or(u64::MAX);
        let mut results: Vec<Option<CandidateOutcome>> = digests.iter().map(|digest| self.cached(*digest)).collect();
        self.known += results.iter().flatten().count() as u64;
        let new: Vec<usize> = (0..batch.len()).filter(|index| results[*index].is_none()).collect();
        if new.is_empty() {
            return Ok(results.into_iter().flatten().collect());
        }
        let needed = self.limits.run_time * RUNS_TO_END;
        let began = self.limits.deadline.as_ref().map(|deadline| deadline.begin(needed)).transpose()?;
        let this = &*self;
        let tried: Vec<CandidateOutcome> = match &new[..] {
            [only] => vec![this.run(&batch[*only])],
            several => thread::scope(|scope| {
                let threads: Vec<_> = several.iter().map(|index| scope.spawn(|| this.run(&batch[*index]))).collect();
                threads.into_iter().map(|thread| thread.join().unwrap_or(CandidateOutcome::Passes)).collect()
            }),
        };
        if let Some((deadline, began)) = self.limits.deadline.as_ref().zip(began) {
            self.limits.run_time = deadline.now().since(began);
        }
        self.runs += new.len() as u64;
        self.progress.ran(self.runs);
        for (index, fate) in new.into_iter().zip(tried) {
            self.seen.insert(digests[index], (fate, bound));
            results[index] = Some(fate);
        }
        Ok(results.into_iter().flatten().collect())
    }

    pub(super) fn run(&self, plan: &Plan) -> CandidateOutcome {
        let outcome = self.runner.run(plan, &self.target.options(&self.options, self.steps_max));
        // A candidate that cannot be run counts as passing.
        outcome.map_or(CandidateOutcome::Passes, |outcome| self.target.judge(self.runner.scenario(), plan, &outcome))
    }
}

/// How many operations, clients and faults a plan has.
pub(super) fn size(plan: &Plan) -> usize {
    plan.operations.len() + plan.details.clients.len() + plan.faults.len()
}
