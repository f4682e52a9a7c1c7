//! Reads a store's state apart from its events, for tools that inspect it: services, lanes that are behind, and totals.
//!
//! Nothing here writes, and nothing scans the log: each answer takes a few index look-ups.

use dacapo_core::{
    EventType, Position, Term,
    store::{LaneRecord, ServiceRecord, StoreError},
};

use crate::sqlite::{Snapshot, SqliteReader, error, recover};

/// A summary of a store: its totals, services and lanes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Standing {
    /// The newest term.
    pub term: Term,
    /// Where the log ends.
    pub end: Position,
    /// How many keys have ever had an event.
    pub keys: u64,
    /// How many correlations there are.
    pub correlations: u64,
    /// Every type that an event has, sorted.
    pub types: Vec<EventType>,
    /// The services, by name.
    pub services: Vec<ServiceRecord>,
    /// The lanes that are behind, sorted by service and key.
    pub lanes: Vec<LaneRecord>,
}

impl SqliteReader {
    /// Reads the summary of the store from one snapshot.
    pub fn standing(&mut self) -> Result<Standing, StoreError> {
        self.db.lock().snapshot(read_standing)
    }
}

fn read_standing(snapshot: &mut Snapshot<'_>) -> Result<Standing, StoreError> {
    Ok(Standing {
        term: snapshot.current_term()?,
        end: snapshot.end()?,
        keys: snapshot.count("SELECT coalesce(max(id), 0) FROM keys")?,
        correlations: snapshot.count("SELECT begun + (SELECT coalesce(max(id), 0) FROM correlations) FROM meta")?,
        types: snapshot.all_types()?,
        services: recover::read_services(snapshot.connection)?,
        lanes: recover::read_lanes(snapshot.connection)?,
    })
}

impl Snapshot<'_> {
    /// Reads a count from the highest id. Keys, and correlations that have rows, are numbered 1, 2, 3, … and never deleted.
    fn count(&self, sql: &str) -> Result<u64, StoreError> {
        self.connection
            .prepare_cached(sql)
            .and_then(|mut statement| statement.query_row([], |row| row.get::<_, i64>(0)))
            .map(|number| number as u64)
            .map_err(error::map)
    }

    /// Lists all event types by jumping from one to the next in their index, skipping the events between.
    fn all_types(&mut self) -> Result<Vec<EventType>, StoreError> {
        let mut types = Vec::new();
        let mut last = i64::MIN;
        loop {
            let next: Option<i64> = self
                .connection
                .prepare_cached("SELECT min(type) FROM events INDEXED BY events_type WHERE type > ?1")
                .and_then(|mut statement| statement.query_row([last], |row| row.get(0)))
                .map_err(error::map)?;
            let Some(number) = next else { break };
            let name = self.cache.name(self.connection, number)?;
            types.push(
                EventType::new(name).map_err(|why| {
                    StoreError::Damaged(format!("the type number {number} cannot be decoded ({why})"))
                })?,
            );
            last = number;
        }
        types.sort_unstable();
        Ok(types)
    }
}
