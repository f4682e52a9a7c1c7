//! Opening a store: which files are accepted, and the settings of connections.
//!
//! Only cheap checks are done here: the header, the application id, the schema version and the last event. A small file is
//! checked fully. The rest of a large one is checked when it is read.

use std::{
    fs,
    fs::File,
    io::Read as _,
    path::Path,
    sync::{Mutex, PoisonError},
};

use dacapo_core::{Position, store::StoreError};
use rusqlite::{Connection, ErrorCode, OpenFlags, backup::Backup, config::DbConfig};

#[cfg(target_os = "linux")]
use super::fdatasync;
use super::{
    Db, Options, Synchronous, error,
    files::{self, directory_of},
    page_one::MAGIC,
    personal::{self, backup::RestoreOptions},
    schema::{self, APPLICATION_ID, NEWEST, PERSONAL, VERSION},
    unwritable::ImmutableStore,
    wal::{
        checkpoint,
        spare::{Spare, beside},
    },
};

/// The size of a connection's cache of prepared statements: enough for all that this store uses.
const STATEMENTS_MAX: usize = 128;

/// Opens the writing connection, and creates the store if there is none. Only a restore sets `allow_backup`.
pub(super) fn writer(
    path: &Path,
    options: &Options,
    spare: &Spare,
    allow_backup: bool,
) -> Result<Connection, StoreError> {
    open_writer(path, options, spare, allow_backup).map_err(|error| with_path(path, error))
}

/// Opens another connection to a store that this process has open.
pub(super) fn reader(path: &Path, options: &Options) -> Result<Connection, StoreError> {
    open_reader(path, options).map_err(|error| with_path(path, error))
}

/// Opens a store of which nothing is known yet, without writing to it.
pub(super) fn existing_reader(
    path: &Path,
    options: &Options,
) -> Result<(Connection, Option<ImmutableStore>), StoreError> {
    open_existing_reader(path, options).map_err(|error| with_path(path, error))
}

fn open_writer(path: &Path, options: &Options, spare: &Spare, allow_backup: bool) -> Result<Connection, StoreError> {
    let is_system_fs = options.vfs.is_none();
    if is_system_fs {
        refuse_non_sqlite(path)?;
        check_directory(path)?;
        refuse_following_backup(path)?;
    }
    // The lock on the *spare*, a copy of the write-ahead log, is `None` if another process has the store open.
    let exclusive = spare.prepare()?;
    if options.alone && exclusive.is_none() {
        return not_a_store(format!(
            "{} is open in another process, such as a running bus; use that bus (`--bus URL`), or stop it first",
            path.display()
        ));
    }
    let is_new = is_system_fs && !path.exists();
    let connection = connect(path, options, OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE)?;
    if is_new {
        // The files beside it get its mode. Some file systems have none.
        let _ = fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o600));
    }
    configure(&connection, options.writer_cache_kib, options)?;
    let kind = kind_of(&connection, path)?;
    if let FileKind::Store { version } = kind {
        refuse_newer(path, version)?;
        // Only from this schema on can a file have personal values, which a backup keeps in a file of their own.
        if version >= PERSONAL && !allow_backup {
            personal::backup::check_has_values(&connection, path)?;
        }
    }
    set_up_writer(&connection, options)?;
    if let Some(exclusive) = exclusive {
        checkpoint::merge_all(&connection)?;
        exclusive.end()?;
    }
    schema::migrate(&connection)?;
    if !allow_backup && is_system_fs {
        // A backup that lacks only its annexes becomes a store.
        personal::backup::move_values_in(&connection, path, &RestoreOptions::default())?;
    }
    if matches!(kind, FileKind::Fresh) && is_system_fs {
        sync_directory(path)?;
    }
    check_last_event(connection, options)
}

fn open_reader(path: &Path, options: &Options) -> Result<Connection, StoreError> {
    let connection = connect(path, options, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    configure(&connection, options.reader_cache_kib, options)?;
    Ok(connection)
}

fn open_existing_reader(path: &Path, options: &Options) -> Result<(Connection, Option<ImmutableStore>), StoreError> {
    let shown = path.display();
    if !options.files().exists(path) {
        let log = beside(path, "-wal");
        let is_log_left = fs::metadata(&log).is_ok_and(|log| options.vfs.is_none() && log.len() > 0);
        let left =
            if is_log_left { format!("; its log, {}, does: put the file back", log.display()) } else { String::new() };
        return not_a_store(format!("{shown} does not exist; give the path of a store{left}"));
    }
    // Try SQLite first. This process may have the store open, and closing a descriptor that was opened in another way
    // releases all of the process's locks on the file. A file that is not a store has no such locks, and may be inspected.
    let opened = open_reader(path, options).and_then(|connection| Ok((kind_of(&connection, path)?, connection, None)));
    let (kind, connection, immutable) = match opened {
        Ok(opened) => opened,
        Err(error) if options.vfs.is_some() => return Err(error),
        Err(error) => {
            refuse_non_sqlite(path)?;
            let StoreError::Io(_) = error else { return Err(error) };
            // The disk or the folder may be read-only, so that SQLite cannot create the index of the log.
            match ImmutableStore::open(path, options)? {
                Some((connection, immutable)) => (kind_of(&connection, path)?, connection, Some(immutable)),
                None => return Err(error),
            }
        }
    };
    match kind {
        FileKind::Fresh => not_a_store(format!("{shown} is empty; give the path of a store that a bus has written to")),
        FileKind::Store { version } if version < VERSION => not_a_store(format!(
            "{shown} was written by an older Dacapo (schema {version}, this one reads {VERSION}); \
             let `dacapo serve` open it once, which brings it up to date"
        )),
        FileKind::Store { version } => {
            refuse_newer(path, version)?;
            if options.vfs.is_none() {
                personal::backup::read_annexes_beside(&connection, path)?;
            }
            Ok((check_last_event(connection, &Options { check_kib_max: 0, ..options.clone() })?, immutable))
        }
    }
}

/// Opens a store in memory. It is a copy of an empty one: a campaign opens one for each run, and making the tables costs
/// as much as a few hundred events.
pub(super) fn in_memory() -> Result<Connection, StoreError> {
    static EMPTY: Mutex<Option<Connection>> = Mutex::new(None);
    let mut empty = EMPTY.lock().unwrap_or_else(PoisonError::into_inner);
    let empty = match &mut *empty {
        Some(empty) => empty,
        none => none.insert(Connection::open_in_memory().map_err(error::map)?),
    };
    schema::migrate(empty)?;
    let mut connection = Connection::open_in_memory().map_err(error::map)?;
    // A step of -1 copies all pages.
    Backup::new(empty, &mut connection).and_then(|copy| copy.step(-1)).map_err(error::map)?;
    let options = Options::default();
    configure(&connection, options.writer_cache_kib, &options)?;
    Ok(connection)
}

/// Makes the directory entries of the file and of its write-ahead log durable. SQLite does that only in some cases,
/// and a lost entry loses the whole file.
pub(super) fn sync_directory(path: &Path) -> Result<(), StoreError> {
    files::sync_directory(path).map_err(|error| {
        StoreError::Io(format!("the directory {} cannot be synced: {error}", directory_of(path).display()))
    })
}

/// Refuses a path whose directory does not exist.
pub(super) fn check_directory(path: &Path) -> Result<(), StoreError> {
    let directory = directory_of(path);
    if directory.is_dir() {
        return Ok(());
    }
    not_a_store(format!(
        "{} cannot be opened: there is no directory {}; make it, or give another path",
        path.display(),
        directory.display()
    ))
}

/// Refuses the file of a following backup as a store. Its follower would replace it, with all that was written there.
pub(super) fn refuse_following_backup(store: &Path) -> Result<(), StoreError> {
    let lock = beside(store, ".following");
    if !lock.exists() {
        return Ok(());
    }
    let (shown, lock) = (store.display(), lock.display());
    not_a_store(format!(
        "{shown} is a following backup, as {lock} shows; make a store of it with `dacapo restore {shown} --db FILE`"
    ))
}

/// Refuses a path that is not a SQLite file, by its first bytes, before SQLite touches anything.
pub(super) fn refuse_non_sqlite(path: &Path) -> Result<(), StoreError> {
    let shown = path.display();
    if path.as_os_str().is_empty() {
        return not_a_store("no file is named; give the path of a store".to_owned());
    }
    if path.is_dir() {
        return not_a_store(format!("{shown} is a directory; give the path of a file in it"));
    }
    let mut header = Vec::new();
    match File::open(path).and_then(|file| file.take(MAGIC.len() as u64).read_to_end(&mut header)) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(error) => not_a_store(format!("{shown} cannot be read: {error}; check its permissions")),
        Ok(_) if header.is_empty() || header == MAGIC => Ok(()),
        Ok(_) => not_a_store(format!(
            "{shown} is not a Dacapo store: it is not a SQLite file; \
             give the path of a store, or of a file that does not exist yet"
        )),
    }
}

pub(super) fn connect(path: &Path, options: &Options, flags: OpenFlags) -> Result<Connection, StoreError> {
    let flags = flags | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let vfs = match &options.vfs {
        Some(vfs) => Some(vfs.name.as_str()),
        #[cfg(target_os = "linux")]
        None if flags.contains(OpenFlags::SQLITE_OPEN_READ_WRITE) => fdatasync::vfs(),
        None => None,
    };
    let connection = match vfs {
        None => Connection::open_with_flags(path, flags),
        Some(vfs) => Connection::open_with_flags_and_vfs(path, flags, vfs),
    }
    .map_err(|error| StoreError::NotAStore(format!("{} cannot be opened: {error}; check the path", path.display())))?;
    // On a Mac, `fsync` leaves the data in the drive's cache. `File::sync_all` and `sync_data` flush that by themselves.
    if cfg!(target_vendor = "apple") && vfs.is_none() {
        connection.execute_batch("PRAGMA fullfsync = ON; PRAGMA checkpoint_fullfsync = ON").map_err(error::map)?;
    }
    Ok(connection)
}

/// Applies the settings that every connection has.
pub(super) fn configure(connection: &Connection, cache_kib: u32, options: &Options) -> Result<(), StoreError> {
    connection.set_prepared_statement_cache_capacity(STATEMENTS_MAX);
    connection.busy_timeout(options.busy_timeout).map_err(error::map)?;
    // A statement is planned once, for all values: otherwise SQLite plans it anew whenever a bound value changes.
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true).map_err(error::map)?;
    // A negative size is in KiB.
    connection.pragma_update(None, "cache_size", -i64::from(cache_kib)).map_err(error::map)?;
    connection.pragma_update(None, "temp_store", "memory").map_err(error::map)
}

/// Sets the journal mode, which the file's header records, and returns the resulting mode. SQLite returns its row before
/// it writes the header, and reports a failed write only when the statement ends. So all rows are read.
pub(super) fn set_journal_mode(connection: &Connection, mode: &str) -> rusqlite::Result<String> {
    let mut statement = connection.prepare(&format!("PRAGMA journal_mode = {mode}"))?;
    let mut rows = statement.query([])?;
    let mut new_mode = String::new();
    while let Some(row) = rows.next()? {
        new_mode = row.get(0)?;
    }
    Ok(new_mode)
}

/// Applies the additional settings of the writing connection.
pub(super) fn set_up_writer(connection: &Connection, options: &Options) -> Result<(), StoreError> {
    // Set `synchronous` first, since switching to WAL mode is itself a write to the file.
    let synchronous = match options.synchronous {
        Synchronous::Extra => "extra",
        Synchronous::Full => "full",
        Synchronous::Off => "off",
    };
    connection.pragma_update(None, "synchronous", synchronous).map_err(error::map)?;
    let mode = set_journal_mode(connection, "wal").map_err(error::map)?;
    if mode != "wal" {
        return Err(StoreError::Io(format!("the file system does not allow a write-ahead log (it allows {mode})")));
    }
    // A write-ahead log that a slow reader once made large does not stay large.
    connection.pragma_update(None, "journal_size_limit", 64 << 20).map_err(error::map)
}

/// What a file is, judged by its application id, schema version and tables.
enum FileKind {
    /// An empty SQLite file: a store that was never finished, or is about to be created.
    Fresh,
    Store {
        version: i32,
    },
}

fn kind_of(connection: &Connection, path: &Path) -> Result<FileKind, StoreError> {
    let shown = path.display();
    let read = || -> rusqlite::Result<(i32, i32, i64)> {
        let application = connection.pragma_query_value(None, "application_id", |row| row.get(0))?;
        let version = connection.pragma_query_value(None, "user_version", |row| row.get(0))?;
        let tables = connection.query_row("SELECT count(*) FROM sqlite_schema", [], |row| row.get(0))?;
        Ok((application, version, tables))
    };
    match read() {
        Ok((0, 0, 0)) => Ok(FileKind::Fresh),
        Ok((APPLICATION_ID, version, _)) => Ok(FileKind::Store { version }),
        Ok(_) => not_a_store(format!(
            "{shown} is not a Dacapo store: it is the SQLite file of another application; \
             give the path of a store, or of a file that does not exist yet"
        )),
        Err(error) if error.sqlite_error_code() == Some(ErrorCode::NotADatabase) => not_a_store(format!(
            "{shown} is not a Dacapo store: {error}; give the path of a store, or of a file that does not exist yet"
        )),
        Err(error) => Err(error::map(error)),
    }
}

/// Opening upgrades a file only to `VERSION`; it gets later ones when it needs them.
fn refuse_newer(path: &Path, version: i32) -> Result<(), StoreError> {
    if version <= NEWEST {
        return Ok(());
    }
    not_a_store(format!(
        "{} was written by a newer Dacapo (schema {version}, this one knows up to {NEWEST}); \
         open it with that version, or a later one",
        path.display()
    ))
}

/// Checks the last event, since a power cut or a truncated copy damages the end of the log first. Checks a small file fully.
fn check_last_event(connection: Connection, options: &Options) -> Result<Connection, StoreError> {
    let mut db = Db::new(connection);
    if options.check_kib_max > 0 && db.size_kib()? <= options.check_kib_max {
        db.verify()?;
    }
    db.snapshot(|snapshot| {
        snapshot.current_term()?;
        let end = snapshot.end()?;
        if end > Position::ZERO {
            snapshot.event(end)?;
        }
        Ok(())
    })?;
    Ok(db.connection)
}

/// Adds the file's path to the message of an error.
fn with_path(path: &Path, error: StoreError) -> StoreError {
    let shown = path.display();
    match error {
        StoreError::Damaged(why) => StoreError::Damaged(format!("{shown}: {why}")),
        StoreError::Io(why) => StoreError::Io(format!("{shown}: {why}")),
        StoreError::Full(why) => StoreError::Full(format!("{shown}: {why}")),
        other => other,
    }
}

fn not_a_store<T>(message: String) -> Result<T, StoreError> {
    Err(StoreError::NotAStore(message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_flushes_the_cache_of_the_drive_on_a_mac() {
        let directory = dacapo_testkit::Scratch::new("fullfsync");
        let connection = connect(&directory.join("bus.db"), &Options::default(), OpenFlags::default()).unwrap();
        for pragma in ["fullfsync", "checkpoint_fullfsync"] {
            let is_on: bool = connection.pragma_query_value(None, pragma, |row| row.get(0)).unwrap();
            assert_eq!(is_on, cfg!(target_vendor = "apple"), "{pragma}");
        }
    }
}
