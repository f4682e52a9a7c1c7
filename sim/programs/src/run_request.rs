//! What a supervisor is told of a run, and what it tells back.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::PathBuf,
};

use dacapo_core::{
    NodeName, ServiceName,
    trace::{self, Record},
};
pub(crate) use dacapo_harness::campaign::properties::{
    EVERYTHING_ENDS, FORMER_ROUTES_WORK, KEEPS_RUNNING, READ_MODELS_KEEP_UP, STARTS_AGAIN, STEPS_COMMIT_WHOLE,
    UPDATE_PARKS_NO_KEY,
};
use dacapo_harness::{Harm, Plan, engine::Branch, plan::TableRows};
use dacapo_properties::{Operation, of_programs::folds::Report};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

pub(crate) use crate::observe::{Observation, Packet};
use crate::{
    attendance::{Attendance, Stop},
    script::{
        Access, Call, Encounter, Hit, HostReport, LoadFailure, Moment, ParsedPlan, RunResponse, Script, databases,
    },
    system::{HostSpec, SystemSpec},
    tables::{
        copying::{ServiceDisk, activity::Activity},
        fixtures::{Dump, FixtureQuery, RawReading},
        redis,
    },
};

/// A run, as it is to be carried out.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RunRequest {
    #[serde(serialize_with = "write_plan", deserialize_with = "read_plan")]
    pub(crate) plan: ParsedPlan,
    pub(crate) system: SystemSpec,
    /// What customers ask at the end.
    pub(crate) inspections: Vec<Operation>,
    /// Draw with another seed from a step on: the last step before that, and the seed.
    pub(crate) branch: Option<(u64, u64)>,
    pub(crate) preparation: Preparation,
    pub(crate) bytecode: Bytecode,
    pub(crate) audit: Audit,
    pub(crate) attendance: Option<Attendance>,
    /// Each [`Packet`] is told.
    pub(crate) captures: bool,
    pub(crate) task: Task,
    /// The disks keep journals.
    pub(crate) can_lose_power: bool,
    /// Every program may exit, since another run is judged for that.
    pub(crate) allows_exits: bool,
    /// The run is frozen at a branch point, and further requests follow.
    pub(crate) freeze: Option<Freeze>,
}

/// What a run does about the services that its plan names as precompiled. A folder has one for each of them.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Bytecode {
    None,
    /// What they compile is saved in this folder.
    Collect(PathBuf),
    /// They begin with what is in this one.
    Given(PathBuf),
}

/// How a run is frozen.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Freeze {
    /// The number of the branch point.
    pub(crate) point: usize,
    /// The most memory that its snapshot may hold.
    pub(crate) bytes_max: u64,
    /// Plants a mistake in the rollback.
    #[cfg(test)]
    pub(crate) forgets_contents: bool,
}

/// Why a run is not frozen that would take too much memory.
pub(crate) const SNAPSHOTS_ARE_FULL: &str = "there is no room for one more; DACAPO_SNAPSHOT_MB sets their memory";

/// Whether a fault of the plan takes the power of a machine.
pub(crate) fn can_lose_power(plan: &Plan) -> bool {
    plan.faults.iter().any(|fault| {
        matches!(
            fault.what,
            Harm::PowerCut { .. } | Harm::Crash { silent: true, .. } | Harm::CrashSeveral { silent: true, .. }
        )
    })
}

/// Who asks the programs.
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

/// What is told of the system calls of programs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Audit {
    /// Nothing.
    None,
    /// Their hashes.
    Hash,
    /// Their hashes, and each call.
    List,
    /// Their hashes, and what is [`Observation`].
    Detail,
}

/// What a request has to do with the steps of preparation.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Preparation {
    /// There are none.
    None,
    /// They are run instead of the plan, and their result is saved in this folder.
    Make(PathBuf),
    /// The run begins from the result in this folder.
    Made(PathBuf),
}

/// The hosts that take part in the preparation: all up to the last one that has a step or a first start there.
pub(crate) fn prepared_hosts(hosts: &[HostSpec]) -> &[HostSpec] {
    let has_work =
        |it: &HostSpec| !it.steps.is_empty() || it.first_start.is_prepared || it.first_start.compiler.is_some();
    &hosts[..hosts.iter().rposition(has_work).map_or(0, |last| last + 1)]
}

impl RunRequest {
    /// A run that nobody watches, and in which no machine loses its power.
    pub(crate) const fn plain(plan: ParsedPlan, system: SystemSpec, preparation: Preparation, task: Task) -> Self {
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

    /// Sends it to a supervisor.
    pub(crate) fn send(&self, socket: &mut dyn io::Write) -> io::Result<()> {
        let text = serde_json::to_vec(self)?;
        socket.write_all(&(text.len() as u64).to_le_bytes())?;
        socket.write_all(&text)
    }

    /// Passes `allows_exits` on to the programs.
    pub(crate) fn with_allowed_exits(mut self) -> Self {
        for host in &mut self.system.hosts {
            host.program.may_exit |= self.allows_exits;
        }
        self
    }

    /// Gives the programs the volumes that the plan was found with.
    pub(crate) fn with_volumes_of_plan(mut self) -> Self {
        if self.system.hosts.iter().any(|host| !host.plain_volumes.is_empty()) && !self.plan.behaviour().compose_keys {
            self.system.hosts.iter_mut().for_each(|host| host.program.ignore_drivers());
        }
        self
    }

    /// How the simulator behaves in this run.
    pub(crate) fn behaviour(&self) -> dacapo_harness::plan::Behaviour {
        let mut behaviour = self.plan.behaviour();
        let mut roots = self.system.hosts.iter().filter_map(|host| host.root.as_ref()).peekable();
        // One preparation of installed programs serves plans of any age, so it has today's names.
        behaviour.compose_keys |= self.prepares() && roots.peek().is_none();
        // A plan from before there were images can be given some.
        behaviour.direct_exec = behaviour.direct_exec || roots.any(|root| !root.has_command("env", "/usr/bin"));
        behaviour
    }

    /// Whether a part of the preparation is run, and not the plan.
    pub(crate) fn prepares(&self) -> bool {
        matches!(self.preparation, Preparation::Make(_)) || matches!(self.task, Task::StartAgain)
    }

    /// Whether a test is recorded or played.
    pub(crate) fn is_of_test(&self) -> bool {
        !matches!(self.task, Task::Workload | Task::StartAgain)
    }

    pub(crate) fn branch(&self) -> Option<Branch> {
        self.branch.map(|(after_step, seed)| Branch { after_step, seed })
    }
}

/// It takes the lines from which a test is recorded: output, packets, hooks and rows. An error ends the run.
pub(crate) type Listener<'a> = &'a mut dyn FnMut(Line) -> Result<(), String>;

/// How the text of a [`Line::Hook`] begins.
pub(crate) const HOOK_LINE: &str = r#"{"dacapo_test":"#;

/// How the text of a [`Observation::Announced`] begins.
pub(crate) const STACK_LINE: &str = r#"{"dacapo_stack":"#;

/// What the supervisor tells.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Line {
    /// A record of the trace. Its step does not count: the recorder numbers them.
    #[serde(skip)]
    Record(Record),
    /// The run is over at this time, in microseconds.
    End(u64, Ending),
    /// The run is frozen in so many bytes, and waits for the request of a branch.
    Frozen(u64),
    /// A run that is to be frozen, or a branch, is at the branch point of this number.
    BranchPoint(usize),
    /// A program has made further system calls: a hash of all that its life has made.
    Calls(u64),
    /// A system call: its time in microseconds, its host, and its text.
    Call(u64, NodeName, String),
    /// The report of a handler or decision: its time in microseconds, its host's place, and its line.
    Step(u64, usize, String),
    /// A [`fold_report`]: its time in microseconds, its host's place, and its line.
    Fold(u64, usize, String),
    /// A program has begun to report on a read model.
    ReadModelBegun,
    /// The host at this place begins a life, of its former release or not.
    Release {
        host: usize,
        is_former: bool,
    },
    /// The simulator has refused something that may be the cause of a later failure: a sentence, with what to do.
    Refused(String),
    /// The Python of this program has found no bytecode for many modules, one of them at this path.
    Uncompiled(String, String),
    /// A sentence that the user is to read once.
    Advice(String),
    /// The supervisor waits for the person who attends the run.
    Stop(Stop),
    Tables(RawReading),
    Report(databases::Report),
    Fixtures(Dump),
    SecondStart(SecondStart),
    Activity(Activity),
    /// The tables of a recorded test that have changed, and a sentence on those that cannot be read.
    Rows(Vec<TableRows>),
    NoteOnRows(String),
    ServiceDisk(ServiceDisk),
    /// What a recorded test keeps outside of SQL, with the time in microseconds.
    Store(u64, StoreNews),
    /// The fixture of this request was not loaded whole.
    Unloaded(u32, LoadFailure),
    /// Something was sent at this time, in microseconds.
    Packet(u64, Packet),
    /// The hook of a test has written this line at this time, in microseconds.
    Hook(u64, String),
    Probed(ProbeReport),
    /// The last record is that of a call to a provider which is made to fail.
    FaultBegun,
    Hosts(Vec<HostReport>),
    Response(RunResponse),
    Moment(Moment),
    /// Something for the detail of a report, with its time in microseconds.
    Seen(u64, Observation),
}

/// See [`Line::Store`]. Files are those of the test's host.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum StoreNews {
    /// A dump of Redis, or why it has failed.
    Keys(redis::Address, Result<redis::Changes, String>),
    FileMade(String),
    FileRead(String),
    /// SQLite has locked it, so fixtures have its rows.
    FileIsDatabase(String),
}

/// What the prepared services have done when they started again. Hosts are their places.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct SecondStart {
    /// What the start of a host has done, such as `adds to /data/notes`.
    pub(crate) effects: BTreeMap<usize, String>,
    /// Each caller with a host that it has reached.
    pub(crate) calls: BTreeSet<[usize; 2]>,
    /// The rows of each database, after the hosts that may have written them.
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
    /// One line, without its end. Records and plans go through the functions of their own crates: their derived code is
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

fn read_plan<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ParsedPlan, D::Error> {
    Plan::from_json(&String::deserialize(deserializer)?).map(ParsedPlan::new).map_err(D::Error::custom)
}

/// How a run ended.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Ending {
    /// Everything was done.
    Done,
    /// Something was not done in time: what is known of the programs.
    Stuck(String),
    /// A program panicked or aborted: who and how.
    Panicked(NodeName, String),
    /// A program that was ready has ended with an error. The run goes on, unless its socket is closed.
    Exited(Exit),
    /// An assertion of a client has failed: whose, and how.
    Asserted(String),
    /// The test that was to be recorded has failed: how.
    TestFailed(String),
    /// A program that was ready once cannot start again: which, and how.
    DoesNotRestart(String),
    /// A read model keeps failing, or stays behind: which, and how.
    StaleReadModel(String),
    /// The failures of a former release have parked a key: which, and why.
    ParkedByUpdate(String),
    /// A former release keeps failing at a request: which, and how.
    FormerRouteFails(String),
    /// A step has emitted an event after its end: which, and where.
    EmittedLate(String),
    /// A handler keeps asking for a call that can only fail: which.
    CallsForEver(String),
    /// The programs cannot be tested like this: why, and what to do.
    Unusable(String),
    /// The run has met a limit of the simulator: which, and what to do.
    BeyondLimits(String),
    /// The simulator itself has failed: why, and what to do.
    Broken(String),
}

/// An exit with an error that nobody had asked for.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Exit {
    pub(crate) host: NodeName,
    pub(crate) service: ServiceName,
    pub(crate) code: i32,
    /// The line of its last output that says most.
    pub(crate) said: String,
    /// Whether any fault had begun.
    pub(crate) after_fault: bool,
}
