//! Finds a key's head (its latest event) from the key's row and the few events since.
//!
//! A row in `keys` is a key's head as of a few events ago. It is written with the key's first event, and then once every
//! [`LAG`] events. Writing it with every event would cost each one a page, since a commit's keys are scattered over the
//! table. Later events are found through the index of keys. The row also guards that index: if the index shows less than
//! the row does, the store is damaged.
//!
//! The writing connection caches the heads of the keys that it wrote last. No other process writes between two of its
//! commits, since each checks the term.

use dacapo_core::{
    EventId, Key, Position, Version,
    store::{Commit, StoreError},
    unordered::Unordered,
};
use rusqlite::{Connection, Row};

use super::seal;
use crate::sqlite::{Snapshot, error};

/// A key's row is rewritten after this many events. A higher value makes appends cheaper and look-ups slower.
pub(in crate::sqlite) const LAG: u64 = 8;

/// The most heads that the writing connection caches. Each takes a few hundred bytes.
const CACHED_HEADS_MAX: usize = 16_384;

/// A key's head, with names as numbers.
#[derive(Debug, Clone)]
pub(in crate::sqlite) struct Head {
    /// The key's number: its id in the table `keys`.
    pub(in crate::sqlite) number: i64,
    /// The version in the key's row. `None` if it has no row yet.
    stored: Option<Version>,
    pub(in crate::sqlite) version: Version,
    /// The position of the key's last event.
    pub(in crate::sqlite) position: Position,
    /// The last version of each type, by the type's number.
    pub(in crate::sqlite) by_type: Vec<(i64, Version)>,
}

impl Head {
    /// The head of a key that has no event yet.
    fn new(number: i64) -> Self {
        Self { number, stored: None, version: Version::ZERO, position: Position::ZERO, by_type: Vec::new() }
    }

    /// Moves the head to a new event.
    pub(in crate::sqlite) fn advance(&mut self, position: Position, version: Version, event_type: i64) {
        (self.version, self.position) = (version, position);
        match self.by_type.iter_mut().find(|(known, _)| *known == event_type) {
            Some((_, last)) => *last = version,
            None => self.by_type.push((event_type, version)),
        }
    }

    /// Writes the key's row, if it has none or it is `LAG` events behind.
    fn write_if_due(&mut self, connection: &Connection, key: &Key) -> Result<(), StoreError> {
        if self.stored.is_some_and(|stored| self.version.0 - stored.0 < LAG) {
            return Ok(());
        }
        self.write(connection, key)
    }

    fn write(&mut self, connection: &Connection, key: &Key) -> Result<(), StoreError> {
        let is_new = self.stored.is_none();
        self.stored = Some(self.version);
        let (version, position, by_type) = (self.version.0 as i64, self.position.0 as i64, encode(&self.by_type));
        let checksum = seal::key(self.number, key.as_str(), version, position, &by_type).value();
        if is_new {
            connection
                .prepare_cached(
                    "INSERT INTO keys (id, version, head, by_type, checksum, key) VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
                )
                .and_then(|mut statement| {
                    statement.execute((self.number, version, position, by_type, checksum, key.as_str()))
                })
        } else {
            connection
                .prepare_cached("UPDATE keys SET version = ?2, head = ?3, by_type = ?4, checksum = ?5 WHERE id = ?1")
                .and_then(|mut statement| statement.execute((self.number, version, position, by_type, checksum)))
        }
        .map(drop)
        .map_err(error::map)
    }
}

/// Makes a key's row fit its events again, after the last ones were deleted. A key without events loses its row.
pub(in crate::sqlite) fn rewrite_row(connection: &Connection, key: &Key) -> Result<(), StoreError> {
    let read = || {
        let mut head = Head::new(connection.query_row(
            "DELETE FROM keys WHERE key = ?1 RETURNING id",
            [key.as_str()],
            |row| row.get(0),
        )?);
        let mut events =
            connection.prepare("SELECT position, version, type FROM events WHERE key = ?1 ORDER BY version")?;
        for event in events.query_map([head.number], |row| <(i64, i64, i64)>::try_from(row))? {
            let (position, version, event_type) = event?;
            head.advance(Position(position as u64), Version(version as u64), event_type);
        }
        Ok(head)
    };
    let mut head = read().map_err(error::map)?;
    if head.version == Version::ZERO { Ok(()) } else { head.write(connection, key) }
}

/// The writing connection's cache of heads. A head that is not in it is read again.
#[derive(Debug, Default)]
pub(in crate::sqlite) struct Heads {
    cached: Unordered<Key, Head>,
    /// The number for the next new key. `None` if it must be read first. Keys are never removed.
    next_number: Option<i64>,
}

impl Heads {
    /// Clears the cache. That is needed after a rollback, and when another process may have written.
    pub(in crate::sqlite) fn clear(&mut self) {
        *self = Self::default();
    }

    /// A key's head, to append to.
    pub(in crate::sqlite) fn head(&mut self, snapshot: &mut Snapshot<'_>, key: &Key) -> Result<&mut Head, StoreError> {
        if !self.cached.contains_key(key) {
            let head = match snapshot.stored_head(key)? {
                Some((head, _)) => head,
                None => Head::new(self.take_number(snapshot.connection)?),
            };
            self.cached.insert(key.clone(), head);
        }
        Ok(self.cached.get_mut(key).expect("it was there, or has just been put there"))
    }

    fn take_number(&mut self, connection: &Connection) -> Result<i64, StoreError> {
        let number = match self.next_number {
            Some(number) => number,
            None => connection
                .prepare_cached("SELECT coalesce(max(id), 0) + 1 FROM keys")
                .and_then(|mut statement| statement.query_row([], |row| row.get(0)))
                .map_err(error::map)?,
        };
        self.next_number = Some(number + 1);
        Ok(number)
    }

    /// Writes the rows of the keys that a commit has appended to, where that is due.
    pub(in crate::sqlite) fn write_rows(&mut self, connection: &Connection, commit: &Commit) -> Result<(), StoreError> {
        for event in &commit.events {
            // Once for each key: after the last of its events.
            if let Some(head) = self.cached.get_mut(&event.key)
                && head.position == event.position
            {
                head.write_if_due(connection, &event.key)?;
            }
        }
        if self.cached.len() > CACHED_HEADS_MAX {
            self.cached.clear();
        }
        Ok(())
    }
}

impl Snapshot<'_> {
    /// A key's head, and the id of its last event. `None` if the key has no event.
    pub(in crate::sqlite) fn stored_head(&mut self, key: &Key) -> Result<Option<(Head, EventId)>, StoreError> {
        let sql = "SELECT keys.id, keys.version, head, by_type, keys.checksum, keys.key, events.id, events.version, events.key
                   FROM keys LEFT JOIN events ON events.position = head WHERE keys.key = ?1";
        let mut statement = self.connection.prepare_cached(sql).map_err(error::map)?;
        let mut rows = statement.query([key.as_str()]).map_err(error::map)?;
        let Some(row) = rows.next().map_err(error::map)? else { return Ok(None) };
        let (row, target) = KeyRow::read(row).and_then(|own| Ok((own, target_of(row)?))).map_err(error::map)?;
        row.check()?;
        let KeyRow { number, version, position, by_type, .. } = row;
        let damaged = |why: &str| StoreError::Damaged(format!("the head of key {key} {why}"));
        let mut id = match target {
            (Some(id), Some(event_version), Some(key_number)) if event_version == version && key_number == number => {
                EventId::new(id).map_err(|error| damaged(&format!("cannot be decoded ({error})")))?
            }
            _ => return Err(damaged("points to another event")),
        };
        let by_type = decode(by_type).ok_or_else(|| damaged("cannot be decoded"))?;
        let (version, position) = (Version(version as u64), Position(position as u64));
        let mut head = Head { number, stored: Some(version), version, position, by_type };
        for position in self.positions_after(number, version)? {
            let event = self.event(position)?;
            if event.key != *key || event.version != head.version.next() {
                return Err(damaged("is not where the index of keys leads to"));
            }
            let Some(event_type) = self.cache.find(self.connection, event.event_type.as_str())? else {
                return Err(damaged("has a type without a number"));
            };
            head.advance(position, event.version, event_type);
            id = event.id.clone();
        }
        Ok(Some((head, id)))
    }

    /// The positions of a key's events after a version, from the index of keys.
    fn positions_after(&self, number: i64, version: Version) -> Result<Vec<Position>, StoreError> {
        self.connection
            .prepare_cached(
                "SELECT position FROM events INDEXED BY events_key WHERE key = ?1 AND version > ?2 ORDER BY version",
            )
            .and_then(|mut statement| {
                statement.query_map((number, version.0 as i64), |row| row.get(0))?.collect::<Result<Vec<i64>, _>>()
            })
            .map(|positions| positions.into_iter().map(|position| Position(position as u64)).collect())
            .map_err(error::map)
    }
}

/// A row of `keys`.
pub(in crate::sqlite) struct KeyRow<'a> {
    number: i64,
    pub(in crate::sqlite) version: i64,
    position: i64,
    by_type: &'a str,
    checksum: Option<i64>,
    pub(in crate::sqlite) key: &'a str,
}

/// The id, version and key number of the event that a key's row points to.
fn target_of<'a>(row: &'a Row<'_>) -> rusqlite::Result<(Option<&'a str>, Option<i64>, Option<i64>)> {
    Ok((row.get_ref(6)?.as_str_or_null()?, row.get(7)?, row.get(8)?))
}

impl<'a> KeyRow<'a> {
    pub(in crate::sqlite) fn read(row: &'a Row<'_>) -> rusqlite::Result<Self> {
        Ok(Self {
            number: row.get(0)?,
            version: row.get(1)?,
            position: row.get(2)?,
            by_type: row.get_ref(3)?.as_str()?,
            checksum: row.get(4)?,
            key: row.get_ref(5)?.as_str()?,
        })
    }

    pub(in crate::sqlite) fn check(&self) -> Result<(), StoreError> {
        seal::key(self.number, self.key, self.version, self.position, self.by_type)
            .check(self.checksum, || format!("the head of key {}", self.key))
    }
}

/// `type:version type:version …`
fn encode(by_type: &[(i64, Version)]) -> String {
    let parts: Vec<_> = by_type.iter().map(|(event_type, version)| format!("{event_type}:{version}")).collect();
    parts.join(" ")
}

/// The reverse of [`encode`].
fn decode(text: &str) -> Option<Vec<(i64, Version)>> {
    text.split_ascii_whitespace()
        .map(|part| {
            let (event_type, version) = part.split_once(':')?;
            Some((event_type.parse().ok()?, Version(version.parse().ok()?)))
        })
        .collect()
}
