//! `dacapo bugs`: the flags of its verbs, and those verbs that only print.

mod list;
pub(crate) mod planted;
mod show;
mod table;

use crate::{arguments::VERSION, sim_command::arguments::Jobs};
use dacapo_campaign::{
    bugs::{DIRECTORY, REGRESSIONS, base::saver::Shrinking, bugs_flag, promote, rerun},
    running::merge::{self, MergeOptions},
};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use dacapo_campaign::bugs::base::BugBase;
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
};

/// `bugs`
#[derive(Debug, Args)]
pub(crate) struct BugsArguments {
    /// The directory in which failures are saved [default: .dacapo/bugs]
    #[arg(long, value_name = "DIR", global = true)]
    pub(crate) bugs: Option<PathBuf>,
    /// What to do with it
    #[command(subcommand)]
    pub(crate) verb: BugsVerb,
}

/// What to do with the saved bugs.
#[derive(Debug, Subcommand)]
pub(crate) enum BugsVerb {
    /// List the saved bugs
    List,
    /// Merge the reports of partitions: one summary, and each bug once
    Merge(MergeArguments),
    /// Measure how many seeds it takes to find each planted bug
    Planted(planted::PlantedArguments),
    /// Print everything that is known about a bug
    Show(ShowArguments),
    /// Run the plans of bugs again, one at a time, and print which still fail
    Rerun(RerunArguments),
    /// Write a fixed bug into a directory of regressions, which campaigns and tests replay
    Promote(PromoteArguments),
}

/// `bugs merge`
#[derive(Debug, Clone, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command line")]
pub(crate) struct MergeArguments {
    /// Directories with the reports of partitions, at any depth; or directories of saved bugs
    #[arg(value_name = "DIR", required = true)]
    directories: Vec<PathBuf>,
    /// Write the report of the whole campaign into this directory, as `sim --report` does
    #[arg(long, value_name = "DIR")]
    report: Option<PathBuf>,
    /// Write the result of the whole campaign as XML, as `sim --junit` does
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Print all counters: faults by kind, checks by property, coverage marks
    #[arg(short, long = "stats")]
    verbose: bool,
    /// End as inconclusive instead of warning, as `sim --strict` does, also if the partitions were not strict
    #[arg(long)]
    strict: bool,
    /// Do not shrink the first failing plan
    #[arg(long)]
    no_shrink: bool,
    /// Shrink every failing plan, not only the first
    #[arg(long, conflicts_with = "no_shrink")]
    shrink_all: bool,
}

/// `bugs show`
#[derive(Debug, Args)]
pub(crate) struct ShowArguments {
    /// The id of the bug, or the beginning of it
    #[arg(value_name = "BUG")]
    pub(crate) id: String,
}

/// `bugs rerun`
#[derive(Debug, Args)]
pub(crate) struct RerunArguments {
    /// The ids of the bugs [default: all]
    #[arg(value_name = "BUG")]
    pub(crate) ids: Vec<String>,
}

/// `bugs promote`
#[derive(Debug, Args)]
pub(crate) struct PromoteArguments {
    /// The id of the bug; its plan must pass now
    #[arg(value_name = "BUG")]
    pub(crate) id: String,
    /// What went wrong, for future readers [default: the message of the property]
    #[arg(long, value_name = "TEXT")]
    pub(crate) story: Option<String>,
    /// The coverage mark that the plan must reach [default: the rarest that it reaches]
    #[arg(long, value_name = "MARK")]
    pub(crate) mark: Option<String>,
    /// The directory of regressions
    #[arg(long, value_name = "DIR", default_value = REGRESSIONS)]
    pub(crate) to: PathBuf,
}

/// Runs the verb.
pub(crate) fn run(terminal: &Terminal, arguments: &BugsArguments) -> anyhow::Result<Exit> {
    let directory = arguments.bugs.as_deref().unwrap_or(Path::new(DIRECTORY));
    let base = BugBase::at(directory);
    match &arguments.verb {
        BugsVerb::List => list::run(terminal, &base),
        BugsVerb::Merge(wanted) => {
            let MergeArguments { directories, report, junit, verbose, strict, no_shrink, shrink_all } = wanted.clone();
            let (shrinking, jobs) = (Shrinking::of(no_shrink, shrink_all), Jobs::default().count());
            let options =
                MergeOptions { directories, report, junit, verbose, strict, shrinking, jobs, version: VERSION };
            merge::run(terminal, directory, &options)
        }
        BugsVerb::Show(wanted) => show::run(terminal, &base, wanted, &bugs_flag(directory)),
        BugsVerb::Rerun(_) if arguments.bugs.is_some() && !directory.is_dir() => {
            Err(Usage::error(format!("--bugs: there is no directory {}; correct the path", directory.display())))
        }
        BugsVerb::Rerun(wanted) => rerun::run(terminal, &base, &wanted.ids),
        BugsVerb::Promote(PromoteArguments { id, story, mark, to }) => {
            promote::run(terminal, &base, id, story.as_deref(), mark.as_ref(), to)
        }
        BugsVerb::Planted(planted) => planted::run(terminal, planted),
    }
}
