//! A common interface for reading a log: through a server's asynchronous port, or from a store that a tool has opened.

use std::sync::Arc;

use dacapo_core::{
    Position,
    store::{Completion, Found, LookUp, Page, Query, QueryPage, Read, Reader, StoreError},
};
use futures_util::FutureExt as _;

use crate::port::StorePort;

pub(crate) enum Log<'a> {
    Port(&'a dyn StorePort),
    Store(&'a mut dyn Reader),
}

impl Log<'_> {
    pub(super) async fn read(&mut self, read: Read) -> Result<Page, StoreError> {
        match self {
            Self::Port(port) => port.read(Arc::new(read)).await,
            Self::Store(store) => store.read(&read),
        }
    }

    pub(super) async fn query(&mut self, query: Query) -> Result<QueryPage, StoreError> {
        match self {
            Self::Port(port) => port.query(query).await,
            Self::Store(store) => store.query(&query),
        }
    }

    pub(super) async fn completions(&mut self, positions: Vec<Position>) -> Result<Vec<Completion>, StoreError> {
        match self {
            Self::Port(port) => port.completions(positions).await,
            Self::Store(store) => store.completions(&positions),
        }
    }

    pub(super) async fn look_up(&mut self, look_up: LookUp) -> Result<Found, StoreError> {
        match self {
            Self::Port(port) => port.look_up(Arc::new(look_up)).await,
            Self::Store(store) => store.look_up(&look_up),
        }
    }
}

/// Runs a future that reads only a [`Log::Store`], and therefore never has to wait.
pub(super) fn run_now<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().expect("an opened store answers before it returns")
}
