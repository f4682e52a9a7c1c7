//! Writes the rows of the bus's reply into a follower's copy of the store, within the caller's transactions.

use dacapo_core::{
    planted::{Bug, Planted},
    store::StoreError,
};
use rusqlite::{
    CachedStatement, Connection, params_from_iter,
    types::{Value, ValueRef},
};

use super::{
    values,
    wire::{Cursor, Kind, Outcome, RowReader, Summary, unreadable},
};
use crate::{
    personal::ALL_VALUES,
    sqlite::{error, personal, rows::row, schema, timers},
};

/// Applies a reply to the copy that it was read for. Personal values go to `values`, and never into the copy.
pub(super) fn write_reply(
    reply: &[u8],
    copy: &Connection,
    values: Option<&Connection>,
    planted: Planted,
) -> Result<(), StoreError> {
    let Outcome::Rows(summary) = Outcome::of(reply)? else { return Err(unreadable()) };
    let end = row::end(copy)?.0 as i64;
    add_tables(copy, &summary)?;
    set_read_at(copy, &summary).map_err(error::map)?;
    let (mut rows, mut columns) = (RowReader::new(reply)?, Vec::new());
    // Most rows are of the same kind as the one before.
    let mut prepared: Option<(Kind, CachedStatement<'_>)> = None;
    while !rows.is_empty() {
        let kind = rows.read(&mut columns)?;
        match (kind, columns.as_slice()) {
            (Kind::Value, [ValueRef::Integer(id), ValueRef::Blob(salted)]) => {
                if let Some(values) = values {
                    values::add(values, *id, salted).map_err(error::map)?;
                }
            }
            (Kind::Forgotten, [person]) => {
                forget_person(person.as_str().map_err(|_| unreadable())?, copy, values).map_err(error::map)?;
            }
            (Kind::Expired, [ValueRef::Integer(id)]) => {
                values.iter().try_for_each(|values| personal::annexes::expire(values, *id)).map_err(error::map)?;
            }
            // The store has no table of timers, so there is nothing to delete.
            (Kind::TimerGone, _) if !summary.has_timers => {}
            // A bug that only simulations plant: it drops the completions of events that the copy had already.
            (Kind::Completion, [ValueRef::Integer(position), ..])
                if planted.is(Bug::FollowerSkipsLateCompletions) && *position <= end => {}
            _ => {
                let statement = match &mut prepared {
                    Some((previous, statement)) if *previous == kind => statement,
                    other => &mut other.insert((kind, copy.prepare_cached(sql_for(kind)?).map_err(error::map)?)).1,
                };
                // Of the releases of rusqlite that users may link, only the latest binds a `ValueRef`.
                let parameters: Result<Vec<_>, _> = columns.iter().copied().map(Value::try_from).collect();
                let parameters = parameters.map_err(|error| error::map(error.into()))?;
                statement.execute(params_from_iter(parameters)).map_err(error::map)?;
            }
        }
    }
    Ok(())
}

/// Returns the store's cursor at the last reply, while the copy is catching up. Returns the default once it is complete.
pub(super) fn read_at(copy: &Connection) -> Result<Cursor, StoreError> {
    if !copy.table_exists(Some("main"), "read_at").map_err(error::map)? {
        return Ok(Cursor::default());
    }
    let cursor: String = copy.query_row("SELECT cursor FROM read_at", [], |row| row.get(0)).map_err(error::map)?;
    serde_json::from_str(&cursor)
        .map_err(|error| StoreError::Damaged(format!("its cursor cannot be decoded ({error})")))
}

fn set_read_at(copy: &Connection, summary: &Summary) -> rusqlite::Result<()> {
    if summary.is_whole {
        return copy.execute_batch("DROP TABLE IF EXISTS read_at");
    }
    copy.execute_batch("CREATE TABLE IF NOT EXISTS read_at (cursor TEXT NOT NULL) STRICT; DELETE FROM read_at")?;
    let cursor = serde_json::to_string(&summary.store).expect("texts and numbers are always JSON");
    copy.execute("INSERT INTO read_at VALUES (?1)", [cursor]).map(drop)
}

fn sql_for(kind: Kind) -> Result<&'static str, StoreError> {
    Ok(match kind {
        Kind::Name => "INSERT INTO names VALUES (?, ?, ?)",
        Kind::Correlation => "INSERT INTO correlations VALUES (?, ?)",
        // An update leaves the index of keys alone.
        Kind::Key => {
            "INSERT INTO keys VALUES (?1, ?2, ?3, ?4, ?5, ?6)
             ON CONFLICT (id) DO UPDATE SET version = ?3, head = ?4, by_type = ?5, checksum = ?6"
        }
        Kind::Event => "INSERT INTO events VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
        Kind::Completion => "INSERT OR IGNORE INTO completions VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)",
        Kind::Note => "INSERT INTO notes VALUES (?, ?, ?, ?, ?)",
        Kind::Service => "INSERT OR REPLACE INTO services VALUES (?, ?, ?, ?, ?)",
        Kind::Meta => "INSERT OR REPLACE INTO meta VALUES (?, ?, ?, ?)",
        Kind::Chain => "INSERT OR REPLACE INTO chain VALUES (?, ?, ?)",
        Kind::Lane => "INSERT OR REPLACE INTO lanes VALUES (?, ?, ?, ?, ?, ?)",
        Kind::LaneGone => "DELETE FROM lanes WHERE service = ? AND key = ?",
        Kind::AllLanesGone => "DELETE FROM lanes",
        Kind::Timer => "INSERT OR REPLACE INTO timers VALUES (?, ?, ?, ?, ?)",
        Kind::TimerGone => "DELETE FROM timers WHERE key = ? AND source = ? AND name = ?",
        Kind::About => "INSERT INTO personal_about VALUES (?, ?)",
        Kind::Value | Kind::Forgotten | Kind::Expired => return Err(unreadable()),
    })
}

fn add_tables(copy: &Connection, summary: &Summary) -> Result<(), StoreError> {
    if summary.has_personal && !personal::has_tables(copy)? {
        copy.execute_batch(personal::TABLES).map_err(error::map)?;
        // Marks cleaning as due, so that the bus of a restored store updates its list of forgotten persons.
        copy.execute_batch("INSERT INTO personal_cleaning VALUES (1)").map_err(error::map)?;
    }
    if summary.schema >= schema::ANNEXES {
        personal::annexes::add_tables(copy).map_err(error::map)?;
    }
    if summary.has_timers && !timers::has_table(copy)? {
        copy.execute_batch(timers::TABLE).map_err(error::map)?;
    }
    schema::fix_log_view(copy).map_err(error::map)?;
    schema::raise_version(copy, summary.schema)
}

/// Erases the personal values of a person, and removes their rows from the index `personal_about`.
fn forget_person(person: &str, copy: &Connection, values: Option<&Connection>) -> rusqlite::Result<()> {
    // A restore without personal values forgets those of everybody.
    let filter = if person == ALL_VALUES { "?1 IS NOT NULL" } else { "person = ?1" };
    if let Some(values) = values {
        let ids = if person == ALL_VALUES {
            copy.prepare("SELECT id FROM personal_about")?.query_map([], |row| row.get(0))?.collect()
        } else {
            personal::ids_about(copy, person)
        };
        ids?.into_iter().try_for_each(|id| values::erase(values, id))?;
    }
    copy.execute(&format!("DELETE FROM personal_about WHERE {filter}"), [person]).map(drop)
}
