//! Writes the completions of a commit: sorts them, checks them against the log in one scan, and inserts them in batches.

use std::sync::LazyLock;

use dacapo_core::store::{Completion, Ended, StoreError};
use rusqlite::{Connection, ErrorCode, ToSql};

use super::{
    error,
    reads::completions::encode_produced,
    rows::{cache::RowCache, seal::CompletionRow},
};

const INSERT_ROWS: usize = 16;
/// Positions that are at most this far apart are checked by one range scan.
const GAP_MAX: u64 = 3;
const ROW: &str = "(?, ?, ?, ?, ?, ?, ?, ?, ?)";
/// `INSERT` for one row, and for a batch. A failure ends the whole transaction, so `OR FAIL` saves a statement journal.
static INSERT: LazyLock<[String; 2]> = LazyLock::new(|| {
    [1, INSERT_ROWS].map(|rows| format!("INSERT OR FAIL INTO completions VALUES {}", vec![ROW; rows].join(", ")))
});

/// Writes the completions, within the transaction of their commit.
pub(super) fn put(connection: &Connection, cache: &mut RowCache, completions: &[Completion]) -> Result<(), StoreError> {
    if completions.is_empty() {
        return Ok(());
    }
    let mut sorted: Vec<&Completion> = completions.iter().collect();
    sorted.sort_by_key(|completion| completion.position);
    if let Some(Completion { service, key, version, position, .. }) =
        mismatch(connection, &sorted).map_err(error::map)?
    {
        return Err(StoreError::Violation(format!(
            "{service} completes {key}@{version} at {position}, where it does not stand"
        )));
    }
    // There are only two statements, so what does not fill a batch is inserted row by row.
    let (batched, rest) = sorted.split_at(sorted.len() / INSERT_ROWS * INSERT_ROWS);
    batched.chunks(INSERT_ROWS).chain(rest.chunks(1)).try_for_each(|rows| insert(connection, cache, rows))
}

/// Returns the first completion whose key and version differ from those of the event at its position.
fn mismatch<'a>(connection: &Connection, sorted: &[&'a Completion]) -> rusqlite::Result<Option<&'a Completion>> {
    let mut statement = connection.prepare_cached(
        "SELECT position, events.version, keys.key FROM events CROSS JOIN keys ON keys.id = events.key
         WHERE position BETWEEN ?1 AND ?2 ORDER BY position",
    )?;
    for run in sorted.chunk_by(|one, next| next.position.0 - one.position.0 <= GAP_MAX) {
        let mut rows = statement.query([run[0].position.0 as i64, run[run.len() - 1].position.0 as i64])?;
        let mut unchecked = run.iter().copied().peekable();
        while unchecked.peek().is_some()
            && let Some(row) = rows.next()?
        {
            let event = (row.get::<_, i64>(0)? as u64, row.get::<_, i64>(1)? as u64, row.get_ref(2)?.as_bytes()?);
            let is_of_event = |it: &&Completion| (it.position.0, it.version.0, it.key.as_str().as_bytes()) == event;
            // Several services may complete one event. A completion that fits no event stays at the front.
            while unchecked.next_if(is_of_event).is_some() {}
        }
        if let Some(completion) = unchecked.next() {
            return Ok(Some(completion));
        }
    }
    Ok(None)
}

fn insert(connection: &Connection, cache: &mut RowCache, rows: &[&Completion]) -> Result<(), StoreError> {
    let [insert_one, insert_batch] = &*INSERT;
    let sql = if rows.len() > 1 { insert_batch } else { insert_one };
    let mut statement = connection.prepare_cached(sql).map_err(error::map)?;
    // The statement's parameters are numbered through all rows.
    let mut indexes = 1..;
    for Completion { service, position, ended, instance, epoch, attempt, time, produced, .. } in rows {
        let row = CompletionRow {
            position: position.0 as i64,
            service: cache.intern(connection, service.as_str())?,
            skipped: *ended == Ended::Skipped,
            instance: instance.as_ref().map(|instance| cache.intern(connection, instance.as_str())).transpose()?,
            epoch: *epoch as i64,
            attempt: *attempt,
            time: time.0 as i64,
            produced: &encode_produced(produced),
        };
        let CompletionRow { position, service, skipped, instance, epoch, attempt, time, produced } = &row;
        let values: [&dyn ToSql; 9] =
            [position, service, skipped, instance, epoch, attempt, time, produced, &row.seal().value()];
        for (value, index) in values.into_iter().zip(&mut indexes) {
            statement.raw_bind_parameter::<usize, _>(index, value).map_err(error::map)?;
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
