//! The completions of a commit: sorted, checked against the log in one walk, and inserted many at once.

use std::sync::LazyLock;

use dacapo_core::store::{Completion, Ended, StoreError};
use rusqlite::{Connection, ErrorCode, ToSql};

use super::{
    error,
    reads::completions::encode_produced,
    rows::{cache::RowCache, seal::CompletionSeal},
};

/// Rows of one statement.
const AT_ONCE: usize = 16;
/// Positions so far apart are checked in one walk.
const NEAR: u64 = 3;
const ROW: &str = "(?, ?, ?, ?, ?, ?, ?, ?, ?)";
/// For one row, and for many. A failure ends the whole transaction, so `OR FAIL` saves SQLite a journal of the statement.
static INSERT: LazyLock<[String; 2]> = LazyLock::new(|| {
    [1, AT_ONCE].map(|rows| format!("INSERT OR FAIL INTO completions VALUES {}", vec![ROW; rows].join(", ")))
});

/// Writes them, within the transaction of their commit.
pub(super) fn all(connection: &Connection, cache: &mut RowCache, completions: &[Completion]) -> Result<(), StoreError> {
    if completions.is_empty() {
        return Ok(());
    }
    let mut sorted: Vec<&Completion> = completions.iter().collect();
    sorted.sort_by_key(|completion| completion.position);
    if let Some(Completion { service, key, version, position, .. }) =
        misplaced(connection, &sorted).map_err(error::map)?
    {
        return Err(StoreError::Violation(format!(
            "{service} completes {key}@{version} at {position}, where it does not stand"
        )));
    }
    let (many, rest) = sorted.split_at(sorted.len() / AT_ONCE * AT_ONCE);
    many.chunks(AT_ONCE).chain(rest.chunks(1)).try_for_each(|rows| insert(connection, cache, rows))
}

/// The first one whose event is not in the log as it says.
fn misplaced<'a>(connection: &Connection, sorted: &[&'a Completion]) -> rusqlite::Result<Option<&'a Completion>> {
    let mut statement = connection.prepare_cached(
        "SELECT position, events.version, keys.key FROM events CROSS JOIN keys ON keys.id = events.key
         WHERE position BETWEEN ?1 AND ?2 ORDER BY position",
    )?;
    for near in sorted.chunk_by(|one, next| next.position.0 - one.position.0 <= NEAR) {
        let mut rows = statement.query([near[0].position.0 as i64, near[near.len() - 1].position.0 as i64])?;
        let mut unchecked = near.iter().copied().peekable();
        while unchecked.peek().is_some()
            && let Some(row) = rows.next()?
        {
            let event = (row.get::<_, i64>(0)? as u64, row.get::<_, i64>(1)? as u64, row.get_ref(2)?.as_bytes()?);
            while unchecked.next_if(|it| (it.position.0, it.version.0, it.key.as_str().as_bytes()) == event).is_some() {
            }
        }
        if let Some(completion) = unchecked.next() {
            return Ok(Some(completion));
        }
    }
    Ok(None)
}

fn insert(connection: &Connection, cache: &mut RowCache, rows: &[&Completion]) -> Result<(), StoreError> {
    let mut statement = connection.prepare_cached(&INSERT[usize::from(rows.len() > 1)]).map_err(error::map)?;
    let mut places = 1..;
    for Completion { service, position, ended, instance, epoch, attempt, time, produced, .. } in rows {
        let row = CompletionSeal {
            position: position.0 as i64,
            service: cache.intern(connection, service.as_str())?,
            skipped: *ended == Ended::Skipped,
            instance: instance.as_ref().map(|instance| cache.intern(connection, instance.as_str())).transpose()?,
            epoch: *epoch as i64,
            attempt: *attempt,
            time: time.0 as i64,
            produced: &encode_produced(produced),
        };
        let CompletionSeal { position, service, skipped, instance, epoch, attempt, time, produced } = &row;
        let values: [&dyn ToSql; 9] =
            [position, service, skipped, instance, epoch, attempt, time, produced, &row.seal().close()];
        for (value, place) in values.into_iter().zip(&mut places) {
            statement.raw_bind_parameter::<usize, _>(place, value).map_err(error::map)?;
        }
    }
    statement.raw_execute().map(drop).map_err(|error| {
        // The rows before the one that failed count as changes.
        match (error.sqlite_error_code(), rows.get(connection.changes() as usize)) {
            (Some(ErrorCode::ConstraintViolation), Some(Completion { service, position, .. })) => {
                StoreError::Violation(format!("{service} has completed the event at {position} already"))
            }
            _ => error::map(error),
        }
    })
}
