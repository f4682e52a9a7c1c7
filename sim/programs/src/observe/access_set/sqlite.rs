//! Adds SQLite's transactions to the journal.
//!
//! A transaction counts as a read of all tables of its file, since reads from the page cache are invisible. If it commits, a write
//! of the tables whose pages it changed follows. Both share one step, which comes before the first lock.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use dacapo_harness::plans::plan::Step;
use dacapo_preload::observed::steps::{StepCall, StepKind};

use super::journal::{Entry, Journal, Target};
use crate::{
    observe::{
        event::{Event, EventId, Outcome},
        files::FileCall,
        sqlite::{
            fold::{Fold, Progress, database_of},
            snapshot::Snapshot,
        },
    },
    script::{AccessKind, Resource},
};

/// The SQLite databases, by host and path.
#[derive(Default)]
pub(super) struct Databases(BTreeMap<(usize, String), Database>);

#[derive(Default)]
struct Database {
    host: usize,
    path: String,
    real_path: String,
    /// The cached list of tables. `None` if it has to be read again.
    tables: Option<Rc<[Resource]>>,
    fold: Fold,
    /// For each process, the read event that began its open transaction.
    transactions: BTreeMap<u32, Option<EventId>>,
}

impl Databases {
    /// Processes a call if it is on an SQLite database, and returns whether it is.
    pub(super) fn on_call(
        &mut self,
        host: usize,
        file: &FileCall<'_>,
        call: &StepCall<'_>,
        step: Option<&Step>,
        journal: &mut Journal,
    ) -> bool {
        let name = database_of(&file.path);
        let key = (host, name.to_owned());
        if file.is_first_lock && name == file.path && !self.0.contains_key(&key) {
            let real_path = String::from_utf8_lossy(call.data).into_owned();
            self.0.insert(key.clone(), Database { host, path: name.to_owned(), real_path, ..Database::default() });
        }
        let Some(database) = self.0.get_mut(&key) else { return false };
        match database.fold.on_call(file) {
            Some(Progress::Begins) if !database.transactions.contains_key(&call.process) => {
                let read = database.begin(call, step, journal);
                database.transactions.insert(call.process, read);
            }
            // A transaction writes pages when it commits, or earlier if they spill from its cache.
            Some(Progress::Spills | Progress::Ends(_)) => database.write(call, journal),
            _ => {}
        }
        if call.kind == StepKind::Unlock && call.result >= 0 {
            database.transactions.remove(&call.process);
        }
        true
    }
}

impl Database {
    fn begin(&mut self, call: &StepCall<'_>, step: Option<&Step>, journal: &mut Journal) -> Option<EventId> {
        if journal.requests.is_empty() {
            return None;
        }
        let entry = self.entry(call, AccessKind::Read, format!("read of {}", self.file_name()));
        journal.add(Entry { reads: self.tables(), step: step.cloned(), ..entry })
    }

    fn write(&mut self, call: &StepCall<'_>, journal: &mut Journal) {
        let written: BTreeSet<u32> = std::mem::take(&mut self.fold.written).into_keys().collect();
        if written.is_empty() || journal.requests.is_empty() {
            return;
        }
        // The schema's change counter is on the first page, so a write to it invalidates the list of tables.
        self.tables.take_if(|_| written.contains(&1));
        let changed = Vec::from_iter(Snapshot::latest(&self.real_path).unwrap_or_default().tables(Some(&written)));
        let (object, writes) = if changed.is_empty() {
            (self.file_name().to_owned(), self.tables().to_vec())
        } else {
            (changed.join(", "), changed.into_iter().map(Resource::Table).collect())
        };
        let transaction = self.transactions.get(&call.process).copied().flatten();
        let read = transaction.map(|read| &journal.events[read]);
        let step = read.and_then(|read| read.step.clone()).filter(|_| journal.counts_steps());
        let entry = self.entry(call, AccessKind::Write, format!("write to {object}"));
        journal.add(Entry { writes, step, transaction, verb: "write".to_owned(), ..entry });
    }

    fn entry(&self, call: &StepCall<'_>, kind: AccessKind, name: String) -> Entry {
        let event = Event { outcome: Outcome::Done, ..Event::default() };
        Entry { thread: Some(call.thread), kind, ..Entry::new(self.host, Target::Sqlite, name, &event) }
    }

    /// Returns all tables of the database, or the file itself if they cannot be read.
    fn tables(&mut self) -> Rc<[Resource]> {
        if self.tables.is_none() {
            self.tables =
                Snapshot::latest(&self.real_path).map(|it| it.tables(None).into_iter().map(Resource::Table).collect());
        }
        self.tables.clone().unwrap_or_else(|| [Resource::File(self.path.clone())].into())
    }

    fn file_name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }
}
