//! Folds the file calls of SQLite into transactions.
//!
//! A transaction counts as a read of all tables of its file, since pages come from a cache unseen. If it commits, a write of the
//! tables whose pages it has changed follows. Both have one step, which lies before the first lock.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use dacapo_harness::plan::Step;
use dacapo_preload::observed::steps::{StepCall, StepKind};

use super::{
    journal::{Event, EventId, Journal, Target},
    pages::{FRAME_HEAD_BYTES, Pages},
};
use crate::script::{AccessKind, Resource};

/// By host and path.
#[derive(Default)]
pub(super) struct Databases(BTreeMap<(usize, String), Database>);

#[derive(Default)]
struct Database {
    host: usize,
    path: String,
    real_path: String,
    /// None if they have to be read anew.
    tables: Option<Rc<[Resource]>>,
    /// It has a write-ahead log, so writes to the file itself are checkpoints.
    has_log: bool,
    /// The read with which the open transaction of each process has begun.
    transactions: BTreeMap<u32, Option<EventId>>,
    /// The pages that were written since the last commit; 0 stands for one that is not known.
    written: BTreeSet<u32>,
    /// The next write to the log completes a commit.
    is_committing: bool,
}

impl Databases {
    /// Takes a call if it is SQLite's, and returns whether it is.
    pub(super) fn take(
        &mut self,
        host: usize,
        path: &str,
        call: &StepCall<'_>,
        step: Option<&Step>,
        journal: &mut Journal,
    ) -> bool {
        let name = ["-journal", "-wal", "-shm"].iter().find_map(|suffix| path.strip_suffix(suffix)).unwrap_or(path);
        let (key, suffix) = ((host, name.to_owned()), &path[name.len()..]);
        if call.kind == StepKind::Lock && suffix.is_empty() && !self.0.contains_key(&key) {
            let real_path = String::from_utf8_lossy(call.data).into_owned();
            self.0.insert(key.clone(), Database { host, path: name.to_owned(), real_path, ..Database::default() });
        }
        let Some(database) = self.0.get_mut(&key) else { return false };
        if call.result >= 0 {
            database.take(suffix, call, step, journal);
        }
        true
    }
}

impl Database {
    fn take(&mut self, suffix: &str, call: &StepCall<'_>, step: Option<&Step>, journal: &mut Journal) {
        match (suffix, call.kind) {
            ("-wal", StepKind::Open) => self.has_log = true,
            ("-journal", StepKind::Open) => self.has_log = false,
            (_, StepKind::Lock) if !self.transactions.contains_key(&call.process) => {
                let read = self.begin(call, step, journal);
                self.transactions.insert(call.process, read);
            }
            (_, StepKind::Unlock) => {
                // Without a journal on the disk, nothing else ends a transaction.
                if !self.has_log {
                    self.commit(call, journal);
                }
                self.transactions.remove(&call.process);
            }
            ("", StepKind::Write) if !self.has_log && call.result > 0 => {
                self.written.insert(call.offset.map_or(0, |offset| (offset / call.result as u64) as u32 + 1));
            }
            ("-journal", StepKind::Delete | StepKind::Write) => self.commit(call, journal),
            ("-wal", StepKind::Write) if call.result as usize == FRAME_HEAD_BYTES => {
                if let [page, pages_after_commit] = call.data.as_chunks::<4>().0 {
                    self.written.insert(u32::from_be_bytes(*page));
                    self.is_committing = *pages_after_commit != [0; 4];
                }
            }
            ("-wal", StepKind::Write) if self.is_committing => self.commit(call, journal),
            _ => {}
        }
    }

    fn begin(&mut self, call: &StepCall<'_>, step: Option<&Step>, journal: &mut Journal) -> Option<EventId> {
        journal.requests.last()?;
        let event = Event::new(self.host, Target::Sqlite, format!("read of {}", self.file_name()));
        let (thread, reads) = (Some(call.thread), self.tables());
        journal.add(Event { thread, kind: AccessKind::Read, reads, step: step.cloned(), ..event })
    }

    fn commit(&mut self, call: &StepCall<'_>, journal: &mut Journal) {
        let written = std::mem::take(&mut self.written);
        self.is_committing = false;
        if written.is_empty() || journal.requests.is_empty() {
            return;
        }
        // The first page counts the changes of the schema.
        self.tables.take_if(|_| written.contains(&1));
        let changed = Pages::open(&self.real_path).map(|pages| pages.tables_of(&written)).unwrap_or_default();
        let (object, writes) = if changed.is_empty() {
            (self.file_name().to_owned(), self.tables().to_vec())
        } else {
            (changed.join(", "), changed.into_iter().map(Resource::Table).collect())
        };
        let transaction = self.transactions.get(&call.process).copied().flatten();
        let read = transaction.map(|read| &journal.events[read]);
        let step = read.and_then(|read| read.step.clone()).filter(|_| journal.counts_steps());
        let event = Event::new(self.host, Target::Sqlite, format!("write to {object}"));
        journal.add(Event { thread: Some(call.thread), kind: AccessKind::Write, writes, step, transaction, ..event });
    }

    /// All its tables; the file itself if they cannot be read.
    fn tables(&mut self) -> Rc<[Resource]> {
        if self.tables.is_none() {
            self.tables =
                Pages::open(&self.real_path).map(|pages| pages.tables().into_iter().map(Resource::Table).collect());
        }
        self.tables.clone().unwrap_or_else(|| [Resource::File(self.path.clone())].into())
    }

    fn file_name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }
}
