//! Personal values in backups: they go into a file of their own, and a restore brings back none that was forgotten since.

use std::path::{Path, PathBuf};

use dacapo_core::{
    Key,
    hooks::Clock as _,
    personal::{Change, annex::Lifetime},
    store::{Reader as _, Store as _, StoreError},
};
use rusqlite::{Connection, OpenFlags};

use super::{annexes, delete_securely, has_tables, value_tables};
use crate::{
    clock::SystemClock,
    personal::{ALL_VALUES, list},
    sqlite::{
        Options, SqliteStore,
        backup::Partial,
        error, files, open,
        rows::row,
        wal::spare::{beside, io_error},
    },
};

/// How a backup is restored. The default refuses whatever might lose data, or bring forgotten values back.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// Accepts a file that was copied while it was in use, without its write-ahead log.
    pub without_log: bool,
    /// The file with the personal values of this backup, or of a later one. `None` means [`values_beside`] the backup.
    pub values: Option<PathBuf>,
    /// Restores without personal values: they are all forgotten.
    pub without_values: bool,
    /// More lists of forgotten persons, in addition to those beside the store and beside a following backup.
    pub lists: Vec<PathBuf>,
    /// Continues even if no such list belongs to this log.
    pub without_list: bool,
}

/// Where the personal values of a backup are.
pub fn values_beside(backup: &Path) -> PathBuf {
    beside(backup, ".personal")
}

/// Moves the personal values out of a finished copy that nobody has open, into a file beside `backup`, the name that
/// the copy is about to get. A store with neither personal fields nor annexes gets no such file.
pub fn move_values_out(copy: &Path, backup: &Path, options: &Options) -> Result<(), StoreError> {
    let (copy, to) = (crate::sqlite::resolve_path(copy, options), values_beside(backup));
    let from = open::connect(&copy, options, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
    // This reads the schema, with an error if it cannot.
    let end = row::end(&from)?;
    if !has_tables(&from)? {
        return Ok(());
    }
    let partial = Partial::beside(&to, options, crate::location::mode(&copy))?;
    let values =
        open::connect(&partial.path, options, OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE)?;
    let move_out = move || {
        // A journal would be one more copy, and neither file has its name yet.
        open::set_journal_mode(&from, "off")?;
        open::set_journal_mode(&values, "off")?;
        values.execute_batch(
            "BEGIN;
             CREATE TABLE backup (position INTEGER NOT NULL, log INTEGER NOT NULL) STRICT;
             CREATE TABLE personal_values (id INTEGER PRIMARY KEY, salted BLOB NOT NULL) STRICT;",
        )?;
        values.execute("INSERT INTO backup VALUES (?1, ?2)", [end.0 as i64, log_id(&from)?])?;
        if annexes::has_tables(&from)? {
            annexes::add_tables(&values)?;
        }
        copy_values(&from, &values, i64::MAX)?;
        values.execute_batch("COMMIT")?;
        delete_values(&from)
    };
    move_out().map_err(error::map)?;
    for path in [&copy, &partial.path] {
        options.files().sync(path).map_err(|error| io_error(path, &error))?;
    }
    partial.rename_to(&to)
}

/// Whether the personal values were moved out. Forgetting cannot look like that, since a forgotten value keeps its row.
fn lacks_values(store: &Connection) -> Result<bool, StoreError> {
    let has_row =
        |table: &str| store.query_row(&format!("SELECT EXISTS (SELECT 1 FROM main.{table})"), [], |row| row.get(0));
    let lacks = || {
        for table in value_tables(store)? {
            if has_row(table)? {
                return Ok(false);
            }
        }
        Ok(annexes::has_tables(store)? || has_row("personal_about")?)
    };
    Ok(has_tables(store)? && lacks().map_err(error::map)?)
}

/// Whether the log has a value that is neither forgotten nor an annex.
fn has_had_declared_values(store: &Connection) -> Result<bool, StoreError> {
    let sql = "SELECT EXISTS (SELECT 1 FROM personal_about WHERE id & 65535 < ?1)";
    store.query_row(sql, [Lifetime::Secret.part()], |row| row.get(0)).map_err(error::map)
}

fn delete_values(store: &Connection) -> rusqlite::Result<()> {
    delete_securely(store)?;
    value_tables(store)?.iter().try_for_each(|table| store.execute_batch(&format!("DELETE FROM {table}")))
}

fn mark_as_store(store: &Connection) -> rusqlite::Result<()> {
    if annexes::has_tables(store)? { annexes::mark_as_store(store) } else { Ok(()) }
}

/// Refuses to use a backup as a store if values of declared fields were moved out: every person would appear to be forgotten.
pub(in crate::sqlite) fn check_has_values(store: &Connection, path: &Path) -> Result<(), StoreError> {
    if !(lacks_values(store)? && has_had_declared_values(store)?) {
        return Ok(());
    }
    let (shown, values) = (path.display(), values_beside(path));
    Err(StoreError::NotAStore(format!(
        "{shown} is a backup, whose personal values are in {}; make a store of both with `dacapo restore {shown} --db FILE`",
        values.display()
    )))
}

/// Refuses to copy a backup without the file that has its recorded requests: they would be lost without a word.
pub(in crate::sqlite) fn check_has_requests(store: &Connection, path: &Path) -> Result<(), StoreError> {
    let values = values_beside(path);
    if lacks_values(store)? && !values.exists() { Err(requests_missing(path, &values)) } else { Ok(()) }
}

fn requests_missing(backup: &Path, values: &Path) -> StoreError {
    let (backup, values) = (backup.display(), values.display());
    StoreError::NotAStore(format!(
        "{backup} is a backup, whose recorded requests are in {values}, which is missing; put it there, or let them expire with \
         `dacapo restore {backup} --db FILE --without-personal`"
    ))
}

/// Puts the values back into the copy of a backup, if they were moved out, or deletes them all.
pub(in crate::sqlite) fn move_values_in(
    copy: &Connection,
    backup: &Path,
    how: &RestoreOptions,
) -> Result<(), StoreError> {
    if how.without_values && has_tables(copy)? {
        // A plain copy of a store still has its values.
        let deleted = delete_values(copy).and_then(|()| copy.execute_batch("DELETE FROM personal_about"));
        return deleted.and_then(|()| mark_as_store(copy)).map_err(error::map);
    }
    if !lacks_values(copy)? {
        return Ok(());
    }
    let path = files::resolve(&how.values.clone().unwrap_or_else(|| values_beside(backup)));
    if !path.exists() && !has_had_declared_values(copy)? {
        return Err(requests_missing(backup, &path));
    }
    let refusal = |why: &str| {
        StoreError::NotAStore(format!(
            "the backup's personal values are in a file of their own, and {} {why}; give that of this backup or of a \
             later one with --personal FILE, or forget them all with --without-personal",
            path.display()
        ))
    };
    let values = open::reader(&path, &Options::default()).map_err(|_| refusal("is missing or cannot be read"))?;
    let origin = values.query_row("SELECT position, log FROM backup", [], |row| row.try_into());
    let (position, log): (i64, i64) = origin.map_err(|_| refusal("is no such file"))?;
    let end = row::end(copy)?;
    if log != log_id(copy).map_err(error::map)? {
        return Err(refusal("belongs to another log"));
    }
    if position < end.0 as i64 {
        return Err(refusal("is older than the backup"));
    }
    let move_in = || {
        delete_securely(copy)?;
        let transaction = copy.unchecked_transaction()?;
        mark_as_store(&transaction)?;
        copy_values(&values, &transaction, super::value_id(end, u16::MAX))?;
        transaction.commit()
    };
    move_in().map_err(error::map)
}

/// Lets a reader of a backup see its recorded requests, if its other values are none, and their file is beside it.
pub(in crate::sqlite) fn read_annexes_beside(reader: &Connection, backup: &Path) -> Result<(), StoreError> {
    let path = values_beside(backup);
    let has_annexes = annexes::has_tables(reader).map_err(error::map)?;
    if !has_annexes || !path.exists() || !lacks_values(reader)? || has_had_declared_values(reader)? {
        return Ok(());
    }
    let log = log_id(reader).map_err(error::map)?;
    let fits = |values: Connection| {
        let own_log = values.query_row("SELECT log FROM backup", [], |row| row.get(0));
        own_log == Ok(log) && annexes::has_tables(&values) == Ok(true)
    };
    if !open::reader(&path, &Options::default()).is_ok_and(fits) {
        tracing::warn!("{} cannot be read, or is of another log; recorded requests count as expired", path.display());
        return Ok(());
    }
    annexes::read_from(reader, &path).map_err(error::map)
}

/// Replays in the copy of a backup what the lists of forgotten persons have recorded since, and records it if all values
/// are gone. Returns how many persons were forgotten again.
pub(in crate::sqlite) fn replay_lists(
    copy: &mut SqliteStore,
    backup: &Path,
    store: &Path,
    how: &RestoreOptions,
) -> Result<usize, StoreError> {
    // `in_log` has the backup's own declarations and forgettings. `log` identifies its log, unless that is empty.
    let (in_log, log) = list::of_log(|query| copy.query(query))?;
    let has_personal_fields = !in_log.is_empty();
    let (store_list, mut listed) = (list::beside(store), Vec::new());
    let lacks_store_list = matches!(store_list.try_exists(), Ok(false));
    for path in [&store_list].into_iter().chain(&how.lists) {
        let is_skipped = lacks_store_list && *path == store_list;
        if !is_skipped {
            listed.extend(list::read_file(path)?);
        }
    }
    // A following backup has a list of its own. The list beside a plain copy of a store may be as old as the copy.
    let is_backup = values_beside(backup).exists() || beside(backup, ".following").exists();
    let is_following = is_backup && list::beside(backup).exists();
    if is_following {
        listed.extend(list::read_file(&list::beside(backup))?);
    }
    listed.retain(|entry| Some(entry.log) == log);
    if has_personal_fields && listed.is_empty() && !how.without_list {
        return Err(StoreError::NotAStore(format!(
            "the backup has personal fields, and {} is missing or about another log, so forgotten values could come \
             back; give the list with --forgotten FILE, or do without it with --without-forgotten",
            store_list.display()
        )));
    }
    // The entries may come from several lists.
    if is_following || !how.lists.is_empty() {
        listed.sort_by_key(|entry| entry.time);
    }
    if how.without_values
        && has_personal_fields
        && let Some(log) = log
    {
        // The events are the same as before, so only a forgetting makes instances drop what they have folded or stored.
        let change = Change::Forgotten(vec![Key::of(ALL_VALUES)]);
        listed.push(list::Entry { log, time: SystemClock::new().now().wall, change });
    }
    // `None` if the backup had all entries already.
    let forgotten = list::repeat(copy, &in_log, listed)?;
    if forgotten.is_some() {
        copy.clean()?;
        // Marks cleaning as due, so that the list beside the store is updated when a bus starts.
        copy.db
            .lock()
            .connection
            .execute("INSERT OR IGNORE INTO personal_cleaning VALUES (1)", [])
            .map_err(error::map)?;
    }
    Ok(forgotten.unwrap_or_default())
}

/// The identity of the log, which is the time of its first event. See [`list::Entry::log`].
fn log_id(store: &Connection) -> rusqlite::Result<i64> {
    store.query_row("SELECT time FROM events WHERE position = 1", [], |row| row.get(0))
}

/// Copies the values up to an id, into the tables that both files have. Expired annexes are left out.
fn copy_values(from: &Connection, to: &Connection, last_id: i64) -> rusqlite::Result<()> {
    // A following backup lists what it has overwritten, and its disk may have lost that write.
    let has_list = from.table_exists(Some("main"), "erased")?;
    let salted =
        if has_list { "iif(id IN (SELECT id FROM erased), zeroblob(length(salted)), salted)" } else { "salted" };
    for (table, _) in value_tables(from)?.into_iter().zip(value_tables(to)?) {
        let mut insert = to.prepare(&format!("INSERT INTO {table} VALUES (?1, ?2)"))?;
        let wanted = format!("id <= ?1 AND NOT {}", annexes::IS_EXPIRED);
        let mut select = from.prepare(&format!("SELECT id, {salted} FROM {table} WHERE {wanted} ORDER BY id"))?;
        let mut rows = select.query_map([last_id], |row| <(i64, Vec<u8>)>::try_from(row))?;
        rows.try_for_each(|row| insert.execute(row?).map(drop))?;
    }
    Ok(())
}
