//! The records that have arrived, ready to be published.

use std::time::Duration;

use crate::{
    Error,
    kafka::{FetchedRecord, Group},
    mapping::incoming::{Incoming, Route},
};

/// A batch ends at this many records or bytes, or when no more have arrived.
const RECORDS_MAX: usize = 1_000;
const BYTES_MAX: usize = 1 << 20;

pub(super) struct Batch {
    pub(super) entries: Vec<Entry>,
    /// Each partition with its next offset after this batch, or the error that ended the batch.
    pub(super) positions: Result<Vec<(i32, i64)>, Error>,
}

pub(super) struct Entry {
    pub(super) fetched: FetchedRecord,
    pub(super) incoming: Incoming,
}

impl Batch {
    /// Collects the records that have arrived. It waits only for the first one, for at most `within`.
    pub(super) fn poll(group: &Group, route: &Route<'_>, mut within: Duration) -> Self {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        while entries.len() < RECORDS_MAX && bytes < BYTES_MAX {
            match group.poll(std::mem::take(&mut within)) {
                Ok(Some(fetched)) => {
                    bytes += fetched.record.byte_len();
                    entries.push(Entry { incoming: Incoming::convert(&fetched, route), fetched });
                }
                Ok(None) => break,
                Err(error) => return Self { entries, positions: Err(error) },
            }
        }
        Self { entries, positions: group.positions() }
    }
}
