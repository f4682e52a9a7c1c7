//! Makes events of the calls on files that the library tells, and counts their steps as it does.

use std::collections::BTreeMap;

use dacapo_harness::plan::Step;
use dacapo_preload::observed::steps::{StepCall, StepKind};

use super::{
    journal::{Event, Journal, Target},
    sqlite::Databases,
    without_values,
};
use crate::script::Resource;

/// The points of steps, which plans store. The extension of the file follows after a dot.
const POINTS: [(StepKind, &str); 9] = [
    (StepKind::Open, "open"),
    (StepKind::Create, "create"),
    (StepKind::Write, "write"),
    (StepKind::Rename, "rename"),
    (StepKind::Delete, "delete"),
    (StepKind::Lock, "lock"),
    (StepKind::Unlock, "unlock"),
    (StepKind::Transfer, "transfer"),
    (StepKind::Wake, "wake"),
];

/// The count of waits changes with any detail of a run. So a wait is a thread's stop only if it had none for so long.
const STALE_NS: u64 = 100_000_000;

#[derive(Default)]
pub(super) struct Files {
    databases: Databases,
    /// For each host and thread: the last step at which it had no lock of SQLite, and when that was.
    stops: BTreeMap<(usize, u32), (Step, u64)>,
}

/// The kind of call and the extension that a step names; none if it is a message.
pub(crate) fn call_of(step: &Step) -> Option<(StepKind, &str)> {
    let (name, extension) = step.point.split_once(" .").unwrap_or((&step.point, ""));
    POINTS.iter().find(|(_, own)| *own == name).map(|(kind, _)| (*kind, extension))
}

impl Files {
    pub(super) fn take(&mut self, host: usize, call: &StepCall<'_>, journal: &mut Journal) {
        let (path, thread) = (String::from_utf8_lossy(call.path), (host, call.thread));
        let mut step = point_of(call).and_then(|point| journal.step(host, point));
        if is_nobodys_data(&path) {
            return;
        }
        let is_stop = match call.kind {
            StepKind::Open | StepKind::Unlock | StepKind::Transfer => true,
            StepKind::Wake => self.stops.get(&thread).is_none_or(|(_, at_ns)| at_ns + STALE_NS <= call.at_ns),
            _ => false,
        };
        if let Some(step) = &mut step {
            if is_stop {
                self.stops.insert(thread, (step.clone(), call.at_ns));
            } else if let Some((stop, _)) = self.stops.get(&thread).filter(|_| call.kind == StepKind::Lock) {
                step.clone_from(stop);
            }
        }
        if !self.databases.take(host, &path, call, step.as_ref(), journal) {
            add(host, &path, call, step, journal);
        }
    }
}

fn point_of(call: &StepCall<'_>) -> Option<String> {
    let (_, name) = POINTS.iter().find(|(kind, _)| *kind == call.kind)?;
    let extension = String::from_utf8_lossy(call.extension());
    Some(if extension.is_empty() { (*name).to_owned() } else { format!("{name} .{extension}") })
}

/// Whether a path is one of the system, of Python's compiled modules, or of a file that has lost its name.
fn is_nobodys_data(path: &str) -> bool {
    let is_of_system = ["/proc/", "/sys/", "/dev/"].iter().any(|folder| path.starts_with(folder));
    (is_of_system && !path.starts_with("/dev/shm/")) || path.contains("/__pycache__") || path.ends_with(" (deleted)")
}

/// Takes a call on a plain file.
fn add(host: usize, path: &str, call: &StepCall<'_>, step: Option<Step>, journal: &mut Journal) {
    let file = Resource::File(path.to_owned());
    let is_read = matches!(call.kind, StepKind::Open | StepKind::Read);
    if is_read || call.kind == StepKind::Sync {
        journal.data_files.insert(file.clone());
    }
    let goes_on = |last: &Event| last.thread == Some(call.thread) && last.reads.contains(&file);
    let new_path = String::from_utf8_lossy(call.data);
    let (words, named) = match call.kind {
        StepKind::Read if journal.last_event(host).is_some_and(|last| goes_on(&journal.events[last])) => return,
        StepKind::Open | StepKind::Read => ("read of", path),
        StepKind::Create | StepKind::Write => ("write to", path),
        StepKind::Rename => ("rename to", &*new_path),
        StepKind::Delete => ("deletion of", path),
        _ => return,
    };
    let name = format!("{words} {}", without_values(named.rsplit('/').next().unwrap_or_default()));
    let mut event = Event::new(host, Target::File(call.kind), name).using(file, is_read || call.result < 0);
    if call.kind == StepKind::Rename && call.result >= 0 {
        event.writes.push(Resource::File(named.to_owned()));
    }
    journal.add(Event { thread: Some(call.thread), step, is_empty: call.result < 0, ..event });
}
