//! A memory store that fails when a test says so.

use dacapo_backends::MemoryStore;
use dacapo_core::{
    names::{Position, Term},
    store::{Commit, Completion, Found, LookUp, Page, Query, QueryPage, Read, Reader, Recovered, Store, StoreError},
};

/// What the store is about to write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Write {
    Term,
    Commit,
}

/// Asks before each write whether it fails, and with what.
pub struct FailingStore<F> {
    inner: MemoryStore,
    check: F,
}

impl<F: FnMut(Write) -> Result<(), StoreError>> FailingStore<F> {
    pub fn new(check: F) -> Self {
        Self::around(MemoryStore::new(), check)
    }

    pub fn around(inner: MemoryStore, check: F) -> Self {
        Self { inner, check }
    }
}

impl<F: Send> Reader for FailingStore<F> {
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
}

impl<F: FnMut(Write) -> Result<(), StoreError> + Send> Store for FailingStore<F> {
    fn recover(&mut self) -> Result<Recovered, StoreError> {
        (self.check)(Write::Term)?;
        self.inner.recover()
    }
    fn commit(&mut self, commit: &Commit) -> Result<(), StoreError> {
        (self.check)(Write::Commit)?;
        self.inner.commit(commit)
    }
    fn reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        self.inner.reader()
    }
}
