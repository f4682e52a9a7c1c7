//! The protocol between the engine and a supervisor: the `RunRequest` that starts a run, and the `Line`s that come back.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::PathBuf,
};

use dacapo_core::{
    NodeName, ServiceName,
    trace::{self, Record},
};
pub(crate) use dacapo_harness::runs::judging::properties::{
    EVERYTHING_ENDS, FORMER_ROUTES_WORK, KEEPS_RUNNING, READ_MODELS_KEEP_UP, STARTS_AGAIN, STEPS_COMMIT_WHOLE,
    UPDATE_PARKS_NO_KEY,
};
use dacapo_harness::{Harm, Plan, plans::plan::TableRows, runs::engine::Branch};
use dacapo_properties::{Operation, of_programs::folds::Report};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

pub(crate) use crate::observe::{Observation, Packet};
use crate::{
    attendance::{Attendance, Stop},
    script::{Access, Call, Encounter, Hit, HostReport, LoadFailure, Moment, RunResponse, Script, databases},
    system::{HostSpec, SystemSpec},
    tables::{
        copying::{ServiceDisk, activity::Activity},
        fixtures::{Dump, FixtureQuery, RawReading},
        redis,
    },
};

/// Everything that a supervisor needs to carry out one run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RunRequest {
    #[serde(serialize_with = "write_plan", deserialize_with = "read_plan")]
    pub(crate) plan: Plan,
    pub(crate) system: SystemSpec,
    /// The final reads, which customers send at the end.
    pub(crate) inspections: Vec<Operation>,
    /// Switches to another seed during the run, as (last step with the old seed, new seed).
    pub(crate) branch: Option<(u64, u64)>,
    pub(crate) preparation: Preparation,
    pub(crate) bytecode: Bytecode,
    pub(crate) audit: Audit,
    pub(crate) attendance: Option<Attendance>,
    /// Whether each [`Packet`] is reported.
    pub(crate) captures: bool,
    pub(crate) task: Task,
    /// Whether a machine may lose its power. The disks then keep journals.
    pub(crate) can_lose_power: bool,
    /// Whether every program may exit, because another run is judged for exits.
    pub(crate) allows_exits: bool,
    /// If set, the run is frozen at a branch point, and further requests follow.
    pub(crate) freeze: Option<Freeze>,
}

/// How a run treats the bytecode of the services that its plan names as precompiled. Each folder has a subfolder per service.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Bytecode {
    None,
    /// What the services compile is saved in this folder.
    Collect(PathBuf),
    /// The services begin with the bytecode in this folder.
    Given(PathBuf),
}

/// How a run is frozen.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Freeze {
    /// The number of the branch point.
    pub(crate) point: usize,
    /// The most memory that its snapshot may hold.
    pub(crate) bytes_max: u64,
    /// Plants a bug in the rollback, for tests.
    #[cfg(test)]
    pub(crate) forgets_contents: bool,
}

/// The reason given when a run is not frozen because its snapshot would take too much memory.
pub(crate) const SNAPSHOTS_ARE_FULL: &str = "there is no room for one more; DACAPO_SNAPSHOT_MB sets their memory";

/// Whether a fault of the plan cuts the power of a machine.
pub(crate) fn can_lose_power(plan: &Plan) -> bool {
    plan.faults.iter().any(|fault| {
        matches!(
            fault.what,
            Harm::PowerCut { .. } | Harm::Crash { silent: true, .. } | Harm::CrashSeveral { silent: true, .. }
        )
    })
}

/// Who sends requests to the programs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Task {
    /// The customers and clients of the plan.
    Workload,
    /// A test, which is the last host.
    Record,
    /// The customers, with requests of the plan's trial.
    Play(Script),
    /// The supervisor, which starts only the server of one database.
    ReadFixtures(FixtureQuery),
    /// Nobody. The prepared services start and stop, to show what a [`SecondStart`] does.
    StartAgain,
}

/// What is reported about the system calls of programs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Audit {
    /// Nothing.
    None,
    /// Their hashes.
    Hash,
    /// Their hashes, and each call.
    List,
    /// Their hashes, and each [`Observation`].
    Detail,
}

/// How a run relates to the preparation steps.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Preparation {
    /// There are no preparation steps.
    None,
    /// The steps are run instead of the plan, and their result is saved in this folder.
    Make(PathBuf),
    /// The run begins from the result in this folder.
    Made(PathBuf),
}

/// Returns the hosts that take part in the preparation: all up to the last with a step, a prepared first start or a compiler.
pub(crate) fn prepared_hosts(hosts: &[HostSpec]) -> &[HostSpec] {
    let has_work =
        |it: &HostSpec| !it.steps.is_empty() || it.first_start.is_prepared || it.first_start.compiler.is_some();
    &hosts[..hosts.iter().rposition(has_work).map_or(0, |last| last + 1)]
}

impl RunRequest {
    /// Creates the request for a run without auditing or a console, in which no machine loses its power.
    pub(crate) const fn plain(plan: Plan, system: SystemSpec, preparation: Preparation, task: Task) -> Self {
        Self {
            plan,
            system,
            inspections: Vec::new(),
            branch: None,
            preparation,
            bytecode: Bytecode::None,
            audit: Audit::None,
            attendance: None,
            captures: false,
            task,
            can_lose_power: false,
            allows_exits: false,
            freeze: None,
        }
    }

    /// Sends the request to a supervisor, as length-prefixed JSON.
    pub(crate) fn send(&self, socket: &mut dyn io::Write) -> io::Result<()> {
        let text = serde_json::to_vec(self)?;
        socket.write_all(&(text.len() as u64).to_le_bytes())?;
        socket.write_all(&text)
    }

    /// Tells a branch to end. It is a request without bytes, which the keeper of the snapshot passes over.
    pub(crate) fn send_stop(socket: &mut dyn io::Write) -> io::Result<()> {
        socket.write_all(&0_u64.to_le_bytes())
    }

    /// Reads the next request.
    pub(crate) fn receive(socket: &mut dyn io::Read) -> io::Result<Self> {
        let mut length = [0; 8];
        while length == [0; 8] {
            socket.read_exact(&mut length)?;
        }
        let mut text = vec![0; u64::from_le_bytes(length) as usize];
        socket.read_exact(&mut text)?;
        Ok(serde_json::from_slice(&text)?)
    }

    /// Passes `allows_exits` on to the programs.
    pub(crate) fn with_allowed_exits(mut self) -> Self {
        for host in &mut self.system.hosts {
            host.program.may_exit |= self.allows_exits;
        }
        self
    }

    /// Whether a part of the preparation is run, and not the plan.
    pub(crate) fn prepares(&self) -> bool {
        matches!(self.preparation, Preparation::Make(_)) || matches!(self.task, Task::StartAgain)
    }

    /// Whether the quirks of Linux are modelled: buffers and backlogs fill up, closed ports wait, and folders are unsorted.
    /// The preparation has none, since all seeds begin with its result, and a failure there would belong to no plan.
    pub(crate) fn has_quirks(&self) -> bool {
        !self.prepares()
    }

    /// Whether a test is recorded or played.
    pub(crate) fn is_test_run(&self) -> bool {
        !matches!(self.task, Task::Workload | Task::StartAgain)
    }

    pub(crate) fn branch(&self) -> Option<Branch> {
        self.branch.map(|(after_step, seed)| Branch { after_step, seed })
    }
}

/// Receives the lines from which a test is recorded: output, packets, hooks and rows. An error ends the run.
pub(crate) type Listener<'a> = &'a mut dyn FnMut(Line) -> Result<(), String>;

/// The prefix of the text of a [`Line::Hook`].
pub(crate) const HOOK_LINE: &str = r#"{"dacapo_test":"#;

/// The prefix of the text of an [`Observation::Announced`].
pub(crate) const STACK_LINE: &str = r#"{"dacapo_stack":"#;

/// A message from the supervisor to the engine.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Line {
    /// A record of the trace. Its step is ignored, since the recorder numbers the records.
    #[serde(skip)]
    Record(Record),
    /// The run is over at this time, in microseconds.
    End(u64, Ending),
    /// The run is frozen in a snapshot of this many bytes, and waits for the request of a branch.
    Frozen(u64),
    /// A run that is to be frozen, or a branch, has reached the branch point with this number.
    BranchPoint(usize),
    /// A program has made further system calls. Holds the hash of all calls of its incarnation.
    Calls(u64),
    /// A system call: its time in microseconds, its host, and its text.
    Call(u64, NodeName, String),
    /// The report of a handler or decision: its time in microseconds, its host's index, and its line.
    Step(u64, usize, String),
    /// A [`fold_report`]: its time in microseconds, its host's index, and its line.
    Fold(u64, usize, String),
    /// A program has begun to report on a read model.
    ReadModelBegun,
    /// The host at this index begins an incarnation. `is_former` says whether it runs the old release.
    Release {
        host: usize,
        is_former: bool,
    },
    /// The simulator has refused something that may cause a later failure. Holds a sentence with advice.
    Refused(String),
    /// The Python of this program has found no bytecode for many modules, one of them at this path.
    Uncompiled(String, String),
    /// A sentence that is shown to the user once.
    Advice(String),
    /// The supervisor waits for the person who controls the run from a console.
    Stop(Stop),
    Tables(RawReading),
    Report(databases::Report),
    Fixtures(Dump),
    SecondStart(SecondStart),
    Activity(Activity),
    /// The tables of a recorded test that have changed. `NoteOnRows` is a sentence on those that cannot be read.
    Rows(Vec<TableRows>),
    NoteOnRows(String),
    ServiceDisk(ServiceDisk),
    /// What a recorded test keeps outside of SQL, with the time in microseconds.
    Store(u64, StoreNews),
    /// The fixture of this request was not loaded completely.
    Unloaded(u32, LoadFailure),
    /// Something was sent at this time, in microseconds.
    Packet(u64, Packet),
    /// The hook of a test has written this line at this time, in microseconds.
    Hook(u64, String),
    Probed(ProbeReport),
    /// The last record is a call to a provider that is made to fail.
    FaultBegun,
    Hosts(Vec<HostReport>),
    Response(RunResponse),
    Moment(Moment),
    /// Something for the detail of a report, with its time in microseconds.
    Seen(u64, Observation),
}

/// What a recorded test stores outside of SQL; see [`Line::Store`]. The files are on the test's host.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum StoreNews {
    /// A dump of Redis, or why it has failed.
    Keys(redis::Address, Result<redis::Changes, String>),
    FileMade(String),
    FileRead(String),
    /// SQLite has locked this file, so fixtures contain its rows.
    FileIsDatabase(String),
}

/// What the prepared services did when they started a second time. Hosts are identified by their indices.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct SecondStart {
    /// What the start of a host has done, such as `adds to /data/notes`.
    pub(crate) effects: BTreeMap<usize, String>,
    /// Each pair is a caller and a host that it has reached.
    pub(crate) calls: BTreeSet<[usize; 2]>,
    /// The rows of each database, as (hosts that may have written them, rows).
    pub(crate) readings: Vec<(Vec<usize>, RawReading)>,
}

/// What is known only at the end of a trial's run. See [`ScriptRun`](crate::script::ScriptRun).
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ProbeReport {
    pub(crate) waited: crate::script::WaitReport,
    pub(crate) accesses: Vec<Access>,
    pub(crate) frames: Vec<crate::script::RequestFrames>,
    pub(crate) moments: Vec<Moment>,
    pub(crate) calls: Vec<Call>,
    pub(crate) hit: Option<Hit>,
    pub(crate) encounter: Option<Encounter>,
    pub(crate) gaps: BTreeSet<String>,
}

impl Line {
    /// Encodes the message as one line, without a newline. Records and plans use their own crates' functions: their derived code is
    /// large, and would be compiled here again.
    pub(crate) fn encode(&self) -> serde_json::Result<String> {
        match self {
            Self::Record(record) => Ok(trace::encode(record)),
            other => serde_json::to_string(&[other]),
        }
    }

    /// Reads what [`encode`](Self::encode) wrote: a record is an object, and anything else is in an array.
    pub(crate) fn decode(line: &str) -> serde_json::Result<Self> {
        if line.starts_with('[') {
            serde_json::from_str(line).map(|(other,)| other)
        } else {
            trace::decode(line).map(Self::Record)
        }
    }
}

/// Reads the line in which a program reports a fold.
pub(crate) fn fold_report(line: &str) -> serde_json::Result<Report> {
    #[derive(Deserialize)]
    struct Wrapped {
        dacapo_fold: Report,
    }
    serde_json::from_str::<Wrapped>(line).map(|line| line.dacapo_fold)
}

fn write_plan<S: Serializer>(plan: &Plan, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&plan.to_json())
}

fn read_plan<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Plan, D::Error> {
    Plan::from_json(&String::deserialize(deserializer)?).map_err(D::Error::custom)
}

/// How a run ended. Each text describes the problem for the user.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Ending {
    /// Everything was done.
    Done,
    /// Something did not finish in time. Holds what is known of the programs.
    Stuck(String),
    /// A program panicked or aborted. Holds its host and a description.
    Panicked(NodeName, String),
    /// A program that was ready has exited with an error. The run continues, unless its socket is closed.
    Exited(Exit),
    /// An assertion of a client has failed.
    Asserted(String),
    /// The test that was to be recorded has failed.
    TestFailed(String),
    /// A program that was ready once cannot start again.
    DoesNotRestart(String),
    /// A read model keeps failing, or stays behind.
    StaleReadModel(String),
    /// The failures of an old release have parked a key.
    ParkedByUpdate(String),
    /// An old release keeps failing at a request.
    FormerRouteFails(String),
    /// A step has emitted an event after its end.
    EmittedLate(String),
    /// The second run of a step has done something else than the first.
    RunsDiffer(String),
    /// A handler keeps asking for a call that can only fail.
    CallsForEver(String),
    /// The programs cannot be tested like this. The text says why, and what to do.
    Unusable(String),
    /// The run has reached a limit of the simulator. The text says which, and what to do.
    BeyondLimits(String),
    /// The simulator itself has failed. The text says why, and what to do.
    Broken(String),
}

/// An unexpected exit with an error.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Exit {
    pub(crate) host: NodeName,
    pub(crate) service: ServiceName,
    pub(crate) code: i32,
    /// The most informative line of its last output.
    pub(crate) said: String,
    /// Whether any fault had begun.
    pub(crate) after_fault: bool,
}
