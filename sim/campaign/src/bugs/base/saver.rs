//! Saving the failures of a campaign: each bug once, with its plan and the smallest plan that fails the same way.
//!
//! It takes a run to tell whether a failure is a known bug, and workers report in any order. So a failure is first saved
//! provisionally. When the campaign is over, the failures are kept in the order of their seeds, and the rest is withdrawn.

use std::{collections::BTreeMap, fs, path::Path, sync::Arc};

use dacapo_core::{calendar, duration, finding::Finding as TrialFinding, hooks::Clock, system::SystemClock};
use dacapo_harness::{
    campaigns::{
        detailed::DetailedRun,
        shrink::{ShrinkError, ShrinkOptions, Shrunk, Watch, automatic_runs, budget_for, shrink_run},
    },
    findings::{
        acceptance::Acceptance,
        finding::Occurrence,
        report::{Violated, minimality::Minimality},
    },
    plans::plan::{Plan, PlanError},
    runs::{
        engine::Engine,
        run::{RunOptions, Runner},
    },
};
use dacapo_properties::Scenario;

use super::{Added, BugBase, BugBaseError, Finding, KnownBug, Provenance, Small, inputs::Inputs};

/// A trial has one race or fault. With at most this many requests, a smaller plan would tell the same story.
const SMALL_TRIAL_REQUESTS_MAX: usize = 30;

/// Which failures are shrunk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Shrinking {
    /// None.
    None,
    /// Only the first, unless it is a small trial. Among many failures, most are the same bug.
    #[default]
    First,
    /// Each.
    All,
}

impl Shrinking {
    /// As `--no-shrink` and `--shrink-all` say.
    pub fn of(none: bool, all: bool) -> Self {
        match (none, all) {
            (true, _) => Self::None,
            (_, true) => Self::All,
            _ => Self::First,
        }
    }
}

/// Saves failures.
pub(crate) struct FailureSaver {
    base: BugBase,
    shrinking: Shrinking,
    /// The clock that measures the time limit for shrinking.
    clock: Arc<dyn Clock>,
    /// Plans that are tried at once.
    jobs: usize,
    has_shrunk: bool,
    /// The violation that each saved bug's smallest plan gives with the current code, by id; `None` if it passes.
    reruns: BTreeMap<String, Option<Occurrence>>,
    provisional: Vec<Added>,
    inputs: Option<Inputs>,
    accepted: Vec<Acceptance>,
}

/// The result of saving a failure.
pub(crate) struct SaveOutcome {
    /// Its bug.
    pub(crate) added: Added,
    /// Set if a smaller plan violates the same property in another way. That may be another mistake, so it is a separate bug.
    pub(crate) otherwise: Option<Added>,
}

impl FailureSaver {
    /// Creates a saver for this directory. Shrinking tries `jobs` plans at once, and is timed by `clock`.
    pub(crate) fn new(directory: &Path, shrinking: Shrinking, clock: Arc<dyn Clock>, jobs: usize) -> Self {
        let (reruns, provisional, inputs, accepted) = Default::default();
        Self {
            base: BugBase::at(directory),
            shrinking,
            clock,
            jobs,
            has_shrunk: false,
            reruns,
            provisional,
            inputs,
            accepted,
        }
    }

    /// Sets the inputs that failures are found with, and the project's acceptances. `project` is called only the first time.
    pub(crate) fn found_with(&mut self, project: impl FnOnce() -> (Inputs, Vec<Acceptance>)) {
        if self.inputs.is_none() {
            let (inputs, accepted) = project();
            (self.inputs, self.accepted) = (Some(inputs), accepted);
        }
    }

    /// Shrinks nothing from now on.
    pub(crate) fn stop_shrinking(&mut self) {
        self.shrinking = Shrinking::None;
    }

    /// Saves a violation without running anything. It is skipped if its exact plan or its finding of trials is saved
    /// already, or if this campaign has saved one like it.
    pub(crate) fn keep_provisionally(
        &mut self,
        scenario: &dyn Scenario,
        engine: Engine,
        (violated, finding): (&Violated, Option<&TrialFinding>),
        origin: &dyn Fn() -> Provenance,
    ) -> Result<(), BugBaseError> {
        let plan = Plan::from_json(&violated.plan)?;
        let occurrence = violated.occurrence(&plan, finding);
        let is_like = |bug: &KnownBug| bug.recurs(&self.base.occurrence(bug), scenario, &plan, &occurrence);
        let is_of_trial = occurrence.finding.is_some();
        let is_saved_provisionally = self.provisional.iter().any(|added| is_like(&added.bug));
        // Without a run, only a finding of trials can be recognised in another plan.
        let is_same = |bug: &KnownBug| (is_of_trial || bug.plan == plan) && is_like(bug);
        let is_saved = is_saved_provisionally || self.base.contents()?.bugs.iter().any(is_same);
        if !is_saved {
            let added = self.add(None, plan, None, (violated, &occurrence), engine, origin)?;
            self.provisional.push(added);
        }
        Ok(())
    }

    /// Removes what was saved provisionally and not [kept](Self::keep), unless another process has counted or shrunk it.
    pub(crate) fn withdraw_the_rest(&mut self) {
        self.provisional.drain(..).for_each(withdraw);
    }

    /// Whether smaller plans are wanted.
    pub(crate) fn shrinks(&self) -> bool {
        self.shrinking != Shrinking::None
    }

    /// The directory.
    pub(crate) fn directory(&self) -> &Path {
        &self.base.directory
    }

    /// Saves a violation, as a new bug or as one more of a known one. `origin` says where a new bug comes from.
    pub(crate) fn save(
        &mut self,
        runner: &dyn Runner,
        plan: Plan,
        engine: Engine,
        (violated, finding): (&Violated, Option<&TrialFinding>),
        origin: &dyn Fn() -> Provenance,
    ) -> Result<Added, BugBaseError> {
        let occurrence = violated.occurrence(&plan, finding);
        let known = self.find_known(runner, &plan, &occurrence, origin)?;
        self.add(known, plan, None, (violated, &occurrence), engine, origin)
    }

    /// Whether a saved bug is to be shrunk.
    pub(crate) fn is_due(&self, bug: &KnownBug) -> bool {
        let is_small = bug.plan.trial().is_some_and(|it| it.requests.len() <= SMALL_TRIAL_REQUESTS_MAX);
        let is_wanted = match self.shrinking {
            Shrinking::None => false,
            Shrinking::First => !self.has_shrunk && !is_small,
            Shrinking::All => true,
        };
        is_wanted && bug.small.is_none()
    }

    /// Shrinks a bug, and saves each smaller plan at once. `run` is the run of the bug's own plan, on its engine.
    pub(crate) fn shrink(
        &mut self,
        runner: &dyn Runner,
        mut added: Added,
        run: &DetailedRun,
        origin: &dyn Fn() -> Provenance,
        note: &(dyn Fn(String) + Sync),
    ) -> Result<SaveOutcome, BugBaseError> {
        self.has_shrunk = true;
        let Some((shrunk, other)) = self.find_smallest(runner, &added.bug, run, note)? else {
            return Ok(SaveOutcome { added, otherwise: None });
        };
        let (small, engine) = (Small { minimality: shrunk.minimality, plan: shrunk.plan }, added.bug.engine);
        added.bug.small = Some(small.clone());
        self.base.keep_small(added.bug.clone(), small)?;
        let mut otherwise = None;
        if let Some(other) = other {
            let small = Small { minimality: other.minimality, plan: other.plan.clone() };
            let violated = Violated::seen(&other.plan, &other.outcome, &other.violation, &[]);
            let occurrence = violated.occurrence(&other.plan, None);
            otherwise = Some(match self.find_known(runner, &other.plan, &occurrence, origin)? {
                Some(bug) => Added { path: self.base.path(&bug), bug, is_new: false },
                None => self.add(None, other.plan, Some(small), (&violated, &occurrence), engine, origin)?,
            });
        }
        Ok(SaveOutcome { added, otherwise })
    }

    /// Counts one more seed of a bug that was kept.
    pub(crate) fn count_again(&self, bug: &KnownBug) -> Result<Added, BugBaseError> {
        self.base.count(bug.clone(), bug.last_seen.clone(), None)
    }

    /// Shrinks a bug's plan. Returns the result, and any plan that fails in another way. `None` if `run` did not fail as the bug did.
    fn find_smallest(
        &self,
        runner: &dyn Runner,
        bug: &KnownBug,
        run: &DetailedRun,
        note: &(dyn Fn(String) + Sync),
    ) -> Result<Option<(Shrunk, Option<Shrunk>)>, PlanError> {
        let (KnownBug { id, seed, plan, engine, property, .. }, base) = (bug, &self.base);
        let noun = if plan.has_trial() { "trial" } else { "seed" };
        if run.result.failed() != Some(property) {
            note(format!("{noun} {seed} did not fail the same way again; check it with --verify"));
            return Ok(None);
        }
        let (budget, runs_max) = (budget_for(run.took), automatic_runs(runner.scenario(), plan));
        let bound = runs_max.map_or_else(|| duration::show(budget), |runs| format!("{runs} runs"));
        note(format!(
            "shrinking the plan of {noun} {seed} for up to {bound}; it is saved as {id}, and Ctrl-C keeps the smallest so far"
        ));
        // An error is ignored here. Saving the final plan will report it.
        let smaller = |plan: &Plan| {
            drop(base.keep_small(bug.clone(), Small { minimality: Minimality::TimeRanOut, plan: plan.clone() }));
        };
        let options = ShrinkOptions {
            run: RunOptions { engine: *engine, ..RunOptions::default() },
            budget: Some((Arc::clone(&self.clock), budget)),
            jobs: self.jobs,
        };
        match shrink_run(runner, run, &options, runs_max, Watch { note, smaller: &smaller }) {
            Ok(shrunk) => Ok(Some(shrunk)),
            Err(ShrinkError::Passes) => Ok(None),
            Err(ShrinkError::Plan(error)) => Err(error),
        }
    }

    /// Counts a failure as one more of the bug `known`. Without one, it keeps the failure's provisional bug, or saves a new one.
    fn add(
        &mut self,
        known: Option<KnownBug>,
        plan: Plan,
        small: Option<Small>,
        (violated, occurrence): (&Violated, &Occurrence),
        engine: Engine,
        origin: &dyn Fn() -> Provenance,
    ) -> Result<Added, BugBaseError> {
        let date = calendar::rfc3339_millis(SystemClock::default().now().wall);
        if let Some(mut bug) = known {
            // The bug's smallest plan has just failed with these images, and the earlier images may be gone.
            let images = plan.details.images;
            if bug.plan.details.images != images {
                bug.pin_images(&images);
                bug.provenance = origin();
                self.base.write_with(&self.base.path(&bug), &bug, self.inputs.as_ref())?;
            }
            return self.base.count(bug, date, small);
        }
        let is_same = |Added { bug, .. }: &Added| bug.plan == plan && bug.message == violated.message;
        if let Some(index) = self.provisional.iter().position(is_same) {
            return Ok(self.provisional.remove(index));
        }
        // A later trial that finished sooner must not keep the id of this finding.
        let is_like = |added: &mut Added| occurrence.identity.is_like(&self.base.occurrence(&added.bug).identity);
        self.provisional.extract_if(.., is_like).for_each(withdraw);
        let Violated { property, sentence, message, .. } = violated.clone();
        let provenance = origin();
        let found = Finding { property, sentence, message, engine, plan, small, provenance, date };
        let added = self.base.add_occurrence(found, occurrence)?;
        if let Some(inputs) = self.inputs.as_ref().filter(|inputs| **inputs != Inputs::default()) {
            self.base.keep_inputs(&added, inputs)?;
        }
        Ok(added)
    }

    /// Finds the saved bug that a failure repeats: one that failed in the same way, and whose smallest plan still does. If that
    /// plan passes, its mistake was fixed, and this is a new bug. Only a finding of trials stays the same, and gets the new plan.
    fn find_known(
        &mut self,
        runner: &dyn Runner,
        plan: &Plan,
        occurrence: &Occurrence,
        origin: &dyn Fn() -> Provenance,
    ) -> Result<Option<KnownBug>, BugBaseError> {
        let is_of_trial = occurrence.finding.is_some();
        for bug in self.base.contents()?.bugs {
            let saved = self.base.occurrence(&bug);
            let is_like = |later: &Occurrence| bug.recurs(&saved, runner.scenario(), plan, later);
            if !is_like(occurrence) || self.provisional.iter().any(|added| added.bug.id == bug.id) {
                continue;
            }
            // The failure is the very one that was saved.
            let is_repeated = bug.plan == *plan && (!is_of_trial || bug.message == occurrence.message);
            // A finding that was saved and then accepted must not stand for one that only sounds the same.
            if !is_repeated && self.accepted.iter().any(|it| it.covers(bug.smallest(), &saved)) {
                continue;
            }
            // The bug has no other plan than the one that has just failed, so no rerun is needed.
            if is_of_trial && is_repeated && bug.small.is_none() {
                return Ok(Some(bug));
            }
            let rerun = self.reruns.entry(bug.id.clone()).or_insert_with(|| {
                let options = RunOptions { engine: bug.engine, ..RunOptions::default() };
                // A plan that can no longer be run shows nothing.
                Occurrence::in_run(runner, bug.smallest(), &options).ok()?.1
            });
            // The rerun is judged by the reads of the failure's plan, which the smallest plan may have lost.
            let in_plan = |rerun: &Occurrence| {
                Occurrence::new(plan, &rerun.identity.property, &rerun.message, rerun.finding.clone())
            };
            if rerun.as_ref().is_some_and(|rerun| is_like(&in_plan(rerun))) {
                return Ok(Some(bug));
            }
            // The saved plan no longer shows the finding, so this plan replaces it.
            if is_of_trial {
                *rerun = Some(occurrence.clone());
                return self.base.renew_with(bug, plan, occurrence, origin(), self.inputs.as_ref()).map(Some);
            }
        }
        Ok(None)
    }
}

fn withdraw(Added { path, .. }: Added) {
    if super::read(&path).is_ok_and(|bug| bug.count == 1 && bug.small.is_none()) {
        // If the removal fails, a real failure is merely saved twice.
        let _ = fs::remove_file(path);
    }
}
