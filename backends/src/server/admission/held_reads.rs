//! Holds back reads whose answers do not fit into their connection's queue.
//!
//! Such a page is dropped, and read again when the queue is empty. So a client may ask for more than its queue holds, and
//! one that does not read costs no memory.

use std::collections::{BTreeMap, VecDeque};

use dacapo_core::{WallTime, wire::Read};

/// A client that takes nothing from its full queue for this long has stopped reading.
const STALL_MAX_US: u64 = 5_000_000;

/// Tracks whether the queue of a connection with held reads is shrinking.
pub(super) struct Draining {
    queued: usize,
    shrank_at: WallTime,
}

impl Draining {
    pub(super) const fn new(queued: usize, now: WallTime) -> Self {
        Self { queued, shrank_at: now }
    }

    /// Records the queue's current size, and returns whether the client is still reading.
    pub(super) fn is_reading(&mut self, queued: usize, now: WallTime) -> bool {
        if queued < self.queued {
            self.shrank_at = now;
        }
        self.queued = queued;
        now.0.saturating_sub(self.shrank_at.0) < STALL_MAX_US
    }
}

/// The reads of one connection.
#[derive(Default)]
pub(super) struct HeldReads {
    /// The reads that the bus is working on, by request number. `None` if a number is in use twice, since its pages
    /// cannot be told apart.
    open: BTreeMap<u64, Option<Read>>,
    held: VecDeque<Read>,
}

impl HeldReads {
    pub(super) fn asked(&mut self, read: &Read) {
        self.open.entry(read.request).and_modify(|twice| *twice = None).or_insert_with(|| Some(read.clone()));
    }

    /// Removes and returns the read with this request number. `None` if the request is a stream.
    pub(super) fn answered(&mut self, request: u64) -> Option<Read> {
        self.open.remove(&request).flatten()
    }

    /// Holds a read back. Returns `false` if `held_max` are held already.
    pub(super) fn hold(&mut self, read: Read, held_max: usize) -> bool {
        let has_room = self.held.len() < held_max;
        self.held.extend(has_room.then_some(read));
        has_room
    }

    /// Takes the next held read, to send it to the bus again.
    pub(super) fn next(&mut self) -> Option<Read> {
        self.held.pop_front().inspect(|read| self.asked(read))
    }
}
