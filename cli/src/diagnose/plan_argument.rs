//! The argument `SEED|BUG|FILE`: finds the plan that it names.

use std::path::Path;

use dacapo_campaign::{
    bugs::base::{self as bugbase, BugBase, KnownBug},
    output::{failed_seeds::SeedRun, repeat},
    running::{CampaignConfig, planted_bug},
    seed::Seed,
    subject::Subject,
};
use dacapo_harness::{Engine, Engines, Plan, PlanError};
use dacapo_picture::run::Run;
use dacapo_terminal::{Terminal, exit::Usage, files};

use super::arguments::PlanArguments;
use crate::view::export::locate;

/// The plan that was named.
#[derive(Debug)]
pub(crate) struct NamedPlan {
    /// The plan; for a bug, the original one.
    pub(crate) plan: Plan,
    /// The saved bug that it belongs to.
    pub(crate) known: Option<KnownBug>,
    /// The property that it has violated, if it is of a regression.
    pub(crate) fixed_property: Option<String>,
    /// The engine on which the failure was found, if the file names one.
    found_on: Option<Engine>,
}

impl NamedPlan {
    /// The engine to run it on, unless the user names one.
    pub(crate) fn engine(&self) -> Engine {
        self.found_on.unwrap_or(Engines::of_plan(&self.plan))
    }

    /// The smallest known plan that fails the same way.
    pub(crate) fn smallest(self) -> Plan {
        match self.known {
            // With `--bug`, only `plan` has the planted bug.
            Some(bug) if bug.plan == self.plan => bug.smallest().clone(),
            _ => self.plan,
        }
    }
}

impl PlanArguments {
    /// Finds the plan, and the subject that it is run with.
    pub(crate) fn find(&self, terminal: &Terminal) -> anyhow::Result<(Subject, NamedPlan)> {
        let (subject, mut named) = match self.what.parse::<Seed>() {
            Ok(seed) => self.draw_seed(terminal, seed)?,
            Err(error) => self.with_subject(terminal, self.load_saved(terminal, &error.to_string())?)?,
        };
        if let Some(bug) = &self.bug {
            named.plan = named.plan.with_bug(planted_bug(bug)?);
        }
        Ok((subject, named))
    }

    fn draw_seed(&self, terminal: &Terminal, seed: Seed) -> anyhow::Result<(Subject, NamedPlan)> {
        let subject = self.run.subject(terminal, self.scenario.as_deref(), self.bug.is_some())?;
        let config = CampaignConfig::new(&subject, &self.run.profile_of(&subject)?, None, false)?;
        let scenario = subject.scenario()?;
        let plan = config.plan(&*scenario, seed)?;
        let mut named = NamedPlan { plan, known: None, fixed_property: None, found_on: None };
        let run = SeedRun {
            seed: seed.0,
            subject: &subject,
            profile: &named.plan.profile,
            engine: self.engine(&subject, &named),
            bug: self.bug.as_deref(),
        };
        // This says so if the seed has failed here with other flags.
        run.check(terminal);
        let engine = run.engine;
        let is_on_bus = !subject.is_programs() || (!subject.has_test() && scenario.has_programs_on_bus());
        // A campaign may judge a seed of the user's services by a later plan than the drawn one. That is the plan to use.
        if is_on_bus && !matches!(subject, Subject::BuiltIn(_)) {
            named.plan = config.judged_plan(&named.plan, engine)?;
        }
        Ok((subject, named))
    }

    fn load_saved(&self, terminal: &Terminal, not_seed: &str) -> anyhow::Result<NamedPlan> {
        let path = Path::new(&self.what);
        if bugbase::is_id(&self.what) {
            return Ok(from_bug(dacapo_campaign::bugs::find_bug(&BugBase::at(&self.bugs), &self.what)?));
        }
        if path.is_file() {
            // Restores the metadata that the files beside the plan have lost in a download.
            repeat::restore(terminal, path);
            return from_file(path);
        }
        Err(Usage::error(match recorded_run(path) {
            Some(run) => {
                format!("{} is a recorded run, not a plan; to repeat it: {}", run.path.display(), run.manifest.replay)
            }
            None => format!("{not_seed}; or use the id of a bug (see `dacapo bugs list`), or the file of a saved plan"),
        }))
    }

    /// A saved plan with its own subject, or with the services or programs that the flags name.
    fn with_subject(&self, terminal: &Terminal, mut named: NamedPlan) -> anyhow::Result<(Subject, NamedPlan)> {
        // `swarm` is the default, so only another profile was asked for.
        if ![&named.plan.profile, "swarm"].contains(&self.run.profile().as_str()) {
            terminal.aside("a saved plan has its requests and faults; flags that choose them apply only to a seed");
        }
        let choice = self.run.images_for(named.plan.details.images.clone(), self.what.as_ref())?;
        let saved = &named.plan.scenario;
        // Whether another subject takes the place of the saved one. `pins` are the images that the plan has pinned.
        let is_changed = self.run.changes_scenario() || choice.pins.is_none();
        let subject = if is_changed { self.run.saved_subject(terminal, saved)? } else { Subject::parse(saved)? };
        let subject = subject.with_images(choice.clone());
        if choice.renews_pins {
            subject.print_intro(terminal)?;
            named.plan.pin_images(&subject.images());
            if let Some(bug) = named.known.as_mut().filter(|_| !is_changed) {
                bug.pin_images(&subject.images());
            }
        } else if choice.pins.is_some_and(|pins| !pins.is_empty()) {
            subject.print_intro(terminal)?;
            terminal.aside("note: these images have no later edits; to try a fix, add --images");
        }
        if !is_changed {
            return Ok((subject, named));
        }
        let plan = subject.adopt(named.plan)?;
        Ok((subject, NamedPlan { plan, ..named }))
    }
}

/// The recorded run of this name, if there is one. `sim` prints such names for `dacapo view`.
fn recorded_run(path: &Path) -> Option<Run> {
    Run::open(&locate(path).ok()?).ok()
}

fn from_bug(bug: KnownBug) -> NamedPlan {
    NamedPlan { plan: bug.plan.clone(), found_on: Some(bug.engine), known: Some(bug), fixed_property: None }
}

/// Reads the plan in the file of a plan, a saved bug or a regression.
fn from_file(path: &Path) -> anyhow::Result<NamedPlan> {
    let text = files::read(path, "a plan")?;
    let is_bug = serde_json::from_str::<serde_json::Value>(&text).is_ok_and(|file| file.get("first_seen").is_some());
    if is_bug {
        return Ok(from_bug(bugbase::read(path).map_err(|error| Usage::error(error.to_string()))?));
    }
    let malformed = |error: PlanError| Usage::error(format!("{}: {error}", path.display()));
    Ok(match bugbase::Regression::from_json(&text).map_err(malformed)? {
        Some(bugbase::Regression { plan, property, engine, .. }) => {
            NamedPlan { plan, known: None, fixed_property: Some(property), found_on: Some(engine) }
        }
        None => NamedPlan {
            plan: Plan::from_json(&text).map_err(malformed)?,
            known: None,
            fixed_property: None,
            found_on: None,
        },
    })
}
