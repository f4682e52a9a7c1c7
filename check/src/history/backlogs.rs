//! The overview of a store, at a cost that does not grow with a service's backlog.
//!
//! A store searches a service's open events from its frontier on, skipping any number of ended ones. So if that is far from
//! the log's end, this module searches page by page instead, and the count is a lower bound.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_backends::{Standing, overview::Overview};
use dacapo_core::{
    Event, Key, Position, ServiceName, Version, WallTime,
    names::Term,
    store::{Completion, Found, LookUp, Page, Query, QueryPage, Read, Reader, StoreError, Taken, UnhandledEvent},
};

use super::{
    LogReader,
    progress::{awaited_services, completed_pairs},
};

/// Within this many events of the log's end, the store's own search is used.
const NEAR_END_MAX: u64 = 20_000;
/// Limits the events that are read further back, for all services together. Each service always gets its first page.
const FAR_EVENTS_MAX: usize = 3_000;

/// Returns what [`Overview::of_store`] does, but stops earlier in a long backlog, and marks it as capped.
pub fn overview_of(store: &mut dyn Reader, standing: &Standing, now: WallTime) -> Result<Overview, StoreError> {
    let mut reader = BoundedReader { store, end: standing.end, far_events: 0, capped: BTreeSet::new() };
    let mut overview = Overview::of_store(&mut reader, standing, now)?;
    for service in &mut overview.services {
        service.capped |= reader.capped.contains(&service.name);
    }
    Ok(overview)
}

/// The keys that have events which a service has not ended.
#[derive(Default)]
#[non_exhaustive]
pub struct WaitingKeys {
    pub keys: BTreeSet<Key>,
    /// Only one page of its events was read, and it has more.
    pub is_partial: bool,
}

impl WaitingKeys {
    pub fn of(log: &mut dyn LogReader, standing: &Standing, name: &ServiceName) -> Result<Self, StoreError> {
        let service = standing.services.iter().find(|service| service.name == *name && !service.types.is_empty());
        let Some(service) = service else { return Ok(Self::default()) };
        let types = service.types.iter().map(|taken| taken.event_type.clone()).collect();
        let page = log.ask(&Query { types, cursor: Some(service.frontier), ..Query::default() })?;
        let completions = log.completions_of(&page.events)?;
        let ended = completed_pairs(&completions);
        let open = page.events.iter().filter(|event| awaited_services(standing, &ended, event).contains(&name));
        let behind = standing.lanes.iter().filter(|lane| lane.service == *name).map(|lane| &lane.key);
        Ok(Self {
            keys: open.map(|event| &event.key).chain(behind).cloned().collect(),
            is_partial: page.next.is_some(),
        })
    }
}

struct BoundedReader<'a> {
    store: &'a mut dyn Reader,
    end: Position,
    /// How many events have been read far from the log's end.
    far_events: usize,
    /// The services whose search has stopped before the log's end.
    capped: BTreeSet<ServiceName>,
}

impl BoundedReader<'_> {
    /// Returns the open events among the next `limit` that a service takes. An overview needs no previous versions.
    fn open_events(
        &mut self,
        service: &ServiceName,
        after: Position,
        taken: &[Taken],
        limit: usize,
    ) -> Result<Page, StoreError> {
        let types = taken.iter().map(|taken| taken.event_type.clone()).collect();
        let after = after.max(taken.iter().map(|taken| taken.since).min().unwrap_or_default());
        let page = self.store.read(&Read::Log { after, types, limit })?;
        let Page::Log { events, through, more } = page else { panic!("a read of the log was answered with {page:?}") };
        self.far_events += events.len();
        let completions = self.store.completions(&events.iter().map(|event| event.position).collect::<Vec<_>>())?;
        let ended = completed_pairs(&completions);
        let is_open = |event: &Arc<Event>| {
            let is_taken = Taken::find(taken, &event.event_type).is_some_and(|taken| taken.since < event.position);
            is_taken && !ended.contains(&(event.position, service))
        };
        let events: Vec<_> =
            events.into_iter().filter(is_open).map(|event| UnhandledEvent { event, previous: Version::ZERO }).collect();
        let gives_up = more && (events.is_empty() || self.far_events >= FAR_EVENTS_MAX);
        if gives_up {
            self.capped.insert(service.clone());
        }
        Ok(Page::Undone { events, through, more: more && !gives_up })
    }
}

impl Reader for BoundedReader<'_> {
    fn read(&mut self, read: &Read) -> Result<Page, StoreError> {
        match read {
            Read::Undone { service, after, types, limit } if self.end.0.saturating_sub(after.0) > NEAR_END_MAX => {
                self.open_events(service, *after, types, *limit)
            }
            _ => self.store.read(read),
        }
    }

    fn look_up(&mut self, look_up: &LookUp) -> Result<Found, StoreError> {
        self.store.look_up(look_up)
    }

    fn query(&mut self, query: &Query) -> Result<QueryPage, StoreError> {
        self.store.query(query)
    }

    fn completions(&mut self, positions: &[Position]) -> Result<Vec<Completion>, StoreError> {
        self.store.completions(positions)
    }

    fn current_term(&mut self) -> Result<Term, StoreError> {
        self.store.current_term()
    }
}
