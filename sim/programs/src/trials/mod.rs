//! A test that a team already has, as the source of trials. The application is its own oracle: what reads show after a race or
//! a crash must equal what they show in some calm, serial run.
//!
//! | module | content |
//! |---|---|
//! | `exchange`, `recording`, `har` | requests with their answers: from the simulated network, or from a file |
//! | `context`, `scenes`, `cases` | the rows before a request; the requests that share them; which of a suite are kept |
//! | `logs` | what services print while a test is recorded |
//! | `places`, `flows` | the values that an answer offers, and those that later requests use |
//! | `routes` | which requests only read, and which are alike |
//! | `hooks` | the requests of test clients, which never reach the network |
//! | `static_files`, `polls` | the requests that are left out of a recording |
//! | `learning`, with the steps that it lists | calm runs of the whole recording |
//! | `gist`, `variation`, `summary` | whether a request fares as usual; how calm runs differ; what was learned, in words |
//! | `suite`, and the modules that it names | which trials exist, and their order |
//! | `slice`, `conflicts` | the requests of a trial; which requests use the same state |
//! | `script`, `runs` | what customers do in a trial and in its calm runs; who carries those out |
//! | `trunk` | the beginning that runs share, in a snapshot |
//! | `progress`, `estimate` | how far learning is; how long the trials will take |
//! | `compare` | how the responses, rows and calls of two runs differ |
//! | `judge`, `story` | the verdict, and its words |

mod cases;
mod compare;
mod conflicts;
pub(crate) mod context;
mod effects;
mod equivalence;
mod estimate;
pub(crate) mod evidence;
pub(crate) mod exchange;
mod fixtures;
pub(crate) mod flows;
pub(crate) mod footprint;
mod gist;
mod har;
mod holds;
pub(crate) mod hooks;
pub(crate) mod judge;
mod learning;
mod logs;
mod looks;
mod order;
mod pairs;
pub(crate) mod places;
mod polls;
mod progress;
mod providers;
mod races;
pub(crate) mod recording;
mod replay;
pub(crate) mod routes;
pub(crate) mod runs;
mod scenes;
pub(crate) mod script;
mod second_object;
pub(crate) mod service;
mod sessions;
pub(crate) mod settling;
mod slice;
mod static_files;
pub(crate) mod story;
pub(crate) mod strikes;
mod suite;
mod summary;
mod survey;
mod targets;
#[cfg(test)]
mod tests;
pub(crate) mod trunk;
mod variation;
mod webhooks;

use std::path::{Path, PathBuf};

pub use self::{
    judge::{ALL_TRIAL_PROPERTIES, TRIAL_PROPERTIES},
    runs::Runs,
    suite::Suite,
};

/// A passing test that speaks HTTP to the programs. Its requests are recorded once, and then raced and struck by crashes.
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

    /// The same with the reads, webhooks and ignored fields of another, too.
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

    /// Its file or directory, if it is no command.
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
