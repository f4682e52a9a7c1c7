//! Decodes events and heads from rows. A row that cannot be decoded is damaged.

use std::{cmp::Ordering, fmt::Display, ops::ControlFlow, sync::Arc};

use dacapo_core::{
    Attributes, CorrelationId, Data, Event, EventId, EventType, Key, Position, Source, Version, WallTime, digest,
    store::{KeyHead, StoreError},
};
use rusqlite::{Connection, OptionalExtension, Row};

use crate::sqlite::{Snapshot, error, personal};

/// Events between two positions, in order. A negative correlation is the position of the event whose id it has.
const EVENTS: &str = "
    SELECT position, events.id, type, keys.key, events.version,
        CASE
            WHEN events.correlation = -position THEN events.id
            WHEN events.correlation < 0
                THEN (SELECT begun.id FROM events AS begun WHERE begun.position = -events.correlation)
            ELSE (SELECT correlation FROM correlations WHERE correlations.id = events.correlation)
        END,
        causation, source, time, data, events.checksum, attributes
    FROM events CROSS JOIN keys ON keys.id = events.key
    WHERE position BETWEEN ?1 AND ?2
    ORDER BY position";

/// Positions that are at most this far apart are read by one range scan.
const GAP_MAX: u64 = 4;

fn damaged(position: Position, why: &dyn Display) -> StoreError {
    StoreError::Damaged(format!("the event at position {position} {why}"))
}

impl Snapshot<'_> {
    /// Where the log ends.
    pub(in crate::sqlite) fn end(&self) -> Result<Position, StoreError> {
        end(self.connection)
    }

    /// The event at a position. It is damage if there is none.
    pub(in crate::sqlite) fn event(&mut self, position: Position) -> Result<Arc<Event>, StoreError> {
        let mut found = None;
        self.events(&[position], |event| {
            found = Some(event);
            ControlFlow::Continue(())
        })?;
        found.ok_or_else(|| damaged(position, &"is missing"))
    }

    /// Passes the events at these positions to `take`, until it breaks. A missing event is damage.
    ///
    /// Ascending positions that are close together are read in one scan: starting one costs as much as skipping a few rows.
    pub(in crate::sqlite) fn events(
        &mut self,
        positions: &[Position],
        mut take: impl FnMut(Arc<Event>) -> ControlFlow<()>,
    ) -> Result<(), StoreError> {
        let connection = self.connection;
        let is_close =
            |one: &Position, next: &Position| next.0.checked_sub(one.0).is_some_and(|gap| (1..=GAP_MAX).contains(&gap));
        for mut run in positions.chunk_by(is_close) {
            // Serve the beginning of the run from the cache, and scan for the rest.
            while let Some(event) = run.first().and_then(|position| self.cache.event(*position)) {
                if take(Arc::clone(event)).is_break() {
                    return Ok(());
                }
                run = &run[1..];
            }
            let (Some(first), Some(last)) = (run.first(), run.last()) else { continue };
            let mut statement = connection.prepare_cached(EVENTS).map_err(error::map)?;
            let mut rows = statement.query([first.0 as i64, last.0 as i64]).map_err(error::map)?;
            for position in run {
                // Skip the rows in the gap before this position.
                let row = loop {
                    let row = rows.next().map_err(error::map)?.ok_or_else(|| damaged(*position, &"is missing"))?;
                    let at: i64 = row.get(0).map_err(error::map)?;
                    match (at as u64).cmp(&position.0) {
                        Ordering::Less => {}
                        Ordering::Equal => break row,
                        Ordering::Greater => return Err(damaged(*position, &"is missing")),
                    }
                };
                let row = EventRow::read(row)
                    .map_err(|error| damaged(*position, &format_args!("has another shape ({error})")))?;
                if take(self.decode(*position, row)?).is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    fn decode(&mut self, position: Position, row: EventRow<'_>) -> Result<Arc<Event>, StoreError> {
        let event_type = self.cache.name(self.connection, row.event_type)?;
        let source = self.cache.name(self.connection, row.source)?;
        let checksum = row.checksum;
        let event = row
            .into_event(position, &event_type, &source)
            .map_err(|error| damaged(position, &format_args!("cannot be decoded ({error})")))?;
        if digest::checksum(&event) as i64 != checksum {
            return Err(damaged(position, &"does not match its checksum"));
        }
        if dacapo_core::personal::has_parts(&event) {
            return personal::with_values(self.connection, event).map(Arc::new);
        }
        let event = Arc::new(event);
        self.cache.put_event(&event);
        Ok(event)
    }

    /// A key's head; version 0 if the key has no event.
    pub(in crate::sqlite) fn head(&mut self, key: &Key) -> Result<KeyHead, StoreError> {
        let Some((head, id)) = self.stored_head(key)? else {
            return Ok(KeyHead::default());
        };
        let mut by_type = Vec::with_capacity(head.by_type.len());
        for (number, version) in head.by_type {
            let name = self.cache.name(self.connection, number)?;
            let name = EventType::new(name)
                .map_err(|error| StoreError::Damaged(format!("the head of key {key} cannot be decoded ({error})")))?;
            by_type.push((name, version));
        }
        by_type.sort_unstable();
        Ok(KeyHead { version: head.version, id: Some(id), by_type: Arc::new(by_type) })
    }
}

/// The last position of the log. It takes one descent to the table's last leaf, however long the log is.
pub(in crate::sqlite) fn end(connection: &Connection) -> Result<Position, StoreError> {
    connection
        .prepare_cached("SELECT position FROM events ORDER BY position DESC LIMIT 1")
        .and_then(|mut statement| statement.query_row([], |row| row.get(0)).optional())
        .map(|end: Option<i64>| Position(end.unwrap_or(0) as u64))
        .map_err(error::map)
}

/// A row of `events` with its key. Its type and source are still numbers.
struct EventRow<'a> {
    id: &'a str,
    event_type: i64,
    key: &'a str,
    version: i64,
    correlation: &'a str,
    causation: Option<&'a str>,
    source: i64,
    time: i64,
    data: String,
    checksum: i64,
    /// The attributes as JSON, if there are any.
    attributes: Option<String>,
}

impl<'a> EventRow<'a> {
    fn read(row: &'a Row<'_>) -> rusqlite::Result<Self> {
        Ok(Self {
            id: row.get_ref(1)?.as_str()?,
            event_type: row.get(2)?,
            key: row.get_ref(3)?.as_str()?,
            version: row.get(4)?,
            correlation: row.get_ref(5)?.as_str()?,
            causation: row.get_ref(6)?.as_str_or_null()?,
            source: row.get(7)?,
            time: row.get(8)?,
            data: row.get(9)?,
            checksum: row.get(10)?,
            attributes: row.get(11)?,
        })
    }

    fn into_event(self, position: Position, event_type: &Arc<str>, source: &Arc<str>) -> Result<Event, String> {
        fn to_text(error: impl Display) -> String {
            error.to_string()
        }
        Ok(Event {
            position,
            id: EventId::new(self.id).map_err(to_text)?,
            event_type: EventType::new(Arc::clone(event_type)).map_err(to_text)?,
            key: Key::new(self.key).map_err(to_text)?,
            version: Version(self.version as u64),
            correlation: CorrelationId::new(self.correlation).map_err(to_text)?,
            causation: self.causation.map(EventId::new).transpose().map_err(to_text)?,
            time: WallTime(self.time as u64),
            source: Source::new(Arc::clone(source)).map_err(to_text)?,
            data: Data::from_text(self.data).map_err(to_text)?,
            attributes: match self.attributes {
                Some(text) => dacapo_core::personal::stored_attributes(&text)?,
                None => Attributes::default(),
            },
        })
    }
}
