//! Promise 17: a backup is the log up to some commit, with the state of the bus at that very commit.
//!
//! Each acknowledged backup is restored, and everything in it is compared with the commits of the run.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    Key, Position, ServiceName, Timestamp,
    digest::StableHasher,
    event::Event,
    personal::is_shown_by,
    store::{Commit, Completion, LaneChange, LaneRecord, Recovered, ServiceRecord},
    trace::{Record, What},
};

use crate::{
    kinds::Kinds,
    known::Known,
    observer::Observer,
    property::{Promise, Verdict},
    sometimes,
};

/// What is promised.
pub(crate) const PROMISE: Promise = Promise {
    name: "backups_hold_the_log",
    sentence: "every acknowledged backup can be restored, and holds the log up to a commit, with the completions, \
               services and lanes of that commit",
    source: "ARCHITECTURE.md, promise 17",
};

/// Judges [`PROMISE`].
#[derive(Debug, Clone, Default)]
pub(crate) struct BackupsHoldTheLog {
    restored: u64,
    /// How many of the restored backups ended before the log did.
    behind: u64,
}

impl Observer for BackupsHoldTheLog {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::RESTORED
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        let What::Restored { recovered, events, completions } = &record.what else { return Ok(()) };
        self.restored += 1;
        self.behind += u64::from(recovered.position < known.log().end());
        let commits: Vec<&Commit> = known.log().all_commits().map(|commit| &**commit).collect();
        let Some(mismatch) = describe_mismatch(&commits, recovered, events, completions) else { return Ok(()) };
        PROMISE.broken(record, format!("a backup whose log ends at position {} {mismatch}", recovered.position), &[])
    }

    /// The commits are in the store.
    fn memory(&self, _known: &Known, _now: Timestamp, _to: &mut StableHasher) {}

    fn checks(&self) -> u64 {
        self.restored
    }

    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        vec![(sometimes::BACKUP_RESTORED, self.restored), (sometimes::RESTORED_BEHIND_THE_LOG, self.behind)]
    }
}

/// The state that a bus stores besides its events, as it is after a sequence of commits.
#[derive(Default)]
pub(crate) struct BusTables {
    completions: BTreeMap<(Position, ServiceName), Completion>,
    services: BTreeMap<ServiceName, ServiceRecord>,
    lanes: BTreeMap<(ServiceName, Key), LaneRecord>,
}

impl BusTables {
    pub(crate) fn apply(&mut self, commit: &Commit) {
        for record in &commit.services {
            self.services.insert(record.name.clone(), record.clone());
        }
        for (service, frontier) in &commit.frontiers {
            if let Some(record) = self.services.get_mut(service) {
                record.frontier = *frontier;
            }
        }
        for completion in &commit.completions {
            self.completions.insert((completion.position, completion.service.clone()), completion.clone());
        }
        for change in &commit.lanes {
            match change {
                LaneChange::Put(lane) => {
                    self.lanes.insert((lane.service.clone(), lane.key.clone()), lane.clone());
                }
                LaneChange::Remove { service, key } => {
                    self.lanes.remove(&(service.clone(), key.clone()));
                }
            }
        }
    }

    /// Returns the name of the first table that differs from the backup's, or `None` if all are equal.
    pub(crate) fn differing_table(&self, recovered: &Recovered, completions: &[Completion]) -> Option<&'static str> {
        let found = |found: &Completion| ((found.position, found.service.clone()), found.clone());
        if self.completions != completions.iter().map(found).collect() {
            Some("completions")
        } else if !self.services.values().eq(&recovered.services) {
            Some("services")
        } else if !self.lanes.values().eq(&recovered.lanes) {
            Some("lanes")
        } else {
            None
        }
    }
}

/// Describes why the backup matches no prefix of these commits. Returns `None` if it matches one.
pub(crate) fn describe_mismatch(
    commits: &[&Commit],
    recovered: &Recovered,
    events: &[Arc<Event>],
    completions: &[Completion],
) -> Option<String> {
    let log: Vec<&Arc<Event>> = commits.iter().flat_map(|commit| &commit.events).collect();
    let end = usize::try_from(recovered.position.0).unwrap_or(usize::MAX);
    if events.len() != end {
        return Some(format!("holds {} events", events.len()));
    }
    let Some(log) = log.get(..end) else { return Some(format!("is ahead of the log, which has {}", log.len())) };
    if let Some((found, durable)) = events.iter().zip(log).find(|(found, durable)| !is_shown_by(durable, found)) {
        return Some(format!("holds {} where {} is durable", found.id, durable.id));
    }
    let mut tables = BusTables::default();
    let mut event_count = 0;
    // It stays "log" if no commit ends where the backup does.
    let mut differing_table = Some("log");
    // Commits without events end at the same position, so several prefixes can match. So can the empty one.
    let prefixes = std::iter::once(None).chain(commits.iter().map(Some));
    for commit in prefixes {
        if let Some(commit) = commit {
            tables.apply(commit);
            event_count += commit.events.len();
        }
        if event_count == end {
            // `?` returns `None` as soon as all tables match.
            differing_table = Some(tables.differing_table(recovered, completions)?);
        }
    }
    differing_table.map(|what| format!("is of no commit: its {what} are others than they ever were there"))
}

#[cfg(test)]
mod tests {
    use dacapo_core::Term;

    use super::*;
    use crate::testing::{Run, event};

    fn restored(end: u64, events: Vec<Event>) -> What {
        let recovered = Recovered { term: Term(1), position: Position(end), ..Recovered::default() };
        let events = events.into_iter().map(Arc::new).collect();
        What::Restored { recovered: Box::new(recovered), events, completions: Vec::new() }
    }

    fn run() -> Run {
        let mut run = Run::new();
        run.commit_events([event("a", "acc-1", 1, 1)]);
        run.commit_events([event("b", "acc-1", 2, 2), event("c", "acc-2", 3, 1)]);
        run
    }

    #[test]
    fn the_log_up_to_a_commit_is_a_backup() {
        for (end, ids) in [(0, &[][..]), (1, &["a"])] {
            let mut run = run();
            run.push("bus", restored(end, ids.iter().map(|id| event(id, "acc-1", 1, 1)).collect()));
            run.holds(BackupsHoldTheLog::default());
        }
    }

    #[test]
    fn half_a_commit_is_none() {
        let mut run = run();
        run.push("bus", restored(2, vec![event("a", "acc-1", 1, 1), event("b", "acc-1", 2, 2)]));
        run.fails(BackupsHoldTheLog::default(), "is of no commit");
    }

    #[test]
    fn another_event_is_seen_and_so_is_one_too_many() {
        let mut other = run();
        other.push("bus", restored(1, vec![event("x", "acc-1", 1, 1)]));
        other.fails(BackupsHoldTheLog::default(), "holds x where a is durable");
        let mut ahead = run();
        ahead.push("bus", restored(4, ["a", "b", "c", "d"].map(|id| event(id, "acc-1", 1, 1)).to_vec()));
        ahead.fails(BackupsHoldTheLog::default(), "is ahead of the log");
    }
}
