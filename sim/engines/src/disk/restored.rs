//! Restores a backup on a healthy disk, opens it, checks it and reads it.

use std::sync::Arc;

use dacapo_backends::sqlite::{Options, SqliteReader};
use dacapo_core::{
    Event, Position,
    store::{Completion, Query, Reader as _, Recovered, Store as _, StoreError},
    trace::What,
};

use super::{Disk, FILE};

/// Everything that a restored backup holds.
#[derive(Debug, Clone, PartialEq)]
pub struct RestoredBackup {
    pub recovered: Recovered,
    pub events: Vec<Arc<Event>>,
    pub completions: Vec<Completion>,
}

impl RestoredBackup {
    /// Converts it to a record for the trace.
    pub(crate) fn into_record(self) -> What {
        let Self { recovered, events, completions } = self;
        What::Restored { recovered: Box::new(recovered), events, completions }
    }
}

/// Opens a copy of a backup as an operator would, verifies it, and reads all of it.
pub fn restore(copy: &[u8]) -> Result<RestoredBackup, StoreError> {
    let disk = Disk::restored(copy);
    // Nothing is published to it, so it needs no filter of ids.
    let options = disk.options(&Options { ids_kib: 1, ..Options::default() });
    let mut store = disk.open(&options)?;
    store.check()?;
    let chain = SqliteReader::open_read_only_with(FILE, &options)?.verify_chain(None)?;
    if let Some(altered) = chain.altered {
        return Err(StoreError::Damaged(format!("its chain breaks at position {}: {}", altered.position, altered.why)));
    }
    let recovered = store.recover()?;
    let mut events: Vec<Arc<Event>> = Vec::new();
    let mut cursor = None;
    loop {
        let answer = store.query(&Query { cursor, ..Query::default() })?;
        events.extend(answer.events);
        cursor = answer.next;
        if cursor.is_none() {
            break;
        }
    }
    let positions: Vec<Position> = events.iter().map(|event| event.position).collect();
    let completions = store.completions(&positions)?;
    // Killing the disk first spares SQLite the checkpoint when the store is closed.
    disk.kill();
    Ok(RestoredBackup { recovered, events, completions })
}
