//! A store in memory: for tests, simulations and the exhaustive search.
//!
//! It does what every store must do, except that "durable" means that the process lives. It is written to be obviously
//! right rather than fast, since the SQLite store is compared with it.

mod log;
mod read;

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use dacapo_core::{
    Key, Position, Term,
    personal::AffectedKeys,
    store::{
        Cleaning, Commit, Completion, Found, LookUp, Page, Query, QueryPage, Read, Reader, Recovered, Store,
        StoreError, service_key,
    },
};

use log::MemoryLog;

/// A handle on a store in memory. Clones and readers share the store, which lives as long as any of them.
#[derive(Debug, Clone, Default)]
pub struct MemoryStore {
    log: Arc<Mutex<MemoryLog>>,
}

impl MemoryStore {
    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// An independent copy of the store, for an engine that explores several branches.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self { log: Arc::new(Mutex::new(self.lock().clone())) }
    }

    /// A digest of all that it holds.
    pub fn digest(&self) -> u64 {
        self.lock().digest()
    }

    /// Ignores poisoning. A panic leaves the log consistent, since a commit is checked before any of it is applied.
    fn lock(&self) -> MutexGuard<'_, MemoryLog> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Reader for MemoryStore {
    fn look_up(&mut self, look_up: &LookUp) -> Result<Found, StoreError> {
        Ok(self.lock().look_up(look_up))
    }

    fn read(&mut self, read: &Read) -> Result<Page, StoreError> {
        Ok(self.lock().read(read))
    }

    fn query(&mut self, query: &Query) -> Result<QueryPage, StoreError> {
        Ok(self.lock().query(query))
    }

    fn completions(&mut self, positions: &[Position]) -> Result<Vec<Completion>, StoreError> {
        Ok(self.lock().completions_of(positions))
    }

    fn current_term(&mut self) -> Result<Term, StoreError> {
        Ok(self.lock().term)
    }

    fn keys_about(&mut self, persons: &[Key]) -> Result<Option<AffectedKeys>, StoreError> {
        let log = self.lock();
        let mut affected = AffectedKeys::new(BTreeSet::new(), log.end());
        log.events.iter().for_each(|event| affected.add(event, persons));
        Ok(Some(affected))
    }
}

impl Store for MemoryStore {
    fn recover(&mut self) -> Result<Recovered, StoreError> {
        let mut log = self.lock();
        log.term = log.term.next();
        let service_heads = log
            .services
            .keys()
            .map(service_key)
            .chain([dacapo_core::personal::key()])
            .filter_map(|key| log.keys.get(&key).map(|chain| (key, chain.head.clone())))
            .collect();
        Ok(Recovered {
            term: log.term,
            position: log.end(),
            services: log.services.values().cloned().collect(),
            service_heads,
            lanes: log.lanes.values().cloned().collect(),
            has_timers: !log.timers_by_due.is_empty(),
        })
    }

    fn commit(&mut self, commit: &Commit) -> Result<(), StoreError> {
        let mut log = self.lock();
        log.check(commit)?;
        log.apply(commit);
        Ok(())
    }

    fn clean(&mut self) -> Result<Cleaning, StoreError> {
        Ok(Cleaning::Done(Vec::new()))
    }

    fn reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        Ok(Box::new(self.clone()))
    }
}
