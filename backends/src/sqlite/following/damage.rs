//! Checks a single file of a following backup for damage. Nothing is changed here.

use std::{
    ops::{ControlFlow, RangeInclusive},
    path::Path,
};

use dacapo_core::{Event, Position, store::StoreError};
use rusqlite::Connection;

use super::{apply, notes, values, wire::Cursor};
use crate::sqlite::{Db, error, personal, rows::row, schema, verify::indexes};

const BATCH_EVENTS: u64 = 4_096;

/// A higher schema version is taken for damage, not for a newer release.
const VERSION_MAX: i32 = 255;

/// Returns what is wrong with a file, given the result of its check. A file that cannot be read counts as damaged.
pub(super) fn describe(path: &Path, checked: Result<(), StoreError>) -> Result<Option<String>, StoreError> {
    match checked {
        Ok(()) => Ok(None),
        Err(StoreError::Damaged(why) | StoreError::Io(why)) => {
            let shown = path.display();
            let why = why.trim_start_matches(&format!("{shown}: ")).replace("*** in database main ***\n", "");
            Ok(Some(format!("{shown} is damaged ({})", why.replace('\n', "; "))))
        }
        Err(error) => Err(error),
    }
}

/// Describes a file that is missing while its twin exists.
pub(super) fn describe_missing(path: &Path) -> String {
    format!("{} is missing", path.display())
}

/// Whether a copy equals the store as of one commit. A twin that is still catching up does not.
pub(in crate::sqlite) fn is_complete(copy: &Connection) -> Result<bool, StoreError> {
    Ok(apply::read_at(copy)? == Cursor::default())
}

/// Checks everything that a restore would check, and also the table `notes`.
pub(super) fn check_backup(copy: Connection) -> Result<(), StoreError> {
    check_header(&copy)?;
    if !is_complete(&copy)? {
        return check_pages(copy);
    }
    notes::check_all(&copy)?;
    let mut copy = Db::new(copy);
    copy.verify()?;
    match copy.verify_chain(None)?.altered {
        Some(altered) => Err(StoreError::Damaged(format!("position {}: {}", altered.position, altered.why))),
        None => Ok(()),
    }
}

/// Checks a file of personal values against their hashes in a sound backup.
pub(super) fn check_values(file: Connection, backup: Connection) -> Result<(), StoreError> {
    values::head(&file).map_err(error::map)?;
    for table in personal::value_tables(&file).map_err(error::map)? {
        let has_value = format!("salted != zeroblob(length(salted)) AND NOT {}", personal::annexes::IS_EXPIRED);
        let sql = format!("SELECT count(*) FROM erased JOIN {table} USING (id) WHERE {has_value}");
        if file.query_row(&sql, [], |row| row.get::<_, i64>(0)).map_err(error::map)? > 0 {
            return Err(StoreError::Damaged("it has a value that was forgotten".to_owned()));
        }
    }
    let end = row::end(&backup)?.0;
    check_events(&mut Db::new(backup), Some(&file), 1..=end)?;
    check_pages(file)
}

/// Checks what holds in every SQLite file: its pages, and its indexes against their tables.
pub(super) fn check_pages(file: Connection) -> Result<(), StoreError> {
    Db::new(file).snapshot(|snapshot| indexes::check(snapshot.connection))
}

/// Checks events against their checksums, and their personal values against their hashes.
pub(super) fn check_events(
    backup: &mut Db,
    values: Option<&Connection>,
    positions: RangeInclusive<u64>,
) -> Result<(), StoreError> {
    let end = *positions.end();
    for first in positions.step_by(BATCH_EVENTS as usize) {
        let batch: Vec<Position> = (first..=end.min(first + BATCH_EVENTS - 1)).map(Position).collect();
        let mut checked = Ok(());
        backup.snapshot(|snapshot| {
            snapshot.events(&batch, |event| {
                if let Some(values) = values {
                    checked = check_values_of(&event, values);
                }
                if checked.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })
        })?;
        checked?;
    }
    Ok(())
}

fn check_values_of(event: &Event, values: &Connection) -> Result<(), StoreError> {
    if dacapo_core::personal::parts(event).is_empty() {
        return Ok(());
    }
    personal::with_values(values, Event::clone(&dacapo_core::personal::stored(event))).map(drop)
}

/// Checks the application id and the schema version. The file of a newer release is refused, since its rules are unknown.
pub(super) fn check_header(copy: &Connection) -> Result<(), StoreError> {
    let application: i32 = copy.pragma_query_value(None, "application_id", |row| row.get(0)).map_err(error::map)?;
    let version = schema::version(copy)?;
    // A follower creates its copy with the schema `VERSION`.
    if application != schema::APPLICATION_ID || !(schema::VERSION..=VERSION_MAX).contains(&version) {
        return Err(StoreError::Damaged("its header is not that of a store".to_owned()));
    }
    if version > schema::NEWEST {
        return Err(StoreError::NotAStore("the backup was written by a newer Dacapo; upgrade this one".to_owned()));
    }
    Ok(())
}
