//! A violated property as a test sees it, and the commands that close its report.

use std::{
    collections::BTreeSet,
    fmt,
    path::{Path, PathBuf},
};

use dacapo_core::{Timestamp, finding::Diagnosis, narrate::StoryLine, trace::Fingerprint};

use crate::{
    findings::{
        acceptance::Acceptance,
        report::{FailureReport, Plain, Violated, minimality::Minimality},
    },
    plans::plan::Plan,
    runs::engine::Engine,
};

/// Advice for a debug build. A crate does not inherit the optimisation level that its dependencies choose for themselves.
const DEBUG_BUILD: &[&str] =
    &["this is a debug build; shrinking gets further with --release, or", "with --profile campaign of the template"];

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
    /// The backtrace of a panic, if `RUST_BACKTRACE` asks for it.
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
    /// The requests and faults of the run, unless `told` has them.
    pub(super) timeline: Vec<String>,
    /// The brief story that the report shows instead of `told`. It is empty if the report shows the whole story.
    pub(super) brief: Vec<String>,
    /// The title of the report, and the source lines to look at.
    pub(super) diagnosis: Diagnosis,
    /// The acceptance that would cover this failure; `None` for a promise of the bus.
    pub(super) acceptance: Option<Acceptance>,
    /// The other violations of the drawn plan, as (property, message).
    pub(super) also_violated: Vec<(String, String)>,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { property, sentence, message, step, at, told, story, timeline, .. } = self.clone();
        let violated =
            Violated { property, sentence, step, at_us: at.0, message, told, timeline, story, ..Violated::default() };
        let describe = |file: &Result<PathBuf, String>| file.as_deref().map_or_else(Clone::clone, shown);
        let report = FailureReport {
            seed: self.seed,
            // Without a bus the records say no more than the timeline does.
            with_records: !self.timeline.is_empty(),
            regression: self.regression.as_deref(),
            backtrace: self.backtrace.as_deref(),
            shrunk: self.minimality.map(|minimality| (&self.drawn, minimality)),
            shrink_further: if cfg!(debug_assertions) { DEBUG_BUILD } else { &[] },
            commands: self.commands(),
            facts: self.further_violations(),
            otherwise: self.otherwise.as_ref().map(|(message, file)| (message.as_str(), describe(file))),
            picture: Some(self.picture.as_deref().map_err(String::as_str)),
            ..FailureReport::of(&violated, &self.plan)
        };
        let plain = Plain::default();
        if self.brief.is_empty() {
            report.print_with(&plain, report.parsed_finding().as_ref(), &self.diagnosis);
        } else {
            report.print_abridged(&plain, &self.brief, &self.diagnosis);
        }
        f.write_str(&plain.text())
    }
}

impl Failure {
    /// The command that draws the same plan again; none for a regression, which runs by itself.
    pub(super) fn repeat(&self) -> Option<String> {
        let test = self.test.as_deref().map_or_default(|test| format!(" {test}"));
        self.regression.is_none().then(|| format!("DACAPO_SEED={} cargo test{test}", self.seed))
    }

    /// The report's lines about the other violations. A brief report names each property only once.
    fn further_violations(&self) -> Vec<(&'static str, String)> {
        let mut violations = self.also_violated.clone();
        if !self.brief.is_empty() {
            let mut named = BTreeSet::new();
            violations.retain(|(property, _)| named.insert(property.clone()));
        }
        violations.iter().map(|(property, message)| ("also broken", format!("{property}: {message}"))).collect()
    }

    fn commands(&self) -> Vec<(&'static str, String)> {
        let mut commands: Vec<_> = self.repeat().into_iter().map(|command| ("repeat", command)).collect();
        match &self.saved {
            Ok(file) => commands.extend([
                // As a literal, so that it can be copied, whatever the path contains.
                ("", format!(".check(plan({:?}))", shown(file))),
                ("keep", "copy this file into the directory of `.regressions(…)`, to test it from now on".to_owned()),
            ]),
            Err(error) => commands.push(("", format!("cannot save the plan: {error}"))),
        }
        commands.extend(self.acceptance.as_ref().map(|finding| ("accept", finding.to_rust())));
        commands
    }
}

/// The path relative to the working directory, if it is inside that.
fn shown(file: &Path) -> String {
    let here = std::env::current_dir().unwrap_or_default();
    file.strip_prefix(here).unwrap_or(file).display().to_string()
}
