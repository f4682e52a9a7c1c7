//! Budgets in bytes for the events that wait in lanes.
//!
//! A service has two budgets: one for the events that its window takes in, and one for those that spilled lanes read
//! back. So neither kind can starve the other. A budget that is not used up admits a page of any size, so a service
//! always makes progress. Open deliveries are among these events, so the budgets also bound what instances are sent.
//!
//! When all services together hold too much, memory is *tight*, and each gets only a small budget.

use std::collections::VecDeque;

use super::{
    Bus,
    existing::Existing,
    read_queue::QueuedRead,
    service::{Lane, Pending, Service},
};
use crate::{
    limits::{LANE_READS_AT_ONCE_MAX, Limits, PAGE_BYTES_MAX, TIGHT_WINDOW_BYTES_MAX, bytes_for},
    names::ServiceName,
};

/// The size of the events in the lanes of one service.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct PendingSize {
    pub(super) events: usize,
    /// The bytes of those that its window took in.
    window_bytes: usize,
    /// The bytes of those that spilled lanes read back.
    read_back_bytes: usize,
}

impl PendingSize {
    pub(super) fn add(&mut self, pending: &Pending) {
        self.events += 1;
        *self.bytes_of_kind(pending) += pending.bytes;
    }

    fn remove(&mut self, pending: &Pending) {
        self.events -= 1;
        *self.bytes_of_kind(pending) -= pending.bytes;
    }

    fn bytes_of_kind(&mut self, pending: &Pending) -> &mut usize {
        if pending.is_read_back { &mut self.read_back_bytes } else { &mut self.window_bytes }
    }
}

/// The reads of one service's spilled lanes.
#[derive(Debug, Clone, Default)]
pub(super) struct LaneReads {
    /// Those that wait for the service's budget, the oldest first.
    pub(super) waiting: VecDeque<QueuedRead>,
    /// How many have begun, and are not answered.
    pub(super) open: usize,
}

/// Events enter and leave a lane only through these methods, which keep its size and that of its `service` right.
impl Lane {
    pub(super) fn push(&mut self, pending: Pending, service: &mut PendingSize) {
        service.add(&pending);
        self.bytes += pending.bytes;
        self.pending.push_back(pending);
    }

    pub(super) fn pop_first(&mut self, service: &mut PendingSize) -> Option<Pending> {
        self.pending.pop_front().inspect(|first| self.discount(first, service))
    }

    pub(super) fn pop_last(&mut self, service: &mut PendingSize) -> Option<Pending> {
        self.pending.pop_back().inspect(|last| self.discount(last, service))
    }

    fn discount(&mut self, pending: &Pending, service: &mut PendingSize) {
        service.remove(pending);
        self.bytes -= pending.bytes;
    }
}

/// Whether a lane with this many events and bytes takes no more.
pub(super) fn is_lane_full(events: usize, bytes: usize, limits: &Limits) -> bool {
    events >= limits.lane_pending_max || bytes >= bytes_for(limits.lane_pending_max)
}

impl Service {
    /// Whether the events in its window have used up their bytes.
    pub(super) fn is_window_heavy(&self, limits: &Limits, is_tight: bool) -> bool {
        let bytes = self.pending.window_bytes;
        bytes >= bytes_for(self.window(limits)) || (is_tight && bytes >= TIGHT_WINDOW_BYTES_MAX)
    }

    /// Takes the next read of a spilled lane, if the budget allows it.
    fn next_lane_read(&mut self, limits: &Limits, is_tight: bool) -> Option<QueuedRead> {
        let (reads_max, bytes_max) = if is_tight {
            (1, PAGE_BYTES_MAX)
        } else {
            (LANE_READS_AT_ONCE_MAX, bytes_for(limits.service_pending_max).max(PAGE_BYTES_MAX))
        };
        if self.lane_reads.open >= reads_max || self.pending.read_back_bytes >= bytes_max {
            return None;
        }
        let read = self.lane_reads.waiting.pop_front()?;
        self.lane_reads.open += 1;
        Some(read)
    }
}

impl Bus {
    /// Decides whether memory is tight. This walks all services, so it runs once for a commit or a page, not for each event.
    pub(super) fn weigh_services(&mut self) {
        let sizes = self.services.values().map(|service| &service.pending);
        let bytes: usize = sizes.map(|size| size.window_bytes + size.read_back_bytes).sum();
        self.is_memory_tight = bytes >= self.config.limits.all_pending_bytes_max();
    }

    /// Begins the reads of a service's spilled lanes, as far as its budget allows.
    pub(super) fn begin_lane_reads(&mut self, name: &ServiceName) {
        while let Some(service) = self.services.existing_mut(name)
            && let Some(read) = service.next_lane_read(&self.config.limits, self.is_memory_tight)
        {
            self.queue_read(read);
        }
    }
}
