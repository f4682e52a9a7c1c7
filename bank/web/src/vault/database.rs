//! The thread that owns the SQLite connection and runs one query after the other.

use std::{sync::mpsc, thread};

use rusqlite::Connection;
use tokio::sync::oneshot;

use super::VaultError;

type Query = Box<dyn FnOnce(&Connection) + Send>;

enum Job {
    Answer(Query),
    /// The last one: what stands in the log beside the file goes into the file.
    Close(oneshot::Sender<rusqlite::Result<()>>),
}

/// Where questions are put.
#[derive(Debug, Clone)]
pub(super) struct DatabaseThread(mpsc::Sender<Job>);

impl DatabaseThread {
    pub(super) fn start(connection: Connection) -> Result<Self, VaultError> {
        let (jobs, queue) = mpsc::channel::<Job>();
        thread::Builder::new().name("vault".to_owned()).spawn(move || {
            for job in queue {
                match job {
                    Job::Answer(query) => query(&connection),
                    Job::Close(closed) => {
                        // Whoever asked may have gone; the file is closed all the same.
                        let _ = closed.send(connection.close().map_err(|(_, error)| error));
                        return;
                    }
                }
            }
        })?;
        Ok(Self(jobs))
    }

    pub(super) async fn ask<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, VaultError> {
        let (answer, answered) = oneshot::channel();
        let query = Box::new(move |connection: &Connection| drop(answer.send(query(connection))));
        self.0.send(Job::Answer(query)).map_err(|_| VaultError::Stopped)?;
        Ok(answered.await.map_err(|_| VaultError::Stopped)??)
    }

    pub(super) async fn close(&self) -> Result<(), VaultError> {
        let (closed, heard) = oneshot::channel();
        self.0.send(Job::Close(closed)).map_err(|_| VaultError::Stopped)?;
        Ok(heard.await.map_err(|_| VaultError::Stopped)??)
    }
}
