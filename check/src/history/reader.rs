//! The reads that a history needs, implemented for a store and for a running bus.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_backends::{Standing, StoreReader, overview::Overview};
use dacapo_core::{
    Event, EventId, Key, Position, ServiceName, Version,
    names::Term,
    store::{Completion, LaneRecord, LookUp, Page, Query, QueryPage, Read, Reader, ServiceRecord, StoreError, Taken},
};
use dacapo_service::{Client, ClientError, Method};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use tokio::runtime::Runtime;

pub trait LogReader {
    fn ask(&mut self, query: &Query) -> Result<QueryPage, StoreError>;

    fn completions_of(&mut self, events: &[Arc<Event>]) -> Result<Vec<Completion>, StoreError>;

    fn by_ids(&mut self, ids: Vec<EventId>) -> Result<BTreeMap<EventId, Arc<Event>>, StoreError>;

    /// A key's events after a version, in order, and the key's head.
    fn of_key(&mut self, key: &Key, after: Version, limit: usize) -> Result<(Vec<Arc<Event>>, Version), StoreError>;

    fn at(&mut self, position: Position) -> Result<Option<Arc<Event>>, StoreError> {
        let Some(before) = position.0.checked_sub(1) else { return Ok(None) };
        let query = Query { cursor: Some(Position(before)), limit: 1, ..Query::default() };
        Ok(self.ask(&query)?.events.pop().filter(|event| event.position == position))
    }

    /// The first event that a lane has not ended.
    fn first_open(&mut self, lane: &LaneRecord) -> Result<Option<Arc<Event>>, StoreError> {
        let (mut events, _) = self.of_key(&lane.key, Version(lane.next_version.0.saturating_sub(1)), 1)?;
        Ok(events.pop())
    }
}

/// Reads a store's services and lanes. The lanes are sorted here for binary search, since a database may collate differently.
pub fn standing_of(store: &mut StoreReader) -> Result<Standing, StoreError> {
    store.standing().map(with_sorted_lanes)
}

fn with_sorted_lanes(mut standing: Standing) -> Standing {
    standing.lanes.sort_by(|one, other| (&one.service, &one.key).cmp(&(&other.service, &other.key)));
    standing
}

impl LogReader for StoreReader {
    fn ask(&mut self, query: &Query) -> Result<QueryPage, StoreError> {
        self.query(query)
    }

    fn completions_of(&mut self, events: &[Arc<Event>]) -> Result<Vec<Completion>, StoreError> {
        self.completions(&events.iter().map(|event| event.position).collect::<Vec<_>>())
    }

    fn by_ids(&mut self, ids: Vec<EventId>) -> Result<BTreeMap<EventId, Arc<Event>>, StoreError> {
        if ids.is_empty() { Ok(BTreeMap::new()) } else { Ok(self.look_up(&LookUp { ids, ..LookUp::default() })?.ids) }
    }

    fn of_key(&mut self, key: &Key, after: Version, limit: usize) -> Result<(Vec<Arc<Event>>, Version), StoreError> {
        match self.read(&Read::Key { key: key.clone(), after, types: Vec::new(), limit })? {
            Page::Key { events, head, .. } => Ok((events, head)),
            _ => Ok((Vec::new(), Version::ZERO)),
        }
    }
}

pub(crate) struct BusReader<'a> {
    pub(crate) client: &'a Client,
    pub(crate) runtime: &'a Runtime,
}

impl BusReader<'_> {
    pub(crate) fn overview(&self) -> Result<Overview, StoreError> {
        self.get(&["v1", "why"])
    }

    /// Reads the services, with only the first page of each one's lanes. The frontiers are zero, so that each event is looked up.
    pub(crate) fn standing(&self, end: Position) -> Result<Standing, StoreError> {
        #[derive(Deserialize)]
        struct Services {
            services: Vec<Service>,
        }
        #[derive(Deserialize)]
        struct Service {
            name: ServiceName,
            types: Vec<Taken>,
        }
        #[derive(Deserialize)]
        struct Lanes {
            lanes: Vec<LaneRecord>,
        }
        let (mut services, mut lanes) = (Vec::new(), Vec::new());
        for Service { name, types } in self.get::<Services>(&["v1", "services"])?.services {
            lanes.extend(self.get::<Lanes>(&["v1", "services", name.as_str(), "lanes"])?.lanes);
            services.push(ServiceRecord { name, types, frontier: Position::ZERO });
        }
        let (term, types) = (Term::default(), Vec::new());
        Ok(with_sorted_lanes(Standing { term, end, keys: 0, correlations: 0, types, services, lanes }))
    }

    fn get<T: DeserializeOwned>(&self, path: &[&str]) -> Result<T, StoreError> {
        self.block_on(self.client.call(Method::Get, path, &Value::Null))
    }

    fn block_on<T>(&self, request: impl Future<Output = Result<T, ClientError>>) -> Result<T, StoreError> {
        // `NotAStore` is used because it adds no text of its own to the message.
        self.runtime.block_on(request).map_err(|error| StoreError::NotAStore(error.to_string()))
    }
}

impl LogReader for BusReader<'_> {
    fn ask(&mut self, query: &Query) -> Result<QueryPage, StoreError> {
        let page = self.block_on(self.client.query(query))?;
        Ok(QueryPage {
            events: page.events.into_iter().map(Arc::new).collect(),
            next: page.next,
            read_at: page.position,
        })
    }

    fn completions_of(&mut self, events: &[Arc<Event>]) -> Result<Vec<Completion>, StoreError> {
        #[derive(Deserialize)]
        struct Handlings {
            completions: Vec<Completion>,
        }
        let mut all = Vec::new();
        for event in events {
            all.extend(self.get::<Handlings>(&["v1", "events", &event.position.to_string()])?.completions);
        }
        Ok(all)
    }

    fn by_ids(&mut self, ids: Vec<EventId>) -> Result<BTreeMap<EventId, Arc<Event>>, StoreError> {
        let mut found = BTreeMap::new();
        for id in ids {
            let page = self.ask(&Query { id: Some(id), limit: 1, ..Query::default() })?;
            found.extend(page.events.into_iter().map(|event| (event.id.clone(), event)));
        }
        Ok(found)
    }

    fn of_key(&mut self, key: &Key, after: Version, limit: usize) -> Result<(Vec<Arc<Event>>, Version), StoreError> {
        let page = self.block_on(self.client.read(key, after))?;
        Ok((page.events.into_iter().take(limit).map(Arc::new).collect(), page.version))
    }
}
