//! The one description of a system under test. Flags, compose files and the builder in Rust all end here.

use std::{collections::BTreeSet, fmt, ops::Deref, path::PathBuf, time::Duration};

use dacapo_core::{NodeName, ServiceName, wire::Hello};
use serde::{Deserialize, Serialize};

use crate::{
    authority,
    program::{Program, ProgramSpec},
};

/// Where programs find the bus.
pub(crate) const BUS_ADDRESS: (&str, &str) = ("DACAPO_BUS", "http://bus:7171");

/// The variables by which a life of the bus is told of a planted bug, and of the last commit if its outcome is unknown.
pub(crate) const BUG_VARIABLE: &str = "DACAPO_BUG";
pub(crate) const DOUBT_VARIABLE: &str = "DACAPO_DOUBTFUL_COMMIT";
/// The directory of the bus's store. After a restore, the first variable names another, and the second the last term of the
/// replaced store.
pub(crate) const STORE_FOLDER: &str = "/var/lib/dacapo";
pub(crate) const FOLDER_VARIABLE: &str = "DACAPO_STORE_FOLDER";
pub(crate) const TERM_VARIABLE: &str = "DACAPO_USED_TERM";
/// Is set if the commits of the bus may wait for publishers.
pub(crate) const COMMIT_WAIT_VARIABLE: &str = "DACAPO_COMMIT_WAIT";
/// It is set if the bus tells couriers what it knows of a call's earlier deliveries.
pub(crate) const CALL_HISTORY_VARIABLE: &str = "DACAPO_CALL_HISTORY";
/// It is set if the bus has its [routines](dacapo_harness::plan::Behaviour::bus_routines).
pub(crate) const ROUTINES_VARIABLE: &str = "DACAPO_ROUTINES";
/// The services that have asked a former life of the bus to retry their parked keys, as a list in JSON.
pub(crate) const PROBED_VARIABLE: &str = "DACAPO_PROBED";

/// Keeps the services whose parked keys the bus retries.
pub(crate) fn note_hello(probed: &mut BTreeSet<ServiceName>, hello: &Hello) {
    _ = if hello.has_retry_parked() { probed.insert(hello.service.clone()) } else { probed.remove(&hello.service) };
}

/// These programs of PostgreSQL refuse to run as root.
const NOT_AS_ROOT: [&str; 8] =
    ["postgres", "postmaster", "initdb", "pg_ctl", "pg_resetwal", "pg_rewind", "pg_upgrade", "pg_createsubscriber"];

/// `SQLite`'s index of its log, and the JVM's counters.
const SCRATCH_FILES: [&str; 2] = ["*-shm", "hsperfdata_*"];

/// No run is longer than 30 days, and no recovery.
const RECOVERY_MAX: Duration = Duration::from_secs(30 * 86_400);

/// All that the runs of a campaign have in common.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct SystemSpec {
    pub(crate) hosts: Vec<HostSpec>,
    /// How long a run goes on when all operations have ended, in microseconds: for what programs do by themselves.
    pub(crate) settle_us: u64,
    /// The time that the user allows for recovery after the faults, in microseconds. It only ever raises the defaults.
    pub(crate) recovery_us: u64,
    /// The function that customers call instead of sending HTTP, as an offset in this program.
    pub(crate) client: Option<usize>,
    /// The programs that root starts as `nobody`.
    pub(crate) not_as_root: Vec<String>,
    /// Patterns for the names of files and folders whose mapped pages a power cut ignores, until they are synced.
    pub(crate) scratch_files: Vec<String>,
}

impl SystemSpec {
    pub(crate) fn of(programs: &[Program], settling: Duration, recovery: Duration) -> Self {
        let mut hosts: Vec<HostSpec> = programs.iter().flat_map(Program::hosts).collect();
        if authority::is_needed(&hosts) {
            hosts.iter_mut().for_each(authority::furnish);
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
    /// Hosts with one name here have their files in common.
    pub(crate) machine: String,
    pub(crate) program: ProgramSpec,
}

impl Deref for HostSpec {
    type Target = ProgramSpec;

    fn deref(&self) -> &ProgramSpec {
        &self.program
    }
}

/// Whether a host is in a run as its system says.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Presence {
    Usual,
    /// It is a second replica that only this run has.
    Added,
    /// It is a replica that this run does not start.
    Absent,
}

/// How a host stands in for an external service.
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
    /// A function, as an offset in this program.
    Function(usize),
    /// A file of the real machine, with its arguments.
    Program(PathBuf, Vec<String>),
    /// A command that is looked for in the host's `PATH`, with its arguments. Words such as `A=1` may stand before it.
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

/// What the preparation does for a program besides its steps.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct FirstStart {
    /// It is started, and stopped when it is ready. If it ends with 0 instead, no run starts it.
    pub(crate) is_prepared: bool,
    /// The user has asked for that.
    pub(crate) is_demanded: bool,
    /// The project builds it, and it is no database.
    pub(crate) is_own_code: bool,
    /// It is a database, which would take what a failed start has left for complete.
    pub(crate) must_succeed: bool,
    /// A command that only saves later starts some work. It runs as root, and may fail.
    pub(crate) compiler: Option<CodeSpec>,
    /// Such a command that is not needed while the prepared start does its work.
    pub(crate) spare_compiler: Option<CodeSpec>,
    pub(crate) stage: Stage,
}

/// In which preparation a host has its first start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// In that of the whole system, if in any.
    #[default]
    Together,
    /// In this one, in which no other host runs.
    Alone,
    /// In an earlier one, which has saved this disk.
    After(PathBuf),
}

impl FirstStart {
    /// The disk with which its preparation begins, if an earlier one has left that.
    pub(crate) fn earlier_disk(&self) -> Option<&PathBuf> {
        if let Stage::After(disk) = &self.stage { Some(disk) } else { None }
    }

    /// Moves it from the preparation into each run.
    pub(crate) fn postpone(&mut self) {
        self.is_prepared = false;
        self.compiler = self.compiler.take().or(self.spare_compiler.take());
    }
}

/// What a health check states besides its command. As in Docker, a zero states nothing.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct HealthTimes {
    pub(crate) interval_ns: Option<u64>,
    pub(crate) timeout_ns: Option<u64>,
    pub(crate) start_period_ns: Option<u64>,
    pub(crate) start_interval_ns: Option<u64>,
    pub(crate) retries: Option<u64>,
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
