//! Creates a new store from existing ones. A *fork* copies one store up to a moment, and a *join* merges two stores.
//!
//! The sources are only read, page by page, also while buses write to them. The result is a file.
//!
//! | module | what lives there |
//! |---|---|
//! | `fork` | copies the log up to a moment |
//! | `former_types` | finds the event types that a service subscribed to at that moment |
//! | `join` | merges two logs into one |
//! | `compare` | finds what two logs share, and where they conflict |
//! | `joined_services` | merges the subscriptions and completions of services in a join |
//! | `writer` | writes the new store, for both |

mod compare;
mod fork;
mod former_types;
mod join;
mod joined_services;
mod writer;

use std::{collections::VecDeque, path::Path, sync::Arc};

use dacapo_core::{
    Event, EventType, Position, ServiceName, TokenName, WallTime,
    origin::{Origin, Parent},
    store::{Query, Reader, StoreError, service_key},
};

pub use self::{
    compare::Conflicts,
    fork::{ForkOptions, fork},
    join::join,
};
use crate::{
    location::{self, StoreReader},
    sqlite::{ChainHead, Options},
};

/// A store that is read.
#[derive(Debug)]
pub struct Source {
    /// Its reader.
    pub reader: StoreReader,
    /// The name by which the new store refers to this source.
    pub name: String,
}

/// Where and when a store is made.
pub struct Target<'a> {
    /// Its file, which must not exist.
    pub path: &'a Path,
    /// How files are opened.
    pub options: Options,
    /// The time of the events that are added.
    pub now: WallTime,
    /// Returns `false` to cancel the work. Then no file is left behind.
    pub go_on: &'a dyn Fn() -> bool,
}

/// A summary of a store that was created and checked.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Made {
    /// The number of events that it has from its sources.
    pub events: u64,
    /// Where its chain ends.
    pub head: ChainHead,
    /// What it knows of its sources.
    pub origin: Origin,
    /// The number of completions that were copied.
    pub completions: u64,
    /// The number of deliveries that a bus on it will make.
    pub open: u64,
    /// Tokens that were revoked in it.
    pub voided: Vec<TokenName>,
}

impl Source {
    /// Opens a file, or a `postgres://` address.
    pub fn open(location: &Path) -> Result<Self, StoreError> {
        Ok(Self { reader: StoreReader::open(location)?, name: location::shown(location) })
    }

    /// Checks that what was read is what was written: a new store would give an altered event a valid hash.
    fn verify(&mut self, head: ChainHead) -> Result<Parent, StoreError> {
        match self.reader.verify_chain(Some(head))?.altered.filter(|it| it.position <= head.position) {
            Some(it) => Err(StoreError::Damaged(format!("position {} of {}: {}", it.position, self.name, it.why))),
            None => Ok(Parent { store: self.name.clone(), head: head.to_string() }),
        }
    }

    /// Returns all pages of a query. Meant for the bus's own events, which are few.
    fn all(&mut self, mut query: Query) -> Result<Vec<Arc<Event>>, StoreError> {
        let mut events = Vec::new();
        loop {
            let page = self.reader.query(&query)?;
            events.extend(page.events);
            let Some(next) = page.next else { return Ok(events) };
            query.cursor = Some(next);
        }
    }

    /// The bus's events of one type about a service.
    fn service_events(&mut self, service: &ServiceName, event_type: &str) -> Result<Vec<Arc<Event>>, StoreError> {
        self.all(Query { key: Some(service_key(service)), types: vec![EventType::of(event_type)], ..Query::default() })
    }
}

/// Reads a log page by page up to a position, and computes its hash chain along the way.
struct LogScan {
    head: ChainHead,
    end: Position,
}

impl LogScan {
    fn up_to(end: Position) -> Self {
        Self { head: ChainHead { position: Position::ZERO, hash: [0; 32] }, end }
    }

    fn next_page(&mut self, log: &mut dyn Reader) -> Result<Option<VecDeque<Arc<Event>>>, StoreError> {
        if self.head.position >= self.end {
            return Ok(None);
        }
        let limit = (self.end.0 - self.head.position.0) as usize;
        let events = log.query(&Query { cursor: Some(self.head.position), limit, ..Query::default() })?.events;
        if events.is_empty() {
            return Err(StoreError::NotAStore("the log became shorter while it was read; try again".to_owned()));
        }
        for event in &events {
            self.head = ChainHead { position: event.position, hash: crate::sqlite::chained(&self.head.hash, event) };
        }
        Ok(Some(events.into()))
    }
}
