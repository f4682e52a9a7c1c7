//! Turns the file calls that the preloaded library reports into events, and counts steps in the same way as the library.

use std::collections::BTreeMap;

use dacapo_harness::plans::plan::Step;
use dacapo_preload::observed::steps::{StepCall, StepKind};

use super::{
    journal::{Entry, Journal, Target},
    sqlite::Databases,
    without_values,
};
use crate::{
    observe::{Point, event::Operation, files::FileCall, point::FILE_CALLS},
    script::Resource,
};

/// The library's name for each of [`FILE_CALLS`].
const KINDS: [StepKind; FILE_CALLS.len()] = {
    use StepKind::{Create, Delete, Lock, Open, Rename, Transfer, Unlock, Wake, Write};
    [Open, Create, Write, Rename, Delete, Lock, Unlock, Transfer, Wake]
};

/// The count of waits changes with any detail of a run. So a wait becomes a thread's stop only if its last one is this old.
const STALE_NS: u64 = 100_000_000;

#[derive(Default)]
pub(super) struct Files {
    databases: Databases,
    /// The *stop* of each host's thread: the last step at which it can be paused while it has no SQLite lock, and its time.
    stops: BTreeMap<(usize, u32), (Step, u64)>,
}

/// Returns the kind of file call and the extension that a step names, or `None` if the step is a message.
pub(crate) fn call_of(step: &Step) -> Option<(StepKind, String)> {
    if let Ok(Point::File { call, extension }) = step.point.parse() { Some((KINDS[call], extension)) } else { None }
}

impl Files {
    pub(super) fn on_call(&mut self, host: usize, call: &StepCall<'_>, journal: &mut Journal) {
        let (file, thread) = (FileCall::from_step(call), (host, call.thread));
        let mut step = point_of(call).and_then(|point| journal.step(host, &point));
        if is_ignored_path(&file.path) {
            return;
        }
        let is_stop = match call.kind {
            StepKind::Open | StepKind::Unlock | StepKind::Transfer => true,
            StepKind::Wake => self.stops.get(&thread).is_none_or(|(_, at_ns)| at_ns + STALE_NS <= call.at_ns),
            _ => false,
        };
        if let Some(step) = &mut step {
            // A stop is noted. A lock takes the step of its thread's last stop, so that the thread is paused without a lock.
            if is_stop {
                self.stops.insert(thread, (step.clone(), call.at_ns));
            } else if let Some((stop, _)) = self.stops.get(&thread).filter(|_| call.kind == StepKind::Lock) {
                step.clone_from(stop);
            }
        }
        let is_of_sqlite = self.databases.on_call(host, &file, call, step.as_ref(), journal);
        if !is_of_sqlite {
            add(host, &file, call, step, journal);
        }
    }
}

fn point_of(call: &StepCall<'_>) -> Option<Point> {
    let extension = String::from_utf8_lossy(call.extension()).into_owned();
    Some(Point::File { call: KINDS.iter().position(|kind| *kind == call.kind)?, extension })
}

/// Whether a path holds no application data: it belongs to the system, to Python's compiled modules, or to a deleted file.
pub(crate) fn is_ignored_path(path: &str) -> bool {
    let is_of_system = ["/proc/", "/sys/", "/dev/"].iter().any(|folder| path.starts_with(folder));
    (is_of_system && !path.starts_with("/dev/shm/")) || path.contains("/__pycache__") || path.ends_with(" (deleted)")
}

/// Adds a call on an ordinary file to the journal.
fn add(host: usize, file: &FileCall<'_>, call: &StepCall<'_>, step: Option<Step>, journal: &mut Journal) {
    let (event, thread) = (file.event(), Some(call.thread));
    if !event.reads.is_empty() || call.kind == StepKind::Sync {
        journal.data_files.insert(Resource::File(file.path.to_string()));
    }
    // A thread that goes on reading the same file adds no event.
    let continues = |last: &Entry| last.thread == thread && last.reads.contains(&event.reads[0]);
    let (verb, words) = match event.operation {
        Operation::Read if journal.last_event(host).is_some_and(|last| continues(&journal.events[last])) => return,
        Operation::Open | Operation::Read => ("read", "read of"),
        Operation::Insert | Operation::Change => ("write", "write to"),
        Operation::Rename => ("rename", "rename to"),
        Operation::Delete => ("delete", "deletion of"),
        _ => return,
    };
    let name = format!("{words} {}", without_values(file.target().rsplit('/').next().unwrap_or_default()));
    let entry = Entry::new(host, Target::File(event.operation), name, &event);
    journal.add(Entry { thread, step, verb: verb.to_owned(), ..entry });
}
