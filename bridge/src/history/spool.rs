//! The *spool* sorts events by position, in a temporary SQLite file that has no name.
//!
//! Two events at one position show that the log was restored: the later one is valid. Events at higher positions that are
//! older than that one were taken back too.
//!
//! A restore also *repeats* the revocations and forgettings since its backup, at the next positions. That alone takes nothing back, since
//! `restore --lost` may bring all events back after them. The position after the repeated events decides.

use dacapo_core::{Data, Event, EventId, Position, WallTime, access::is_repeated_revocation, personal};
use rusqlite::{Connection, params};
use serde_json::Value;

use crate::Error;

/// `log` identifies the log that an event is from. `is_repeated` marks an event that a restore has repeated.
const SCHEMA: &str = "
    PRAGMA journal_mode = OFF;
    PRAGMA cache_size = -16384;
    CREATE TABLE events (
        position INTEGER, time INTEGER, id TEXT, json TEXT, log INTEGER, is_repeated INTEGER, UNIQUE (position, time, log));
    BEGIN;";

/// `restore --lost` may move an event to a later position or microsecond, from where it is sent again.
const DROP_MOVED: &str = "
    DELETE FROM events WHERE EXISTS (
        SELECT 1 FROM events AS first INDEXED BY ids
        WHERE first.id = events.id AND abs(first.time - events.time) <= 1
            AND (first.position, first.time) < (events.position, events.time))";

/// Lists the positions that have several events. Each gets the latest time of all such events up to that position.
const RESTORES: &str = "
    CREATE TABLE restores (position INTEGER PRIMARY KEY, time INTEGER);
    INSERT INTO restores
        SELECT position, max(max(time)) OVER (ORDER BY position) FROM events WHERE NOT is_repeated
        GROUP BY position HAVING count(*) > 1;";

/// Removes each event that is older than the last restore at or before its position.
const TAKE_BACK: &str = "
    DELETE FROM events WHERE time < (
        SELECT time FROM restores WHERE restores.position <= events.position ORDER BY restores.position DESC LIMIT 1)";

/// Leaves one event at each position with a repeated forgetting: that one if a restore follows, and else the earlier event.
/// `restored` has the positions of restores, and of the unbroken runs of repeated forgettings just before them.
const RESOLVE_REPEATED: &str = "
    WITH RECURSIVE restored (position) AS (
        SELECT position FROM restores
        UNION SELECT events.position FROM restored JOIN events ON events.position = restored.position - 1 AND is_repeated),
    ranked AS (
        SELECT rowid AS row, row_number() OVER (
            PARTITION BY position ORDER BY is_repeated = (position IN restored) DESC, time DESC) AS rank
        FROM events WHERE position IN (SELECT position FROM events WHERE is_repeated))
    DELETE FROM events WHERE rowid IN (SELECT row FROM ranked WHERE rank > 1)";

pub(super) struct Spool(Connection);

impl Spool {
    pub(super) fn new() -> Result<Self, Error> {
        let connection = Connection::open("")?;
        connection.execute_batch(SCHEMA)?;
        Ok(Self(connection))
    }

    /// Adds an event. Returns false if it is a duplicate.
    pub(super) fn add(&self, log: WallTime, event: &Event) -> Result<bool, Error> {
        let is_repeated = is_repeated_revocation(event)
            || event.key.as_str() == personal::KEY
                && event.data.to::<Value>().is_ok_and(|data| data["by"] == "$restore");
        let json = Data::of(event);
        let row = params![
            event.position.0 as i64,
            event.time.0 as i64,
            event.id.as_str(),
            json.as_str(),
            log.0 as i64,
            is_repeated
        ];
        Ok(self.0.prepare_cached("INSERT OR IGNORE INTO events VALUES (?, ?, ?, ?, ?, ?)")?.execute(row)? == 1)
    }

    /// Removes the events of all logs but the longest, and counts them. Two buses of one name may have begun a copy at once.
    pub(super) fn keep_one_log(&mut self) -> Result<u64, Error> {
        let others =
            "DELETE FROM events WHERE log != (SELECT log FROM events GROUP BY log ORDER BY count(*) DESC LIMIT 1)";
        Ok(self.0.execute(others, [])? as u64)
    }

    /// Removes the duplicates that have another position or time, and counts them.
    pub(super) fn drop_moved(&mut self) -> Result<u64, Error> {
        self.0.execute_batch("CREATE INDEX ids ON events (id)")?;
        Ok(self.0.execute(DROP_MOVED, [])? as u64)
    }

    /// Removes the events that restores have taken back, and counts them.
    pub(super) fn drop_taken_back(&mut self) -> Result<u64, Error> {
        self.0.execute_batch(RESTORES)?;
        let count =
            || self.0.query_row("SELECT count(*) FROM events WHERE NOT is_repeated", [], |row| row.get::<_, i64>(0));
        let before = count()?;
        self.0.execute_batch(TAKE_BACK)?;
        self.0.execute_batch(RESOLVE_REPEATED)?;
        Ok((before - count()?) as u64)
    }

    pub(super) fn contains(&self, id: &EventId) -> Result<bool, Error> {
        Ok(self.0.prepare_cached("SELECT 1 FROM events WHERE id = ?")?.exists([id.as_str()])?)
    }

    /// The next events after a position, with no gap between them.
    pub(super) fn next_batch(
        &self,
        position: Position,
        events_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<Event>, Error> {
        let mut statement = self.0.prepare_cached("SELECT json FROM events WHERE position > ? ORDER BY position")?;
        let mut rows = statement.query([position.0 as i64])?;
        let (mut events, mut bytes) = (Vec::<Event>::new(), 0);
        while let Some(row) = rows.next()? {
            let json: String = row.get(0)?;
            let event: Event = serde_json::from_str(&json).expect("it was written from an event");
            let is_after_gap = events.last().is_some_and(|last| last.position.next() != event.position);
            // Avoid splitting a request's events: the bus finds the persons of a stored response among the events of its batch.
            let is_same_step =
                events.last().is_some_and(|last| (last.time, &last.correlation) == (event.time, &event.correlation));
            let factor = if is_same_step { 2 } else { 1 };
            if is_after_gap || events.len() >= factor * events_max || bytes >= factor * bytes_max {
                break;
            }
            bytes += json.len();
            events.push(event);
        }
        Ok(events)
    }
}

impl From<rusqlite::Error> for Error {
    fn from(error: rusqlite::Error) -> Self {
        Self::Failed(format!(
            "cannot sort the topic in a temporary file: {error}; set TMPDIR to a disk with room for it"
        ))
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::{EventType, Key, NewEvent, Version};

    use super::*;

    /// The times of the events that are left of these positions and times, up to the first gap.
    fn merged(events: &[(u64, u64)]) -> Vec<u64> {
        let mut spool = Spool::new().unwrap();
        for (position, time) in events {
            let event = NewEvent::new(EventId::of(time.to_string()), EventType::of("T"), Key::of("k"), &1);
            spool.add(WallTime(1), &event.accepted(Position(*position), Version(1), WallTime(*time))).unwrap();
        }
        spool.drop_moved().unwrap();
        spool.drop_taken_back().unwrap();
        spool.next_batch(Position::ZERO, 100, 100_000).unwrap().iter().map(|event| event.time.0).collect()
    }

    #[test]
    fn positions_decide_the_order_and_repeats_count_once() {
        assert_eq!(merged(&[(3, 5), (1, 10), (2, 20), (1, 10), (5, 50)]), [10, 20, 5]);
    }

    #[test]
    fn an_event_that_was_sent_again_from_a_later_position_shows_no_restore() {
        assert_eq!(merged(&[(1, 10), (2, 20), (3, 30), (3, 20), (4, 30)]), [10, 20, 30]);
    }

    #[test]
    fn what_a_restore_took_back_is_left_out_also_beyond_the_new_end() {
        let first = [(1, 10), (2, 11), (3, 12), (4, 13), (5, 14)];
        assert_eq!(merged(&[&first[..], &[(3, 20)]].concat()), [10, 11, 20]);
        assert_eq!(merged(&[&first[..], &[(3, 20), (4, 21), (2, 30)]].concat()), [10, 30]);
    }
}
