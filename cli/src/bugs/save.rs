//! Saving failures: each with its plan, and with the smallest plan that fails the same way.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use dacapo_backends::clock::SystemClock;
use dacapo_core::hooks::Clock as _;
use dacapo_harness::{Runner, shrink_both};
use dacapo_reporting::calendar;
use dacapo_sim::{
    Engine, Plan, RunOptions, ShrinkError, ShrinkOptions, Shrunk,
    bugbase::{Added, BugBase, Finding, KnownBug, Provenance as Origin, Small},
};

use super::mended;
use crate::{
    provenance::Provenance,
    scenarios,
    sim_command::{Violated, word as typed},
    terminal::{Terminal, span},
};

/// How long a failure may be shrunk before it is reported.
const SHRINK_BUDGET: Duration = Duration::from_secs(10);

/// Which failures are shrunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shrinking {
    /// None.
    None,
    /// The first one: of many failures, most are the same one.
    First,
    /// Each.
    All,
}

impl Shrinking {
    /// As `--no-shrink` and `--shrink-all` say.
    pub(crate) fn of(none: bool, all: bool) -> Self {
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
    directory: PathBuf,
    shrinking: Shrinking,
    has_shrunk: bool,
    /// What the smallest plans of saved bugs say when they are run now, by id; none if they keep their property.
    now: BTreeMap<String, Option<String>>,
}

/// What became of a failure.
pub(crate) struct Kept {
    /// Its bug.
    pub(crate) added: Added,
    /// A smaller plan breaks the same property in another way: perhaps another mistake, and a bug of its own.
    pub(crate) otherwise: Option<Added>,
}

impl FailureSaver {
    /// Into this directory.
    pub(crate) fn new(directory: &Path, shrinking: Shrinking) -> Self {
        Self {
            base: BugBase::at(directory),
            directory: directory.to_owned(),
            shrinking,
            has_shrunk: false,
            now: BTreeMap::new(),
        }
    }

    /// Whether smaller plans are wanted.
    pub(crate) fn shrinks(&self) -> bool {
        self.shrinking != Shrinking::None
    }

    /// The directory.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Saves a failure that an engine found.
    pub(crate) fn keep(
        &mut self,
        terminal: &Terminal,
        violated: &Violated,
        engine: Engine,
        provenance: &Provenance,
    ) -> anyhow::Result<Kept> {
        let plan = Plan::from_json(&violated.plan)?;
        let runner = scenarios::runner(&plan.scenario)?;
        let known = self.known(&*runner, &plan, violated)?;
        let is_due = self.shrinking == Shrinking::All || (self.shrinks() && !self.has_shrunk);
        let (mut shrunk, mut other) = (None, None);
        // The smaller plan of a known bug has to come of that bug's plan, and run on its engine.
        let (whole, engine) = known.as_ref().map_or((&plan, engine), |bug| (&bug.plan, bug.engine));
        if is_due && known.as_ref().is_none_or(|bug| bug.small.is_none()) {
            self.has_shrunk = true;
            (shrunk, other) = shrink_for(terminal, &*runner, whole, engine, violated)?.unzip();
        }
        let mut otherwise = None;
        if let Some(other) = other.flatten() {
            let small = Small { minimality: other.minimality, plan: other.plan.clone() };
            let violated = Violated { message: other.violation.message.clone(), ..violated.clone() };
            otherwise = Some(match self.known(&*runner, &other.plan, &violated)? {
                Some(bug) => Added { path: self.base.path(&bug), bug, is_new: false },
                None => self.add(None, other.plan, Some(small), &violated, engine, provenance)?,
            });
        }
        let small = shrunk.map(|shrunk| Small { minimality: shrunk.minimality, plan: shrunk.plan });
        let added = self.add(known, plan, small, violated, engine, provenance)?;
        for Added { bug, path, is_new } in otherwise.iter().chain([&added]) {
            let small = bug.small.as_ref().map(|small| {
                serde_json::json!({
                    "operations": small.plan.operations.len(),
                    "faults": small.plan.faults.len(),
                    "minimality": small.minimality,
                })
            });
            terminal.object(
                "bug",
                &serde_json::json!({
                    "id": bug.id,
                    "seed": bug.seed,
                    "property": bug.property,
                    "file": path.display().to_string(),
                    "new": is_new,
                    "count": bug.count,
                    "small": small,
                }),
            );
        }
        Ok(Kept { added, otherwise })
    }

    fn add(
        &self,
        known: Option<KnownBug>,
        plan: Plan,
        small: Option<Small>,
        violated: &Violated,
        engine: Engine,
        provenance: &Provenance,
    ) -> anyhow::Result<Added> {
        let date = calendar::show(SystemClock::default().now().wall);
        if let Some(bug) = known {
            return Ok(self.base.count(bug, date, small)?);
        }
        let Violated { property, sentence, message, .. } = violated.clone();
        let provenance = origin(provenance, &plan.scenario);
        Ok(self.base.add_new(Finding { property, sentence, message, engine, plan, small, provenance, date })?)
    }

    /// The saved bug that a failure is: one that failed in the same way, and whose smallest plan still does. If that
    /// passes now, its mistake was mended, and this is another.
    fn known(&mut self, runner: &dyn Runner, plan: &Plan, violated: &Violated) -> anyhow::Result<Option<KnownBug>> {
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
    terminal: &Terminal,
    runner: &dyn Runner,
    plan: &Plan,
    engine: Engine,
    violated: &Violated,
) -> anyhow::Result<Option<(Shrunk, Option<Shrunk>)>> {
    terminal.note(format_args!(
        "shrinking the plan of seed {} for up to {} (--no-shrink turns this off)",
        plan.seed,
        span(SHRINK_BUDGET.as_secs_f64())
    ));
    let options = ShrinkOptions {
        run: RunOptions { engine, ..RunOptions::default() },
        budget: Some((Arc::new(SystemClock::default()), SHRINK_BUDGET)),
        jobs: 1,
    };
    match shrink_both(runner, plan, &options) {
        Ok(shrunk) if shrunk.0.failing.property == violated.property => Ok(Some(shrunk)),
        // The run is not deterministic.
        Ok(_) | Err(ShrinkError::Passes) => {
            terminal.note(format_args!("seed {} did not fail the same way again; check it with --verify", plan.seed));
            Ok(None)
        }
        Err(error @ ShrinkError::Plan(_)) => Err(error.into()),
    }
}

fn origin(provenance: &Provenance, scenario: &str) -> Origin {
    Origin {
        commit: provenance.commit.clone(),
        clean: provenance.clean,
        version: mended::version(scenario),
        command: command(),
    }
}

/// The command line of this process.
fn command() -> String {
    let words = std::env::args().enumerate().map(|(index, word)| {
        let name = Path::new(&word).file_name().map(|name| name.to_string_lossy().into_owned());
        match name {
            Some(name) if index == 0 => name,
            _ => typed(word),
        }
    });
    words.collect::<Vec<_>>().join(" ")
}
