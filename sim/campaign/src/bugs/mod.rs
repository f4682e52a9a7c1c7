//! The failures that were found and saved, called bugs.
//!
//! | module | content |
//! |---|---|
//! | `base` | the directory of bugs, and the format of their files |
//! | `save` | saving a failure that a command has found |
//! | `earlier` | replaying saved bugs before a campaign |
//! | `review` | which of them a campaign has found again |
//! | `state` | the state of a finding |
//! | `saved_run` | whether a replay is the run that was saved |
//! | `saved_check` | whether the property that a bug has violated still exists |
//! | `old_plan` | what runs for a plan of another revision |
//! | `fix_check` | whether a passing plan shows a fix |
//! | `retrial` | which new trials decide that for a test |
//! | `recheck` | running those trials |
//! | `rerun` | `bugs rerun` |
//! | `rerun_report` | its report |
//! | `promote` | `bugs promote` |

pub mod base;
pub(crate) mod earlier;
pub mod fix_check;
pub mod old_plan;
pub mod promote;
mod recheck;
pub mod rerun;
mod rerun_report;
pub(crate) mod retrial;
pub(crate) mod review;
pub(crate) mod save;
pub(crate) mod saved_check;
pub(crate) mod saved_run;
pub(crate) mod state;

use std::path::Path;

use dacapo_terminal::{Terminal, exit::Usage, shell::quote};

use self::base::{BugBase, KnownBug};

/// Where failures are saved unless `--bugs` names another directory.
pub const DIRECTORY: &str = ".dacapo/bugs";

/// Where fixed bugs are promoted to, and where campaigns look for them.
pub const REGRESSIONS: &str = "regressions";

/// Looks up a bug by its id.
pub fn find_bug(base: &BugBase, id: &str) -> anyhow::Result<KnownBug> {
    base.get(id).map_err(|error| Usage::error(error.to_string()))
}

/// Loads all bugs, in the order in which they were found. Unreadable files are reported.
pub fn all(terminal: &Terminal, base: &BugBase) -> anyhow::Result<Vec<KnownBug>> {
    let contents = base.contents()?;
    for error in &contents.unreadable {
        terminal.note(error);
    }
    Ok(contents.bugs)
}

/// ` --bugs DIR`, for a command that is printed; nothing for the default directory.
pub fn bugs_flag(directory: &Path) -> String {
    if directory == Path::new(DIRECTORY) { String::new() } else { format!(" --bugs {}", quote(directory.display())) }
}
