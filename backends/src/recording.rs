//! A store wrapper that records the outcome of each commit in the trace, at the moment when it happens.
//!
//! The properties trust these records, not the bus: a commit that became durable just before a crash is in the trace,
//! although the bus never learned of it. That is why this wraps the store and not the port, whose answer may be lost.

use dacapo_core::{
    hooks::World,
    names::{Position, Term},
    personal::AffectedKeys,
    store::{
        Cleaning, Commit, Completion, Found, LaneChange, LookUp, Page, Query, QueryPage, Read, Reader, Recovered,
        Store, StoreError,
    },
    trace::What,
};
use std::sync::Arc;

/// Records [`What::CommitDurable`] and [`What::CommitFailed`] as the node of its [`World`].
pub struct RecordingStore<S> {
    inner: S,
    world: World,
}

impl<S> RecordingStore<S> {
    /// Records what `inner` does.
    pub fn new(inner: S, world: World) -> Self {
        Self { inner, world }
    }
}

/// The look-up whose result [`is_in`] needs, for a commit that cannot be recognised from the recovered state alone.
pub fn proof_of(commit: &Commit) -> Option<LookUp> {
    let first = commit.completions.first().filter(|_| commit.events.is_empty())?;
    Some(LookUp { completions: vec![(first.service.clone(), first.position)], ..LookUp::default() })
}

/// Whether the store's last commit, whose outcome is unknown, survived recovery. `proof` answers the look-up of `proof_of`.
pub fn is_in(commit: &Commit, recovered: &Recovered, proof: Option<Found>) -> bool {
    // A commit is atomic, so one event or one completion shows whether all of it is there.
    if let Some(last) = commit.events.last() {
        return last.position <= recovered.position;
    }
    if let Some((first, found)) = commit.completions.first().zip(proof) {
        return found.completions.contains_key(&(first.service.clone(), first.position));
    }
    // A commit with neither has survived if the recovered state shows each of its changes.
    let service = |name| recovered.services.iter().find(|service| service.name == name);
    let services = commit.services.iter().all(|record| service(record.name.clone()) == Some(record));
    let frontiers = commit
        .frontiers
        .iter()
        .all(|(name, frontier)| service(name.clone()).is_some_and(|service| service.frontier >= *frontier));
    let lanes = commit.lanes.iter().all(|change| match change {
        LaneChange::Put(lane) => recovered.lanes.contains(lane),
        LaneChange::Remove { service, key } => {
            !recovered.lanes.iter().any(|lane| lane.service == *service && lane.key == *key)
        }
    });
    services && frontiers && lanes
}

impl<S: Store> Reader for RecordingStore<S> {
    fn look_up(&mut self, look_up: &LookUp) -> Result<Found, StoreError> {
        self.inner.look_up(look_up)
    }
    fn read(&mut self, read: &Read) -> Result<Page, StoreError> {
        self.inner.read(read)
    }
    fn query(&mut self, query: &Query) -> Result<QueryPage, StoreError> {
        self.inner.query(query)
    }
    fn completions(&mut self, positions: &[Position]) -> Result<Vec<Completion>, StoreError> {
        self.inner.completions(positions)
    }
    fn current_term(&mut self) -> Result<Term, StoreError> {
        self.inner.current_term()
    }
    fn keys_about(&mut self, persons: &[dacapo_core::Key]) -> Result<Option<AffectedKeys>, StoreError> {
        self.inner.keys_about(persons)
    }
}

impl<S: Store> Store for RecordingStore<S> {
    fn recover(&mut self) -> Result<Recovered, StoreError> {
        self.inner.recover()
    }

    fn commit(&mut self, commit: &Commit) -> Result<(), StoreError> {
        let result = self.inner.commit(commit);
        if self.world.hooks.recording() {
            self.world.record(match &result {
                Ok(()) => What::CommitDurable { commit: Arc::new(commit.clone()) },
                Err(error) => What::CommitFailed { sequence: commit.sequence, error: error.to_string() },
            });
        }
        result
    }

    fn clean(&mut self) -> Result<Cleaning, StoreError> {
        self.inner.clean()
    }

    fn reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        self.inner.reader()
    }
}
