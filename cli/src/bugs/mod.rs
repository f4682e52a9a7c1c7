//! `dacapo bugs`: the failures that were found and saved, called bugs. Each verb has a file of its own; [`save`] saves
//! what other verbs find.

pub(crate) mod fix_check;
mod list;
pub(crate) mod merge;
pub(crate) mod planted;
mod promote;
mod recheck;
mod rerun;
mod rerun_report;
pub(crate) mod retrial;
pub(crate) mod save;
pub(crate) mod saved_check;
mod show;
pub(crate) mod state;
mod table;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use dacapo_sim::{BugBase, bugbase::KnownBug};

use crate::{
    exit::{Exit, Usage},
    sim_command::quote,
    terminal::Terminal,
};

/// Where failures are saved unless `--bugs` names another directory.
pub(crate) const DIRECTORY: &str = ".dacapo/bugs";

/// Where fixed bugs are promoted to, and where campaigns look for them.
pub(crate) const REGRESSIONS: &str = "regressions";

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
    Merge(merge::MergeArguments),
    /// Measure how many seeds it takes to find each planted bug
    Planted(planted::PlantedArguments),
    /// Print everything that is known about a bug
    Show(ShowArguments),
    /// Run the plans of bugs again, one at a time, and print which still fail
    Rerun(RerunArguments),
    /// Write a fixed bug into a directory of regressions, which campaigns and tests replay
    Promote(PromoteArguments),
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
        BugsVerb::Merge(wanted) => merge::run(terminal, directory, wanted),
        BugsVerb::Show(wanted) => show::run(terminal, &base, wanted, &bugs_flag(directory)),
        BugsVerb::Rerun(_) if arguments.bugs.is_some() && !directory.is_dir() => {
            Err(Usage::error(format!("--bugs: there is no directory {}; correct the path", directory.display())))
        }
        BugsVerb::Rerun(wanted) => rerun::run(terminal, &base, wanted),
        BugsVerb::Promote(wanted) => promote::run(terminal, &base, wanted),
        BugsVerb::Planted(planted) => planted::run(terminal, planted),
    }
}

/// Looks up a bug by its id.
pub(crate) fn find_bug(base: &BugBase, id: &str) -> anyhow::Result<KnownBug> {
    base.get(id).map_err(|error| Usage::error(error.to_string()))
}

/// Loads all bugs, in the order in which they were found. Unreadable files are reported.
fn all(terminal: &Terminal, base: &BugBase) -> anyhow::Result<Vec<KnownBug>> {
    let contents = base.contents()?;
    for error in &contents.unreadable {
        terminal.note(error);
    }
    Ok(contents.bugs)
}

/// ` --bugs DIR`, for a command that is printed; nothing for the default directory.
pub(crate) fn bugs_flag(directory: &Path) -> String {
    if directory == Path::new(DIRECTORY) { String::new() } else { format!(" --bugs {}", quote(directory.display())) }
}
