//! The report of a violated property: what happened, the smallest known plan, and how to repeat it.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use dacapo_core::{
    Timestamp,
    trace::{Fingerprint, Record},
};
use dacapo_properties::Operation;
use dacapo_service::Method;

use crate::{
    engine::Engine,
    fault::Fault,
    narrate::{StoryLine, line},
    plan::Plan,
    shrink::Minimality,
};

/// Records that are told.
const STORY_LINES_MAX: usize = 16;
/// Operations and faults of a plan that are told one by one.
const ITEMS_SHOWN_MAX: usize = 12;

/// A crate does not inherit the optimization that its dependencies choose for themselves.
const DEBUG_BUILD: &str = "           this is a debug build; shrinking gets further with --release, or
           with opt-level = 2 under [profile.dev.package.\"*\"] in Cargo.toml";

/// A violated property.
#[derive(Debug, Clone)]
pub struct Failure {
    /// The property's name; `no_panic` for a service that panicked.
    pub property: String,
    /// The property's sentence.
    pub sentence: String,
    /// Who did what, with the values.
    pub message: String,
    /// The seed that the plan was drawn from.
    pub seed: u64,
    /// The step at which it was seen; 0 at the end of the run.
    pub step: u64,
    /// When that was.
    pub at: Timestamp,
    /// What led to it, in sentences.
    pub told: Vec<String>,
    /// The records that belong to it in words, oldest first.
    pub story: Vec<StoryLine>,
    /// The smallest plan that is known to violate the property; `story` is about its run.
    pub plan: Plan,
    /// The plan as it was drawn or read.
    pub drawn: Plan,
    /// Whether it could be smaller; none if that was not tried.
    pub minimality: Option<Minimality>,
    /// How a still smaller plan violates the same property in another way, and its file.
    pub otherwise: Option<(String, Result<PathBuf, String>)>,
    /// Of a panic, if `RUST_BACKTRACE` asks for it.
    pub backtrace: Option<String>,
    /// The engine that ran it.
    pub engine: Engine,
    /// The file that the smallest plan is in, or why it could not be written.
    pub saved: Result<PathBuf, String>,
    /// The file with the picture of its run, or why it could not be written.
    pub picture: Result<PathBuf, String>,
    /// The regression that failed, if it was one.
    pub regression: Option<PathBuf>,
    /// The fingerprint of the run of `plan`.
    pub fingerprint: Fingerprint,
    /// The name of the test, if it is known.
    pub(super) test: Option<String>,
}

impl Failure {
    /// The last of these steps in words.
    pub(super) fn story(steps: &[u64], records: &[Record]) -> Vec<StoryLine> {
        let at = |step: u64| records.get(usize::try_from(step.checked_sub(1)?).ok()?);
        let hidden = steps.len().saturating_sub(STORY_LINES_MAX);
        steps[hidden..].iter().filter_map(|step| at(*step)).map(line).collect()
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "VIOLATED {}: {}", self.property, self.sentence)?;
        if let Some(file) = &self.regression {
            writeln!(f, "this bug was fixed before: the regression {} fails again", file.display())?;
        }
        writeln!(f)?;
        self.told.iter().try_for_each(|sentence| writeln!(f, "  {sentence}"))?;
        if !self.told.is_empty() {
            writeln!(f)?;
        }
        let place = if self.step == 0 { "at the end of the run".to_owned() } else { format!("at step {}", self.step) };
        writeln!(f, "{} ({place}, {}, of seed {})", self.message, self.at, self.seed)?;
        self.backtrace.iter().try_for_each(|backtrace| writeln!(f, "stack backtrace:\n{backtrace}"))?;
        for line in &self.story {
            writeln!(f, "{line}")?;
        }
        writeln!(f)?;
        let counts = |plan: &Plan| {
            let count = |count: usize, one: &str| format!("{count} {one}{}", if count == 1 { "" } else { "s" });
            format!("{}, {}", count(plan.operations.len(), "operation"), count(plan.faults.len(), "fault"))
        };
        write!(f, "plan       {}", counts(&self.plan))?;
        match self.minimality {
            None => writeln!(f)?,
            Some(Minimality::Minimal) => {
                writeln!(f, "; minimal, shrunk from {}", counts(&self.drawn))?;
            }
            Some(Minimality::TimeRanOut) => {
                writeln!(f, "; shrunk from {}, and the time ran out, so it may not be minimal", counts(&self.drawn))?;
                if cfg!(debug_assertions) {
                    writeln!(f, "{DEBUG_BUILD}")?;
                }
            }
        }
        items(f, &self.plan.operations, operation_words)?;
        items(f, &self.plan.faults, |fault: &Fault| format!("fault #{}: {}", fault.id, fault.describe()))?;
        writeln!(f)?;
        self.commands(f)
    }
}

impl Failure {
    /// The command that draws the same plan again; none for a regression, which runs by itself.
    pub(super) fn repeat(&self) -> Option<String> {
        let test = self.test.as_deref().map(|test| format!(" {test}")).unwrap_or_default();
        self.regression.is_none().then(|| format!("DACAPO_SEED={} cargo test{test}", self.seed))
    }

    fn commands(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(command) = self.repeat() {
            writeln!(f, "repeat     {command}")?;
        }
        match &self.saved {
            Ok(file) => {
                // As a literal, so that it can be copied, whatever the path contains.
                let literal = format!("{:?}", shown(file).display().to_string());
                writeln!(f, "           .check(plan({literal}))")?;
                writeln!(
                    f,
                    "keep       copy this file into the directory of `.regressions(…)`, to test it from now on"
                )?;
            }
            Err(error) => writeln!(f, "           cannot save the plan: {error}")?,
        }
        if let Some((message, file)) = &self.otherwise {
            let place = file.as_ref().map_or_else(Clone::clone, |file| shown(file).display().to_string());
            writeln!(f, "also       a smaller plan violates the same property in another way:")?;
            writeln!(f, "           {message} ({place})")?;
        }
        match &self.picture {
            Ok(file) => write!(f, "picture    {}", file.display()),
            Err(error) => write!(f, "           cannot save the picture: {error}"),
        }
    }
}

fn items<T>(f: &mut fmt::Formatter<'_>, items: &[T], words: impl Fn(&T) -> String) -> fmt::Result {
    if items.len() > ITEMS_SHOWN_MAX {
        return Ok(());
    }
    items.iter().try_for_each(|item| writeln!(f, "           {}", words(item)))
}

fn operation_words(operation: &Operation) -> String {
    let Operation { id, customer, at_us, after, service, method, path, body } = operation;
    let method = match method {
        Method::Get => "GET",
        Method::Post => "POST",
        Method::Put => "PUT",
        Method::Delete => "DELETE",
    };
    let after: Vec<String> = after.iter().map(u64::to_string).collect();
    let after = if after.is_empty() { String::new() } else { format!(", after {}", after.join(" and ")) };
    let body = if body.is_empty() { String::new() } else { format!(" {body}") };
    format!("operation {id}: customer-{customer} asks {service} at {}{after}: {method} {path}{body}", Timestamp(*at_us))
}

/// A path as short as it can be written from here.
fn shown(file: &Path) -> PathBuf {
    let here = std::env::current_dir().unwrap_or_default();
    file.strip_prefix(here).unwrap_or(file).to_owned()
}
