//! A connection's cache of rows that never change: numbered names, and recently read events.

use std::sync::Arc;

use dacapo_core::{Event, EventType, Key, Position, Version, store::StoreError, unordered::Unordered};
use rusqlite::{Connection, OptionalExtension};

use super::seal;
use crate::sqlite::error;

/// The most events that a connection caches. Instances and services ask for the same ones shortly after one another.
const EVENTS_MAX: u64 = 1_024;

/// A larger event is not cached.
const EVENT_BYTES_MAX: usize = 2 << 10;

/// The most names that a connection caches. Beyond that the cache is cleared.
const NAMES_MAX: usize = 4_096;

/// The most keys in `last`, which then takes 3 MB.
const KEYS_MAX: usize = 28_000;

#[derive(Debug, Default)]
pub(in crate::sqlite) struct RowCache {
    by_id: Unordered<i64, Arc<str>>,
    by_name: Unordered<Arc<str>, i64>,
    /// The cached events, by their position modulo `EVENTS_MAX`.
    events: Unordered<u64, Arc<Event>>,
    /// For each key, the version and type of the event that was last read for a service.
    last: Unordered<Key, (Version, EventType)>,
}

impl RowCache {
    /// Clears the cache. That is needed after a rollback, after switching to another file, and before a file is checked.
    pub(in crate::sqlite) fn clear(&mut self) {
        self.by_id.clear();
        self.by_name.clear();
        self.clear_events();
    }

    pub(in crate::sqlite) fn clear_events(&mut self) {
        self.events.clear();
        self.last.clear();
    }

    /// The event at a position, if it is cached.
    pub(super) fn event(&self, position: Position) -> Option<&Arc<Event>> {
        self.events.get(&(position.0 % EVENTS_MAX)).filter(|event| event.position == position)
    }

    /// Caches an event. It must have no personal values, since those may be forgotten at any time.
    pub(super) fn put_event(&mut self, event: &Arc<Event>) {
        if event.bytes() <= EVENT_BYTES_MAX {
            self.events.insert(event.position.0 % EVENTS_MAX, Arc::clone(event));
        }
    }

    /// Records an event that is read for a service. Returns the type of its predecessor on the key, if that was recorded last.
    pub(in crate::sqlite) fn record(&mut self, event: &Event) -> Option<EventType> {
        if self.last.len() >= KEYS_MAX {
            self.last.clear();
        }
        let (version, event_type) = self.last.insert(event.key.clone(), (event.version, event.event_type.clone()))?;
        (version.next() == event.version).then_some(event_type)
    }

    /// The name of a number.
    pub(in crate::sqlite) fn name(&mut self, connection: &Connection, id: i64) -> Result<Arc<str>, StoreError> {
        if let Some(name) = self.by_id.get(&id) {
            return Ok(Arc::clone(name));
        }
        let row: Option<(String, Option<i64>)> = connection
            .prepare_cached("SELECT name, checksum FROM names WHERE id = ?1")
            .and_then(|mut statement| statement.query_row([id], |row| Ok((row.get(0)?, row.get(1)?))).optional())
            .map_err(error::map)?;
        match row {
            Some((name, stored)) => {
                seal::name(id, &name).check(stored, || format!("the name number {id}"))?;
                Ok(self.put_name(id, name.into()))
            }
            None => Err(StoreError::Damaged(format!("the name number {id} is missing"))),
        }
    }

    /// The number of a name. `None` if the store has no such name.
    pub(in crate::sqlite) fn find(&mut self, connection: &Connection, name: &str) -> Result<Option<i64>, StoreError> {
        if let Some(id) = self.by_name.get(name) {
            return Ok(Some(*id));
        }
        let row: Option<(i64, Option<i64>)> = connection
            .prepare_cached("SELECT id, checksum FROM names WHERE name = ?1")
            .and_then(|mut statement| statement.query_row([name], |row| Ok((row.get(0)?, row.get(1)?))).optional())
            .map_err(error::map)?;
        let Some((id, stored)) = row else { return Ok(None) };
        seal::name(id, name).check(stored, || format!("the name number {id}"))?;
        self.put_name(id, name.into());
        Ok(Some(id))
    }

    /// The number of a name, which is assigned if it has none. Call it only within a write transaction.
    pub(in crate::sqlite) fn intern(&mut self, connection: &Connection, name: &str) -> Result<i64, StoreError> {
        if let Some(id) = self.find(connection, name)? {
            return Ok(id);
        }
        let id: i64 = connection
            .prepare_cached("SELECT coalesce(max(id), 0) + 1 FROM names")
            .and_then(|mut statement| statement.query_row([], |row| row.get(0)))
            .map_err(error::map)?;
        connection
            .prepare_cached("INSERT INTO names (id, name, checksum) VALUES (?1, ?2, ?3)")
            .and_then(|mut statement| statement.execute((id, name, seal::name(id, name).value())))
            .map_err(error::map)?;
        self.put_name(id, name.into());
        Ok(id)
    }

    fn put_name(&mut self, id: i64, name: Arc<str>) -> Arc<str> {
        if self.by_id.len() >= NAMES_MAX {
            self.clear();
        }
        self.by_name.insert(Arc::clone(&name), id);
        self.by_id.insert(id, Arc::clone(&name));
        name
    }
}
