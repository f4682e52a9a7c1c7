//! What a supervisor is told of a run, and what it tells back.

use std::{fmt, net::SocketAddr, path::PathBuf};

use dacapo_core::{
    NodeName, ServiceName,
    trace::{self, Record},
};
use dacapo_harness::{Plan, engine::Branch};
use dacapo_properties::{Operation, of_programs::folds::Report};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use crate::deployment::Deployment;

/// A run, as it is to be carried out.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RunRequest {
    #[serde(serialize_with = "write_plan", deserialize_with = "read_plan")]
    pub(crate) plan: Plan,
    pub(crate) hosts: Vec<HostSpec>,
    /// What customers ask at the end.
    pub(crate) inspections: Vec<Operation>,
    /// Draw with another seed from a step on: the last step before that, and the seed.
    pub(crate) branch: Option<(u64, u64)>,
    /// How long a run goes on when all operations have ended, in microseconds: for what programs do by themselves.
    pub(crate) settle_us: u64,
    /// The function that does what customers do, as an offset in this program.
    pub(crate) client: Option<usize>,
    pub(crate) preparation: Preparation,
    pub(crate) audit: Audit,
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
}

/// What a request has to do with the steps of preparation.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Preparation {
    /// There are none.
    None,
    /// They are run instead of the plan, and their result is saved in this folder.
    Make(PathBuf),
    /// The run begins from the result in this folder.
    Made(PathBuf),
}

/// The hosts that take part in the preparation: all up to the last one that has a step.
pub(crate) fn prepared_hosts(hosts: &[HostSpec]) -> &[HostSpec] {
    &hosts[..hosts.iter().rposition(|host| !host.steps.is_empty()).map_or(0, |last| last + 1)]
}

impl RunRequest {
    /// Whether the steps of preparation are run, and not the plan.
    pub(crate) fn prepares(&self) -> bool {
        matches!(self.preparation, Preparation::Make(_))
    }

    pub(crate) fn branch(&self) -> Option<Branch> {
        self.branch.map(|(after_step, seed)| Branch { after_step, seed })
    }
}

/// A host that runs a program.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct HostSpec {
    pub(crate) name: NodeName,
    pub(crate) service: ServiceName,
    pub(crate) code: CodeSpec,
    /// Its steps of preparation.
    pub(crate) steps: Vec<CodeSpec>,
    pub(crate) variables: Vec<(String, String)>,
    /// What is on its disk before the run.
    pub(crate) files: Vec<(PathBuf, Vec<u8>)>,
    /// Files and folders of the real machine that are copied there: to where, and from where.
    pub(crate) copies: Vec<(PathBuf, PathBuf)>,
    /// Where it starts; none: at the root.
    pub(crate) directory: Option<PathBuf>,
    /// A path that it answers with a 2xx when it is ready; none: it is ready when it listens.
    pub(crate) probe: Option<String>,
    /// Whether it is meant to end with an error now and then.
    pub(crate) may_exit: bool,
    /// The signal that asks it to end.
    pub(crate) stop_signal: u32,
    /// Hosts with one name here have their files in common.
    pub(crate) machine: String,
    /// Where it takes requests of customers; none: at the lowest port at which it listens.
    pub(crate) port: Option<u16>,
    pub(crate) deployment: Deployment,
}

/// What a host runs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum CodeSpec {
    /// A function, as an offset in this program.
    Function(usize),
    /// A finished program with its arguments.
    Program(PathBuf, Vec<String>),
}

impl fmt::Display for CodeSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Function(_) => f.write_str("a function of the test"),
            Self::Program(path, arguments) => {
                write!(f, "{}", path.display())?;
                arguments.iter().try_for_each(|argument| write!(f, " {argument}"))
            }
        }
    }
}

/// What the supervisor tells.
#[derive(Debug)]
pub(crate) enum Line {
    /// A record of the trace. Its step does not count: the recorder numbers them.
    Record(Record),
    /// The run is over at this time, in microseconds.
    End(u64, Ending),
    /// A program has made further system calls: a hash of all that its life has made.
    Calls(u64),
    /// A system call: its time in microseconds, its host, and its text.
    Call(u64, NodeName, String),
    /// A [`fold_report`]: its time in microseconds, its host's place, and its line.
    Fold(u64, usize, String),
}

impl Line {
    /// One line, without its end. Records and plans go through the functions of their own crates: their derived code is
    /// large, and would be compiled here again.
    pub(crate) fn encode(&self) -> serde_json::Result<String> {
        match self {
            Self::Record(record) => Ok(trace::encode(record)),
            Self::End(at_us, ending) => serde_json::to_string(&(at_us, ending)),
            Self::Fold(at_us, host, text) => Ok(format!("+{}", serde_json::to_string(&(at_us, host, text))?)),
            Self::Calls(hash) => Ok(format!("#{hash}")),
            Self::Call(at_us, host, text) => Ok(format!("@{}", serde_json::to_string(&(at_us, host, text))?)),
        }
    }

    /// Reads what [`encode`](Self::encode) wrote: a record is an object, the end an array, and the others have a sign.
    pub(crate) fn decode(line: &str) -> serde_json::Result<Self> {
        if let Some(hash) = line.strip_prefix('#') {
            serde_json::from_str(hash).map(Self::Calls)
        } else if let Some(call) = line.strip_prefix('@') {
            serde_json::from_str(call).map(|(at_us, host, text)| Self::Call(at_us, host, text))
        } else if let Some(fold) = line.strip_prefix('+') {
            serde_json::from_str(fold).map(|(at_us, host, text)| Self::Fold(at_us, host, text))
        } else if line.starts_with('[') {
            serde_json::from_str(line).map(|(at_us, ending)| Self::End(at_us, ending))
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

/// The begin of a line that says more than a program's text: a record of its own, or what the loaded library has to
/// say.
pub(crate) const MARK: char = '\u{1e}';

/// What the bus tells its supervisor, as a line behind the [`MARK`].
#[derive(Debug)]
pub(crate) enum BusLine {
    /// A record. Its step, time and node do not count.
    Record(Record),
    /// The store is given the commit of this record. It may become durable at any moment from now on.
    Committing(Record),
    /// That commit is durable.
    Durable,
    /// The connection of this number comes from there.
    Peer(u64, SocketAddr),
}

impl BusLine {
    /// The line, with its mark and its end.
    #[cfg(feature = "bus")]
    pub(crate) fn encode(&self) -> String {
        match self {
            Self::Record(record) => format!("{MARK}@{}\n", trace::encode(record)),
            Self::Committing(record) => format!("{MARK}?{}\n", trace::encode(record)),
            Self::Durable => format!("{MARK}!\n"),
            Self::Peer(connection, peer) => format!("{MARK}>{connection} {peer}\n"),
        }
    }

    /// Reads what stands behind the mark; none if it is no such line.
    pub(crate) fn decode(marked: &str) -> Option<serde_json::Result<Self>> {
        Some(match marked.split_at_checked(1)? {
            ("@", record) => trace::decode(record).map(Self::Record),
            ("?", record) => trace::decode(record).map(Self::Committing),
            ("!", "") => Ok(Self::Durable),
            (">", rest) => {
                let (connection, peer) = rest.split_once(' ')?;
                Ok(Self::Peer(connection.parse().ok()?, peer.parse().ok()?))
            }
            _ => return None,
        })
    }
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
    /// A program that was ready once cannot start again: which, and how.
    DoesNotRestart(String),
    /// The programs cannot be tested like this: why, and what to do.
    Unusable(String),
    /// The run has met a limit of the simulator: which, and what to do.
    BeyondLimits(String),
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
