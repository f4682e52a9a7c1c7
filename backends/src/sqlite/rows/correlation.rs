//! Maps correlation ids to the numbers that rows of `events` store.
//!
//! Most correlations have the id of the event that began them. The index of ids finds these, so they need no row: their
//! number is the negated position of that event. Every other correlation has a row in `correlations`, whose number is
//! positive. A number never changes: a correlation that already has a row keeps it when an event of that id arrives.

use dacapo_core::{CorrelationId, Event, store::StoreError};
use rusqlite::{Connection, OptionalExtension};

use crate::sqlite::error;

/// Returns the number of the correlation of an event that is being appended, and assigns one if it is new.
/// Increments `begun` if the event begins a correlation that has the event's id.
pub(in crate::sqlite) fn get(connection: &Connection, event: &Event, begun: &mut i64) -> Result<i64, StoreError> {
    let Event { id, correlation, position, .. } = event;
    if correlation.as_str() == id.as_str() {
        let number = find_row(connection, correlation)?;
        return Ok(number.unwrap_or_else(|| {
            *begun += 1;
            -(position.0 as i64)
        }));
    }
    if let Some(number) = find(connection, correlation)? {
        return Ok(number);
    }
    connection
        .prepare_cached("INSERT INTO correlations (correlation) VALUES (?1)")
        .and_then(|mut statement| statement.insert([correlation.as_str()]))
        .map_err(error::map)
}

/// The number of a correlation. `None` if it has no event.
pub(in crate::sqlite) fn find(connection: &Connection, correlation: &CorrelationId) -> Result<Option<i64>, StoreError> {
    if let Some(number) = find_row(connection, correlation)? {
        return Ok(Some(number));
    }
    connection
        .prepare_cached("SELECT correlation FROM events WHERE id = ?1 AND correlation = -position")
        .and_then(|mut statement| statement.query_row([correlation.as_str()], |row| row.get(0)).optional())
        .map_err(error::map)
}

/// The number of a correlation that has a row.
fn find_row(connection: &Connection, correlation: &CorrelationId) -> Result<Option<i64>, StoreError> {
    connection
        .prepare_cached("SELECT id FROM correlations WHERE correlation = ?1")
        .and_then(|mut statement| statement.query_row([correlation.as_str()], |row| row.get(0)).optional())
        .map_err(error::map)
}

/// Adds `begun` to the stored count of correlations that have the id of their first event.
pub(in crate::sqlite) fn add_count(connection: &Connection, begun: i64) -> Result<(), StoreError> {
    if begun == 0 {
        return Ok(());
    }
    connection
        .prepare_cached("UPDATE meta SET begun = begun + ?1")
        .and_then(|mut statement| statement.execute([begun]))
        .map(drop)
        .map_err(error::map)
}
