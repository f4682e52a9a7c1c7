//! Reads pages of events for the bus. A page's cost depends on what it holds and skips, not on the length of the log.

use std::{ops::ControlFlow, sync::Arc};

use dacapo_core::{
    Event, EventType, Key, Position, ServiceName, Version,
    store::{Page, Read, StoreError, Taken, UnhandledEvent},
};
use rusqlite::{OptionalExtension, types::Value};

use super::scan::{Order, Scan, TAKEN, Types, int};
use crate::page::{Room, page_limit};
use crate::sqlite::{
    Snapshot, error,
    rows::head::{Head, KeyRow},
};

/// An SQL condition that holds for events that the service has neither completed nor skipped.
pub(in crate::sqlite) const UNHANDLED: &str =
    "NOT EXISTS (SELECT 1 FROM completions WHERE completions.position = events.position AND completions.service = ?)";

/// A number that no name has. It stands for a service that has no row in `names`.
const UNKNOWN_NAME: i64 = 0;

/// Checks that an index has led to events of the right key.
fn check_key<'a>(key: &Key, events: impl IntoIterator<Item = &'a Arc<Event>>) -> Result<(), StoreError> {
    match events.into_iter().find(|event| event.key != *key) {
        Some(event) => Err(StoreError::Damaged(format!("the index of keys leads from {key} to {}", event.key))),
        None => Ok(()),
    }
}

impl Snapshot<'_> {
    pub(in crate::sqlite) fn read(&mut self, read: &Read) -> Result<Page, StoreError> {
        match read {
            Read::NextTimers(next) => self.next_timers(*next),
            Read::Undone { service, after, types, limit } => {
                let scan = Scan::log(Order::OldestFirst)
                    .and(UNHANDLED, self.service_number(service)?)
                    .and("events.position > ?", int(after.0));
                let taken = self.taken_types(types)?;
                let positions = self.scan_types(&scan, &taken, page_limit(*limit))?;
                let end = self.end()?;
                self.undone_page(&positions, types, end, *limit)
            }
            Read::Lane { service, key, after, through, types, limit } => {
                let end = self.end()?.min(*through);
                let positions = match self.key_number(key)? {
                    None => Vec::new(),
                    Some(number) => {
                        let scan = Scan::key(number, Order::OldestFirst)
                            .and("events.version > ?", int(after.0))
                            .and("events.position <= ?", int(through.0))
                            .and(TAKEN, self.taken_types(types)?.json())
                            .and(UNHANDLED, self.service_number(service)?);
                        self.positions(&scan, page_limit(*limit))?
                    }
                };
                let page = self.undone_page(&positions, types, end, *limit)?;
                if let Page::Undone { events, .. } = &page {
                    check_key(key, events.iter().map(|undone| &undone.event))?;
                }
                Ok(page)
            }
            Read::Key { key, after, types, limit } => {
                let mut room = Room::new(*limit);
                let (head, positions) = match self.stored_head(key)? {
                    Some((head, _)) => (head.version, self.after_version(&head, *after, types, page_limit(*limit))?),
                    None => (Version::ZERO, Vec::new()),
                };
                let events = self.fill_page(&mut room, &positions)?;
                check_key(key, &events)?;
                Ok(Page::Key { events, head, read_at: self.end()?, more: room.is_full() })
            }
            Read::Log { after, types, limit } => {
                let end = self.end()?;
                let mut room = Room::new(*limit);
                let events = if types.is_empty() {
                    // Read every position that must exist, instead of scanning, so that a gap shows as damage.
                    let positions: Vec<_> =
                        (after.0..end.0).take(page_limit(*limit)).map(|before| Position(before).next()).collect();
                    self.fill_page(&mut room, &positions)?
                } else {
                    let scan = Scan::log(Order::OldestFirst).and("events.position > ?", int(after.0));
                    let types = self.type_numbers(types)?;
                    let positions = self.scan_types(&scan, &types, page_limit(*limit))?;
                    self.fill_page(&mut room, &positions)?
                };
                let last = events.last().map(|event| event.position).filter(|_| room.is_full());
                Ok(Page::Log { through: last.unwrap_or(end), events, more: room.is_full() })
            }
            Read::Keys { after, limit } => {
                let limit = page_limit(*limit);
                let heads = self.key_heads(after.as_ref().map_or("", Key::as_str), limit)?;
                Ok(Page::Keys { more: heads.len() == limit, heads, read_at: self.end()? })
            }
        }
    }

    /// The positions of a key's first events of these types after a version. No types means all. The head often makes
    /// the scan unnecessary, or at least the filter by type.
    fn after_version(
        &mut self,
        head: &Head,
        after: Version,
        types: &[EventType],
        limit: usize,
    ) -> Result<Vec<Position>, StoreError> {
        let (mut wanted, mut has_others) = (Vec::new(), false);
        for (number, _) in head.by_type.iter().filter(|(_, last)| *last > after) {
            let name = self.cache.name(self.connection, *number)?;
            if types.is_empty() || types.iter().any(|it| it.as_str() == &*name) {
                wanted.push((*number, Position::ZERO));
            } else {
                has_others = true;
            }
        }
        if wanted.is_empty() {
            return Ok(Vec::new());
        }
        // Only one event follows: the head itself.
        if after.next() == head.version {
            return Ok(vec![head.position]);
        }
        let scan = Scan::key(head.number, Order::OldestFirst).and("events.version > ?", int(after.0));
        self.positions(&if has_others { scan.and(TAKEN, Types(wanted).json()) } else { scan }, limit)
    }

    /// Reads the events at these positions until the page is full.
    pub(in crate::sqlite) fn fill_page(
        &mut self,
        room: &mut Room,
        positions: &[Position],
    ) -> Result<Vec<Arc<Event>>, StoreError> {
        let mut events = Vec::new();
        if !room.is_full() {
            self.events(positions, |event| {
                room.take(&event);
                events.push(event);
                if room.is_full() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
        }
        Ok(events)
    }

    /// Builds a page of a service's unhandled events, each with the previous version on its key that the service takes.
    fn undone_page(
        &mut self,
        positions: &[Position],
        types: &[Taken],
        end: Position,
        limit: usize,
    ) -> Result<Page, StoreError> {
        let mut room = Room::new(limit);
        let numbers = self.taken_types(types)?;
        let mut events = Vec::new();
        for event in self.fill_page(&mut room, positions)? {
            // The cache may know the type of the key's previous event, which saves a search.
            let follows_taken = self.cache.record(&event).is_some_and(|before| Taken::find(types, &before).is_some());
            let preceding = Version(event.version.0.saturating_sub(1));
            let previous = if preceding == Version::ZERO || follows_taken {
                preceding
            } else {
                self.previous_version(event.position, &numbers)?
            };
            events.push(UnhandledEvent { event, previous });
        }
        let last = events.last().map(|undone| undone.event.position).filter(|_| room.is_full());
        Ok(Page::Undone { through: last.unwrap_or(end), events, more: room.is_full() })
    }

    /// The last version of these types before the event at a position, on its key.
    fn previous_version(&self, position: Position, types: &Types) -> Result<Version, StoreError> {
        let version: Option<i64> = self
            .connection
            .prepare_cached(
                "SELECT earlier.version
                 FROM events AS event JOIN events AS earlier INDEXED BY events_key
                     ON earlier.key = event.key AND earlier.version < event.version
                 WHERE event.position = ?1 AND (?2 ->> CAST(earlier.type AS TEXT)) IS NOT NULL
                 ORDER BY earlier.version DESC LIMIT 1",
            )
            .and_then(|mut statement| statement.query_row((int(position.0), types.json()), |row| row.get(0)).optional())
            .map_err(error::map)?;
        Ok(version.map_or_default(|version| Version(version as u64)))
    }

    fn key_heads(&self, after: &str, limit: usize) -> Result<Vec<(Key, Version)>, StoreError> {
        let mut statement = self
            .connection
            .prepare_cached(
                "SELECT id, version, head, by_type, checksum, key,
                     (SELECT max(events.version) FROM events WHERE events.key = keys.id)
                 FROM keys WHERE key > ?1 ORDER BY key LIMIT ?2",
            )
            .map_err(error::map)?;
        let mut rows = statement.query((after, int(limit as u64))).map_err(error::map)?;
        let mut heads = Vec::new();
        while let Some(row) = rows.next().map_err(error::map)? {
            // A key's row may be a few events behind, so the last column has the version of its latest event.
            let last: Option<i64> = row.get(6).map_err(error::map)?;
            let row = KeyRow::read(row).map_err(error::map)?;
            row.check()?;
            let key =
                Key::new(row.key).map_err(|error| StoreError::Damaged(format!("a key cannot be decoded ({error})")))?;
            heads.push((key, Version(last.unwrap_or_default().max(row.version) as u64)));
        }
        Ok(heads)
    }

    /// The number of a key; none if it has no event.
    pub(in crate::sqlite) fn key_number(&self, key: &Key) -> Result<Option<i64>, StoreError> {
        self.connection
            .prepare_cached("SELECT id FROM keys WHERE key = ?1")
            .and_then(|mut statement| statement.query_row([key.as_str()], |row| row.get(0)).optional())
            .map_err(error::map)
    }

    fn service_number(&mut self, service: &ServiceName) -> Result<Value, StoreError> {
        let number = self.cache.find(self.connection, service.as_str())?;
        Ok(Value::Integer(number.unwrap_or(UNKNOWN_NAME)))
    }
}
