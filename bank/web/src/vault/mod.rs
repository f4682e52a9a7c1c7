//! Names, passwords and sessions, in a SQLite file of their own.
//!
//! They are not in the event log, since nothing can be deleted there, and old passwords and sessions must be. If this file
//! is lost, no money is, since users and their accounts are in the log.
//!
//! SQLite and password hashing run on their own threads, so that neither blocks a page. Sessions end by the wall clock,
//! since they outlive the process.

mod database;
mod passwords;

use std::{fmt, path::Path, sync::Arc, time::Duration};

use dacapo_bank::ids::UserId;
use dacapo_core::hooks::Clock;
use rusqlite::{Connection, OptionalExtension as _, params, types::FromSqlError};

use crate::secrets::{Secret, SecretHash};
use database::DatabaseThread;
use passwords::Hasher;

/// How long a session lasts.
pub(crate) const SESSION: Duration = Duration::from_hours(12);
/// The most sessions of one user. A further one ends the oldest.
const SESSIONS_MAX: u32 = 16;
/// The number of threads that hash. A hash takes tens of milliseconds and 19 MiB, and other work needs half of the cores.
const HASHERS: usize = 2;

/// `claim` and `is_made` are a person's `request_key` and `is_created`. `kept` is the hash of a session's secret.
const SCHEMA: &str = "
    PRAGMA fullfsync = ON;
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL;
    CREATE TABLE IF NOT EXISTS users (
        id TEXT PRIMARY KEY, name TEXT NOT NULL, password TEXT NOT NULL, claim TEXT NOT NULL, is_made INTEGER NOT NULL
    ) STRICT, WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS sessions (
        kept BLOB PRIMARY KEY, user TEXT NOT NULL, until INTEGER NOT NULL
    ) STRICT, WITHOUT ROWID;
    CREATE UNIQUE INDEX IF NOT EXISTS users_named ON users (name COLLATE NOCASE);
    CREATE INDEX IF NOT EXISTS sessions_of ON sessions (user, until);";

const BY_ID: &str = "SELECT name, password, claim, is_made, id FROM users WHERE id = ?1";
const BY_NAME: &str = "SELECT name, password, claim, is_made, id FROM users WHERE name = ?1 COLLATE NOCASE";

/// Why the vault cannot do its work.
#[derive(Debug, thiserror::Error)]
pub enum VaultError {
    /// SQLite has returned an error.
    #[error("cannot use the file of names and passwords: {0}; check its disk and permissions, or use another file")]
    File(#[from] rusqlite::Error),
    /// The threads could not be started.
    #[error("cannot start the threads for names and passwords: {0}; free some resources and start again")]
    Threads(#[from] std::io::Error),
    /// A thread has panicked, or the file was closed.
    #[error("the file of names and passwords is closed; restart the program")]
    Stopped,
    /// A hash could not be computed.
    #[error("cannot hash a password: {0}; free some memory")]
    Hash(String),
}

/// A user who has signed up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Person {
    /// Their id at the bank.
    pub(crate) id: UserId,
    /// The name with which they log in.
    pub(crate) name: String,
    /// The idempotency key of the request that asks the users service to create them.
    pub(crate) request_key: String,
    /// Whether the users service has confirmed that.
    pub(crate) is_created: bool,
}

/// The store of names, passwords and sessions.
#[derive(Clone)]
pub struct Vault {
    database: DatabaseThread,
    hasher: Hasher,
    clock: Arc<dyn Clock>,
}

impl fmt::Debug for Vault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Vault").finish_non_exhaustive()
    }
}

impl Vault {
    /// Opens the file, or makes a new one; without a path it is kept in memory.
    pub fn open(path: Option<&Path>, clock: Arc<dyn Clock>) -> Result<Self, VaultError> {
        let connection = match path {
            Some(path) => Connection::open(path)?,
            None => Connection::open_in_memory()?,
        };
        connection.busy_timeout(Duration::from_secs(5))?;
        connection.execute_batch(SCHEMA)?;
        let database = DatabaseThread::start(connection)?;
        let hasher = Hasher::start(HASHERS)?;
        Ok(Self { database, hasher, clock })
    }

    fn now_us(&self) -> i64 {
        self.clock.now().wall.0 as i64
    }

    /// Reserves a name for a sign-up. Returns `None` if it is taken. If the name's user was never created at the bank,
    /// whoever knows its password gets it again.
    pub(crate) async fn sign_up(
        &self,
        id: &UserId,
        name: &str,
        password: String,
    ) -> Result<Option<Person>, VaultError> {
        let hash = self.hasher.hash(password.clone()).await?;
        let claim = Secret::generate().as_str().to_owned();
        let row = (id.clone(), name.to_owned(), claim);
        let inserted = self
            .database
            .run(move |connection| {
                let (id, name, claim) = row;
                connection.execute(
                    "INSERT INTO users (id, name, password, claim, is_made) VALUES (?1, ?2, ?3, ?4, 0)
                     ON CONFLICT DO NOTHING",
                    params![id.as_str(), name, hash, claim],
                )
            })
            .await?;
        let person = self.authenticate(name, password).await?;
        Ok(person.filter(|person| inserted == 1 || !person.is_created))
    }

    /// Records that the user exists in the log.
    pub(crate) async fn mark_created(&self, id: &UserId) -> Result<(), VaultError> {
        let id = id.clone();
        let mark = move |connection: &Connection| {
            connection.execute("UPDATE users SET is_made = 1 WHERE id = ?1", [id.as_str()])
        };
        self.database.run(mark).await.map(drop)
    }

    /// Releases a reserved name, because the log already has a user of that id who is not in the vault.
    pub(crate) async fn release_name(&self, person: &Person) -> Result<(), VaultError> {
        let (id, claim) = (person.id.clone(), person.request_key.clone());
        let delete = move |connection: &Connection| {
            let sql = "DELETE FROM users WHERE id = ?1 AND claim = ?2 AND is_made = 0";
            connection.execute(sql, [id.as_str(), &claim])
        };
        self.database.run(delete).await.map(drop)
    }

    /// The person with this name and password. It takes just as long for an unknown name.
    pub(crate) async fn authenticate(&self, name: &str, password: String) -> Result<Option<Person>, VaultError> {
        let (person, hash) = self.find(BY_NAME, name).await?.unzip();
        let is_right = self.hasher.verify(password, hash).await?;
        Ok(person.filter(|_| is_right))
    }

    pub(crate) async fn by_name(&self, name: &str) -> Result<Option<Person>, VaultError> {
        Ok(self.find(BY_NAME, name).await?.map(|(person, _)| person))
    }

    /// Removes these customers, and all traces of them in the files.
    pub(crate) async fn forget(&self, ids: Vec<UserId>) -> Result<(), VaultError> {
        let delete = move |connection: &Connection| {
            for id in &ids {
                connection.execute("DELETE FROM sessions WHERE user = ?1", [id.as_str()])?;
                connection.execute("DELETE FROM users WHERE id = ?1", [id.as_str()])?;
            }
            connection.execute_batch("VACUUM")?;
            connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(()))
        };
        self.database.run(delete).await
    }

    pub(crate) async fn by_id(&self, id: &UserId) -> Result<Option<Person>, VaultError> {
        Ok(self.find(BY_ID, id.as_str()).await?.map(|(person, _)| person))
    }

    /// Closes the file, and merges its write-ahead log into it. All later calls fail.
    pub(crate) async fn close(&self) -> Result<(), VaultError> {
        self.database.close().await
    }

    /// Returns a person with the hash of their password.
    async fn find(&self, sql: &'static str, wanted: &str) -> Result<Option<(Person, String)>, VaultError> {
        let wanted = wanted.to_owned();
        let find = move |connection: &Connection| {
            let mut statement = connection.prepare_cached(sql)?;
            let row = statement.query_row([wanted.as_str()], |row| {
                let id = UserId::new(row.get::<_, String>(4)?).map_err(|error| FromSqlError::Other(error.into()))?;
                let person = Person { id, name: row.get(0)?, request_key: row.get(2)?, is_created: row.get(3)? };
                Ok((person, row.get::<_, String>(1)?))
            });
            row.optional()
        };
        self.database.run(find).await
    }

    /// Begins a session, and returns its secret.
    pub(crate) async fn begin_session(&self, id: &UserId) -> Result<Secret, VaultError> {
        let secret = Secret::generate();
        let (session, id, now) = (secret.session_hash(), id.clone(), self.now_us());
        let until = now + SESSION.as_micros() as i64;
        let insert = move |connection: &Connection| {
            connection.execute("DELETE FROM sessions WHERE until <= ?1", [now])?;
            // Keep only the user's newest sessions, with room for one more. `LIMIT -1` means no limit.
            let oldest = "DELETE FROM sessions WHERE kept IN
                (SELECT kept FROM sessions WHERE user = ?1 ORDER BY until DESC LIMIT -1 OFFSET ?2)";
            connection.execute(oldest, params![id.as_str(), SESSIONS_MAX - 1])?;
            connection.execute("INSERT INTO sessions VALUES (?1, ?2, ?3)", params![session, id.as_str(), until])
        };
        self.database.run(insert).await?;
        Ok(secret)
    }

    /// The id and name of a session's user. `None` if the session has ended.
    pub(crate) async fn session_user(&self, session: SecretHash) -> Result<Option<(UserId, String)>, VaultError> {
        let now = self.now_us();
        let find = move |connection: &Connection| {
            let sql = "SELECT user, name FROM sessions JOIN users ON id = user WHERE kept = ?1 AND until > ?2";
            let mut statement = connection.prepare_cached(sql)?;
            statement.query_row(params![session, now], |row| Ok((row.get::<_, String>(0)?, row.get(1)?))).optional()
        };
        let found = self.database.run(find).await?;
        Ok(found.and_then(|(user, name)| Some((UserId::new(user).ok()?, name))))
    }

    pub(crate) async fn end_session(&self, session: SecretHash) -> Result<(), VaultError> {
        let delete =
            move |connection: &Connection| connection.execute("DELETE FROM sessions WHERE kept = ?1", params![session]);
        self.database.run(delete).await.map(drop)
    }
}

#[cfg(test)]
mod tests;
