//! What a connection has read and need not read again, since it never changes: numbered names, and the latest events.

use std::sync::Arc;

use dacapo_core::{Event, EventType, Key, Position, Version, store::StoreError, unordered::Unordered};
use rusqlite::{Connection, OptionalExtension};

use super::seal;
use crate::{page::size_of_event, sqlite::error};

/// Events remembered per connection. Instances and services ask for the same ones shortly after one another.
const EVENTS_MAX: u64 = 1_024;

/// A larger event is not remembered.
const EVENT_BYTES_MAX: usize = 2 << 10;

/// Names remembered per connection; beyond it they are read again.
const NAMES_MAX: usize = 4_096;

/// Keys whose last event in a backlog is remembered: 3 MB.
const KEYS_MAX: usize = 28_000;

/// What one connection remembers.
#[derive(Debug, Default)]
pub(in crate::sqlite) struct RowCache {
    by_id: Unordered<i64, Arc<str>>,
    by_name: Unordered<Arc<str>, i64>,
    /// By the remainder of their position.
    events: Unordered<u64, Arc<Event>>,
    /// The event of each key that was last read for a service.
    last: Unordered<Key, (Version, EventType)>,
}

impl RowCache {
    /// Forgets all: after a transaction that was rolled back, for another file, and before a file is checked.
    pub(in crate::sqlite) fn clear(&mut self) {
        self.by_id.clear();
        self.by_name.clear();
        self.clear_events();
    }

    pub(in crate::sqlite) fn clear_events(&mut self) {
        self.events.clear();
        self.last.clear();
    }

    /// The event at a position, if it is remembered.
    pub(super) fn event(&self, position: Position) -> Option<&Arc<Event>> {
        self.events.get(&(position.0 % EVENTS_MAX)).filter(|event| event.position == position)
    }

    /// Remembers an event without personal values; those may be forgotten at any time.
    pub(super) fn keep(&mut self, event: &Arc<Event>) {
        if size_of_event(event) <= EVENT_BYTES_MAX {
            self.events.insert(event.position.0 % EVENTS_MAX, Arc::clone(event));
        }
    }

    /// Remembers an event of a backlog. Returns the type of the one before it on its key, if that was the last one.
    pub(in crate::sqlite) fn follow(&mut self, event: &Event) -> Option<EventType> {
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
                Ok(self.remember(id, name.into()))
            }
            None => Err(StoreError::Damaged(format!("the name number {id} is missing"))),
        }
    }

    /// The number of a name; none if nothing in the store bears it.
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
        self.remember(id, name.into());
        Ok(Some(id))
    }

    /// The number of a name, a new one if it has none. Only within a transaction that writes.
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
            .and_then(|mut statement| statement.execute((id, name, seal::name(id, name).close())))
            .map_err(error::map)?;
        self.remember(id, name.into());
        Ok(id)
    }

    fn remember(&mut self, id: i64, name: Arc<str>) -> Arc<str> {
        if self.by_id.len() >= NAMES_MAX {
            self.clear();
        }
        self.by_name.insert(Arc::clone(&name), id);
        self.by_id.insert(id, Arc::clone(&name));
        name
    }
}
