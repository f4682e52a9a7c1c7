//! The detail of a run of programs: its messages and file calls, each tied to the request that caused it.
//!
//! The detail is stored separately from the records, so it changes neither step numbers nor the fingerprint.

mod breach;
pub mod meaning;
mod request;
mod stored;

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{NodeName, Timestamp, finding::Source, readable::readable};
use serde::{Deserialize, Serialize};

pub use self::{
    breach::{Breach, Ending},
    request::Request,
    stored::{BREACH, DETAIL, PACKETS, STATES, STORY},
};
use crate::words::shortened;

/// A brief text leaves out the columns of a `SELECT` if they are longer than this.
const COLUMNS_CHARS_MAX: usize = 40;

/// All detail of a run.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Detail {
    /// What the programs did, ordered by id.
    pub actions: Vec<Action>,
    /// What went over connections, as a pcapng file.
    pub packets: Vec<u8>,
    /// The secrets seen in the run, kept until its source lines are masked. They are never stored.
    pub secrets: BTreeSet<String>,
    /// The hosts on which a process has loaded Node. They are never stored.
    pub node_hosts: BTreeSet<dacapo_core::NodeName>,
    /// By the first step of each operation of a history: the host that answered it, and the hosts that this one asked. Never stored.
    pub servers: BTreeMap<u64, Vec<NodeName>>,
    /// For a trial, what differs from calm runs.
    pub differing: Vec<meaning::Differing>,
    /// What led to the violation of its run.
    pub story: Vec<dacapo_core::finding::Line>,
    /// What the handlers, routes and folds of services on a bus did, in order. Only reported states are stored.
    pub invocations: Vec<dacapo_core::invocation::Invocation>,
    /// The id that has failed, if services on a bus have broken a rule.
    pub breach: Option<Breach>,
}

/// Something that a program did.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Action {
    /// The action's number, from 1, in the order of the run.
    pub id: u64,
    /// The step of the last record before the action.
    pub step: u64,
    /// When the action happened.
    pub at: Timestamp,
    /// The host that performed it.
    pub host: String,
    /// The process on that host.
    #[serde(skip_serializing_if = "is_default")]
    pub process: u32,
    /// Its thread.
    #[serde(skip_serializing_if = "is_default")]
    pub thread: u32,
    /// The kind of action.
    pub kind: Kind,
    /// A description in words, without secrets.
    pub text: String,
    /// The host at the other end.
    #[serde(skip_serializing_if = "is_default")]
    pub peer: String,
    /// The number of the connection, from 1.
    #[serde(skip_serializing_if = "is_default")]
    pub connection: u64,
    /// When the peer read the message.
    #[serde(skip_serializing_if = "is_default")]
    pub read_at: Option<Timestamp>,
    /// The table, key or path.
    #[serde(skip_serializing_if = "is_default")]
    pub object: String,
    /// The machine that has the file. Hosts with a common volume share one.
    #[serde(skip_serializing_if = "is_default")]
    pub machine: String,
    /// The number of the file on its machine.
    #[serde(skip_serializing_if = "is_default")]
    pub inode: u32,
    /// What it does to its object.
    #[serde(skip_serializing_if = "is_default")]
    pub effect: Effect,
    /// The step at which its [`Request`] began.
    #[serde(skip_serializing_if = "is_default")]
    pub request: Option<u64>,
    /// The message that it serves or answers.
    #[serde(skip_serializing_if = "is_default")]
    pub cause: Option<u64>,
    /// Whether `request` is a guess: the action may belong to another request, or to none.
    #[serde(skip_serializing_if = "is_default")]
    pub is_guess: bool,
    /// Whether the action has failed, or reports a failure.
    #[serde(skip_serializing_if = "is_default")]
    pub is_error: bool,
    /// Whether its host is a database.
    #[serde(skip_serializing_if = "is_default")]
    pub is_of_database: bool,
    /// Whether the story of the violation mentions it.
    #[serde(skip_serializing_if = "is_default")]
    pub is_told: bool,
    /// Whether it is one of the story's few steps that decide the outcome, such as a stale read and the write based on it.
    #[serde(skip_serializing_if = "is_default")]
    pub is_deciding: bool,
    /// Where in the application's source the action was made, if that is certain.
    #[serde(skip_serializing_if = "is_default")]
    pub source: Option<Box<Source>>,
    /// What it does to data.
    #[serde(skip)]
    pub meaning: meaning::Meaning,
}

/// The kinds of actions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Kind {
    /// A connection is made, or fails to be.
    Connect,
    /// A connection is closed, or breaks.
    Close,
    /// A message that expects a reply.
    Call,
    /// The reply to a `Call`.
    Reply,
    /// A message that is neither a call nor a reply.
    Message,
    /// A file is opened, read, changed, renamed or deleted.
    File,
    /// A file is synced.
    Sync,
    /// A file is locked or unlocked.
    Lock,
    /// A line of output.
    Log,
    /// A host stops while it serves the request.
    Stop,
    /// What the interrupted request would have done next in a run without faults.
    Undone,
    /// Threads are blocked when a stuck run ends.
    Wait,
    /// A remark about the detail itself.
    #[default]
    #[serde(other)]
    Note,
}

/// What an action does. Of several statements in one message, the greatest counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Effect {
    /// It is upkeep: it opens a file, sets up a connection, or is one of SQLite's own calls.
    Session,
    /// It begins or ends a transaction.
    Control,
    /// It reads.
    Read,
    /// The protocol does not say.
    #[default]
    Unknown,
    /// It may change something.
    Write,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Detail {
    /// The empty detail of a run that was not observed.
    pub const NONE: &'static Self = &Self {
        actions: Vec::new(),
        packets: Vec::new(),
        secrets: BTreeSet::new(),
        node_hosts: BTreeSet::new(),
        servers: BTreeMap::new(),
        differing: Vec::new(),
        story: Vec::new(),
        invocations: Vec::new(),
        breach: None,
    };

    /// The action with this id, unless it was left out.
    pub fn action(&self, id: u64) -> Option<&Action> {
        self.actions.get(self.actions.binary_search_by_key(&id, |it| it.id).ok()?)
    }

    /// The replies, by the ids of their calls.
    pub fn replies(&self) -> BTreeMap<u64, &Action> {
        self.actions.iter().rev().filter(|it| it.kind == Kind::Reply).filter_map(|it| Some((it.cause?, it))).collect()
    }

    /// Returns the actions that a trace shows after the record of `step`.
    pub(crate) fn after(&self, step: u64) -> impl Iterator<Item = &Action> {
        let rest = &self.actions[self.actions.partition_point(|it| it.step < step)..];
        rest.iter().take_while(move |it| it.step == step).filter(|it| it.kind != Kind::Undone)
    }

    /// Formats the actions of [`Self::after`] as lines, except for output and stops, which the records already show.
    pub fn lines_after(&self, step: u64) -> impl Iterator<Item = (String, &Action)> {
        self.after(step).filter(|it| !matches!(it.kind, Kind::Log | Kind::Stop)).map(|it| {
            let request = it.request.map(|step| format!("; for step {step}{}", if it.is_guess { "?" } else { "" }));
            let text = format!("{} [{}{}]", it.words(), it.place(), request.unwrap_or_default());
            let text = readable(text.trim_end_matches(" []")).into_owned();
            (format!("  {:<11} {:>9}  {:<16} {text}", "·", it.at.to_string(), it.host), it)
        })
    }
}

impl Action {
    /// Creates an action with only a kind and a text.
    pub fn new(kind: Kind, text: String) -> Self {
        Self { kind, text, ..Self::default() }
    }

    /// Whether it is this host's.
    pub fn is_on(&self, host: &NodeName) -> bool {
        self.host == host.as_str()
    }

    /// Whether it is a message.
    pub const fn is_message(&self) -> bool {
        matches!(self.kind, Kind::Call | Kind::Reply | Kind::Message)
    }

    /// Whether it is a call on a file.
    pub const fn is_on_file(&self) -> bool {
        matches!(self.kind, Kind::File | Kind::Sync | Kind::Lock)
    }

    /// Whether it is a request of HTTP.
    pub fn is_http(&self) -> bool {
        self.kind == Kind::Call && self.object.starts_with('/')
    }

    /// Whether the action is collapsed by default: the upkeep of a connection, or a database's internal work.
    pub fn is_routine(&self) -> bool {
        let is_upkeep = matches!(self.kind, Kind::Connect | Kind::Close) || self.effect == Effect::Session;
        let is_inside = self.is_of_database && (self.is_on_file() || self.kind == Kind::Log);
        !self.is_told && (is_inside || (is_upkeep && !self.is_error))
    }

    /// `→ db-0: COMMIT`, or `syncs /data/log`.
    pub fn words(&self) -> String {
        if self.is_message() { format!("→ {}: {}", self.peer, self.text) } else { self.text.clone() }
    }

    /// Says where on its host the action happened: `process 7, thread 9, connection 3`. A main thread is left out.
    pub(crate) fn place(&self) -> String {
        let thread = if self.thread == self.process { 0 } else { self.thread };
        let all = [("process", self.process.into()), ("thread", thread.into()), ("connection", self.connection)];
        all.iter().filter(|(_, n)| *n > 0).map(|(name, n)| format!("{name} {n}")).collect::<Vec<_>>().join(", ")
    }

    /// Shortens the text to `chars_max` characters. A long statement first loses the quotes and columns that frameworks write.
    pub fn brief(&self, chars_max: usize) -> String {
        shortened(&self.plain(chars_max), chars_max)
    }

    /// Returns the text. SQL that is longer than `chars_max` loses its quotes, table prefixes and long lists of columns.
    pub fn plain(&self, chars_max: usize) -> String {
        let mut text = self.text.clone();
        let is_sql = ["select", "insert", "update", "delete"].contains(&&*text.get(..6).unwrap_or("").to_lowercase());
        let has_table = !self.object.is_empty() && !self.object.starts_with('/');
        if is_sql && has_table && text.chars().count() > chars_max {
            text = text.replace(['"', '`'], "").replace(&format!("{}.", self.object), "");
            let lowercase = text.to_ascii_lowercase();
            if let Some(from) =
                lowercase.find(" from ").filter(|at| *at > COLUMNS_CHARS_MAX && lowercase.starts_with("select "))
            {
                text.replace_range("select ".len()..from, "…");
            }
        }
        text
    }
}

/// Whether a line of output seems to report a failure.
pub fn reports_error(line: &str) -> bool {
    const SIGNS: &str = "error|exception|fatal|panic|critical|fail|cannot |could not |unable to |refused|timed out|econn|\
                         epipe|etimedout|denied|deadlock";
    let line = line.to_lowercase();
    // Indented lines are the frames of a backtrace.
    !line.starts_with([' ', '\t']) && SIGNS.split('|').any(|sign| line.contains(sign))
}

/// Splits a text into words and numbers. Two texts that share one are taken to be about the same thing.
pub fn values(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric() && !matches!(it, '.' | '-' | '_')).filter(|word| !word.is_empty())
}
