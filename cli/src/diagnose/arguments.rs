//! The command lines of `shrink` and `blame`.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use dacapo_campaign::{bugs::DIRECTORY, subject::Subject};
use dacapo_harness::Engine;
use dacapo_terminal::arguments::duration;

use super::plan_argument::NamedPlan;
use crate::{
    arguments::EngineName,
    sim_command::arguments::{Jobs, RunArguments},
};

/// A plan on the command line, and how to run it.
#[derive(Debug, Args)]
pub(crate) struct PlanArguments {
    /// A seed, the number of a trial, a bug from `dacapo bugs list`, or the file of a saved plan
    #[arg(value_name = "SEED|BUG|FILE")]
    pub(crate) what: String,
    /// The scenario of the seed [default: as for `sim`]
    #[arg(long)]
    pub(crate) scenario: Option<String>,
    /// The simulation engine [default: the one that `sim` used]
    #[arg(long, value_enum)]
    pub(crate) engine: Option<EngineName>,
    /// Plant this bug and see it found; needs a build with `--features planted-bugs`
    #[arg(long, value_name = "NAME")]
    pub(crate) bug: Option<String>,
    /// Only for `replay`: exit with 3 if a saved failure passes in a run that differs from the saved one
    #[arg(long)]
    pub(crate) strict: bool,
    /// The directory in which failures are saved
    #[arg(long, value_name = "DIR", default_value = DIRECTORY)]
    pub(crate) bugs: PathBuf,
    /// What a seed stands for; for a saved plan, the services or programs that take the place of its own
    #[command(flatten)]
    pub(crate) run: RunArguments,
}

impl PlanArguments {
    /// The engine to run it on.
    pub(crate) fn engine(&self, subject: &Subject, named: &NamedPlan) -> Engine {
        let engine = self.engine.map_or_else(|| named.engine(), |name| name.for_seed(named.plan.seed));
        subject.engine(engine.for_plan(&named.plan))
    }
}

/// `shrink`
#[derive(Debug, Args)]
pub(crate) struct ShrinkArguments {
    /// How long the command may take, such as 90s, 15m or 2h [default: the time of 1000 runs, between 20s and 15m]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) time: Option<Duration>,
    /// Write the smallest plan to this file; a saved bug keeps it in any case
    #[arg(long, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) jobs: Jobs,
    /// Which plan
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
}

/// `blame`
#[derive(Debug, Args)]
pub(crate) struct BlameArguments {
    /// Examine the original plan of a bug, not the smallest one
    #[arg(long)]
    pub(crate) as_found: bool,
    /// How long to search, such as 90s, 15m or 2h
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "60s")]
    pub(crate) time: Duration,
    /// How many random continuations to run from each step
    #[arg(long, value_name = "N", default_value_t = dacapo_campaign::blame::SAMPLES, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(crate) samples: u64,
    #[command(flatten)]
    pub(crate) jobs: Jobs,
    /// Which plan
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
}
