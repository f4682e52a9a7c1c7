//! A recorded run: a directory with a manifest, a trace and an ordinary store.
//!
//! | file | what it holds |
//! |---|---|
//! | `run.json` | the [`Manifest`]: what was run, how it ended, its faults, how to see it again |
//! | `trace.jsonl` | every record, a line each, as [`dacapo_core::trace::encode`] writes them |
//! | `log.db` | the log at the end of the run, as a store; absent if no bus took part |
//! | `breach.json`, `check.db` | the id that has failed; the verdicts of the invariants on that log |
//! | `detail.jsonl`, `story.json`, `packets.pcapng` | the [detail](crate::detail) of a run of programs |
//!
//! `dacapo_reporting::run::write` makes such a directory.

mod asked;
mod beside;
mod conflicts;
mod deliveries;
mod knew;
mod messages;
mod moment;
mod owners;
mod rows;
mod story;

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use dacapo_core::{
    store::StoreError,
    trace::{self, InProgram, Record, What},
};
use serde::{Deserialize, Serialize};

pub use beside::{Beside, Side, divergence, telling};
pub use conflicts::conflicts;
pub use deliveries::{Delivery, deliveries};
pub use knew::{Knew, Known};
pub use messages::{Fate, Message, messages};
pub use moment::Moment;
pub use owners::Owner;
pub(crate) use rows::service_of;
pub use rows::{Life, Open, Row, RowKind, Rows, lanes};

/// The version of a recorded run. In version 1 the engine `stack` was called `turmoil`; version 3 has more kinds of
/// records, and later ones have plans of their version.
pub const VERSION: u32 = 7;
/// The manifest's file.
pub const MANIFEST: &str = "run.json";
/// The trace's file.
pub const TRACE: &str = "trace.jsonl";
/// The store's file.
pub const LOG: &str = "log.db";

/// What was run, and what came of it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Manifest {
    /// [`VERSION`].
    pub version: u32,
    /// A short name, such as `seed 6`.
    pub name: String,
    /// The seed from which the plan was drawn.
    pub seed: u64,
    /// What was simulated.
    pub scenario: String,
    /// The name of the profile of faults.
    pub profile: String,
    /// The name of the engine that ran it.
    pub engine: String,
    /// The planted bug.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    /// The chained hash of the trace.
    pub fingerprint: String,
    /// Which code was run.
    pub provenance: String,
    /// How long it took in the simulated world.
    pub simulated_us: u64,
    /// The property that was violated, or `None` if all held.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub violation: Option<Violation>,
    /// The step from which the run was bound to fail, or `None` if that was not searched for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blamed: Option<Blamed>,
    /// The plan's faults.
    pub faults: Vec<Fault>,
    /// What customers were to do.
    pub operations: Vec<Operation>,
    /// The properties, each with the number of checks at which it could have failed.
    pub properties: Vec<(String, u64)>,
    /// Commands that can be pasted as they are, each with what it does.
    pub commands: Vec<(String, String)>,
    /// The command that repeats the run; `--without-fault N` may follow.
    pub replay: String,
    /// Related runs to compare with: a description of each, and the name of its directory.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub beside: Vec<(String, String)>,
    /// Why the store does not hold the whole log, if it does not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_note: Option<String>,
}

/// A broken property.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// The property's name.
    pub property: String,
    /// The sentence that states the property.
    pub sentence: String,
    /// Who did what: what was [seen](Self::seen), and below it the story and the
    /// timeline, if there are any.
    pub message: String,
    /// The step at which it was seen, or 0 for the end of the run.
    pub step: u64,
    /// The steps that belong to it.
    pub steps: Vec<u64>,
}

/// Separates what was seen from the story in a violation's message.
const STORY_HEADER: &str = "\n\nWhat led to it:\n";

/// Precedes the timeline in a violation's message.
const TIMELINE_HEADER: &str = "\n\nRequests and faults:\n";

impl Violation {
    /// Adds the story to the message, one sentence per line.
    pub fn add_story(&mut self, story: &[String]) {
        if !story.is_empty() {
            self.message = [self.seen(), STORY_HEADER, &story.join("\n")].concat();
        }
    }

    /// Adds the timeline after the story: the requests and faults of the run, one per line.
    pub fn list(&mut self, timeline: &[String]) {
        if !timeline.is_empty() {
            self.message = [self.before_timeline(), TIMELINE_HEADER, &timeline.join("\n")].concat();
        }
    }

    /// What the property saw.
    pub fn seen(&self) -> &str {
        let message = self.before_timeline();
        message.rsplit_once(STORY_HEADER).map_or(message, |(seen, _)| seen)
    }

    /// What led to it, in sentences.
    pub(crate) fn story(&self) -> Vec<&str> {
        self.before_timeline().rsplit_once(STORY_HEADER).map_or_else(Vec::new, |(_, story)| story.lines().collect())
    }

    /// Returns the requests and faults of the run. It is empty if the story already describes them.
    pub(crate) fn timeline(&self) -> Vec<&str> {
        self.message.rsplit_once(TIMELINE_HEADER).map_or_else(Vec::new, |(_, timeline)| timeline.lines().collect())
    }

    /// Whether its sentence says more than its name.
    pub(crate) fn has_sentence(&self) -> bool {
        crate::words::says_more(&self.sentence, &self.property)
    }

    fn before_timeline(&self) -> &str {
        self.message.rsplit_once(TIMELINE_HEADER).map_or(&self.message, |(before, _)| before)
    }
}

/// A fault of the plan.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// Its number in the plan.
    pub id: u32,
    /// Its family.
    pub family: String,
    /// A description in words.
    pub text: String,
    /// The nodes that it hits. It is empty if it hits all, or none in particular.
    pub hosts: Vec<String>,
    /// Whether the violation needs this fault, so that the property holds without it. `None` if that was not tried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needed: Option<bool>,
    /// The directions in which no traffic passes while it lasts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cut: Vec<Way>,
    /// What is wrong with the clocks of its hosts, in a word or two, such as `+1.5 s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<String>,
}

/// One direction of traffic between two sets of nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Way {
    /// The senders.
    pub from: Vec<String>,
    /// The receivers.
    pub to: Vec<String>,
}

/// The step from which most possible continuations of a run fail.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blamed {
    /// The step.
    pub step: u64,
    /// How sure that is, and how likely failure was before and after, in words.
    pub text: String,
}

/// What a customer was to do.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// Its number in the plan.
    pub id: u64,
    /// The earliest time at which it is sent.
    pub at_us: u64,
    /// The customer who sends it.
    pub customer: String,
    /// A description in words.
    pub text: String,
}

/// Why a directory cannot be read, or written, as a run.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// An operation on the file system has failed.
    #[error("cannot {doing} {}: {source}; use the directory of a recorded run", path.display())]
    Io {
        /// What was tried.
        doing: &'static str,
        /// With which file.
        path: PathBuf,
        /// Why not.
        source: io::Error,
    },
    /// One of the run's files has an unexpected format.
    #[error("{} is not a file of a recorded run: {why}; record the run again", path.display())]
    Malformed {
        /// Which file.
        path: PathBuf,
        /// What is wrong.
        why: String,
    },
    /// The run's store has failed.
    #[error("{0}")]
    Store(#[from] StoreError),
}

/// A recorded run in memory.
#[derive(Debug, Clone)]
pub struct Run {
    /// Its directory's name.
    pub id: String,
    /// Where it is.
    pub path: PathBuf,
    /// What was run.
    pub manifest: Manifest,
    /// Every record, in order.
    pub records: Arc<[Record]>,
}

impl Run {
    /// Whether a directory holds a run.
    pub fn is_at(path: &Path) -> bool {
        path.join(MANIFEST).is_file()
    }

    /// Reads a run.
    pub fn open(path: &Path) -> Result<Self, RunError> {
        let manifest = manifest(path)?;
        let file = path.join(TRACE);
        let text = read(&file)?;
        let records: Result<Vec<Record>, _> =
            text.lines().filter(|line| !line.trim().is_empty()).map(trace::decode).collect();
        let records = records.map_err(|error| RunError::Malformed { path: file, why: error.to_string() })?;
        Ok(Self { id: id_of(path), path: path.to_owned(), manifest, records: records.into() })
    }

    /// The record of a step.
    pub fn at(&self, step: u64) -> Option<&Record> {
        let index = usize::try_from(step.checked_sub(1)?).ok()?;
        self.records.get(index).filter(|record| record.step == step)
    }

    /// Whether a bus took part. Otherwise there are no events and no log, only hosts and what they said.
    pub fn has_bus(&self) -> bool {
        has_bus(&self.records)
    }

    /// Whether it is a trial of a recorded test, in which no fault is drawn.
    pub fn is_trial(&self) -> bool {
        self.records.iter().any(|record| matches!(record.what, What::Program(InProgram::Trial { .. })))
    }

    /// Returns the path of the run's log, which exists if a bus took part.
    pub fn log(&self) -> PathBuf {
        self.path.join(LOG)
    }

    /// The step that the run is about: the violation's, or the last.
    pub fn point(&self) -> u64 {
        let last = self.records.last().map_or(0, |record| record.step);
        self.manifest
            .violation
            .as_ref()
            .map_or(last, |violation| if violation.step == 0 { last } else { violation.step })
    }
}

/// Whether a bus took part in a run with these records. Without any records that is unknown, and the result is `true`.
pub fn has_bus(records: &[Record]) -> bool {
    let is_of_bus = |record: &Record| {
        matches!(
            record.what,
            What::Recovered { .. }
                | What::Full {}
                | What::Found { .. }
                | What::CommitSubmitted { .. }
                | What::CommitDurable { .. }
                | What::FrameSent { .. }
                | What::FrameReceived { .. }
        )
    };
    records.is_empty() || records.iter().any(is_of_bus)
}

/// Reads only the manifest of a run.
pub fn manifest(path: &Path) -> Result<Manifest, RunError> {
    let file = path.join(MANIFEST);
    let malformed = |why: String| RunError::Malformed { path: file.clone(), why };
    let mut manifest: Manifest = serde_json::from_str(&read(&file)?).map_err(|error| malformed(error.to_string()))?;
    match manifest.version {
        2..=VERSION => {}
        1 => upgrade_version_1(&mut manifest),
        version => {
            return Err(malformed(format!("it is of version {version}, this program reads versions up to {VERSION}")));
        }
    }
    Ok(manifest)
}

/// Upgrades a manifest of version 1: renames the engine `turmoil` to `stack`, also in its commands.
fn upgrade_version_1(manifest: &mut Manifest) {
    let Manifest { engine, commands, replay, .. } = manifest;
    if engine == "turmoil" {
        "stack".clone_into(engine);
    }
    for command in commands.iter_mut().map(|(_, command)| command).chain([replay]) {
        *command = command.replace("--engine turmoil", "--engine stack");
    }
}

/// The runs below a directory, by name. Those that cannot be read are left out, and [`unreadable`] says why.
pub fn list(path: &Path) -> Result<Vec<(String, Manifest)>, RunError> {
    Ok(run_directories(path)?.iter().filter_map(|path| Some((id_of(path), manifest(path).ok()?))).collect())
}

/// Why runs below a directory cannot be read, such as those of another version.
pub fn unreadable(path: &Path) -> Result<Vec<RunError>, RunError> {
    Ok(run_directories(path)?.iter().filter_map(|path| manifest(path).err()).collect())
}

/// Returns the directories of the runs in `path`, sorted by name.
fn run_directories(path: &Path) -> Result<Vec<PathBuf>, RunError> {
    let io = |source| RunError::Io { doing: "read", path: path.to_owned(), source };
    let mut found = Vec::new();
    for entry in fs::read_dir(path).map_err(io)? {
        let path = entry.map_err(io)?.path();
        if Run::is_at(&path) {
            found.push(path);
        }
    }
    found.sort_by_cached_key(|path| id_of(path));
    Ok(found)
}

/// Returns a run's id for URLs, which is the name of its directory.
pub fn id_of(path: &Path) -> String {
    let whole = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    whole.file_name().map_or_else(|| "run".to_owned(), |name| name.to_string_lossy().into_owned())
}

fn read(path: &Path) -> Result<String, RunError> {
    fs::read_to_string(path).map_err(|source| RunError::Io { doing: "read", path: path.to_owned(), source })
}
