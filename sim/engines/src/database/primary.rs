//! Simulates how a PostgreSQL primary with a synchronous replica handles writes to the leadership row.
//!
//! A write enters the write-ahead log, and then waits for the replica. Meanwhile it is invisible and holds the row's lock, even
//! if its client is gone. Another write that matches the visible row waits for the lock, and then checks again. A cancelled
//! wait or a restart makes a write visible although the replica lacks it.

use std::{collections::VecDeque, sync::Arc};

use dacapo_backends::cluster::{Acknowledged, Row, Written};
use dacapo_core::{
    NodeName,
    planted::Planted,
    store::{Commit, StoreError},
    trace::WriteKind,
};
use dacapo_harness::runs::marks::cluster as marks;

use super::server::{Entry, Server};

/// A statement that changes the row. `by` is the writer's host, and `seen` the row that it expects to find.
pub(crate) struct Write {
    pub(crate) by: NodeName,
    pub(crate) seen: Row,
    pub(crate) change: Change,
}

pub(crate) enum Change {
    /// Replaces the row if it is still as it was seen. A commit, if any, enters in the same transaction.
    Replace(Row, Option<Arc<Commit>>),
    /// Records in the row that this acknowledged write is lost. Nobody leads until an operator accepts that.
    Halt(Acknowledged),
}

/// What the primary has done.
pub(crate) enum PrimaryEvent {
    Entered { call: u64, entry: Arc<Entry> },
    Replicated(Arc<Entry>),
    Answered { call: u64, written: Result<Written, StoreError> },
    Mark(&'static str),
}

/// The primary, and how far its synchronous replica is.
#[derive(Default)]
pub(crate) struct Primary {
    pub(super) planted: Planted,
    pub(crate) server: Server,
    /// The numbers of the last write, and of the last write that the replica has.
    pub(crate) written: u64,
    pub(crate) replicated: u64,
    /// The call of the last write, while that write holds the row's lock.
    locked_by: Option<u64>,
    waiting: VecDeque<(u64, Write)>,
    pub(crate) events: VecDeque<PrimaryEvent>,
    /// The primary's clock. `session` is the bus that took over last, while its connection lasts. Only planted bugs use them.
    pub(crate) clock_us: i64,
    pub(crate) session: Option<NodeName>,
}

impl Write {
    pub(crate) fn commit(&self) -> Option<&Arc<Commit>> {
        match &self.change {
            Change::Replace(_, commit) => commit.as_ref(),
            Change::Halt(_) => None,
        }
    }

    pub(super) fn kind(&self) -> WriteKind {
        match &self.change {
            Change::Halt(_) => WriteKind::Halt,
            Change::Replace(_, Some(_)) => WriteKind::Commit,
            Change::Replace(next, _) if next.generation != self.seen.generation => WriteKind::Acceptance,
            Change::Replace(next, _) if next.tenure != self.seen.tenure => WriteKind::Takeover,
            Change::Replace(next, _) if next.leader.is_none() => WriteKind::Handover,
            Change::Replace(..) => WriteKind::Beat,
        }
    }

    /// Returns the row after this write, or `None` if the write's condition does not hold.
    fn applied_to(&self, row: Row) -> Option<Row> {
        match &self.change {
            Change::Replace(next, _) => (row == self.seen).then(|| next.clone()),
            Change::Halt(lost) => {
                let is_halted = row.lost.is_some();
                let is_loss_current = row.tenure == self.seen.tenure && !row.covers(lost);
                (!is_halted && is_loss_current).then_some(Row { lost: Some(*lost), ..row })
            }
        }
    }
}

impl Primary {
    pub(crate) fn new(planted: Planted) -> Self {
        Self { planted, server: Server::with(planted, &[]), ..Self::default() }
    }

    pub(crate) fn write(&mut self, call: u64, write: Write) {
        self.try_write(call, write, false);
    }

    /// `has_waited` says that the write is checked again, after it has waited for the lock.
    fn try_write(&mut self, call: u64, write: Write, has_waited: bool) {
        let kind = write.kind();
        let correct = write.applied_to(self.server.row());
        let Some(row) = self.apply_planted_bugs(&write, has_waited, correct) else {
            self.mark_if(kind == WriteKind::Commit, marks::COMMIT_FENCED);
            return self.events.push_back(PrimaryEvent::Answered { call, written: Ok(Written::TooLate) });
        };
        if self.locked_by.is_some() {
            self.mark_if(kind == WriteKind::Takeover, marks::TAKEOVER_WAITED);
            return self.waiting.push_back((call, write));
        }
        let (number, commit) = (self.written + 1, write.commit().cloned());
        let entry = Arc::new(Entry { number, by: write.by, kind, row, commit, at_us: self.clock_us });
        if let Err(error) = self.server.append(&entry) {
            return self.events.push_back(PrimaryEvent::Answered { call, written: Err(error) });
        }
        if kind == WriteKind::Takeover {
            self.session = Some(entry.by.clone());
        }
        self.written = number;
        self.locked_by = Some(call);
        self.events.push_back(PrimaryEvent::Entered { call, entry });
    }

    /// Records that the replica has the writes up to this number.
    pub(crate) fn confirm(&mut self, number: u64) {
        let confirmed_before = self.server.entries_up_to(self.replicated).len();
        for entry in self.server.entries_up_to(number).iter().skip(confirmed_before) {
            self.replicated = entry.number;
            self.events.push_back(PrimaryEvent::Replicated(Arc::clone(entry)));
        }
        if number >= self.written {
            self.end_wait(Ok(Written::Acknowledged));
        }
    }

    /// Ends the last write's wait for the replica, gives its client this result, and retries the writes that wait for the lock.
    pub(crate) fn end_wait(&mut self, written: Result<Written, StoreError>) {
        let Some(call) = self.locked_by.take() else { return };
        self.server.show_all();
        self.mark_if(self.has_commit_after(self.replicated), marks::UNREPLICATED_VISIBLE);
        self.events.push_back(PrimaryEvent::Answered { call, written });
        for (call, write) in std::mem::take(&mut self.waiting) {
            self.try_write(call, write, true);
        }
    }

    /// Ends all connections, and returns the calls that were open.
    pub(crate) fn crash(&mut self) -> Vec<u64> {
        self.server.show_all();
        self.session = None;
        self.locked_by.take().into_iter().chain(self.waiting.drain(..).map(|(call, _)| call)).collect()
    }

    /// After a crash, promotes a replica that has the writes up to the number `kept`. Returns the previous primary.
    pub(crate) fn promote(&mut self, kept: u64) -> Server {
        self.mark_if(self.has_commit_after(kept), marks::COMMIT_DROPPED);
        self.replicated = kept;
        let promoted = Server::with(self.planted, self.server.entries_up_to(kept));
        std::mem::replace(&mut self.server, promoted)
    }

    pub(crate) fn has_commit_after(&self, number: u64) -> bool {
        self.server.visible().iter().rev().take_while(|entry| entry.number > number).any(|it| it.commit.is_some())
    }

    fn mark_if(&mut self, is_reached: bool, name: &'static str) {
        self.events.extend(is_reached.then_some(PrimaryEvent::Mark(name)));
    }
}
