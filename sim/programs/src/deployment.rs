//! How a program is run, besides its command: what a compose file says of a service.

use std::path::PathBuf;

use dacapo_core::ServiceName;
use serde::{Deserialize, Serialize};

/// Where programs find the bus.
pub(crate) const BUS_ADDRESS: (&str, &str) = ("DACAPO_BUS", "http://bus:7171");

/// The variables by which a life of the bus is told of a planted bug, and of the last commit if its outcome is unknown.
pub(crate) const BUG_VARIABLE: &str = "DACAPO_BUG";
pub(crate) const DOUBT_VARIABLE: &str = "DACAPO_DOUBTFUL_COMMIT";

/// See the module. The default is a server that starts at once, and again whenever it ends.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Deployment {
    /// It is the bus, whose records are part of the trace.
    pub(crate) is_bus: bool,
    /// It starts when the time of the plan begins, prints a history, and ends.
    pub(crate) is_client: bool,
    /// No drawn fault names it, and its disk has no trouble.
    pub(crate) is_spared: bool,
    /// It is ready when it says that its set-up is complete.
    pub(crate) awaits_setup: bool,
    /// A command for the shell that succeeds on its host when it is ready.
    pub(crate) health: Option<String>,
    /// What its first start waits for.
    pub(crate) needs: Vec<(ServiceName, Condition)>,
    pub(crate) restart: Restart,
    /// What it calls itself, and other names under which it is found.
    pub(crate) hostname: Option<String>,
    pub(crate) aliases: Vec<String>,
    /// The user and the group as which it starts.
    pub(crate) user: Option<[u32; 2]>,
    /// Folders that hide those of the real machine.
    pub(crate) volumes: Vec<PathBuf>,
    /// Symbolic links on its disk, each with where it leads.
    pub(crate) links: Vec<(PathBuf, PathBuf)>,
    /// Names of folders that are left out where something is copied to its disk.
    pub(crate) uncopied: Vec<String>,
    /// The machine that it shares with other programs.
    pub(crate) machine: Option<String>,
}

/// What a program waits for of all instances of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Condition {
    Started,
    Healthy,
    /// They have ended with 0.
    Completed,
}

/// When a program that has ended by itself is started again. After a fault it always is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Restart {
    #[default]
    Always,
    OnFailure,
    Never,
}
