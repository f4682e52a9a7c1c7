//! The records that have arrived, ready to be published.

use std::time::Duration;

use crate::{
    Error,
    kafka::{FetchedRecord, Group},
    mapping::incoming::{Incoming, Route},
};

/// A batch ends at so many records or bytes, or when no more have arrived.
const RECORDS_MAX: usize = 1_000;
const BYTES_MAX: usize = 1 << 20;

pub(super) struct Batch {
    pub(super) entries: Vec<Entry>,
    /// Where each partition goes on after it, or the error that has ended it.
    pub(super) positions: Result<Vec<(i32, i64)>, Error>,
}

pub(super) struct Entry {
    pub(super) fetched: FetchedRecord,
    pub(super) incoming: Incoming,
}

impl Batch {
    /// It waits only for its first record.
    pub(super) fn poll(group: &Group, route: &Route<'_>, mut within: Duration) -> Self {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        while entries.len() < RECORDS_MAX && bytes < BYTES_MAX {
            match group.poll(std::mem::take(&mut within)) {
                Ok(Some(fetched)) => {
                    bytes += fetched.record.bytes();
                    entries.push(Entry { incoming: Incoming::of(&fetched, route), fetched });
                }
                Ok(None) => break,
                Err(error) => return Self { entries, positions: Err(error) },
            }
        }
        Self { entries, positions: group.positions() }
    }
}
