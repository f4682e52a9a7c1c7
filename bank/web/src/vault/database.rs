//! The thread that owns the SQLite connection and runs one query after the other.

use std::{sync::mpsc, thread};

use rusqlite::Connection;
use tokio::sync::oneshot;

use super::VaultError;

type Query = Box<dyn FnOnce(&Connection) + Send>;

enum Job {
    Run(Query),
    /// The last job. Closing merges the write-ahead log into the file.
    Close(oneshot::Sender<rusqlite::Result<()>>),
}

/// A handle that sends queries to the thread.
#[derive(Debug, Clone)]
pub(super) struct DatabaseThread(mpsc::Sender<Job>);

impl DatabaseThread {
    pub(super) fn start(connection: Connection) -> Result<Self, VaultError> {
        let (jobs, queue) = mpsc::channel::<Job>();
        thread::Builder::new().name("vault".to_owned()).spawn(move || {
            for job in queue {
                match job {
                    Job::Run(query) => query(&connection),
                    Job::Close(closed) => {
                        // The caller may have gone. The file is closed anyway.
                        let _ = closed.send(connection.close().map_err(|(_, error)| error));
                        return;
                    }
                }
            }
        })?;
        Ok(Self(jobs))
    }

    pub(super) async fn run<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, VaultError> {
        let (answer, answered) = oneshot::channel();
        let query = Box::new(move |connection: &Connection| drop(answer.send(query(connection))));
        self.0.send(Job::Run(query)).map_err(|_| VaultError::Stopped)?;
        Ok(answered.await.map_err(|_| VaultError::Stopped)??)
    }

    pub(super) async fn close(&self) -> Result<(), VaultError> {
        let (closed, result) = oneshot::channel();
        self.0.send(Job::Close(closed)).map_err(|_| VaultError::Stopped)?;
        Ok(result.await.map_err(|_| VaultError::Stopped)??)
    }
}
