//! The store in one state of a search: its contents, its pending queries, and the moment as of which it answers each.
//!
//! A commit becomes durable as late as possible: when the store reports it, when an answer shows it, or when a crash
//! leaves it behind. So every case in which the bus shows something too early is found; an earlier moment would change
//! nothing that the bus can observe.

use std::sync::Arc;

use dacapo_backends::MemoryStore;
use dacapo_core::{
    bus::Input,
    store::{Commit, LookUp, Read, Reader as _, Recovered, Store as _, StoreError},
    trace::What,
};
use dacapo_properties::{Verdict, Violation};

use super::World;
use crate::search::step::{Step, When};

/// A query that the store has not answered yet, with the store's contents at the time of the query.
#[derive(Clone)]
pub(super) struct PendingQuery<Q> {
    pub(super) id: u64,
    pub(super) query: Arc<Q>,
    pub(super) snapshot: Contents,
}

/// What a store holds: shared between branches until one of them commits.
#[derive(Clone)]
pub(super) struct Contents {
    store: Arc<MemoryStore>,
    pub(super) digest: u64,
}

/// A commit that the bus has submitted, and whose outcome it does not know yet.
#[derive(Clone)]
pub(super) struct PendingCommit {
    pub(super) commit: Arc<Commit>,
    /// The commit is durable already, although the bus has not been notified.
    pub(super) applied: bool,
}

/// The store's contents, and its pending commit and queries.
#[derive(Clone)]
pub(super) struct StoreState {
    pub(super) contents: Contents,
    pub(super) in_flight: Option<PendingCommit>,
    pub(super) look_up: Option<PendingQuery<LookUp>>,
    pub(super) reads: Vec<PendingQuery<Read>>,
}

impl Contents {
    fn new(store: MemoryStore) -> Self {
        Self { digest: store.digest(), store: Arc::new(store) }
    }
}

impl StoreState {
    /// An empty store.
    pub(super) fn new() -> Self {
        Self { contents: Contents::new(MemoryStore::new()), in_flight: None, look_up: None, reads: Vec::new() }
    }

    /// Returns whether no commit or query is pending.
    pub(super) fn is_idle(&self) -> bool {
        self.in_flight.is_none() && self.look_up.is_none() && self.reads.is_empty()
    }

    /// Drops the pending commit and queries, because the bus that sent them is gone.
    pub(super) fn clear_pending(&mut self) {
        self.in_flight = None;
        self.look_up = None;
        self.reads.clear();
    }

    /// Returns the step that the store takes next if nothing goes wrong.
    pub(super) fn default_step(&self) -> Option<Step> {
        if self.in_flight.is_some() {
            Some(Step::Confirm)
        } else if self.look_up.is_some() {
            Some(Step::LookedUp(When::Now))
        } else {
            (!self.reads.is_empty()).then_some(Step::ReadDone(0, When::Now))
        }
    }

    /// Adds every step that the store may take next.
    pub(super) fn choices(&self, may_fail: bool, steps: &mut Vec<Step>) {
        let in_flight = self.in_flight.as_ref();
        if let Some(PendingCommit { applied, .. }) = in_flight {
            steps.push(Step::Confirm);
            if may_fail {
                steps.push(Step::CommitFails { applied: true });
            }
            if may_fail && !applied {
                steps.push(Step::CommitFails { applied: false });
            }
        }
        // The moments as of which a query can be answered. Those that would show the same contents as `Now` are left out.
        let moments = |snapshot: &Contents| {
            let earlier = (snapshot.digest != self.contents.digest).then_some(When::Asked);
            let committed = self.may_become_durable().then_some(When::Committed);
            [Some(When::Now), earlier, committed].into_iter().flatten()
        };
        if let Some(look_up) = &self.look_up {
            steps.extend(moments(&look_up.snapshot).map(Step::LookedUp));
        }
        for (index, read) in self.reads.iter().enumerate() {
            steps.extend(moments(&read.snapshot).map(|when| Step::ReadDone(index, when)));
        }
    }

    /// Returns whether a commit is in flight that is not durable yet.
    pub(super) fn may_become_durable(&self) -> bool {
        self.in_flight.as_ref().is_some_and(|commit| !commit.applied)
    }
}

impl World {
    /// Recovers the store for a new bus, which starts a new term.
    pub(super) fn recover(&mut self) -> Result<Recovered, Box<Violation>> {
        let mut store = self.store.contents.store.fork();
        let recovered = store.recover().map_err(|error| Box::new(self.last_line_violation(&error.to_string())))?;
        self.store.contents = Contents::new(store);
        Ok(recovered)
    }

    pub(super) fn confirm_commit(&mut self) -> Result<Option<Input>, Box<Violation>> {
        self.make_durable()?;
        Ok(self.store.in_flight.take().map(|pending| Input::Committed { sequence: pending.commit.sequence }))
    }

    pub(super) fn fail_commit(&mut self, applied: bool) -> Result<Option<Input>, Box<Violation>> {
        if applied {
            self.make_durable()?;
        }
        let Some(pending) = self.store.in_flight.take() else { return Ok(None) };
        let sequence = pending.commit.sequence;
        let error = StoreError::Io("nobody knows what became of the commit".to_owned());
        self.observe(What::CommitFailed { sequence, error: error.to_string() })?;
        Ok(Some(Input::CommitFailed { sequence, error }))
    }

    pub(super) fn finish_look_up(&mut self, when: When) -> Result<Option<Input>, Box<Violation>> {
        let Some(pending) = self.store.look_up.take() else { return Ok(None) };
        let found = self.contents_at(when, &pending.snapshot)?.look_up(&pending.query);
        Ok(Some(Input::LookedUp { id: pending.id, found }))
    }

    pub(super) fn finish_read(&mut self, index: usize, when: When) -> Result<Option<Input>, Box<Violation>> {
        let pending = self.store.reads.remove(index);
        let page = self.contents_at(when, &pending.snapshot)?.read(&pending.query);
        Ok(Some(Input::ReadDone { id: pending.id, page }))
    }

    /// Returns the store as of `when`. `snapshot` is what it held at the time of the query.
    fn contents_at(&mut self, when: When, snapshot: &Contents) -> Result<MemoryStore, Box<Violation>> {
        if when == When::Committed {
            self.make_durable()?;
        }
        let contents = if when == When::Asked { snapshot } else { &self.store.contents };
        Ok((*contents.store).clone())
    }

    /// Makes the commit in flight durable, unless it already is.
    pub(super) fn make_durable(&mut self) -> Verdict {
        let Some(pending) = self.store.in_flight.as_mut().filter(|pending| !pending.applied) else { return Ok(()) };
        pending.applied = true;
        let commit = Arc::clone(&pending.commit);
        let mut store = self.store.contents.store.fork();
        if let Err(error) = store.commit(&commit) {
            return Err(Box::new(self.last_line_violation(&error.to_string())));
        }
        self.store.contents = Contents::new(store);
        self.story.durable(&commit);
        self.observe(What::CommitDurable { commit })
    }
}
