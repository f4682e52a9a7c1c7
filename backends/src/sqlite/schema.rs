//! The store's tables, and the migrations that upgrade an older file.
//!
//! An append costs one page write for each page that it changes, and each page goes to the disk twice. So keys, correlations
//! and names that many events share are stored once, and numbered in the order of their arrival: an index over such numbers
//! grows only at its end, while one over texts changes everywhere. A key's row also holds its head as of a few events ago, so
//! that finding a head takes only a few steps. Each index has a comment with its purpose. There is none for a source or a time
//! range alone: such a query scans the log.

use rusqlite::{Connection, OptionalExtension as _, Transaction, TransactionBehavior};

use dacapo_core::store::StoreError;

use super::{chain, error};

/// `DCAP` in the file's header marks a SQLite file as a Dacapo store.
pub(super) const APPLICATION_ID: i32 = i32::from_be_bytes(*b"DCAP");

/// The migrations, in order. A file's `user_version` counts those applied to it. A released migration never changes its tables.
const MIGRATIONS: &[&str] = &[
    "
    -- One row: the newest term that was handed out.
    CREATE TABLE meta (
        one INTEGER PRIMARY KEY CHECK (one = 1),
        term INTEGER NOT NULL
    ) STRICT;
    INSERT INTO meta VALUES (1, 0);

    -- Types, sources, services and instances, numbered.
    CREATE TABLE names (
        id INTEGER PRIMARY KEY,
        name TEXT NOT NULL UNIQUE
    ) STRICT;

    -- Keys, numbered, each with its head: version and position of its last event, and the last version of each type as
    -- 'type:version type:version …'.
    CREATE TABLE keys (
        id INTEGER PRIMARY KEY,
        key TEXT NOT NULL UNIQUE,
        version INTEGER NOT NULL,
        head INTEGER NOT NULL,
        by_type TEXT NOT NULL
    ) STRICT;

    CREATE TABLE correlations (
        id INTEGER PRIMARY KEY,
        correlation TEXT NOT NULL UNIQUE
    ) STRICT;

    CREATE TABLE events (
        position INTEGER PRIMARY KEY,
        id TEXT NOT NULL,
        type INTEGER NOT NULL,
        key INTEGER NOT NULL,
        version INTEGER NOT NULL,
        correlation INTEGER NOT NULL,
        causation TEXT,
        source INTEGER NOT NULL,
        time INTEGER NOT NULL,
        data TEXT NOT NULL,
        checksum INTEGER NOT NULL
    ) STRICT;
    -- An id enters once, for ever; also answers look-ups of ids.
    CREATE UNIQUE INDEX events_id ON events (id);
    -- A version enters once; also reads a key in order.
    CREATE UNIQUE INDEX events_key ON events (key, version);
    -- Reads what a service takes without walking over everything else; the position is in it by itself.
    CREATE INDEX events_type ON events (type);
    -- Also finds what an event caused: cause and effect share their correlation.
    CREATE INDEX events_correlation ON events (correlation);

    -- By position first: completions follow the log, so that they all grow at the same end. The key and the version
    -- are the event's.
    CREATE TABLE completions (
        position INTEGER NOT NULL,
        service INTEGER NOT NULL,
        skipped INTEGER NOT NULL,
        instance INTEGER,
        epoch INTEGER NOT NULL,
        attempt INTEGER NOT NULL,
        time INTEGER NOT NULL,
        produced TEXT NOT NULL,
        PRIMARY KEY (position, service)
    ) STRICT, WITHOUT ROWID;

    -- Types as JSON: few, and always read whole.
    CREATE TABLE services (
        name TEXT PRIMARY KEY,
        types TEXT NOT NULL,
        frontier INTEGER NOT NULL
    ) STRICT, WITHOUT ROWID;

    -- The list of lanes behind.
    CREATE TABLE lanes (
        service TEXT NOT NULL,
        key TEXT NOT NULL,
        next_version INTEGER NOT NULL,
        failures INTEGER NOT NULL,
        parked TEXT,
        PRIMARY KEY (service, key)
    ) STRICT, WITHOUT ROWID;

    -- The log for people with a SQLite shell.
    CREATE VIEW log AS
        SELECT position, events.id, types.name AS type, keys.key, events.version,
            correlations.correlation, causation,
            sources.name AS source, strftime('%FT%TZ', time / 1000000, 'unixepoch') AS time, data
        FROM events
        JOIN keys ON keys.id = events.key
        JOIN correlations ON correlations.id = events.correlation
        JOIN names AS types ON types.id = events.type
        JOIN names AS sources ON sources.id = events.source;
    ",
    "
    -- What a row's fields hash to, so that rot is refused. None in rows that were written before.
    ALTER TABLE meta ADD COLUMN checksum INTEGER;
    ALTER TABLE names ADD COLUMN checksum INTEGER;
    ALTER TABLE keys ADD COLUMN checksum INTEGER;
    ALTER TABLE completions ADD COLUMN checksum INTEGER;
    ALTER TABLE services ADD COLUMN checksum INTEGER;
    ALTER TABLE services ADD COLUMN frontier_checksum INTEGER;
    ALTER TABLE lanes ADD COLUMN checksum INTEGER;
    ",
    "
    -- SHA-256 over the event and the hash of the one before. None in rows that were written before; one row says where
    -- the chain begins, and with which hash over all that was there.
    ALTER TABLE events ADD COLUMN chain BLOB;
    CREATE TABLE chain (
        one INTEGER PRIMARY KEY CHECK (one = 1),
        position INTEGER NOT NULL,
        hash BLOB NOT NULL
    ) STRICT;
    ",
    "
    -- What else a publisher says of an event (traceparent and the like), as JSON; none for most.
    ALTER TABLE events ADD COLUMN attributes TEXT;
    ",
    "
    -- A correlation that bears the id of the event which began it has no row in `correlations`, whose index costs an append
    -- a page: its number is that event's position, negative. So many there are.
    ALTER TABLE meta ADD COLUMN begun INTEGER NOT NULL DEFAULT 0;
    DROP VIEW log;
    CREATE VIEW log AS
        SELECT events.position, events.id, types.name AS type, keys.key, events.version,
            coalesce(correlations.correlation, begun.id) AS correlation, events.causation,
            sources.name AS source, strftime('%Y-%m-%dT%H:%M:%SZ', events.time / 1000000, 'unixepoch') AS time, events.data
        FROM events
        JOIN keys ON keys.id = events.key
        LEFT JOIN correlations ON correlations.id = events.correlation
        LEFT JOIN events AS begun ON begun.position = -events.correlation
        JOIN names AS types ON types.id = events.type
        JOIN names AS sources ON sources.id = events.source;
    ",
    "
    -- From here on a key's row may be a few events behind its head.
    ",
];

/// The index of the migration after which an event has all fields that the chain covers. The chain begins with it, if there
/// is none yet. The chain's row is computed in Rust, not in SQL.
pub(super) const CHAIN: i32 = 3;

/// The version that a file gets in the commit of its first personal field. Until then older releases can open it.
/// Afterwards they must not, since they would show hashes instead of values.
pub(super) const PERSONAL: i32 = VERSION + 1;

/// The version that a file gets in the commit of its first timer, since older releases would never fire that.
/// Such a file may lack the tables of personal values.
pub(super) const TIMERS: i32 = PERSONAL + 1;

/// The version that a file gets in the commit of its first annex. Such a file may lack the table of timers.
pub(super) const ANNEXES: i32 = TIMERS + 1;

/// The newest version that this release knows.
pub(super) const NEWEST: i32 = ANNEXES;

/// The schema that every file is brought to when it is opened.
pub(super) const VERSION: i32 = MIGRATIONS.len() as i32;

/// Applies the missing migrations, each in its own transaction. Another process may be doing the same, so the version is
/// read again inside the transaction.
pub(super) fn migrate(connection: &Connection) -> Result<(), StoreError> {
    migrate_to(connection, VERSION)
}

/// Migrates up to version `last`. Tests use it to create files with an older schema.
pub(super) fn migrate_to(connection: &Connection, last: i32) -> Result<(), StoreError> {
    while version(connection)? < last {
        let transaction = Transaction::new_unchecked(connection, TransactionBehavior::Immediate).map_err(error::map)?;
        let taken = version(&transaction)?;
        let Ok(number) = usize::try_from(taken) else {
            return Err(StoreError::Damaged(format!("its schema says that it is number {taken}")));
        };
        // There is none if another process has applied the last migration meanwhile.
        if let Some(migration) = MIGRATIONS.get(number) {
            transaction.execute_batch(migration).map_err(error::map)?;
            if taken == CHAIN {
                chain::begin(&transaction)?;
            }
            transaction.pragma_update(None, "application_id", APPLICATION_ID).map_err(error::map)?;
            transaction.pragma_update(None, "user_version", taken + 1).map_err(error::map)?;
        }
        transaction.commit().map_err(error::map)?;
    }
    Ok(())
}

/// Repairs the view `log` of releases up to 0.5.0, whose `%F` and `%T` give no time in SQLite 3.40. Dacapo never reads the
/// view, so this needs no new version. Call it only within a transaction.
pub(super) fn fix_log_view(connection: &Connection) -> rusqlite::Result<()> {
    let sql = "SELECT replace(sql, '%FT%TZ', '%Y-%m-%dT%H:%M:%SZ') FROM sqlite_schema
               WHERE type = 'view' AND name = 'log' AND instr(sql, '%FT%TZ')";
    let Some(fixed) = connection.query_row(sql, [], |row| row.get::<_, String>(0)).optional()? else { return Ok(()) };
    connection.execute("DROP VIEW log", [])?;
    connection.execute(&fixed, []).map(drop)
}

/// The file's schema version.
pub(super) fn version(connection: &Connection) -> Result<i32, StoreError> {
    connection.pragma_query_value(None, "user_version", |row| row.get(0)).map_err(error::map)
}

/// Marks the file as one that needs at least this schema.
pub(super) fn raise_version(connection: &Connection, minimum: i32) -> Result<(), StoreError> {
    connection.pragma_update(None, "user_version", version(connection)?.max(minimum)).map_err(error::map)
}
