//! The cache: a SQLite file that holds the fold of a log up to one position.
//!
//! * A batch is one transaction, and nothing lasts outside the file. So a kill loses one batch, and processes can share a cache.
//! * States and messages may have personal values. Only the owner can read the file, and what is deleted is overwritten.
//! * `problems` and `cases` are indexes of the dossiers. Only an ended case of a repeated workflow outlasts its place there.

use std::{
    collections::BTreeSet,
    fs::{self, OpenOptions},
    path::Path,
    time::Duration,
};

use dacapo_core::{EventType, Position, WallTime};
use dacapo_service::invariants::Reading;
use rusqlite::{Connection, ErrorCode, OptionalExtension as _, Params};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{Error, Rules};

/// A file of another format is replaced. Raise it when the tables, their JSON or the rules of the evaluator change.
const FORMAT: i64 = 1;

/// How long one step waits for the batch of another process.
const BUSY_WAIT: Duration = Duration::from_secs(2);

const SETTINGS: &str = "
    PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA secure_delete = ON;
    PRAGMA cache_size = -16000; PRAGMA wal_autocheckpoint = 16000;";

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS head (one INTEGER PRIMARY KEY, json TEXT);
    CREATE TABLE IF NOT EXISTS dossiers (id TEXT UNIQUE, json TEXT);
    CREATE TABLE IF NOT EXISTS calls (request TEXT UNIQUE, json TEXT);
    CREATE TABLE IF NOT EXISTS paths (digest INTEGER PRIMARY KEY, json TEXT);
    CREATE TABLE IF NOT EXISTS problems (declaration INT, state INT, since INT, position INT, id TEXT,
        PRIMARY KEY (declaration, state, since, position, id)) WITHOUT ROWID;
    CREATE INDEX IF NOT EXISTS problems_by_position ON problems (position);
    CREATE TABLE IF NOT EXISTS cases (declaration INT, state INT, path INT, first INT, id TEXT, began INT, duration INT,
        since INT, PRIMARY KEY (declaration, state, path, first, id)) WITHOUT ROWID;";

/// How far the fold has come, and its sums.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Head {
    pub(crate) rules: u64,
    pub(crate) position: Position,
    /// The checksum of the event at that position. A restored log has another.
    pub(crate) checksum: u64,
    /// When that event happened, and when the bus accepted it.
    pub(crate) happened: WallTime,
    pub(crate) accepted_at: WallTime,
    /// The latest time of any event. An import may have put older ones after it.
    pub(crate) latest: WallTime,
    /// Where the log ended when the fold began. What was forgotten up to there has never been read.
    pub(crate) first_end: Position,
    pub(crate) types: BTreeSet<EventType>,
    pub(crate) reading: Reading,
    pub(crate) tallies: Vec<Tally>,
}

/// The sums of one declaration.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    pub(crate) ids: u64,
    pub(crate) late: u64,
    pub(crate) forgotten: u64,
    pub(crate) accepted: u64,
    /// The types that it has folded into an id.
    pub(crate) types: BTreeSet<EventType>,
    pub(crate) turns: u64,
    pub(crate) spent_us: u64,
    /// Why it has stopped judging.
    pub(crate) mistake: Option<String>,
}

impl Head {
    pub(crate) fn new(rules: &Rules) -> Self {
        Self { rules: rules.digest, tallies: vec![Tally::default(); rules.list().len()], ..Self::default() }
    }

    pub(crate) fn read(cache: &Connection) -> Result<Option<Self>, Error> {
        json(cache, "SELECT json FROM head", [])
    }

    pub(crate) fn write(&self, cache: &Connection) -> Result<(), Error> {
        execute(cache, "REPLACE INTO head VALUES (1, ?)", [serde_json::to_string(self)?])
    }
}

/// Opens or creates the file. Without one, the cache is temporary.
pub(crate) fn open(file: Option<&Path>) -> Result<Connection, Error> {
    let Some(file) = file else { return with_tables(Connection::open("")?) };
    let cache = connect(file)?;
    let is_usable = match cache.pragma_query_value(None, "user_version", |row| row.get::<_, i64>(0)) {
        Ok(0) => return with_tables(cache),
        Ok(format) => FORMAT == format && Head::read(&cache).is_ok(),
        Err(error) if is_busy(&error) => return Err(error.into()),
        Err(_) => false,
    };
    if is_usable {
        cache.execute_batch(SETTINGS)?;
        return Ok(cache);
    }
    drop(cache);
    for ending in ["db", "db-wal", "db-shm"] {
        // What cannot be removed fails below.
        drop(fs::remove_file(file.with_extension(ending)));
    }
    with_tables(connect(file)?)
}

fn connect(file: &Path) -> Result<Connection, Error> {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    // An existing file is not touched, since closing it would drop SQLite's locks.
    drop(options.write(true).create_new(true).open(file));
    let cache = Connection::open(file)?;
    cache.busy_timeout(BUSY_WAIT)?;
    Ok(cache)
}

fn with_tables(cache: Connection) -> Result<Connection, Error> {
    cache.execute_batch(&format!("{SETTINGS} BEGIN IMMEDIATE; {TABLES} PRAGMA user_version = {FORMAT}; COMMIT;"))?;
    Ok(cache)
}

pub(crate) fn is_busy(error: &rusqlite::Error) -> bool {
    error.sqlite_error_code() == Some(ErrorCode::DatabaseBusy)
}

pub(crate) fn clear(cache: &Connection) -> Result<(), Error> {
    for table in ["head", "dossiers", "calls", "paths", "problems", "cases"] {
        cache.execute(&format!("DELETE FROM {table}"), [])?;
    }
    Ok(())
}

/// Removes deleted rows from the write-ahead log too. Returns false if another connection is in the way.
pub(crate) fn scrub(cache: &Connection) -> Result<bool, Error> {
    let is_blocked: bool = cache.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get(0))?;
    Ok(!is_blocked)
}

pub(crate) fn execute(cache: &Connection, sql: &str, parameters: impl Params) -> Result<(), Error> {
    cache.prepare_cached(sql)?.execute(parameters)?;
    Ok(())
}

/// Reads the JSON that a query selects.
pub(crate) fn json<T: DeserializeOwned>(
    cache: &Connection,
    sql: &str,
    parameters: impl Params,
) -> Result<Option<T>, Error> {
    let text: Option<String> = cache.prepare_cached(sql)?.query_row(parameters, |row| row.get(0)).optional()?;
    Ok(text.as_deref().map(serde_json::from_str).transpose()?)
}
