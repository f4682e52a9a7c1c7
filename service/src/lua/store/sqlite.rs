//! A state store in a SQLite file of its own: the default.
//!
//! The file belongs to one instance. If it is lost, the state is rebuilt from the log, so it is not synced at each
//! change (`synchronous=NORMAL` with a write-ahead log keeps transactions atomic). After an orderly shutdown there is
//! one file, since closing the last connection merges the write-ahead log into it.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use dacapo_core::{Key, Position, Version};
use rusqlite::{Connection, OptionalExtension as _, params};
use serde_json::Value;

use super::{
    Change, Opened, Snapshot, StoreError,
    saved::{BYTES_IN_MEMORY_MAX, ROWS_IN_MEMORY_MAX, ReadFailure, SavedRows},
    scrub::{SPARE_TABLE, scrub},
    writer::{Backend, Writer},
};
use crate::{
    lua::state_numbers::{from_json, to_json},
    service::Checkpoint,
};

/// The version of the tables below. A file with another version is recreated.
const SCHEMA: i64 = 1;

/// How long to wait for a file that another process, presumably one that is exiting, still has open.
const BUSY_TIMEOUT: Duration = Duration::from_secs(1);

/// `state` has the values that rebuild handlers have written, and `gathered` the *foreign* names among them, which events of
/// other keys write. `live` has what only listeners write, with null for a deleted value.
const TABLES: &str = "
    CREATE TABLE about (one INTEGER PRIMARY KEY CHECK (one = 1), code INTEGER NOT NULL, position INTEGER NOT NULL);
    CREATE TABLE state (key TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;
    CREATE TABLE gathered (key TEXT PRIMARY KEY) WITHOUT ROWID;
    CREATE TABLE versions (key TEXT PRIMARY KEY, version INTEGER NOT NULL) WITHOUT ROWID;
    CREATE TABLE live (key TEXT PRIMARY KEY, value TEXT) WITHOUT ROWID;
";

/// Holds the event at `about.position`. It is a separate table, so that files stay compatible with older versions, which have
/// none. Those do not keep it up to date, so it counts only if the positions agree.
const CHECKPOINT_TABLE: &str = "
    CREATE TABLE IF NOT EXISTS checkpoint (
        one INTEGER PRIMARY KEY CHECK (one = 1),
        position INTEGER NOT NULL, key TEXT NOT NULL, version INTEGER NOT NULL, checksum INTEGER NOT NULL
    );
";

/// A store whose rows can be read one by one.
pub(in crate::lua) struct Readable {
    pub(in crate::lua) opened: Opened,
    pub(in crate::lua) saved: SavedRows,
    /// Whether the snapshot has only the position and what listeners wrote.
    pub(in crate::lua) is_partial: bool,
}

impl Readable {
    pub(in crate::lua) fn open(path: &Path, code: u32, failure: ReadFailure) -> Result<Self, StoreError> {
        let connection = connect(path, code)?;
        let exceeds_limit = "SELECT EXISTS (SELECT 1 FROM state UNION ALL SELECT 1 FROM versions LIMIT 1 OFFSET ?1)
            OR (SELECT page_count * page_size FROM pragma_page_count, pragma_page_size) > ?2";
        let limits = [ROWS_IN_MEMORY_MAX as i64, BYTES_IN_MEMORY_MAX as i64];
        let is_partial = connection.query_row(exceeds_limit, limits, |row| row.get(0))?;
        Self::start(connection, is_partial, failure)
    }

    fn start(connection: Connection, is_partial: bool, failure: ReadFailure) -> Result<Self, StoreError> {
        let (mut snapshot, checkpoint) = (load_live(&connection)?, load_checkpoint(&connection)?);
        if !is_partial {
            load_rebuilt(&connection, &mut snapshot)?;
        }
        let connection = Arc::new(Mutex::new(connection));
        let file = File { connection: Arc::clone(&connection), failure: Arc::clone(&failure) };
        let writer = Arc::new(Writer::start(file, checkpoint)?);
        let saved = SavedRows { connection, writer: Arc::clone(&writer), failure };
        Ok(Self { opened: Opened { snapshot, store: writer }, saved, is_partial })
    }
}

/// Opens a store, and loads all of it.
pub(super) fn open(path: &Path, code: u32) -> Result<Opened, StoreError> {
    Ok(Readable::start(connect(path, code)?, false, ReadFailure::default())?.opened)
}

/// Opens or creates the file. A state that another version of the script's code has saved is discarded.
fn connect(path: &Path, code: u32) -> Result<Connection, StoreError> {
    #[cfg(unix)]
    keep_private(path);
    let mut connection = Connection::open(path)?;
    connection.busy_timeout(BUSY_TIMEOUT)?;
    // Two processes on one file would each save half of the state.
    connection.pragma_update(None, "locking_mode", "EXCLUSIVE")?;
    // On a Mac, only this keeps the writes of a checkpoint in order. Other systems ignore it.
    connection.pragma_update(None, "fullfsync", true)?;
    connection.pragma_update(None, "journal_mode", "WAL")?;
    connection.pragma_update(None, "synchronous", "NORMAL")?;
    // Scrubbing relies on free pages that hold nothing.
    connection.pragma_update(None, "secure_delete", true)?;
    let schema: i64 = connection.pragma_query_value(None, "user_version", |row| row.get(0))?;
    let saved_code: Option<u32> = match schema {
        SCHEMA => connection.query_row("SELECT code FROM about", [], |row| row.get(0)).optional()?,
        _ => None,
    };
    if saved_code == Some(code) {
        connection.execute_batch(CHECKPOINT_TABLE)?;
    } else {
        let transaction = connection.transaction()?;
        for table in ["about", "state", "gathered", "versions", "live", "checkpoint", SPARE_TABLE] {
            transaction.execute_batch(&format!("DROP TABLE IF EXISTS {table}"))?;
        }
        transaction.execute_batch(TABLES)?;
        transaction.execute_batch(CHECKPOINT_TABLE)?;
        transaction.execute("INSERT INTO about VALUES (1, ?1, 0)", [code])?;
        transaction.pragma_update(None, "user_version", SCHEMA)?;
        transaction.commit()?;
        connection.execute_batch("VACUUM")?;
    }
    Ok(connection)
}

/// Restricts the file to its owner, since a state holds what the log holds, like every file made from a bus. SQLite gives
/// new side files the mode of the main one. A file that was opened to a group, but not to all users, is left as it is.
#[cfg(unix)]
fn keep_private(path: &Path) {
    use std::{
        fs,
        os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _},
    };

    // SQLite does not treat these as file names.
    if path.to_str().is_some_and(|name| name == ":memory:" || name.starts_with("file:")) {
        return;
    }
    // Closing an existing file would release this process's locks on it. If it cannot be created, SQLite reports why.
    if !path.exists() {
        drop(fs::File::options().append(true).create(true).mode(0o600).open(path));
    }
    let Ok(path) = path.canonicalize() else { return };
    for ending in ["", "-wal", "-shm", "-journal"] {
        let mut file = path.clone().into_os_string();
        file.push(ending);
        let is_open_to_all = |metadata: &fs::Metadata| metadata.is_file() && metadata.mode() & 0o007 != 0;
        if let Some(metadata) = fs::metadata(&file).ok().filter(is_open_to_all)
            && let Err(error) = fs::set_permissions(&file, fs::Permissions::from_mode(metadata.mode() & 0o700))
        {
            let file = Path::new(&file).display();
            tracing::warn!(target: "lua", "{file} stays open to every user: {error}; run `chmod o-rwx` on it as its owner");
        }
    }
}

fn load_checkpoint(connection: &Connection) -> Result<Option<Checkpoint>, StoreError> {
    let mut rows = connection.prepare("SELECT position, key, version, checksum FROM checkpoint")?;
    let mut rows = rows.query([])?;
    let Some(row) = rows.next()? else { return Ok(None) };
    let number = |column| Ok::<_, rusqlite::Error>(row.get::<_, i64>(column)? as u64);
    Ok(Some(Checkpoint {
        position: Position(number(0)?),
        key: Key::new(row.get::<_, String>(1)?)?,
        version: Version(number(2)?),
        checksum: number(3)?,
    }))
}

fn load_rebuilt(connection: &Connection, snapshot: &mut Snapshot) -> Result<(), StoreError> {
    let mut values = connection.prepare("SELECT key, value FROM state")?;
    for row in values.query_map([], |row| Ok((row.get::<_, String>(0)?, row.get::<_, String>(1)?)))? {
        let (key, text) = row?;
        snapshot.values.insert(key, Arc::new(from_json(&text)?));
    }
    let mut gathered = connection.prepare("SELECT key FROM gathered")?;
    snapshot.foreign = gathered.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
    let mut versions = connection.prepare("SELECT key, version FROM versions")?;
    for row in versions.query_map([], |row| Ok((row.get::<_, String>(0)?, row.get::<_, i64>(1)?)))? {
        let (key, version) = row?;
        snapshot.versions.insert(Key::new(key)?, Version(version as u64));
    }
    Ok(())
}

fn load_live(connection: &Connection) -> Result<Snapshot, StoreError> {
    let mut snapshot = Snapshot {
        position: Position(connection.query_row("SELECT position FROM about", [], |row| row.get::<_, i64>(0))? as u64),
        ..Snapshot::default()
    };
    let mut live = connection.prepare("SELECT key, value FROM live")?;
    for row in live.query_map([], |row| Ok((row.get::<_, String>(0)?, row.get::<_, Option<String>>(1)?)))? {
        let (key, text) = row?;
        let value: Option<Value> = text.map(|text| from_json(&text)).transpose()?;
        snapshot.live.insert(key, value.map(Arc::new).into());
    }
    Ok(snapshot)
}

struct File {
    connection: Arc<Mutex<Connection>>,
    failure: ReadFailure,
}

impl Backend for File {
    // Reads wait for a transaction, so there should be few.
    const GATHERS_FOR: Duration = Duration::from_millis(10);

    fn keep(&mut self, changes: &[Change], checkpoint: Option<&Checkpoint>) -> Result<(), StoreError> {
        // After a failed read, the changes may be based on a missing value, so nothing more is saved.
        if self.failure.get().is_some() {
            return Ok(());
        }
        // The last of a key's values is the one that counts.
        let (mut values, mut versions) = (BTreeMap::new(), BTreeMap::new());
        let mut connection = self.connection.lock().unwrap_or_else(PoisonError::into_inner);
        let transaction = connection.transaction()?;
        for change in changes {
            values.extend(change.values.iter().map(|(key, value)| (key, value)));
            versions.extend(change.version.iter().map(|(key, version)| (key, version)));
            for key in &change.foreign {
                transaction.prepare_cached("INSERT OR IGNORE INTO gathered VALUES (?1)")?.execute([key])?;
            }
            for (key, entry) in &change.live {
                match entry {
                    Some(live) => {
                        let text = live.value().map(|value| to_json(&value));
                        let mut insert = transaction.prepare_cached("INSERT OR REPLACE INTO live VALUES (?1, ?2)")?;
                        insert.execute(params![key, text])?;
                    }
                    None => drop(transaction.prepare_cached("DELETE FROM live WHERE key = ?1")?.execute([key])?),
                }
            }
        }
        for (key, value) in values {
            match value {
                Some(value) => {
                    let mut insert = transaction.prepare_cached("INSERT OR REPLACE INTO state VALUES (?1, ?2)")?;
                    insert.execute(params![key, to_json(value)])?;
                }
                None => drop(transaction.prepare_cached("DELETE FROM state WHERE key = ?1")?.execute([key])?),
            }
        }
        for (key, version) in versions {
            let mut insert = transaction.prepare_cached("INSERT OR REPLACE INTO versions VALUES (?1, ?2)")?;
            insert.execute(params![key.as_str(), version.0 as i64])?;
        }
        if let Some(last) = changes.last() {
            transaction.execute("UPDATE about SET position = ?1", [last.position.0 as i64])?;
        }
        if let Some(Checkpoint { position, key, version, checksum }) = checkpoint {
            let mut insert =
                transaction.prepare_cached("INSERT OR REPLACE INTO checkpoint VALUES (1, ?1, ?2, ?3, ?4)")?;
            insert.execute(params![position.0 as i64, key.as_str(), version.0 as i64, *checksum as i64])?;
        }
        transaction.commit()?;
        Ok(())
    }

    fn clear(&mut self) -> Result<(), StoreError> {
        let mut connection = self.connection.lock().unwrap_or_else(PoisonError::into_inner);
        let transaction = connection.transaction()?;
        for table in ["state", "gathered", "versions", "checkpoint"] {
            transaction.execute(&format!("DELETE FROM {table}"), [])?;
        }
        transaction.execute_batch(&format!("DROP TABLE IF EXISTS {SPARE_TABLE}; UPDATE about SET position = 0"))?;
        transaction.commit()?;
        // Free pages and the write-ahead log may hold values that were forgotten.
        connection.execute_batch("VACUUM")?;
        connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(()))?;
        Ok(())
    }

    fn scrub(&mut self) -> Result<(), StoreError> {
        Ok(scrub(&self.connection)?)
    }
}
