//! What a campaign is asked to do, besides what it simulates.

use std::{path::PathBuf, time::Duration};

use dacapo_harness::{Engines, campaigns::partition::Partition};

use crate::{bugs::base::saver::Shrinking, seed::Seed};

/// The options of `dacapo sim`.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Options {
    /// How many seeds or trials to run.
    pub seeds: Option<u64>,
    /// The first seed.
    pub seed: Option<Seed>,
    /// How long to run, in the place of `seeds`.
    pub time: Option<Duration>,
    /// Ends the campaign when all marks are reached, and this many seeds have shown nothing new.
    pub until_covered: Option<u64>,
    /// The share of the seeds that runs here.
    pub partition: Option<Partition>,
    /// The engines for services on the bus.
    pub engines: Engines,
    /// The name of a planted bug.
    pub bug: Option<String>,
    /// How many runs are made at once.
    pub jobs: usize,
    /// Whether to go on after the first failure.
    pub keep_going: bool,
    /// Whether a gap makes the campaign inconclusive.
    pub strict: bool,
    /// Whether each plan runs twice.
    pub verify: bool,
    /// Which failures are shrunk.
    pub shrinking: Shrinking,
    /// The directory in which failures are saved.
    pub bugs: PathBuf,
    /// Whether to print every counter.
    pub verbose: bool,
    /// The directory for the report.
    pub report: Option<PathBuf>,
    /// Whether the report gets the container images of failures.
    pub report_images: bool,
    /// The file for a report in JUnit's format.
    pub junit: Option<PathBuf>,
    /// The version of the command, as reports name it.
    pub version: &'static str,
}

impl Options {
    /// The seed of `--seed`. The seeds of a test number its trials, so a commit hash chooses none of them.
    pub(super) fn first_seed(&self, has_test: bool) -> Option<Seed> {
        let is_trial_number = |seed: &Seed| u32::try_from(seed.0).is_ok();
        self.seed.filter(|seed| !has_test || is_trial_number(seed))
    }
}
