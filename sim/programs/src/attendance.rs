//! What the console of a replay and its supervisor tell each other.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// How a person attends a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Attendance {
    /// The console's real process.
    pub(crate) console: u32,
    pub(crate) hold: Option<Target>,
    /// The lines that pdb gets without a question, after which it is told to continue. None: the person is asked.
    pub(crate) typed: Option<Vec<String>>,
}

/// Where a run holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Target {
    /// When all is done that is due until this time of the plan, in microseconds.
    Time(u64),
    Step(u64),
    /// At that step, or before it if a process crashes at its time.
    Violation {
        step: u64,
        at_us: u64,
    },
    End,
}

/// Why the supervisor waits for an [`Order`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Stop {
    Held(HoldState),
    /// pdb wants a command, after this output of its host.
    Prompt {
        host: String,
        at_us: u64,
        output: String,
    },
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct HoldState {
    pub(crate) step: u64,
    pub(crate) at_us: u64,
    /// What has just happened; it may be empty.
    pub(crate) after: String,
    pub(crate) hosts: Vec<HeldHost>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct HeldHost {
    pub(crate) name: String,
    pub(crate) service: String,
    /// Its real processes, beginning with the one that ran last.
    pub(crate) processes: Vec<u32>,
}

/// Hosts are named by their places.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Order {
    Continue(Option<Target>),
    /// Runs these words, which may begin with variables. The three standard descriptors come with it.
    Exec(usize, Vec<String>),
    /// Ctrl-C, for that command.
    Interrupt,
    Copy(usize, PathBuf),
    /// A line for pdb.
    Type(String),
}

/// The answer to `Exec` and `Copy`: an exit code or an error, and the hosts as they are now.
pub(crate) type Reply = (Result<u8, String>, Vec<HeldHost>);
