//! Saving the failures of a campaign: each bug once, with its plan and the smallest plan that fails the same way.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use dacapo_core::{calendar, duration, hooks::Clock, system::SystemClock};

use super::{Added, BugBase, BugBaseError, Finding, KnownBug, Provenance, Small};
use crate::{
    engine::Engine,
    plan::{Plan, PlanError},
    report::Violated,
    run::{RunOptions, Runner},
    shrink::{ShrinkError, ShrinkOptions, Shrunk, Watch, default_budget, shrink_watched},
};

/// Which failures are shrunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shrinking {
    /// None.
    None,
    /// The first one: of many failures, most are the same one.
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
pub struct FailureSaver {
    base: BugBase,
    shrinking: Shrinking,
    /// Tells when the time for shrinking is over.
    clock: Arc<dyn Clock>,
    /// Plans that are tried at once.
    jobs: usize,
    has_shrunk: bool,
    /// What the smallest plans of saved bugs say when they are run now, by id; none if they keep their property.
    now: BTreeMap<String, Option<String>>,
}

/// What became of a failure.
pub struct Kept {
    /// Its bug.
    pub added: Added,
    /// A smaller plan breaks the same property in another way: perhaps another mistake, and a bug of its own.
    pub otherwise: Option<Added>,
}

impl FailureSaver {
    /// Into this directory. It shrinks with so many plans at once, and by this clock.
    pub fn new(directory: &Path, shrinking: Shrinking, clock: Arc<dyn Clock>, jobs: usize) -> Self {
        Self { base: BugBase::at(directory), shrinking, clock, jobs, has_shrunk: false, now: BTreeMap::new() }
    }

    /// Whether smaller plans are wanted.
    pub fn shrinks(&self) -> bool {
        self.shrinking != Shrinking::None
    }

    /// How many plans may run at once.
    pub fn jobs(&self) -> usize {
        self.jobs
    }

    /// The directory.
    pub fn directory(&self) -> &Path {
        &self.base.directory
    }

    /// Saves the violation of a plan on an engine, and then shrinks it. `origin` says where a new bug comes from; `note`
    /// gets progress.
    pub fn keep(
        &mut self,
        runner: &dyn Runner,
        plan: Plan,
        engine: Engine,
        violated: &Violated,
        origin: &dyn Fn() -> Provenance,
        note: &(dyn Fn(String) + Sync),
    ) -> Result<Kept, BugBaseError> {
        let known = self.known(runner, &plan, violated)?;
        let mut added = self.add(known, plan, None, violated, engine, origin)?;
        let is_due = self.shrinking == Shrinking::All || (self.shrinks() && !self.has_shrunk);
        if !is_due || added.bug.small.is_some() {
            return Ok(Kept { added, otherwise: None });
        }
        self.has_shrunk = true;
        // The smaller plan of a known bug has to come of that bug's plan, and run on its engine.
        let Some((shrunk, other)) = self.shrink(runner, &added.bug, note)? else {
            return Ok(Kept { added, otherwise: None });
        };
        let (small, engine) = (Small { minimality: shrunk.minimality, plan: shrunk.plan }, added.bug.engine);
        added.bug.small = Some(small.clone());
        self.base.keep_small(added.bug.clone(), small)?;
        let mut otherwise = None;
        if let Some(other) = other {
            let small = Small { minimality: other.minimality, plan: other.plan.clone() };
            let violated = Violated { message: other.violation.message.clone(), ..violated.clone() };
            otherwise = Some(match self.known(runner, &other.plan, &violated)? {
                Some(bug) => Added { path: self.base.path(&bug), bug, is_new: false },
                None => self.add(None, other.plan, Some(small), &violated, engine, origin)?,
            });
        }
        Ok(Kept { added, otherwise })
    }

    fn shrink(
        &self,
        runner: &dyn Runner,
        KnownBug { id, seed, plan, engine, property, .. }: &KnownBug,
        note: &(dyn Fn(String) + Sync),
    ) -> Result<Option<(Shrunk, Option<Shrunk>)>, PlanError> {
        let budget = default_budget(runner, plan, *engine)?;
        note(format!(
            "shrinking the plan of seed {seed} for up to {}; it is saved as {id}, and Ctrl-C keeps the smallest so far",
            duration::show(budget)
        ));
        let run = RunOptions { engine: *engine, ..RunOptions::default() };
        let options = ShrinkOptions { run, budget: Some((Arc::clone(&self.clock), budget)), jobs: self.jobs };
        match shrink_watched(runner, plan, &options, Watch { note, smaller: &|_| {} }) {
            Ok(shrunk) if shrunk.0.failing.property == *property => Ok(Some(shrunk)),
            // The run is not deterministic.
            Ok(_) | Err(ShrinkError::Passes) => {
                note(format!("seed {seed} did not fail the same way again; check it with --verify"));
                Ok(None)
            }
            Err(ShrinkError::Plan(error)) => Err(error),
        }
    }

    fn add(
        &self,
        known: Option<KnownBug>,
        plan: Plan,
        small: Option<Small>,
        violated: &Violated,
        engine: Engine,
        origin: &dyn Fn() -> Provenance,
    ) -> Result<Added, BugBaseError> {
        let date = calendar::rfc3339_millis(SystemClock::default().now().wall);
        if let Some(bug) = known {
            return self.base.count(bug, date, small);
        }
        let Violated { property, sentence, message, .. } = violated.clone();
        let provenance = origin();
        self.base.add_new(Finding { property, sentence, message, engine, plan, small, provenance, date })
    }

    /// The saved bug that a failure is: one that failed in the same way, and whose smallest plan still does. If that
    /// passes now, its mistake was mended, and this is another.
    fn known(
        &mut self,
        runner: &dyn Runner,
        plan: &Plan,
        violated: &Violated,
    ) -> Result<Option<KnownBug>, BugBaseError> {
        let is_like = |bug: &KnownBug, message: &str| bug.is_like(runner.scenario(), plan, &violated.property, message);
        let mut alike = self.base.contents()?.bugs.into_iter().filter(|bug| is_like(bug, &violated.message));
        Ok(alike.find(|bug| {
            let now = self.now.entry(bug.id.clone()).or_insert_with(|| {
                let options = RunOptions { engine: bug.engine, ..RunOptions::default() };
                // A plan that cannot be carried out any more shows nothing.
                let violation = runner.run(bug.smallest(), &options).ok()?.violation?;
                (violation.property == bug.property).then_some(violation.message)
            });
            now.as_ref().is_some_and(|message| is_like(bug, message))
        }))
    }
}
