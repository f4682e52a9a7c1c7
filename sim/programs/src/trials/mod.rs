//! Derives trials from a test that a team already has. The application is its own oracle: what reads show after a race or
//! a crash must equal what they show in some serial baseline.
//!
//! The steps are `record`, `learn`, `choose`, `compare` and `judge`. `runner` carries out a trial, and `runs` all baselines.
//! `changes` finds the routes that differ from those of the last campaign.

mod changes;
mod choose;
mod circumstances;
mod compare;
pub(crate) mod judge;
mod learn;
mod progress;
pub(crate) mod record;
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod runner;
mod runs;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use self::record::har;
#[cfg(all(target_os = "linux", not(elsewhere)))]
pub(crate) use self::runner::TrialRunner;
pub use self::{choose::Suite, judge::ALL_TRIAL_PROPERTIES, runs::Runs};
#[cfg(any(not(target_os = "linux"), elsewhere))]
pub(crate) use crate::engine::Engine as TrialRunner;

/// A passing test that speaks HTTP to the programs. Its requests are recorded once, and then raced and interrupted by crashes.
///
/// ```no_run
/// use dacapo_programs::{Compose, Test, prelude::*};
///
/// Simulation::of_compose(&Compose::read(["compose.yaml"])?)
///     .test(Test::new("pytest e2e").read("POST /report").ignore("invoice_number"))
///     .check(seeds(1_000));
/// # Ok::<(), dacapo_programs::ComposeError>(())
/// ```
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
#[must_use]
pub struct Test {
    command: String,
    directory: PathBuf,
    reads: Vec<String>,
    webhooks: Vec<String>,
    ignored: Vec<String>,
    /// The service of a compose file in which it runs.
    program: Option<crate::Program>,
}

impl Test {
    /// A command for the shell, a file that ends with `.har`, or a directory of such files. The command starts in the current
    /// directory, with the variables of this process. With `docker compose run SERVICE` or `exec`, it runs as that service.
    pub fn new(command: &str) -> Self {
        Self { command: command.trim().to_owned(), ..Self::default() }
            .within(&std::env::current_dir().unwrap_or_default())
    }

    /// Names a route whose requests only read, whatever their method: `POST /report`. A `*` at its end stands for any rest.
    pub fn read(mut self, route: &str) -> Self {
        self.reads.push(route.trim().to_owned());
        self
    }

    /// Names a route at which the test delivers webhooks: `POST /hooks/payments`. An event that comes twice must then end as if it
    /// had come once, and two events must end alike in either order. A `*` at its end stands for any rest.
    pub fn webhook(mut self, route: &str) -> Self {
        self.webhooks.push(route.trim().to_owned());
        self
    }

    /// Leaves a field of JSON, such as `number` or `invoice.number`, out of all comparisons, and the lines of other answers that contain this text.
    /// It may also name a table, a column as `table.column`, a provider, or the route of one, such as `POST /track`.
    pub fn ignore(mut self, field: &str) -> Self {
        self.ignored.extend((!field.trim().is_empty()).then(|| field.to_owned()));
        self
    }

    /// Adds the reads, webhooks and ignored fields of another test.
    #[doc(hidden)]
    pub fn with_lists_of(mut self, other: &Self) -> Self {
        self.program = self.program.or_else(|| other.program.clone().filter(|_| self.command == other.command));
        self.reads.extend_from_slice(&other.reads);
        self.webhooks.extend_from_slice(&other.webhooks);
        self.ignored.extend_from_slice(&other.ignored);
        self
    }

    /// Whether it has a command. A compose file may leave that to the command line.
    #[doc(hidden)]
    pub fn is_named(&self) -> bool {
        !self.command.is_empty()
    }

    pub(crate) fn within(self, directory: &Path) -> Self {
        Self { directory: directory.to_owned(), ..self }
    }

    /// The path of its HAR file or directory, if it is not a command.
    fn har(&self) -> Option<PathBuf> {
        let file = self.directory.join(&self.command);
        // A directory may have the name of a command.
        if file.is_dir() {
            return (self.command.contains('/') || !har::files_in(&file).is_empty()).then_some(file);
        }
        (har::is_har(&file) && (file.exists() || !self.command.contains(' '))).then_some(file)
    }
}

impl From<&str> for Test {
    fn from(command: &str) -> Self {
        Self::new(command)
    }
}
