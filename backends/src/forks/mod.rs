//! New stores from old ones: a fork of one at a moment, and the join of two.
//!
//! The sources are only read, page by page, also while buses write to them. The result is a file.
//!
//! | module | what lives there |
//! |---|---|
//! | `fork` | the log up to a moment |
//! | `former_types` | what a service took at that moment |
//! | `join` | two logs in one |
//! | `compare` | what two logs share, and where they conflict |
//! | `joined_services` | what services take, and have done, in a join |
//! | `writer` | what both write alike |

mod compare;
mod fork;
pub(crate) mod former_types;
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
    /// What the new store calls it.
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
    /// Whether it is still wanted. If not, no file stays.
    pub go_on: &'a dyn Fn() -> bool,
}

/// A store that was made and checked.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Made {
    /// Events that it has from its sources.
    pub events: u64,
    /// Where its chain ends.
    pub head: ChainHead,
    /// What it knows of its sources.
    pub origin: Origin,
    /// Completions that came along.
    pub completions: u64,
    /// Deliveries that a bus on it will make.
    pub open: u64,
    /// Tokens that were revoked in it.
    pub voided: Vec<TokenName>,
}

impl Source {
    /// A file, or a `postgres://` address.
    pub fn open(location: &Path) -> Result<Self, StoreError> {
        Ok(Self { reader: StoreReader::open(location)?, name: location::shown(location) })
    }

    /// Checks that what was read is what was written: a new store would give an altered event a valid hash.
    fn verified(&mut self, head: ChainHead) -> Result<Parent, StoreError> {
        match self.reader.verify_chain(Some(head))?.altered.filter(|it| it.position <= head.position) {
            Some(it) => Err(StoreError::Damaged(format!("position {} of {}: {}", it.position, self.name, it.why))),
            None => Ok(Parent { store: self.name.clone(), head: head.to_string() }),
        }
    }

    /// All that a query finds; for the bus's own events, which are few.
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
    fn about(&mut self, service: &ServiceName, event_type: &str) -> Result<Vec<Arc<Event>>, StoreError> {
        self.all(Query { key: Some(service_key(service)), types: vec![EventType::of(event_type)], ..Query::default() })
    }
}

/// Goes through a log up to a position, and computes its chain on the way.
struct Walk {
    head: ChainHead,
    end: Position,
}

impl Walk {
    fn up_to(end: Position) -> Self {
        Self { head: ChainHead { position: Position::ZERO, hash: [0; 32] }, end }
    }

    fn page(&mut self, log: &mut dyn Reader) -> Result<Option<VecDeque<Arc<Event>>>, StoreError> {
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
