//! A SQLite file, which several processes may use.

use std::{
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use anyhow::Context;
use rusqlite::{Connection, ErrorCode, TransactionBehavior};

/// How long a transaction waits for those of other processes.
const PATIENCE: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(crate) struct Database(Arc<Mutex<Connection>>);

impl Database {
    /// Opens the file, or makes it. `prepare` runs at each start.
    pub(crate) fn open(
        path: &Path,
        synchronous: bool,
        prepare: impl FnOnce(&Connection) -> rusqlite::Result<()>,
    ) -> anyhow::Result<Self> {
        let connection = open(path, synchronous, prepare).with_context(|| format!("cannot open {}", path.display()))?;
        Ok(Self(Arc::new(Mutex::new(connection))))
    }

    /// Works with the file on a thread that may wait for the disk.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> anyhow::Result<T> {
        let connection = self.0.clone();
        // The transaction of work that has panicked was rolled back, so the connection is good.
        let work = move || work(&mut connection.lock().unwrap_or_else(PoisonError::into_inner));
        Ok(tokio::task::spawn_blocking(work).await??)
    }
}

fn open(
    path: &Path,
    synchronous: bool,
    prepare: impl FnOnce(&Connection) -> rusqlite::Result<()>,
) -> rusqlite::Result<Connection> {
    let mut connection = Connection::open(path)?;
    connection.busy_timeout(PATIENCE)?;
    write_ahead(&connection)?;
    connection.pragma_update(None, "synchronous", if synchronous { "full" } else { "normal" })?;
    // What reads first and then writes must not be overtaken in between.
    connection.set_transaction_behavior(TransactionBehavior::Immediate);
    let transaction = connection.transaction()?;
    prepare(&transaction)?;
    // A process that was killed while it committed may have left a transaction that can be read, but is not synced. This
    // is always written, and syncs it, before anybody is told of it.
    transaction.pragma_update(None, "user_version", 1)?;
    transaction.commit()?;
    Ok(connection)
}

/// Two processes that make the file at the same moment are in each other's way. SQLite does not let them wait, so the one
/// that has lost tries again.
fn write_ahead(connection: &Connection) -> rusqlite::Result<()> {
    let mut attempts = 100;
    loop {
        match connection.pragma_update(None, "journal_mode", "wal") {
            Err(error) if error.sqlite_error_code() == Some(ErrorCode::DatabaseBusy) && attempts > 0 => {
                attempts -= 1;
                std::thread::sleep(Duration::from_millis(10));
            }
            done => return done,
        }
    }
}
