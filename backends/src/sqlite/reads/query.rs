//! Answers the queries of clients and tools. The most selective condition chooses the index, and the others filter the scan.

use dacapo_core::{
    EventId, Key, Position,
    store::{Query, QueryPage, StoreError},
};
use rusqlite::OptionalExtension;

use super::scan::{Order, Scan, TAKEN, int};
use crate::page::{Room, page_limit};
use crate::sqlite::{Snapshot, error, rows::correlation};

impl Snapshot<'_> {
    pub(in crate::sqlite) fn query(&mut self, query: &Query) -> Result<QueryPage, StoreError> {
        let read_at = self.end()?;
        // Fetch one more than fits, to learn whether there is a next page.
        let positions = self.matching_positions(query, page_limit(query.limit) + 1)?;
        let events = self.fill_page(&mut Room::new(query.limit), &positions)?;
        let next = events.last().map(|event| event.position).filter(|_| events.len() < positions.len());
        Ok(QueryPage { events, next, read_at })
    }

    fn matching_positions(&mut self, query: &Query, limit: usize) -> Result<Vec<Position>, StoreError> {
        let Some(base) = self.choose_scan(query)? else {
            return Ok(Vec::new());
        };
        let Some(scan) = self.add_filters(base, query)? else {
            return Ok(Vec::new());
        };
        if query.types.is_empty() {
            return self.positions(&scan, limit);
        }
        let types = self.type_numbers(&query.types)?;
        if scan.is_full_scan() {
            self.scan_types(&scan, &types, limit)
        } else {
            self.positions(&scan.and(TAKEN, types.json()), limit)
        }
    }

    /// Chooses the most selective scan. Returns `None` if the store lacks the key, cause or correlation that it would scan.
    fn choose_scan(&mut self, query: &Query) -> Result<Option<Scan>, StoreError> {
        let order = if query.newest_first { Order::NewestFirst } else { Order::OldestFirst };
        Ok(if let Some(id) = &query.id {
            Some(Scan::id(id.as_str(), order))
        } else if let Some(key) = &query.key {
            self.key_number(key)?.map(|number| Scan::key(number, order))
        } else if let Some(causation) = &query.causation {
            self.correlation_of(causation)?.map(|number| Scan::correlation(number, order))
        } else if let Some(correlation) = &query.correlation {
            correlation::find(self.connection, correlation)?.map(|number| Scan::correlation(number, order))
        } else {
            Some(Scan::log(order))
        })
    }

    /// The number of an event's correlation. `None` if there is no such event.
    fn correlation_of(&self, id: &EventId) -> Result<Option<i64>, StoreError> {
        self.connection
            .prepare_cached("SELECT correlation FROM events WHERE id = ?1")
            .and_then(|mut statement| statement.query_row([id.as_str()], |row| row.get(0)).optional())
            .map_err(error::map)
    }

    /// Adds all of the query's conditions except its types. Returns `None` if one of them can never hold.
    fn add_filters(&mut self, mut scan: Scan, query: &Query) -> Result<Option<Scan>, StoreError> {
        if let Some(cursor) = query.cursor {
            scan = self.start_at(scan, cursor, query)?;
        }
        // Without an id, the scan is already that of the key.
        if let (Some(key), Some(_)) = (&query.key, &query.id) {
            let Some(number) = self.key_number(key)? else { return Ok(None) };
            scan = scan.and("events.key = ?", number);
        }
        if let Some(correlation) = &query.correlation {
            let Some(number) = correlation::find(self.connection, correlation)? else { return Ok(None) };
            scan = scan.and("events.correlation = ?", number);
        }
        if let Some(causation) = &query.causation {
            scan = scan.and("causation = ?", causation.as_str().to_owned());
        }
        if let Some(source) = &query.source {
            let Some(number) = self.cache.find(self.connection, source.as_str())? else { return Ok(None) };
            scan = scan.and("source = ?", number);
        }
        if let Some(from) = query.from {
            scan = scan.and("time >= ?", int(from.0));
        }
        if let Some(until) = query.until {
            scan = scan.and("time < ?", int(until.0));
        }
        Ok(Some(scan))
    }

    /// Makes the scan start at the cursor. A scan of a key is ordered by version, so it needs the version at the cursor
    /// in order to begin there, instead of passing over the key's earlier events.
    fn start_at(&self, scan: Scan, cursor: Position, query: &Query) -> Result<Scan, StoreError> {
        let cursor = int(cursor.0);
        let scanned_key = query.key.as_ref().filter(|_| query.id.is_none());
        Ok(match (scanned_key, query.newest_first) {
            (Some(key), false) => scan.and("events.version > ?", self.version_at(key, cursor)?),
            (Some(key), true) => scan.and("events.version <= ?", self.version_at(key, cursor - 1)?),
            (None, false) => scan.and("events.position > ?", cursor),
            (None, true) => scan.and("events.position < ?", cursor),
        })
    }

    /// The version that a key had when the log ended at a position. Versions have no gaps, so they can be bisected.
    fn version_at(&self, key: &Key, position: i64) -> Result<i64, StoreError> {
        let Some(number) = self.key_number(key)? else { return Ok(0) };
        let mut statement = self
            .connection
            .prepare_cached(
                "SELECT version, position FROM events INDEXED BY events_key
                 WHERE key = ?1 AND version <= ?2 ORDER BY version DESC LIMIT 1",
            )
            .map_err(error::map)?;
        // No version is greater than its position.
        let (mut low, mut high) = (0, position);
        while low < high {
            let middle = high - (high - low) / 2;
            let last: Option<(i64, i64)> = statement
                .query_row([number, middle], |row| Ok((row.get(0)?, row.get(1)?)))
                .optional()
                .map_err(error::map)?;
            match last {
                Some((version, at)) if at > position => high = version.min(middle) - 1,
                // The key has no version `middle`, so this is its head.
                Some((version, _)) if version < middle => return Ok(version),
                _ => low = middle,
            }
        }
        Ok(low)
    }
}
