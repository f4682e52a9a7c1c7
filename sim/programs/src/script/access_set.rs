//! What a request and its background work read and write.

use std::collections::BTreeSet;

use dacapo_core::ServiceName;
use dacapo_harness::plan::Step;
use serde::{Deserialize, Serialize};

use super::{Part, ScriptRun, databases::HiddenUse};

/// Something that requests share.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Resource {
    /// In small letters, without its schema.
    Table(String),
    /// Of Redis.
    Key(String),
    File(String),
    Provider(ServiceName),
    /// A service whose protocol cannot be read. Any message may read and write.
    Opaque(ServiceName),
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum AccessKind {
    /// It neither reads nor writes, as a `BEGIN`, a `ROLLBACK` or a log-in.
    #[default]
    Control,
    Read,
    /// A write that lasts only once its transaction commits.
    PendingWrite,
    /// A write that lasts at once, or a call to a provider that is no read.
    Write,
    /// Its writes are all those of its transaction.
    Commit,
}

/// A statement, a command, a call to a provider, or a call on a file.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Access {
    /// The request that was sent last.
    pub(crate) request: (Part, u32),
    /// How long after that request's response it came; none if before.
    pub(crate) late_us: Option<u64>,
    /// Where a hold stops it from happening. Only accesses of a tried request have one.
    pub(crate) step: Option<Step>,
    /// The places of the two hosts, if it is a message on a connection that outlasts the request.
    pub(crate) link: Option<[usize; 2]>,
    /// How many of the run's moments came before it.
    pub(crate) moment: usize,
    pub(crate) kind: AccessKind,
    pub(crate) reads: BTreeSet<Resource>,
    pub(crate) writes: BTreeSet<Resource>,
    pub(crate) unseen: HiddenUse,
    /// Such as `UPDATE of seats`, without any value.
    pub(crate) name: String,
    /// Such as `UPDATE`, `POST` or `rename`.
    pub(crate) verb: String,
    /// The digest of its words, without values, if it is a statement of SQL.
    pub(crate) statement: Option<u64>,
}

/// All frames that one service had on its stacks at the accesses of a request, and of its background work.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RequestFrames {
    pub(crate) request: (Part, u32),
    pub(crate) service: ServiceName,
    pub(crate) frames: BTreeSet<Frame>,
}

/// A call that is under way.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Frame {
    /// The file as the runtime names it. For Go, that is its path when it was compiled.
    pub(crate) path: String,
    /// The first line of a file is 1.
    pub(crate) line: u32,
    /// Such as `wallet` in Python, and `main.(*Shop).pay` in Go.
    pub(crate) function: String,
}

/// The accesses of one request in a baseline, in their order. What the programs also do when idle is left out.
#[derive(Debug, Clone, Default)]
pub(crate) struct Footprint {
    pub(crate) accesses: Vec<Access>,
}

impl Footprint {
    /// That of a request in a run that was traced.
    pub(crate) fn of(run: &ScriptRun, part: Part, id: u32) -> Self {
        Self { accesses: run.accesses.iter().filter(|access| access.request == (part, id)).cloned().collect() }
    }

    pub(crate) fn reads(&self) -> BTreeSet<&Resource> {
        self.accesses.iter().flat_map(|access| &access.reads).collect()
    }

    /// What it changes for good.
    pub(crate) fn writes(&self) -> BTreeSet<&Resource> {
        let lasting = self.accesses.iter().filter(|access| access.kind != AccessKind::PendingWrite);
        lasting.flat_map(|access| &access.writes).collect()
    }

    /// For how long after the response its background work goes on.
    pub(crate) fn work_us(&self) -> u64 {
        self.accesses.iter().filter_map(|access| access.late_us).max().unwrap_or_default()
    }
}

/// Makes `cart:#:` of `cart:17`.
pub(crate) fn without_ids(name: &str) -> String {
    let mut general = String::new();
    for word in name.split([':', '/', '.']) {
        general.extend([if word.contains(char::is_numeric) { "#" } else { word }, ":"]);
    }
    general
}
