//! Reads whose answers find no room in their connection's queue.
//!
//! Such a page is dropped, and read again when the queue is empty. So a client may ask for more than its queue holds, and
//! one that does not read costs no memory.

use std::collections::{BTreeMap, VecDeque};

use dacapo_core::{WallTime, wire::Read};

/// A client that takes nothing from its full queue for so long has stopped to read.
const STALL_MAX_US: u64 = 5_000_000;

/// How the queue of a connection with held reads gets on.
pub(super) struct Draining {
    queued: usize,
    progress: WallTime,
}

impl Draining {
    pub(super) const fn new(queued: usize, now: WallTime) -> Self {
        Self { queued, progress: now }
    }

    /// Takes what is queued now, and returns whether the client still reads.
    pub(super) fn goes_on(&mut self, queued: usize, now: WallTime) -> bool {
        if queued < std::mem::replace(&mut self.queued, queued) {
            self.progress = now;
        }
        now.0.saturating_sub(self.progress.0) < STALL_MAX_US
    }
}

/// The reads of one connection.
#[derive(Default)]
pub(super) struct HeldReads {
    /// Those that the bus is working on, by their requests. None if a number is in use twice, so that its pages cannot be
    /// told apart.
    open: BTreeMap<u64, Option<Read>>,
    held: VecDeque<Read>,
}

impl HeldReads {
    pub(super) fn asked(&mut self, read: &Read) {
        self.open.entry(read.request).and_modify(|twice| *twice = None).or_insert_with(|| Some(read.clone()));
    }

    /// The read that this request was, unless it is a stream.
    pub(super) fn answered(&mut self, request: u64) -> Option<Read> {
        self.open.remove(&request).flatten()
    }

    /// Holds a read back, unless so many are.
    pub(super) fn hold(&mut self, read: Read, held_max: usize) -> bool {
        let has_room = self.held.len() < held_max;
        self.held.extend(has_room.then_some(read));
        has_room
    }

    /// The next one to ask the bus for again.
    pub(super) fn next(&mut self) -> Option<Read> {
        self.held.pop_front().inspect(|read| self.asked(read))
    }
}
