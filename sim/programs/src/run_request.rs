//! What a supervisor is told of a run, and what it tells back.

use std::path::PathBuf;

use dacapo_core::{NodeName, ServiceName, trace::What};
use dacapo_harness::{Plan, engine::Branch};
use dacapo_properties::Operation;
use serde::{Deserialize, Serialize};

/// A run, as it is to be carried out.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RunRequest {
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
}

impl RunRequest {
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
    pub(crate) variables: Vec<(String, String)>,
    /// What is on its disk before the run.
    pub(crate) files: Vec<(PathBuf, Vec<u8>)>,
    /// Hosts with one name here have their files in common.
    pub(crate) machine: String,
    /// Where it takes requests of customers; none: at the lowest port at which it listens.
    pub(crate) port: Option<u16>,
}

/// What a host runs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum CodeSpec {
    /// A function, as an offset in this program.
    Function(usize),
    /// A finished program with its arguments.
    Program(PathBuf, Vec<String>),
}

/// What the supervisor tells.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Line {
    /// A record of the trace, with the run's time in microseconds.
    Record(u64, NodeName, What),
    /// The run is over at this time.
    End(u64, Ending),
}

/// How a run ended.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Ending {
    /// Everything was done.
    Done,
    /// Something was not done in time: what is known of the programs.
    Stuck(String),
    /// A program panicked, aborted, or did not stop to compute: who and how.
    Panicked(NodeName, String),
}
