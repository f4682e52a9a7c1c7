//! Bounds the pages of the log that are on their way from the store.
//!
//! The size of a page is unknown until it arrives, so each open read counts as a full one. Further reads wait their turn.
//! To the rest of the bus, that looks like a slow store.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use super::{
    Bus, ConnId, Output,
    reads::{OpenRead, Purpose},
};
use crate::{
    limits::{PAGE_BYTES_MAX, READS_AT_ONCE_MAX},
    store::Read,
    wire::Events,
};

/// A read that the store has not been asked for.
#[derive(Debug, Clone)]
pub(super) struct QueuedRead {
    pub(super) id: u64,
    pub(super) read: Arc<Read>,
    pub(super) purpose: Purpose,
}

#[derive(Debug, Clone, Default)]
pub(super) struct ReadQueue {
    pub(super) waiting: VecDeque<QueuedRead>,
    /// The bytes of the pages that are held until a commit is durable, by its sequence number.
    pub(super) held_bytes: BTreeMap<u64, usize>,
}

impl Bus {
    /// Asks the store for a page, now or when it is its turn. Returns the id of the read.
    pub(super) fn begin_read(&mut self, read: Read, purpose: Purpose) -> u64 {
        let read = self.new_read(read, purpose);
        let id = read.id;
        self.queue_read(read);
        id
    }

    pub(super) fn new_read(&mut self, read: Read, purpose: Purpose) -> QueuedRead {
        self.last_read_id += 1;
        QueuedRead { id: self.last_read_id, read: Arc::new(read), purpose }
    }

    pub(super) fn queue_read(&mut self, read: QueuedRead) {
        // The bus's own records are few, and other reads may wait for them.
        if matches!(
            read.purpose,
            Purpose::Service(_) | Purpose::Lane(..) | Purpose::Page { .. } | Purpose::Stream { .. }
        ) {
            self.read_queue.waiting.push_back(read);
            self.open_waiting_reads();
        } else {
            self.open_read(read);
        }
    }

    /// Passes waiting reads to the store, as far as there is room for their pages.
    pub(super) fn open_waiting_reads(&mut self) {
        let held_pages = self.read_queue.held_bytes.values().sum::<usize>() / PAGE_BYTES_MAX;
        while self.reads.len() + held_pages < READS_AT_ONCE_MAX
            && let Some(read) = self.read_queue.waiting.pop_front()
        {
            self.open_read(read);
        }
    }

    fn open_read(&mut self, QueuedRead { id, read, purpose }: QueuedRead) {
        self.reads.insert(id, OpenRead { purpose, sequence: self.knowledge.durable_sequence });
        self.outbox.push_now(Output::Read { id, read });
    }

    /// Sends a page that was read for a client. It takes room from other reads while it waits for a commit.
    pub(super) fn send_page(&mut self, conn: ConnId, page: Events) {
        if let Some(sequence) = self.group_commit.barrier() {
            let bytes: usize = page.events.iter().map(|event| event.bytes()).sum();
            *self.read_queue.held_bytes.entry(sequence).or_default() += bytes;
        }
        self.send(conn, page);
    }
}
