//! The table `notes` records which completions and lanes each commit has changed, since no index shows that to a follower.
//!
//! * A store gets the table when it is first followed. Its first notes list everything that the store holds.
//! * A commit that only appends events needs no note.
//! * Each new term gets a note. An older release ignores the table, so the term then shows that notes are missing, and
//!   everything is listed again. That is why the table needs no new version of the schema.
//! * A note's digest covers its commit and all notes before it. So it reveals a store that was rolled back, even if only
//!   completions were lost.
//! * Notes stay, as the log does: a follower may be away for any time.

use dacapo_core::{
    Key, ServiceName,
    digest::digest_of,
    store::{Commit, LaneChange, StoreError},
};
use rusqlite::{Connection, OptionalExtension as _, Row};
use serde::{Deserialize, Serialize};

use crate::sqlite::{
    Db, error, recover,
    rows::{row, seal::Seal},
    transaction::Transaction,
};

pub(super) const TABLE: &str = "
CREATE TABLE IF NOT EXISTS notes (
    number INTEGER PRIMARY KEY,
    term INTEGER NOT NULL,
    changed TEXT NOT NULL,
    digest INTEGER NOT NULL,
    checksum INTEGER NOT NULL
) STRICT;
";

/// The most positions or lanes in one note when everything is listed. A reply cannot end within a note.
const ITEMS_PER_NOTE: usize = 1_024;

/// The changes that one note records.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Changes {
    /// The first and the last of each run of positions that got completions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) done: Vec<(i64, i64)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) lanes: Vec<(ServiceName, Key)>,
    /// The list of lanes starts again here: only the lanes in later notes exist.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) anew: bool,
}

impl Changes {
    fn from_commit(commit: &Commit) -> Self {
        let mut changes = Self::default();
        let mut positions: Vec<i64> = commit.completions.iter().map(|done| done.position.0 as i64).collect();
        positions.sort_unstable();
        for run in positions.chunk_by(|one, next| next - one <= 1) {
            changes.done.push((run[0], run[run.len() - 1]));
        }
        for change in &commit.lanes {
            changes.lanes.push(match change {
                LaneChange::Put(lane) => (lane.service.clone(), lane.key.clone()),
                LaneChange::Remove { service, key } => (service.clone(), key.clone()),
            });
        }
        changes
    }

    /// Reads and checks a row of the table.
    pub(super) fn read(row: &Row<'_>) -> Result<Self, StoreError> {
        let (number, term, changes, digest, checksum): (i64, i64, String, i64, i64) =
            row.try_into().map_err(error::map)?;
        Note { number, term, digest }.seal(&changes).check(Some(checksum), || format!("the note {number}"))?;
        serde_json::from_str(&changes)
            .map_err(|error| StoreError::Damaged(format!("the note {number} cannot be decoded ({error})")))
    }
}

/// The header of a note: its row without the changes.
#[derive(Clone, Copy, Default)]
pub(super) struct Note {
    pub(super) number: i64,
    pub(super) term: i64,
    pub(super) digest: i64,
}

impl Note {
    /// Returns the last note up to a number; the default if there is none.
    pub(super) fn up_to(connection: &Connection, number: i64) -> Result<Self, StoreError> {
        if !has_table(connection)? {
            return Ok(Self::default());
        }
        let sql = "SELECT number, term, digest FROM notes WHERE number <= ?1 ORDER BY number DESC LIMIT 1";
        let mut statement = connection.prepare_cached(sql).map_err(error::map)?;
        let found = statement.query_row([number], |row| row.try_into()).optional().map_err(error::map)?;
        let (number, term, digest): (i64, i64, i64) = found.unwrap_or_default();
        Ok(Self { number, term, digest })
    }

    pub(super) fn last(connection: &Connection) -> Result<Self, StoreError> {
        Self::up_to(connection, i64::MAX)
    }

    fn seal(self, changes: &str) -> Seal {
        Seal::new("notes").number(self.number).number(self.term).text(changes).number(self.digest)
    }
}

impl Db {
    /// Creates the table `notes`, unless the store has it.
    pub(in crate::sqlite) fn begin_notes(&mut self) -> Result<(), StoreError> {
        if let Some(why) = &self.needs_recovery {
            return Err(StoreError::Io(why.clone()));
        }
        let transaction = Transaction::begin_write(&self.connection)?;
        let term = stored_term(&self.connection)?;
        if has_table(&self.connection)? {
            return Ok(());
        }
        self.connection.execute_batch(TABLE).map_err(error::map)?;
        note_everything(&self.connection, term)?;
        transaction.commit().inspect_err(|error| self.needs_recovery = Some(error.to_string()))
    }
}

/// Writes the note for a commit, within its transaction.
pub(in crate::sqlite) fn note_commit(connection: &Connection, commit: &Commit) -> Result<(), StoreError> {
    let Commit { term, completions, services, frontiers, lanes, .. } = commit;
    let only_appends = completions.is_empty() && services.is_empty() && frontiers.is_empty() && lanes.is_empty();
    if only_appends || !has_table(connection)? {
        return Ok(());
    }
    let content = digest_of(0, &(completions, services, frontiers, lanes));
    append(connection, term.0 as i64, &Changes::from_commit(commit), content)
}

/// Writes the note for a new term. Call it before the term is stored.
pub(in crate::sqlite) fn note_term(connection: &Connection, term: i64) -> Result<(), StoreError> {
    if !has_table(connection)? {
        return Ok(());
    }
    if are_complete(connection)? {
        append(connection, term, &Changes::default(), 0)
    } else {
        note_everything(connection, term)
    }
}

/// Whether the notes are complete, that is, whether the bus of the current term writes notes.
pub(super) fn are_complete(connection: &Connection) -> Result<bool, StoreError> {
    Ok(stored_term(connection)? == Note::last(connection)?.term)
}

/// Checks each note against its checksum.
pub(super) fn check_all(connection: &Connection) -> Result<(), StoreError> {
    let mut statement = connection.prepare("SELECT * FROM notes").map_err(error::map)?;
    let mut rows = statement.query([]).map_err(error::map)?;
    while let Some(row) = rows.next().map_err(error::map)? {
        Changes::read(row)?;
    }
    Ok(())
}

/// SQLite answers from its cached schema, which is current once the connection has read anything in this transaction.
pub(super) fn has_table(connection: &Connection) -> Result<bool, StoreError> {
    connection.table_exists(Some("main"), "notes").map_err(error::map)
}

fn stored_term(connection: &Connection) -> Result<i64, StoreError> {
    connection.query_row("SELECT term FROM meta", [], |row| row.get(0)).map_err(error::map)
}

fn note_everything(connection: &Connection, term: i64) -> Result<(), StoreError> {
    let services = digest_of(0, &recover::read_services(connection)?);
    append(connection, term, &Changes { anew: true, ..Changes::default() }, services)?;
    let end = row::end(connection)?.0 as i64;
    for first in (1..=end).step_by(ITEMS_PER_NOTE) {
        let done = vec![(first, end.min(first + ITEMS_PER_NOTE as i64 - 1))];
        append(connection, term, &Changes { done, ..Changes::default() }, 0)?;
    }
    for records in recover::read_lanes(connection)?.chunks(ITEMS_PER_NOTE) {
        let lanes = records.iter().map(|lane| (lane.service.clone(), lane.key.clone())).collect();
        append(connection, term, &Changes { lanes, ..Changes::default() }, digest_of(0, records))?;
    }
    Ok(())
}

/// `content` is a digest of the rows that have changed.
fn append(connection: &Connection, term: i64, changes: &Changes, content: u64) -> Result<(), StoreError> {
    let last = Note::last(connection)?;
    let digest = digest_of(last.digest as u64, &(term, row::end(connection)?, content)) as i64;
    let note = Note { number: last.number + 1, term, digest };
    let changes = serde_json::to_string(changes).expect("names and numbers are always JSON");
    let mut insert = connection.prepare_cached("INSERT INTO notes VALUES (?1, ?2, ?3, ?4, ?5)").map_err(error::map)?;
    insert.execute((note.number, term, &changes, digest, note.seal(&changes).value())).map(drop).map_err(error::map)
}
