//! Saving failures: each with its plan, and with the smallest plan that fails the same way.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use dacapo_backends::clock::SystemClock;
use dacapo_core::hooks::Clock as _;
use dacapo_harness::{shrink, shrink::Kinds};
use dacapo_reporting::calendar;
use dacapo_sim::{
    Engine, Plan, RunOptions, ShrinkError, ShrinkOptions, Shrunk,
    bugbase::{Added, BugBase, Finding, KnownBug, Provenance as Origin, Small},
};

use crate::{
    provenance::Provenance,
    scenario_files, scenarios,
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

/// Saves failures.
pub(crate) struct FailureSaver {
    base: BugBase,
    directory: PathBuf,
    shrinking: Shrinking,
    /// Saved bugs whose smallest plan was seen to fail by this process.
    failing: BTreeSet<String>,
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
        let failing = BTreeSet::new();
        Self { base: BugBase::at(directory), directory: directory.to_owned(), shrinking, failing }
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
        let known = self.known(&plan, &violated.property, &violated.message)?;
        let mut shrunk = None;
        if self.shrinking != Shrinking::None && known.as_ref().is_none_or(|bug| bug.small.is_none()) {
            if self.shrinking == Shrinking::First {
                self.shrinking = Shrinking::None;
            }
            shrunk = shrink_for(terminal, &plan, engine, violated)?;
        }
        let mut otherwise = None;
        if let Some(other) = shrunk.as_mut().and_then(|shrunk| shrunk.otherwise.take()) {
            let small = Small { minimality: other.minimality, plan: other.plan.clone() };
            let violated = Violated { message: other.violation.message.clone(), ..violated.clone() };
            let known = self.known(&other.plan, &violated.property, &violated.message)?;
            otherwise = Some(self.add(known, other.plan, Some(small), &violated, engine, provenance)?);
        }
        let small = shrunk.map(|shrunk| Small { minimality: shrunk.minimality, plan: shrunk.plan });
        let added = self.add(known, plan, small, violated, engine, provenance)?;
        for Added { bug, path, is_new } in [Some(&added), otherwise.as_ref()].into_iter().flatten() {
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
        &mut self,
        known: Option<KnownBug>,
        plan: Plan,
        small: Option<Small>,
        violated: &Violated,
        engine: Engine,
        provenance: &Provenance,
    ) -> anyhow::Result<Added> {
        let date = calendar::show(SystemClock::default().now().wall);
        let added = if let Some(bug) = known {
            self.base.count(bug, date, small)?
        } else {
            let files = scenario_files::digest(&plan.scenario);
            let finding = Finding {
                property: violated.property.clone(),
                sentence: violated.sentence.clone(),
                message: violated.message.clone(),
                engine,
                plan,
                small,
                provenance: origin(provenance),
                date,
            };
            self.base.add_new(finding, files)?
        };
        self.failing.insert(added.bug.id.clone());
        Ok(added)
    }

    /// The saved bug that a failure is: one that broke the same property in the same way, and whose smallest plan still
    /// does. If it passes now, that mistake was mended, and this is another.
    fn known(&mut self, plan: &Plan, property: &str, message: &str) -> anyhow::Result<Option<KnownBug>> {
        for bug in self.base.alike(plan, property, message)? {
            if self.failing.contains(&bug.id) || still_fails(&bug)? {
                self.failing.insert(bug.id.clone());
                return Ok(Some(bug));
            }
        }
        Ok(None)
    }
}

/// Whether the smallest plan of a bug fails as the bug did.
fn still_fails(bug: &KnownBug) -> anyhow::Result<bool> {
    let options = RunOptions { engine: bug.engine, ..RunOptions::default() };
    // A plan that cannot be carried out any more shows nothing.
    let outcome = scenarios::runner(&bug.scenario)?.run(bug.smallest(), &options).ok();
    let (kinds, failing) = (Kinds::in_plan(&bug.plan), bug.failing());
    Ok(outcome.and_then(|outcome| outcome.violation).is_some_and(|violation| kinds.is(&failing, &violation)))
}

fn shrink_for(terminal: &Terminal, plan: &Plan, engine: Engine, violated: &Violated) -> anyhow::Result<Option<Shrunk>> {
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
    match shrink(&*scenarios::runner(&plan.scenario)?, plan, &options) {
        Ok(shrunk) if shrunk.failing.property == violated.property => Ok(Some(shrunk)),
        // The run is not deterministic.
        Ok(_) | Err(ShrinkError::Passes) => {
            terminal.note(format_args!("seed {} did not fail the same way again; check it with --verify", plan.seed));
            Ok(None)
        }
        Err(error @ ShrinkError::Plan(_)) => Err(error.into()),
    }
}

fn origin(provenance: &Provenance) -> Origin {
    Origin {
        commit: provenance.commit.clone(),
        clean: provenance.clean,
        version: env!("CARGO_PKG_VERSION").to_owned(),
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
