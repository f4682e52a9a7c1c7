//! Saving the failures of a campaign: each bug once, with its plan and the smallest plan that fails the same way.

use std::{collections::BTreeMap, path::Path, time::Duration};

use dacapo_core::{calendar, duration, hooks::Clock as _, system::SystemClock};

use super::{Added, BugBase, BugBaseError, Finding, KnownBug, Provenance, Small};
use crate::{
    engine::Engine,
    plan::{Plan, PlanError},
    report::Violated,
    run::{RunOptions, Runner},
    shrink::{ShrinkError, ShrinkOptions, Shrunk, shrink_both},
};

/// How long a failure may be shrunk before it is reported.
const SHRINK_BUDGET: Duration = Duration::from_secs(10);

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
    /// Into this directory.
    pub fn new(directory: &Path, shrinking: Shrinking) -> Self {
        Self { base: BugBase::at(directory), shrinking, has_shrunk: false, now: BTreeMap::new() }
    }

    /// Whether smaller plans are wanted.
    pub fn shrinks(&self) -> bool {
        self.shrinking != Shrinking::None
    }

    /// The directory.
    pub fn directory(&self) -> &Path {
        &self.base.directory
    }

    /// Saves the violation of a plan on an engine. `origin` says where a new bug comes from; `note` gets progress.
    pub fn keep(
        &mut self,
        runner: &dyn Runner,
        plan: Plan,
        engine: Engine,
        violated: &Violated,
        origin: &dyn Fn() -> Provenance,
        note: &dyn Fn(String),
    ) -> Result<Kept, BugBaseError> {
        let known = self.known(runner, &plan, violated)?;
        let is_due = self.shrinking == Shrinking::All || (self.shrinks() && !self.has_shrunk);
        let (mut shrunk, mut other) = (None, None);
        // The smaller plan of a known bug has to come of that bug's plan, and run on its engine.
        let (whole, engine) = known.as_ref().map_or((&plan, engine), |bug| (&bug.plan, bug.engine));
        if is_due && known.as_ref().is_none_or(|bug| bug.small.is_none()) {
            self.has_shrunk = true;
            (shrunk, other) = shrink_for(runner, whole, engine, violated, note)?.unzip();
        }
        let mut otherwise = None;
        if let Some(other) = other.flatten() {
            let small = Small { minimality: other.minimality, plan: other.plan.clone() };
            let violated = Violated { message: other.violation.message.clone(), ..violated.clone() };
            otherwise = Some(match self.known(runner, &other.plan, &violated)? {
                Some(bug) => Added { path: self.base.path(&bug), bug, is_new: false },
                None => self.add(None, other.plan, Some(small), &violated, engine, origin)?,
            });
        }
        let small = shrunk.map(|shrunk| Small { minimality: shrunk.minimality, plan: shrunk.plan });
        let added = self.add(known, plan, small, violated, engine, origin)?;
        Ok(Kept { added, otherwise })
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

fn shrink_for(
    runner: &dyn Runner,
    plan: &Plan,
    engine: Engine,
    violated: &Violated,
    note: &dyn Fn(String),
) -> Result<Option<(Shrunk, Option<Shrunk>)>, PlanError> {
    let (seed, budget) = (plan.seed, duration::show(SHRINK_BUDGET));
    note(format!("shrinking the plan of seed {seed} for up to {budget} (--no-shrink turns this off)"));
    match shrink_both(runner, plan, &ShrinkOptions::within(SHRINK_BUDGET, engine, 1)) {
        Ok(shrunk) if shrunk.0.failing.property == violated.property => Ok(Some(shrunk)),
        // The run is not deterministic.
        Ok(_) | Err(ShrinkError::Passes) => {
            note(format!("seed {seed} did not fail the same way again; check it with --verify"));
            Ok(None)
        }
        Err(ShrinkError::Plan(error)) => Err(error),
    }
}
