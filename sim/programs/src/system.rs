//! `SystemSpec`, the description of a system under test. Flags, compose files and the Rust builder all produce it.

use std::{collections::BTreeSet, fmt, ops::Deref, path::PathBuf, time::Duration};

use dacapo_core::{NodeName, ServiceName, wire::Hello};
use serde::{Deserialize, Serialize};

use crate::{
    authority,
    program::{Program, ProgramSpec},
};

/// The environment variable through which programs find the bus, and its value.
pub(crate) const BUS_ADDRESS: (&str, &str) = ("DACAPO_BUS", "http://bus:7171");

/// Environment variables of the bus. They name a planted bug, and the last commit if its outcome is unknown.
pub(crate) const BUG_VARIABLE: &str = "DACAPO_BUG";
pub(crate) const DOUBT_VARIABLE: &str = "DACAPO_DOUBTFUL_COMMIT";
/// The directory of the bus's store. After a restore, `FOLDER_VARIABLE` names another directory, and `TERM_VARIABLE` holds
/// the last term of the replaced store.
pub(crate) const STORE_FOLDER: &str = "/var/lib/dacapo";
pub(crate) const FOLDER_VARIABLE: &str = "DACAPO_STORE_FOLDER";
pub(crate) const TERM_VARIABLE: &str = "DACAPO_USED_TERM";
/// The services that asked a previous incarnation of the bus to retry their parked keys, as a JSON list.
pub(crate) const PROBED_VARIABLE: &str = "DACAPO_PROBED";

/// Updates the set of services whose parked keys the bus retries, from a service's `hello`.
pub(crate) fn update_probed(probed: &mut BTreeSet<ServiceName>, hello: &Hello) {
    _ = if hello.capabilities.retry_parked {
        probed.insert(hello.service.clone())
    } else {
        probed.remove(&hello.service)
    };
}

/// These programs of PostgreSQL refuse to run as root.
const NOT_AS_ROOT: [&str; 8] =
    ["postgres", "postmaster", "initdb", "pg_ctl", "pg_resetwal", "pg_rewind", "pg_upgrade", "pg_createsubscriber"];

/// `SQLite`'s WAL index, and the JVM's performance counters.
const SCRATCH_FILES: [&str; 2] = ["*-shm", "hsperfdata_*"];

/// The longest recovery time. No run is longer than 30 days either.
const RECOVERY_MAX: Duration = Duration::from_hours(30 * 24);

/// Everything that the runs of a campaign have in common.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct SystemSpec {
    pub(crate) hosts: Vec<HostSpec>,
    /// How long a run continues after all operations have ended, in microseconds, for the background work of programs.
    pub(crate) settle_us: u64,
    /// The time that the user allows for recovery after the faults, in microseconds. It only ever raises the defaults.
    pub(crate) recovery_us: u64,
    /// The function that customers call instead of sending HTTP, as an offset in this executable.
    pub(crate) client: Option<usize>,
    /// The programs that are started as `nobody` when root runs them.
    pub(crate) not_as_root: Vec<String>,
    /// Patterns for the names of files and folders whose mapped pages a power cut ignores, until they are synced.
    pub(crate) scratch_files: Vec<String>,
}

impl SystemSpec {
    pub(crate) fn of(programs: &[Program], settling: Duration, recovery: Duration) -> Self {
        let mut hosts: Vec<HostSpec> = programs.iter().flat_map(Program::hosts).collect();
        if authority::is_needed(&hosts) {
            hosts.iter_mut().for_each(authority::install_certificates);
        }
        Self {
            hosts,
            settle_us: settling.as_micros() as u64,
            recovery_us: recovery.min(RECOVERY_MAX).as_micros() as u64,
            client: None,
            not_as_root: NOT_AS_ROOT.map(str::to_owned).into(),
            scratch_files: SCRATCH_FILES.map(str::to_owned).into(),
        }
    }
}

/// One instance of a program. Its paths are absolute.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct HostSpec {
    pub(crate) name: NodeName,
    /// Hosts with the same machine name share their files.
    pub(crate) machine: String,
    pub(crate) program: ProgramSpec,
}

impl Deref for HostSpec {
    type Target = ProgramSpec;

    fn deref(&self) -> &ProgramSpec {
        &self.program
    }
}

/// Whether a host takes part in a run as its system describes it, or is added or left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Presence {
    Usual,
    /// It is a second replica that only this run has.
    Added,
    /// It is a replica that this run does not start.
    Absent,
}

/// How a host mocks an external service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MockKind {
    /// It is a server of the user.
    Program,
    /// It serves a function of the workload: each request is a `CallRequest` in JSON, and each response a `Served`.
    Function,
}

/// What the instances of a program run until a rolling update replaces them.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct FormerRelease {
    pub(crate) code: CodeSpec,
    /// Programs are updated in this order.
    pub(crate) turn: usize,
}

/// What a process runs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum CodeSpec {
    /// A function, as an offset in this executable.
    Function(usize),
    /// A file of the real machine, with its arguments.
    Program(PathBuf, Vec<String>),
    /// A command that is looked up in the host's `PATH`, with its arguments. Assignments such as `A=1` may precede it.
    Command(Vec<String>),
}

impl fmt::Display for CodeSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Function(_) => f.write_str("a function of the test"),
            Self::Program(path, arguments) => {
                write!(f, "{}", path.display())?;
                arguments.iter().try_for_each(|argument| write!(f, " {argument}"))
            }
            Self::Command(words) => f.write_str(&words.join(" ")),
        }
    }
}

/// What the preparation does for a program besides its steps: a first start, and perhaps a compilation.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct FirstStart {
    /// Whether the preparation starts it, and stops it when it is ready. If it exits with 0 instead, no run starts it.
    pub(crate) is_prepared: bool,
    /// Whether the user has asked for the prepared start.
    pub(crate) is_demanded: bool,
    /// Whether the project builds it, and it is not a database.
    pub(crate) is_own_code: bool,
    /// Whether it is a database, which would mistake the remains of a failed start for complete data.
    pub(crate) must_succeed: bool,
    /// A command that only speeds up later starts. It runs as root, and may fail.
    pub(crate) compiler: Option<CodeSpec>,
    /// A command like `compiler` that is used only if the prepared start, which does the same work, is postponed.
    pub(crate) spare_compiler: Option<CodeSpec>,
    pub(crate) stage: Stage,
}

/// The preparation in which a host has its first start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// The preparation of the whole system, if any.
    #[default]
    Together,
    /// The current preparation, in which no other host runs.
    Alone,
    /// An earlier preparation, which has saved this disk.
    After(PathBuf),
}

impl FirstStart {
    /// The disk with which its preparation begins, if an earlier preparation has saved one.
    pub(crate) fn earlier_disk(&self) -> Option<&PathBuf> {
        if let Stage::After(disk) = &self.stage { Some(disk) } else { None }
    }

    /// Moves the first start from the preparation into each run.
    pub(crate) fn postpone(&mut self) {
        self.is_prepared = false;
        self.compiler = self.compiler.take().or(self.spare_compiler.take());
    }
}

/// The timing options of a health check. As in Docker, zero means that an option is not set.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct HealthTimes {
    pub(crate) interval_ns: Option<u64>,
    pub(crate) timeout_ns: Option<u64>,
    pub(crate) start_period_ns: Option<u64>,
    pub(crate) start_interval_ns: Option<u64>,
    pub(crate) retries: Option<u64>,
}

/// The state that all instances of another program must reach before a program starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Condition {
    Started,
    Healthy,
    /// They have exited with 0.
    Completed,
}

/// When a program that has exited by itself is restarted. After a fault, it is always restarted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Restart {
    #[default]
    Always,
    OnFailure,
    Never,
}
