//! Access sets: what a request and its background work read and write.

use std::collections::BTreeSet;

use dacapo_core::ServiceName;
use dacapo_harness::plans::plan::Step;
use serde::{Deserialize, Serialize};

use super::{Part, ScriptRun, databases::HiddenUse};

/// Something that requests share.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Resource {
    /// In lower case, without its schema.
    Table(String),
    /// A key in Redis.
    Key(String),
    File(String),
    Provider(ServiceName),
    /// A service whose protocol cannot be read. Any message may read and write.
    Opaque(ServiceName),
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum AccessKind {
    /// It neither reads nor writes, like a `BEGIN`, a `ROLLBACK` or a log-in.
    #[default]
    Control,
    Read,
    /// A write that persists only once its transaction commits.
    PendingWrite,
    /// A write that persists at once, or a call to a provider that is not a read.
    Write,
    /// Its writes are all those of its transaction.
    Commit,
}

/// A statement, a command, a call to a provider, or a call on a file.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Access {
    /// The request that was sent last.
    pub(crate) request: (Part, u32),
    /// How long after that request's response the access came. `None` if it came before.
    pub(crate) late_us: Option<u64>,
    /// The step at which a hold can stop this access. Only the accesses of a tried request have one.
    pub(crate) step: Option<Step>,
    /// The indices of the two hosts, if it is a message on a connection that outlasts the request.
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

/// A frame of a call stack.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Frame {
    /// The file as the runtime names it. For Go, that is its path when it was compiled.
    pub(crate) path: String,
    /// The first line of a file is 1.
    pub(crate) line: u32,
    /// Such as `wallet` in Python, and `main.(*Shop).pay` in Go.
    pub(crate) function: String,
}

/// The accesses of one request in a baseline, in order. What the programs also do when idle is left out.
#[derive(Debug, Clone, Default)]
pub(crate) struct AccessSet {
    pub(crate) accesses: Vec<Access>,
}

impl AccessSet {
    /// Returns the access set of a request in a traced run.
    pub(crate) fn of(run: &ScriptRun, part: Part, id: u32) -> Self {
        Self { accesses: run.accesses.iter().filter(|access| access.request == (part, id)).cloned().collect() }
    }

    pub(crate) fn reads(&self) -> BTreeSet<&Resource> {
        self.accesses.iter().flat_map(|access| &access.reads).collect()
    }

    /// Returns what the request changes permanently.
    pub(crate) fn writes(&self) -> BTreeSet<&Resource> {
        let lasting = self.accesses.iter().filter(|access| access.kind != AccessKind::PendingWrite);
        lasting.flat_map(|access| &access.writes).collect()
    }

    /// Returns how long its background work continues after the response.
    pub(crate) fn work_us(&self) -> u64 {
        self.accesses.iter().filter_map(|access| access.late_us).max().unwrap_or_default()
    }
}

/// Replaces the ids in a name: `cart:17` becomes `cart:#:`.
pub(crate) fn without_ids(name: &str) -> String {
    let mut general = String::new();
    for word in name.split([':', '/', '.']) {
        general.extend([if word.contains(char::is_numeric) { "#" } else { word }, ":"]);
    }
    general
}
