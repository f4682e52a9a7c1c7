//! Gathers what led to a record: earlier records about the same event, operation, connection, commit, key or node.
//!
//! The five records just before a difference are mostly about something else. To see why an event was delivered
//! differently, a reader needs its publishing, its commit and its previous deliveries, however long ago they were.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt,
    sync::{Arc, Mutex, PoisonError},
};

use dacapo_core::{
    Key, NodeName, Position,
    trace::{Frame, Record, What},
    wire::{FromBus, ToBus},
};

use crate::{
    plans::plan::{Plan, PlanError},
    runs::{
        recorder::Keep,
        run::{RunOptions, Runner},
    },
};

/// Records kept of each subject.
const RECORDS_PER_SUBJECT: usize = 4;
/// Only this many subjects of a record are used, the most informative ones. A commit may name hundreds.
const SUBJECTS_MAX: usize = 6;

/// What a record is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Subject {
    /// A customer's operation.
    Operation(u64),
    /// An event of the log.
    Event(Position),
    /// A commit of the bus, by its number.
    Commit(u64),
    /// A key.
    Key(Key),
    /// A fault of the plan.
    Fault(u32),
    /// A connection, as a node numbers it.
    Connection(NodeName, u64),
    /// Whatever a node did.
    Node(NodeName),
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Operation(operation) => write!(f, "operation {operation}"),
            Self::Event(position) => write!(f, "the event at position {position}"),
            Self::Commit(sequence) => write!(f, "commit {sequence}"),
            Self::Key(key) => write!(f, "the key {key}"),
            Self::Fault(fault) => write!(f, "fault #{fault}"),
            Self::Connection(node, connection) => write!(f, "connection {connection} of {node}"),
            Self::Node(node) => write!(f, "{node}"),
        }
    }
}

/// The last records about one subject before a difference.
#[derive(Debug, Clone, PartialEq)]
pub struct Context {
    /// What they are about.
    pub about: Subject,
    /// Oldest first.
    pub records: Vec<Record>,
}

/// Runs the plan once more up to the difference, and collects the last records about each subject of the differing records.
pub(super) fn gather(
    runner: &dyn Runner,
    plan: &Plan,
    options: &RunOptions,
    one: Option<&Record>,
    other: Option<&Record>,
) -> Result<Vec<Context>, PlanError> {
    let Some(step) = one.or(other).map(|record| record.step) else { return Ok(Vec::new()) };
    let mut subjects: Vec<Subject> = Vec::new();
    for subject in one.into_iter().chain(other).flat_map(|record| subjects_of(record).into_iter().take(SUBJECTS_MAX)) {
        if !subjects.contains(&subject) {
            subjects.push(subject);
        }
    }
    let wanted: BTreeSet<Subject> = subjects.iter().cloned().collect();
    let recent: Arc<Mutex<BTreeMap<Subject, VecDeque<Record>>>> = Arc::default();
    let recent_in_tap = Arc::clone(&recent);
    let tap = move |record: &Record| {
        for subject in subjects_of(record).into_iter().filter(|subject| wanted.contains(subject)) {
            let mut recent = recent_in_tap.lock().unwrap_or_else(PoisonError::into_inner);
            let records = recent.entry(subject).or_default();
            if records.len() == RECORDS_PER_SUBJECT {
                records.pop_front();
            }
            records.push_back(record.clone());
        }
    };
    let until = Some(step - 1);
    let options = RunOptions { keep: Keep::None, until, tap: Some(Arc::new(tap)), ..options.clone() };
    runner.run(plan, &options)?;
    let mut recent = recent.lock().unwrap_or_else(PoisonError::into_inner);
    let context = |about: Subject| recent.remove(&about).map(|records| Context { about, records: records.into() });
    Ok(subjects.into_iter().filter_map(context).collect())
}

/// Returns what a record is about, the most informative subject first.
fn subjects_of(record: &Record) -> Vec<Subject> {
    let node = &record.node;
    let mut subjects = Vec::new();
    match &record.what {
        What::OperationSent { operation, .. }
        | What::OperationAnswered { operation, .. }
        | What::OperationUnknown { operation, .. }
        | What::OperationSkipped { operation, .. } => subjects.push(Subject::Operation(*operation)),
        What::FrameSent { connection, frame } | What::FrameReceived { connection, frame } => {
            add_frame_subjects(frame, &mut subjects);
            subjects.push(Subject::Connection(node.clone(), *connection));
        }
        What::Connected { connection } | What::Showed { connection, .. } | What::Disconnected { connection } => {
            subjects.push(Subject::Connection(node.clone(), *connection));
        }
        What::CommitSubmitted { sequence, .. } | What::CommitFailed { sequence, .. } => {
            subjects.push(Subject::Commit(*sequence));
        }
        What::CommitDurable { commit } => {
            subjects.push(Subject::Commit(commit.sequence));
            subjects.extend(commit.events.iter().map(|event| Subject::Event(event.position)));
            subjects.extend(commit.completions.iter().map(|completion| Subject::Event(completion.position)));
            subjects.extend(commit.events.iter().map(|event| Subject::Key(event.key.clone())));
        }
        What::HandlerBegun { position, .. }
        | What::HandlerEnded { position, .. }
        | What::HandlerChecked { position, .. }
        | What::Viewed { position, .. } => {
            subjects.push(Subject::Event(*position));
        }
        What::Applied { key, position, .. } => subjects.extend([Subject::Event(*position), Subject::Key(key.clone())]),
        What::Forgotten { key: Some(key), .. } => subjects.push(Subject::Key(key.clone())),
        What::FaultBegun { fault } | What::FaultEnded { fault } | What::FaultNeverFired { fault } => {
            subjects.push(Subject::Fault(*fault));
        }
        _ => {}
    }
    subjects.push(Subject::Node(node.clone()));
    subjects
}

fn add_frame_subjects(frame: &Frame, subjects: &mut Vec<Subject>) {
    match frame {
        Frame::ToBus(frame) => match &**frame {
            ToBus::Complete(complete) => subjects.push(Subject::Event(complete.position)),
            ToBus::Nack(nack) => subjects.push(Subject::Event(nack.position)),
            ToBus::Extend(extend) => subjects.push(Subject::Event(extend.position)),
            ToBus::Publish(publish) => {
                subjects.extend(publish.events.iter().map(|event| Subject::Key(event.key.clone())));
            }
            _ => {}
        },
        Frame::FromBus(frame) => match &**frame {
            FromBus::Deliver(deliver) => {
                subjects.extend([Subject::Event(deliver.event.position), Subject::Key(deliver.event.key.clone())]);
            }
            FromBus::Completed(completed) => subjects.push(Subject::Event(completed.position)),
            FromBus::Conflict(conflict) => subjects.push(Subject::Event(conflict.position)),
            FromBus::Fenced(fenced) => subjects.push(Subject::Event(fenced.position)),
            FromBus::Rejected(rejected) => subjects.push(Subject::Event(rejected.position)),
            _ => {}
        },
    }
}
