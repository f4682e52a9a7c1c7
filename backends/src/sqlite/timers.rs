//! The index of waiting [timers](dacapo_core::timer) in a SQLite store. A store gets its table with its first timer.
//!
//! A row has no checksum. All of it can be derived from the event at its position, and is compared with that event.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    Event, Position, WallTime,
    store::{Page, StoreError},
    timer::{Change, NextTimers, TimerId},
};
use rusqlite::{Connection, OptionalExtension as _};

use super::{Snapshot, error, schema};
use crate::page::Room;

pub(super) const TABLE: &str = "
CREATE TABLE timers (
    position INTEGER PRIMARY KEY,
    due INTEGER NOT NULL,
    key TEXT NOT NULL,
    source TEXT NOT NULL,
    name TEXT NOT NULL
) STRICT;
CREATE UNIQUE INDEX timers_by_name ON timers (key, source, name);
CREATE INDEX timers_by_due ON timers (due);
";

/// Whether the store has the table. SQLite answers from its cached schema, without reading.
pub(super) fn has_table(connection: &Connection) -> Result<bool, StoreError> {
    connection.table_exists(Some("main"), "timers").map_err(error::map)
}

/// Whether the index has a timer.
pub(super) fn has_timers(connection: &Connection) -> Result<bool, StoreError> {
    if !has_table(connection)? {
        return Ok(false);
    }
    connection.query_row("SELECT EXISTS (SELECT 1 FROM timers)", [], |row| row.get(0)).map_err(error::map)
}

/// Updates the index if the event sets or ends a timer. A change without a due time ends one.
pub(super) fn write(connection: &Connection, event: &Event) -> Result<(), StoreError> {
    let Some(Change { timer, due, .. }) = Change::of(event) else { return Ok(()) };
    if !has_table(connection)? {
        if due.is_none() {
            return Ok(());
        }
        connection.execute_batch(TABLE).map_err(error::map)?;
        schema::raise_version(connection, schema::TIMERS)?;
    }
    let [key, source, name] = columns(&timer);
    let written = match due {
        Some(due) => connection
            .prepare_cached("INSERT OR REPLACE INTO timers VALUES (?1, ?2, ?3, ?4, ?5)")
            .and_then(|mut statement| statement.execute((event.position.0 as i64, due.0 as i64, key, source, name))),
        None => connection
            .prepare_cached("DELETE FROM timers WHERE key = ?1 AND source = ?2 AND name = ?3")
            .and_then(|mut statement| statement.execute([key, source, name])),
    };
    written.map(drop).map_err(error::map)
}

impl Snapshot<'_> {
    pub(super) fn next_timers(&mut self, next: NextTimers) -> Result<Page, StoreError> {
        // Read first: a connection notices a new table only when it reads.
        let end = self.end()?;
        if !has_table(self.connection)? {
            return Ok(NextTimers::page(Vec::new(), end));
        }
        let rows: Vec<(WallTime, Position)> = self
            .connection
            .prepare_cached("SELECT due, position FROM timers ORDER BY due, position LIMIT ?1")
            .and_then(|mut statement| statement.query_map([next.limit() as i64], due_and_position)?.collect())
            .map_err(error::map)?;
        let (mut room, mut events) = (Room::new(next.limit()), Vec::<Arc<Event>>::new());
        for position in next.select(rows.iter().copied()) {
            if !room.is_full() {
                events.extend(self.fill_page(&mut room, &[position])?);
            }
        }
        // `select` keeps a prefix of the rows, so each event must set a timer with the due time of its row.
        for (event, (due, _)) in events.iter().zip(rows) {
            if Change::of(event).and_then(|change| change.due) != Some(due) {
                return Err(damaged(event.position));
            }
        }
        Ok(NextTimers::page(events, end))
    }
}

/// The waiting timers, rebuilt from the log in order to check the index. Each has its due time and its event's position.
#[derive(Default)]
pub(crate) struct RebuiltIndex(pub(crate) BTreeMap<TimerId, (WallTime, Position)>);

impl RebuiltIndex {
    pub(crate) fn apply(&mut self, event: &Event) {
        match Change::of(event) {
            Some(Change { timer, due: Some(due), .. }) => _ = self.0.insert(timer, (due, event.position)),
            Some(ended) => _ = self.0.remove(&ended.timer),
            None => {}
        }
    }

    pub(super) fn compare(&self, connection: &Connection) -> Result<(), StoreError> {
        let count = || connection.query_row("SELECT count(*) FROM timers", [], |row| row.get::<_, i64>(0));
        let rows = if has_table(connection)? { count().map_err(error::map)? as usize } else { 0 };
        if rows != self.0.len() {
            return Err(StoreError::Damaged(format!(
                "{} timers wait in the log, and {rows} in its index",
                self.0.len()
            )));
        }
        for (timer, expected) in &self.0 {
            let row = connection
                .prepare_cached("SELECT due, position FROM timers WHERE key = ?1 AND source = ?2 AND name = ?3")
                .and_then(|mut statement| statement.query_row(columns(timer), due_and_position).optional());
            if row.map_err(error::map)? != Some(*expected) {
                return Err(damaged(expected.1));
            }
        }
        Ok(())
    }
}

pub(super) fn columns(timer: &TimerId) -> [&str; 3] {
    [timer.key.as_str(), timer.source.as_str(), &timer.name]
}

fn due_and_position(row: &rusqlite::Row<'_>) -> rusqlite::Result<(WallTime, Position)> {
    let (due, position): (i64, i64) = row.try_into()?;
    Ok((WallTime(due as u64), Position(position as u64)))
}

fn damaged(position: Position) -> StoreError {
    StoreError::Damaged(format!("the index of timers does not agree with the event at position {position}"))
}
