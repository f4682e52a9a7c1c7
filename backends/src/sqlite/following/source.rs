//! Builds a reply from one snapshot of a store. The bus does that for a follower, and the follower for the backup's twin.
//!
//! Rows are sent as they are stored, with their checksums. Events are also decoded, so a damaged one is never sent.

use std::{collections::BTreeSet, ops::ControlFlow};

use dacapo_core::{
    Event, Position,
    personal::{self, Expiry},
    store::StoreError,
    timer,
};
use rusqlite::{Connection, OptionalExtension as _, Params, Row, types::ValueRef};

use super::{
    notes::{self, Changes, Note},
    wire::{Cursor, Head, Kind, Outcome, REPLY_BYTES_MAX, Request, Rows, Summary},
};
use crate::{
    personal::ALL_VALUES,
    sqlite::{self, Snapshot, error, rows::row, schema},
};

/// The approximate size of an event's row in a reply, without its texts.
const EVENT_BYTES: usize = 128;

impl Head {
    /// Reads the head at a position. Returns the default if the store has no such event.
    fn at(connection: &Connection, position: i64) -> Result<Self, StoreError> {
        let sql = "SELECT (SELECT time FROM events WHERE position = 1), hex(chain) || ':' || checksum
                   FROM events WHERE position = ?1";
        let read = |row: &Row<'_>| Ok(Self { log: row.get(0)?, position, hash: row.get(1)? });
        let mut statement = connection.prepare_cached(sql).map_err(error::map)?;
        Ok(statement.query_row([position], read).optional().map_err(error::map)?.unwrap_or_default())
    }

    fn is_in(&self, connection: &Connection) -> Result<bool, StoreError> {
        Ok(Self::at(connection, self.position)? == *self)
    }
}

impl Cursor {
    /// Reads the cursor of a store or copy. It takes only a few index look-ups.
    pub(super) fn of(connection: &Connection) -> Result<Self, StoreError> {
        let head = Head::at(connection, row::end(connection)?.0 as i64)?;
        let Note { number, digest, .. } = Note::last(connection)?;
        let sql = "SELECT coalesce((SELECT max(id) FROM names), 0), coalesce((SELECT max(id) FROM correlations), 0)";
        let (names, correlations) = connection.query_row(sql, [], |row| row.try_into()).map_err(error::map)?;
        Ok(Self { head, note: number, digest, names, correlations })
    }

    /// Whether the store holds all that a copy with this cursor holds.
    pub(super) fn is_in(&self, connection: &Connection) -> Result<bool, StoreError> {
        if !self.head.is_in(connection)? {
            return Ok(false);
        }
        let note = Note::up_to(connection, self.note)?;
        Ok((note.number, note.digest) == (self.note, self.digest))
    }
}

impl Snapshot<'_> {
    /// Answers the request of a follower.
    pub(in crate::sqlite) fn changes(&mut self, request: &str) -> Result<Vec<u8>, StoreError> {
        let request: Request = serde_json::from_str(request)
            .map_err(|error| StoreError::NotAStore(format!("the request for changes cannot be read: {error}")))?;
        match check_request(self.connection, &request)? {
            Some(outcome) => Ok(outcome.encode(Rows::default())),
            None => self.rows_after(&request.after, request.bytes_max),
        }
    }

    /// Builds the reply for a copy at the cursor `after`. This store must hold all that the copy holds.
    pub(super) fn rows_after(&mut self, after: &Cursor, bytes_max: usize) -> Result<Vec<u8>, StoreError> {
        let connection = self.connection;
        let current = Cursor::of(connection)?;
        let mut reply = Reply { connection, rows: Rows::default(), bytes_max: bytes_max.clamp(1, REPLY_BYTES_MAX) };
        let mut position = after.head.position;
        let mut is_whole = current == *after;
        // Names, events and notes are added in this order, each only if all of the previous kind have fitted.
        if !is_whole && reply.add_names(after.names)? {
            position = reply.add_events(self, after, current.head.position)?;
            let has_all_events = position == current.head.position;
            is_whole = has_all_events && reply.add_notes(after.note)?;
            if is_whole {
                reply.add(Kind::Service, "SELECT * FROM services", [])?;
                reply.add(Kind::Meta, "SELECT * FROM meta", [])?;
                reply.add(Kind::Chain, "SELECT * FROM chain", [])?;
            }
        }
        let summary = Summary {
            head: Head::at(connection, position)?,
            is_whole,
            store: current,
            schema: schema::version(connection)?,
            has_personal: sqlite::personal::has_tables(connection)?,
            has_timers: sqlite::timers::has_table(connection)?,
        };
        Ok(Outcome::Rows(summary).encode(reply.rows))
    }
}

/// Returns why the request gets no rows, if it gets none.
fn check_request(connection: &Connection, request: &Request) -> Result<Option<Outcome>, StoreError> {
    // `kept` is the cursor of the follower's backup.
    if let Some(kept) = &request.kept
        && !kept.is_in(connection)?
    {
        let is_same_log = Head::at(connection, 1)?.log == kept.head.log;
        return Ok(Some(if is_same_log { Outcome::SetBack } else { Outcome::OtherLog }));
    }
    // These three say what the follower has received beyond its backup. It must drop that if the store lacks any of it.
    if !request.after.is_in(connection)? || !request.read_at.is_in(connection)? || !request.values.is_in(connection)? {
        return Ok(Some(Outcome::Rewind));
    }
    if !notes::has_table(connection)? {
        return Ok(Some(Outcome::NoNotes));
    }
    if !notes::are_complete(connection)? {
        return Err(StoreError::Io("a bus of an older release has taken the store over".to_owned()));
    }
    Ok(None)
}

/// A reply that is being built.
struct Reply<'a> {
    connection: &'a Connection,
    rows: Rows,
    bytes_max: usize,
}

impl Reply<'_> {
    fn is_full(&self) -> bool {
        self.rows.bytes() >= self.bytes_max
    }

    /// Adds all rows of a query. Returns whether there were any.
    fn add(&mut self, kind: Kind, sql: &str, parameters: impl Params) -> Result<bool, StoreError> {
        let before = self.rows.bytes();
        let mut statement = self.connection.prepare_cached(sql).map_err(error::map)?;
        let mut rows = statement.query(parameters).map_err(error::map)?;
        while let Some(row) = rows.next().map_err(error::map)? {
            self.add_row(kind, row);
        }
        Ok(self.rows.bytes() > before)
    }

    fn add_row(&mut self, kind: Kind, row: &Row<'_>) {
        self.rows.push(kind, (0..row.as_ref().column_count()).map(|column| row.get_ref_unwrap(column)));
    }

    /// Adds the names whose ids are above `after`. Returns whether all of them fitted.
    fn add_names(&mut self, after: i64) -> Result<bool, StoreError> {
        let sql = "SELECT * FROM names WHERE id > ?1 ORDER BY id";
        let mut statement = self.connection.prepare_cached(sql).map_err(error::map)?;
        let mut rows = statement.query([after]).map_err(error::map)?;
        while let Some(row) = rows.next().map_err(error::map)? {
            if self.is_full() {
                return Ok(false);
            }
            self.add_row(Kind::Name, row);
        }
        Ok(true)
    }

    /// Adds events with the rows that derive from them. Returns the position of the last event that fitted.
    fn add_events(&mut self, snapshot: &mut Snapshot<'_>, after: &Cursor, end: i64) -> Result<i64, StoreError> {
        let first = after.head.position + 1;
        let count_max = self.bytes_max / EVENT_BYTES + 1;
        let positions: Vec<Position> = (first as u64..=end as u64).take(count_max).map(Position).collect();
        let mut last = after.head.position;
        // The rows of the events are added afterwards, so their size is estimated here.
        let mut bytes = 0;
        let mut added = Ok(());
        snapshot.events(&positions, |event| {
            last = event.position.0 as i64;
            bytes += EVENT_BYTES + event.bytes();
            self.add_timer(&event);
            added = self.add_personal(&event);
            let has_room = bytes + self.rows.bytes() < self.bytes_max;
            if has_room && added.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        added?;
        self.add(
            Kind::Event,
            "SELECT * FROM events WHERE position BETWEEN ?1 AND ?2 ORDER BY position",
            [first, last],
        )?;
        // A key's row is written in the commit of the event that it points to. A unary `+` keeps SQLite from using an index.
        let keys = "SELECT keys.* FROM events CROSS JOIN keys ON keys.id = events.key
                    WHERE position BETWEEN ?1 AND ?2 AND keys.head = +position";
        self.add(Kind::Key, keys, [first, last])?;
        let correlations = "SELECT * FROM correlations WHERE id > ?3
                            AND id <= (SELECT max(+correlation) FROM events WHERE position BETWEEN ?1 AND ?2)";
        self.add(Kind::Correlation, correlations, [first, last, after.correlations])?;
        Ok(last)
    }

    fn add_timer(&mut self, event: &Event) {
        let Some(timer::Change { timer, due, .. }) = timer::Change::of(event) else { return };
        let name = sqlite::timers::columns(&timer).map(ValueRef::from);
        match due {
            Some(due) => {
                let numbers = [ValueRef::Integer(event.position.0 as i64), ValueRef::Integer(due.0 as i64)];
                self.rows.push(Kind::Timer, numbers.into_iter().chain(name));
            }
            None => self.rows.push(Kind::TimerGone, name),
        }
    }

    fn add_personal(&mut self, event: &Event) -> Result<(), StoreError> {
        for (part, index) in personal::parts(event).iter().zip(0..) {
            let id = sqlite::personal::value_id(event.position, part.number(index));
            self.add(Kind::Value, &format!("SELECT * FROM {} WHERE id = ?1", sqlite::personal::table_of(id)), [id])?;
            for person in &part.about {
                let about = "SELECT * FROM personal_about WHERE person = ?1 AND id = ?2";
                self.add(Kind::About, about, (person.as_str(), id))?;
            }
        }
        if let Some(change) = personal::Change::of(event) {
            for person in &change.forgotten_names() {
                // `ALL_VALUES` by itself erases nothing: a restore with values repeats it from the list of forgotten persons.
                if person.as_str() == ALL_VALUES && self.has_values_before(event.position)? {
                    continue;
                }
                self.rows.push(Kind::Forgotten, [ValueRef::from(person.as_str())]);
                if person.as_str() == ALL_VALUES {
                    self.add_expiry(Expiry { requests: event.position, ..Expiry::default() })?;
                }
            }
        }
        Expiry::of(event).into_iter().try_for_each(|expiry| self.add_expiry(expiry))
    }

    fn add_expiry(&mut self, expiry: Expiry) -> Result<(), StoreError> {
        if schema::version(self.connection)? >= schema::ANNEXES {
            for id in sqlite::personal::last_expired_ids(expiry) {
                self.rows.push(Kind::Expired, [ValueRef::Integer(id)]);
            }
        }
        Ok(())
    }

    /// Whether any personal value precedes the position. It reads `personal_about`, since a backup has only that table.
    fn has_values_before(&self, position: Position) -> Result<bool, StoreError> {
        let sql = "SELECT EXISTS (SELECT 1 FROM personal_about WHERE id < ?1)";
        self.connection.query_row(sql, [sqlite::personal::value_id(position, 0)], |row| row.get(0)).map_err(error::map)
    }

    /// Adds *notes*, which list the completions and lanes that a commit has changed, and the current state of those rows.
    /// Returns whether all of them fitted.
    fn add_notes(&mut self, after: i64) -> Result<bool, StoreError> {
        let sql = "SELECT * FROM notes WHERE number > ?1 ORDER BY number";
        let mut statement = self.connection.prepare_cached(sql).map_err(error::map)?;
        let mut rows = statement.query([after]).map_err(error::map)?;
        // The positions already sent. Several services complete one event, each in a commit of its own.
        let mut sent = BTreeSet::new();
        while let Some(row) = rows.next().map_err(error::map)? {
            // Also limit the positions: those without completions cost time, though they add no bytes.
            if self.is_full() || sent.len() > self.bytes_max / EVENT_BYTES {
                return Ok(false);
            }
            let changes = Changes::read(row)?;
            self.add_row(Kind::Note, row);
            if changes.anew {
                self.rows.push(Kind::AllLanesGone, []);
            }
            for (first, last) in changes.done {
                let before = sent.len();
                sent.extend(first..=last);
                if sent.len() > before {
                    let completions = "SELECT * FROM completions WHERE position BETWEEN ?1 AND ?2";
                    self.add(Kind::Completion, completions, [first, last])?;
                }
            }
            for (service, key) in &changes.lanes {
                let lane = [service.as_str(), key.as_str()];
                if !self.add(Kind::Lane, "SELECT * FROM lanes WHERE service = ?1 AND key = ?2", lane)? {
                    self.rows.push(Kind::LaneGone, lane.map(ValueRef::from));
                }
            }
        }
        Ok(true)
    }
}
