//! The messages between the console of an interactive replay and its supervisor. To *hold* a run is to pause it for inspection.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The settings of a run that a person controls from a console.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Attendance {
    /// The real process id of the console.
    pub(crate) console: u32,
    pub(crate) hold: Option<Target>,
    /// Lines that are fed to pdb without asking, after which it is told to continue. With `None`, the person is asked.
    pub(crate) typed: Option<Vec<String>>,
}

/// The point at which a run holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Target {
    /// After everything that is scheduled up to this time of the plan, in microseconds.
    Time(u64),
    Step(u64),
    /// At `step`, or earlier if a process crashes at `at_us`.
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
    /// pdb waits for a command. `output` is what its host has printed before that.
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
    /// The ids of its real processes, beginning with the one that ran last.
    pub(crate) processes: Vec<u32>,
}

/// A command from the console to the supervisor. Hosts are identified by their indices.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Order {
    Continue(Option<Target>),
    /// Runs a command line on a host. It may begin with variables. Its stdin, stdout and stderr are passed with the message.
    Exec(usize, Vec<String>),
    /// Sends Ctrl-C to the command of `Exec`.
    Interrupt,
    Copy(usize, PathBuf),
    /// A line for pdb.
    Type(String),
}

/// The reply to `Exec` and `Copy`: an exit code or an error, and the current state of the hosts.
pub(crate) type Reply = (Result<u8, String>, Vec<HeldHost>);
