//! The cache: a SQLite file that holds the fold of a log up to one position. A *dossier* is its entry for one id.
//!
//! * A batch is one transaction, and all state is in the file. So a kill loses one batch, and processes can share a cache.
//! * States and messages may have personal values. Only the owner can read the file, and what is deleted is overwritten.
//! * `problems`, `not_judged` and `cases` are indexes of the dossiers. The exception is an ended case of a repeated workflow:
//!   its row in `cases` stays after the dossier has moved on to the next case.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File, OpenOptions},
    path::Path,
    time::Duration,
};

use dacapo_core::{EventType, Position, WallTime};
use dacapo_service::invariants::{Declaration, Outline, Reading, RuleTally};
use rusqlite::{Connection, ErrorCode, MAIN_DB, OpenFlags, OptionalExtension as _, Params};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{Error, Rules, shapes::Shape};

/// A file of another format is replaced. Raise it when the tables, their JSON or the rules of the evaluator change.
const FORMAT: i64 = 3;

/// How long one step waits for the batch of another process.
const BUSY_TIMEOUT: Duration = Duration::from_secs(2);
/// Long, because the last process to close a cache locks the whole file until its write-ahead log is written back.
const OPEN_TIMEOUT: Duration = Duration::from_secs(60);

/// A declaration is stopped after this many calls of its code have not ended, since each such call delays all others.
const ENDLESS_MAX: u64 = 5;

const PRAGMAS: &str = "
    PRAGMA fullfsync = ON; PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA secure_delete = ON;
    PRAGMA cache_size = -16000; PRAGMA wal_autocheckpoint = 16000;";

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS head (one INTEGER PRIMARY KEY, json TEXT);
    CREATE TABLE IF NOT EXISTS dossiers (id TEXT UNIQUE, json TEXT);
    CREATE TABLE IF NOT EXISTS calls (request TEXT UNIQUE, json TEXT);
    CREATE TABLE IF NOT EXISTS paths (digest INTEGER PRIMARY KEY, json TEXT);
    CREATE TABLE IF NOT EXISTS problems (declaration INT, state INT, since INT, position INT, id TEXT,
        PRIMARY KEY (declaration, state, since, position, id)) WITHOUT ROWID;
    CREATE INDEX IF NOT EXISTS problems_by_position ON problems (position);
    CREATE TABLE IF NOT EXISTS not_judged (declaration INT, position INT, id TEXT, reason TEXT,
        PRIMARY KEY (declaration, position, id)) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS kept (event TEXT, invariant TEXT, id INT, line TEXT,
        PRIMARY KEY (event, invariant, id)) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS cases (declaration INT, state INT, path INT, first INT, id TEXT, began INT, duration INT,
        since INT, PRIMARY KEY (declaration, state, path, first, id)) WITHOUT ROWID;";

/// How far the log has been folded, and the totals up to there.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Head {
    /// The digest of the rules.
    pub(crate) rules: u64,
    /// With `outlines` and `acceptances`, a program that lacks the rules can show their verdicts.
    pub(crate) outlines: Vec<Outline>,
    pub(crate) acceptances: String,
    pub(crate) position: Position,
    /// The checksum of the event at `position`. It differs in a restored log.
    pub(crate) checksum: u64,
    /// When that event happened, and when the bus accepted it.
    pub(crate) happened: WallTime,
    pub(crate) accepted_at: WallTime,
    /// The latest time of any event. An import may have put older ones after it.
    pub(crate) latest: WallTime,
    /// Where the log ended when the fold began. Values that were forgotten up to there have never been read.
    pub(crate) first_end: Position,
    /// When the latest event of each type happened.
    pub(crate) types: BTreeMap<EventType, WallTime>,
    /// The fields that the events of each type have.
    pub(crate) shapes: BTreeMap<EventType, Shape>,
    /// Which fields and variables the declarations have read.
    pub(crate) reading: Reading,
    /// One for each declaration, in their order.
    pub(crate) tallies: Vec<Tally>,
}

/// The totals of one declaration.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    pub(crate) ids: u64,
    /// Ids that were stuck, and have recovered.
    pub(crate) late: u64,
    pub(crate) not_judged: u64,
    /// Those of `not_judged` for which the reason is a forgotten value.
    pub(crate) forgotten: u64,
    pub(crate) accepted: u64,
    /// The event types that the declaration has folded into an id.
    pub(crate) types: BTreeSet<EventType>,
    /// How often the declaration's code has had its turn, and how long that has taken in all.
    pub(crate) turns: u64,
    pub(crate) spent_us: u64,
    /// The fields that the declaration's closures have asked for, but that were absent.
    pub(crate) missed: BTreeSet<String>,
    /// The first mistake in the declaration's code.
    pub(crate) mistake: Option<String>,
    /// How many calls of the declaration's code have not ended.
    pub(crate) endless: u64,
    /// The first event whose id is unknown, since `by` or a form has a mistake.
    pub(crate) first_lost: Option<Position>,
    /// Whether the declaration has rules, and one of its ids (it is unknown which) is missing an event.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) misses_event: bool,
    /// One tally for each of the declaration's rules.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) rules: Vec<RuleTally>,
}

impl Tally {
    fn new(declaration: &Declaration) -> Self {
        Self { rules: vec![RuleTally::default(); declaration.rules.len()], ..Self::default() }
    }

    /// Returns a caveat if a problem may only be due to a lost event. Only a violation before `first_lost` is certain.
    pub(crate) fn caveat(&self, violated_at: Option<Position>) -> Option<String> {
        let lost = self.first_lost.filter(|lost| violated_at.is_none_or(|violation| violation > *lost))?;
        Some(format!("it may just lack an event whose id a mistake hides (the first is at position {lost})"))
    }

    /// Appends the caveat, if there is one, to the message of a violated or stuck id.
    pub(crate) fn with_caveat(&self, message: String, violated_at: Option<Position>) -> String {
        match self.caveat(violated_at) {
            Some(caveat) => format!("{message}; {caveat}"),
            None => message,
        }
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.endless >= ENDLESS_MAX
    }
}

impl Head {
    pub(crate) fn new(rules: &Rules) -> Self {
        Self {
            rules: rules.digest,
            outlines: rules.list().iter().map(Outline::from).collect(),
            acceptances: rules.acceptances.clone(),
            tallies: rules.list().iter().map(Tally::new).collect(),
            ..Self::default()
        }
    }

    pub(crate) fn read(cache: &Connection) -> Result<Option<Self>, Error> {
        query_json(cache, "SELECT json FROM head", [])
    }

    pub(crate) fn write(&self, cache: &Connection) -> Result<(), Error> {
        execute(cache, "REPLACE INTO head VALUES (1, ?)", [serde_json::to_string(self)?])
    }
}

/// Opens or creates the cache file. If `file` is `None`, the cache is temporary.
pub(crate) fn open(file: Option<&Path>) -> Result<Connection, Error> {
    let Some(file) = file else { return create_tables(Connection::open("")?) };
    // Processes that start together take turns. SQLite does not wait when two of them set a new file up.
    let _lock = file.parent().and_then(|folder| File::open(folder).ok()).filter(|folder| folder.lock().is_ok());
    let cache = open_or_replace(file)?;
    cache.busy_timeout(BUSY_TIMEOUT)?;
    Ok(cache)
}

/// Opens two connections to a temporary cache. Its files are unlinked at once, so not even a kill leaves them behind.
pub(crate) fn open_temporary_pair() -> Result<(Connection, Connection), Error> {
    let folder = tempfile::tempdir().map_err(|error| {
        Error::Monitor(format!(
            "cannot make a temporary cache: {error}; let TMPDIR name a directory that can be written"
        ))
    })?;
    let file = folder.path().join("cache.db");
    Ok((open(Some(&file))?, open(Some(&file))?))
}

/// Opens the cache of another program, read-only. It is never replaced.
pub(crate) fn open_foreign(file: &Path) -> Result<Connection, Error> {
    let unusable = |why: &str| Error::Monitor(format!("cannot use its cache {}: {why}", file.display()));
    let opened = Connection::open_with_flags(file, OpenFlags::SQLITE_OPEN_READ_ONLY).and_then(|cache| {
        cache.busy_timeout(OPEN_TIMEOUT)?;
        Ok((cache.pragma_query_value(None, "user_version", |row| row.get::<_, i64>(0))?, cache))
    });
    match opened {
        Ok((FORMAT, cache)) => Ok(cache),
        Ok(_) => Err(unusable("it is no cache of this version of Dacapo; build the monitor with that")),
        Err(error) => Err(unusable(&error.to_string())),
    }
}

fn open_or_replace(file: &Path) -> Result<Connection, Error> {
    let cache = connect(file)?;
    let is_usable = match cache.pragma_query_value(None, "user_version", |row| row.get::<_, i64>(0)) {
        // A new file has no format yet.
        Ok(0) => return create_tables(cache),
        Ok(format) => FORMAT == format && Head::read(&cache).is_ok(),
        Err(error) if is_busy(&error) => return Err(error.into()),
        Err(_) => false,
    };
    if is_usable {
        cache.execute_batch(PRAGMAS)?;
        return Ok(cache);
    }
    drop(cache);
    for extension in ["db", "db-wal", "db-shm"] {
        // If a file cannot be removed, connecting fails below.
        drop(fs::remove_file(file.with_extension(extension)));
    }
    create_tables(connect(file)?)
}

fn connect(file: &Path) -> Result<Connection, Error> {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    // An existing file is not touched, since closing it would drop SQLite's locks.
    drop(options.write(true).create_new(true).open(file));
    let cache = Connection::open(file)?;
    if cache.is_readonly(MAIN_DB)? {
        return Err(Error::Cache(format!("{} is read-only", file.display())));
    }
    cache.busy_timeout(OPEN_TIMEOUT)?;
    Ok(cache)
}

fn create_tables(cache: Connection) -> Result<Connection, Error> {
    cache.execute_batch(&format!("{PRAGMAS} BEGIN IMMEDIATE; {TABLES} PRAGMA user_version = {FORMAT}; COMMIT;"))?;
    Ok(cache)
}

pub(crate) fn is_busy(error: &rusqlite::Error) -> bool {
    error.sqlite_error_code() == Some(ErrorCode::DatabaseBusy)
}

/// Empties all tables except `kept`, which holds the violations that outlast the cache.
pub(crate) fn clear(cache: &Connection) -> Result<(), Error> {
    for table in ["head", "dossiers", "calls", "paths", "problems", "not_judged", "cases"] {
        cache.execute(&format!("DELETE FROM {table}"), [])?;
    }
    Ok(())
}

/// Removes deleted rows from the write-ahead log too. Returns false if another connection blocks that.
pub(crate) fn scrub(cache: &Connection) -> Result<bool, Error> {
    let is_blocked: bool = cache.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get(0))?;
    Ok(!is_blocked)
}

pub(crate) fn execute(cache: &Connection, sql: &str, parameters: impl Params) -> Result<(), Error> {
    cache.prepare_cached(sql)?.execute(parameters)?;
    Ok(())
}

/// Reads the JSON that a query selects.
pub(crate) fn query_json<T: DeserializeOwned>(
    cache: &Connection,
    sql: &str,
    parameters: impl Params,
) -> Result<Option<T>, Error> {
    let text: Option<String> = cache.prepare_cached(sql)?.query_row(parameters, |row| row.get(0)).optional()?;
    Ok(text.as_deref().map(serde_json::from_str).transpose()?)
}

/// The checksum by which the cache knows an event again. That of a record leaves its contents out, since they expire.
pub(crate) fn checksum(event: &dacapo_core::Event) -> u64 {
    if event.event_type.as_str() == dacapo_core::bookkeeping::REQUEST_ANSWERED {
        return dacapo_core::digest::digest_of(0, &(&event.id, event.position, event.time));
    }
    dacapo_core::digest::checksum(event)
}
