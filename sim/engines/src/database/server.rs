//! One server of the database: its writes, and the tables that follow from them.

use std::sync::Arc;

use dacapo_backends::{
    MemoryStore,
    cluster::{Row, Sight},
};
use dacapo_core::{
    NodeName, Term,
    planted::{Bug, Planted},
    store::{Commit, Store, StoreError},
    trace::WriteKind,
};

/// A write in the write-ahead log.
pub(crate) struct Entry {
    /// Unique within a run, even if writes are lost.
    pub(crate) number: u64,
    pub(crate) by: NodeName,
    pub(crate) kind: WriteKind,
    /// The leadership row after this write.
    pub(crate) row: Row,
    pub(crate) commit: Option<Arc<Commit>>,
    /// When it was written, by the clock of the primary.
    pub(super) at_us: i64,
}

/// A primary or a replica.
#[derive(Default)]
pub(crate) struct Server {
    planted: Planted,
    log: Vec<Arc<Entry>>,
    /// How many entries of `log` are visible to readers.
    visible: usize,
    /// The tables in three versions: with all writes, up to the visible row's `end`, and up to its `shown`. `end` is the end of
    /// the log, which the leader reads. `shown` is what had been acknowledged before that row, and is for all other readers.
    written: Tables,
    end: Tables,
    shown: Tables,
}

/// The tables after the first `entries` entries of the log, which hold `commits` commits.
#[derive(Default)]
struct Tables {
    store: MemoryStore,
    commits: u64,
    entries: usize,
}

impl Server {
    /// Creates a server on which all of these writes are visible.
    pub(crate) fn with(planted: Planted, log: &[Arc<Entry>]) -> Self {
        Self { planted, log: log.to_vec(), visible: log.len(), ..Self::default() }
    }

    /// Returns its writes up to and including this number.
    pub(crate) fn entries_up_to(&self, number: u64) -> &[Arc<Entry>] {
        &self.log[..self.log.partition_point(|entry| entry.number <= number)]
    }

    pub(crate) fn visible(&self) -> &[Arc<Entry>] {
        &self.log[..self.visible]
    }

    pub(crate) fn row(&self) -> Row {
        self.visible().last().map_or_default(|entry| entry.row.clone())
    }

    /// The row with which a term ended, if it has.
    pub(super) fn last_row(&self, term: Term) -> Option<Row> {
        let (first, current) = (Row::default(), self.row().tenure);
        let mut rows = self.visible().iter().rev().map(|entry| &entry.row).chain([&first]);
        rows.find(|row| row.tenure.term == term && row.tenure != current).cloned()
    }

    pub(super) fn tables(&mut self, sight: Sight) -> &mut MemoryStore {
        let row = self.row();
        // With the planted bug, a standby shows all that a replica has.
        let is_whole = sight == Sight::End || (sight == Sight::Replica && self.planted.is(Bug::ReplicaBelieved));
        let (tables, extent) = if is_whole { (&mut self.end, row.end) } else { (&mut self.shown, row.shown) };
        tables.move_to(&self.log[..self.visible], extent.commits);
        &mut tables.store
    }

    /// Adds a write that readers do not see yet, unless it breaks a constraint.
    pub(super) fn append(&mut self, entry: &Arc<Entry>) -> Result<(), StoreError> {
        self.written.move_to(&self.log, u64::MAX);
        self.written.apply(entry)?;
        self.log.push(Arc::clone(entry));
        Ok(())
    }

    pub(super) fn show_all(&mut self) {
        self.visible = self.log.len();
    }

    /// Replays the writes of a primary. Writes of a previous primary that this one lacks are rewound.
    pub(crate) fn follow(&mut self, log: &[Arc<Entry>]) {
        let last = |log: &[Arc<Entry>]| log.last().map(|entry| entry.number);
        if last(log) <= last(&self.log) {
            return;
        }
        match log.split_at_checked(self.log.len()) {
            // `log` continues this server's own, since the numbers of writes are unique.
            Some((had, new)) if last(had) == last(&self.log) => self.log.extend_from_slice(new),
            _ => *self = Self::with(self.planted, log),
        }
        self.show_all();
    }
}

impl Tables {
    /// Applies entries until the tables hold this many commits, or the log ends. To go back, they are built anew.
    fn move_to(&mut self, log: &[Arc<Entry>], commits: u64) {
        if commits < self.commits {
            *self = Self::default();
        }
        while let Some(entry) = log.get(self.entries).filter(|_| self.commits < commits) {
            self.apply(entry).expect("the primary has taken it");
        }
    }

    fn apply(&mut self, entry: &Entry) -> Result<(), StoreError> {
        if let Some(commit) = &entry.commit {
            // The tables know no terms: only the row fences.
            self.store.commit(&Commit { term: Term::default(), ..Commit::clone(commit) })?;
            self.commits += 1;
        }
        self.entries += 1;
        Ok(())
    }
}
