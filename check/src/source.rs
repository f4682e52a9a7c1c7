//! Reads a log in pages, from a store or a bus. It fails if any part of the log is hidden.
//!
//! * Positions have no gaps, so a gap means that events are hidden.
//! * A token that is limited to types is refused even before a gap shows, since a cache may hold what another token has read.

use std::{path::PathBuf, sync::Arc};

use dacapo_backends::{StoreReader, location};
use dacapo_core::{
    Event, Position, WallTime,
    store::{Query, QueryPage, Reader as _, StoreError},
};
use dacapo_service::{Client, ClientError};
use tokio::runtime::{Builder, Runtime};
use tracing::subscriber::{NoSubscriber, with_default};

use crate::{
    Error,
    history::{BusReader, Inquiry, overview_of, standing_of},
};

/// Where a log is read from.
pub struct Source(Kind);

enum Kind {
    Store { location: PathBuf, reader: Option<Box<StoreReader>>, was_opened: bool },
    Bus { client: Client, runtime: Option<Runtime>, reads_all_types: bool },
}

impl Source {
    /// A SQLite file or a backup. With the feature `postgres` of `dacapo-backends`, also a `postgres://` address.
    pub fn store(location: impl Into<PathBuf>) -> Self {
        Self(Kind::Store { location: location.into(), reader: None, was_opened: false })
    }

    /// A running bus. Use a new client, from `Client::builder(url).build()`. Its token must read all types.
    pub fn bus(client: Client) -> Self {
        Self(Kind::Bus { client: client.with_requests(), runtime: None, reads_all_types: false })
    }

    pub(crate) fn page_after(&mut self, cursor: Position, limit: usize) -> Result<QueryPage, Error> {
        let page = self.query(&Query { cursor: Some(cursor), limit, ..Query::default() })?;
        let mut expected = cursor.next();
        for event in &page.events {
            if event.position != expected {
                return Err(Error::Partial(expected));
            }
            expected = expected.next();
        }
        if page.events.is_empty() && page.read_at > cursor {
            return Err(Error::Partial(expected));
        }
        Ok(page)
    }

    pub(crate) fn event_at(&mut self, position: Position) -> Result<Option<Arc<Event>>, Error> {
        let Some(before) = position.0.checked_sub(1) else { return Ok(None) };
        Ok(self.page_after(Position(before), 1)?.events.pop())
    }

    /// Closes a file, since a restore or a following backup may put another in its place.
    pub(crate) fn release(&mut self) {
        if let Kind::Store { location, reader, .. } = &mut self.0
            && !location::is_address(location)
        {
            *reader = None;
        }
    }

    /// Calls `run` with an `Inquiry` of this source, which finds out why ids are stuck.
    pub(crate) fn inquire<T>(
        &mut self,
        now: WallTime,
        run: impl FnOnce(&mut Inquiry<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let end = self.query(&Query { limit: 1, ..Query::default() })?.read_at;
        match &mut self.0 {
            Kind::Store { reader: Some(store), .. } => {
                let standing = standing_of(store)?;
                let overview = overview_of(&mut **store, &standing, now)?;
                run(&mut Inquiry::new(&mut **store, &standing, &overview))
            }
            Kind::Bus { client, runtime: Some(runtime), .. } => {
                let mut bus = BusReader { client, runtime };
                let (standing, overview) = (bus.standing(end)?, bus.overview()?);
                run(&mut Inquiry::new(&mut bus, &standing, &overview))
            }
            _ => unreachable!("the query has opened it"),
        }
    }

    pub(crate) fn query(&mut self, query: &Query) -> Result<QueryPage, Error> {
        match &mut self.0 {
            Kind::Store { location, reader, was_opened } => {
                let mut open = match reader.take() {
                    Some(open) => open,
                    // The first opening has already warned of missing personal values, so logging is off.
                    None if *was_opened => Box::new(with_default(NoSubscriber::new(), || StoreReader::open(location))?),
                    None => Box::new(StoreReader::open(location)?),
                };
                *was_opened = true;
                let page = open.query(query)?;
                *reader = Some(open);
                Ok(page)
            }
            Kind::Bus { client, runtime, reads_all_types } => {
                let own = runtime.take().map_or_else(|| Builder::new_current_thread().enable_all().build(), Ok);
                let own = runtime.insert(own.map_err(|error| StoreError::Io(error.to_string()))?);
                let page = own.block_on(client.query(query)).map_err(|error| Error::Bus(Box::new(error)))?;
                if !*reads_all_types {
                    own.block_on(require_all_types(client))?;
                    *reads_all_types = true;
                }
                let events = page.events.into_iter().map(Arc::new).collect();
                Ok(QueryPage { events, next: page.next, read_at: page.position })
            }
        }
    }
}

/// Fails if the token is limited to types. Among tokens that may read, only those are refused the list of keys.
async fn require_all_types(client: &Client) -> Result<(), Error> {
    match client.keys(None).await {
        Ok(_) => Ok(()),
        Err(ClientError::Answered { status: 403, .. }) => Err(Error::LimitedToken),
        Err(error) => Err(Error::Bus(Box::new(error))),
    }
}
