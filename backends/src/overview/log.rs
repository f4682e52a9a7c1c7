//! One way to read a log, for a server that awaits its store and for a tool that has opened one.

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

/// The result of work that reads a [`Log::Store`].
pub(super) fn at_once<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().expect("an opened store answers before it returns")
}
