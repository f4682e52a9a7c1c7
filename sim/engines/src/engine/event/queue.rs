//! Pending events by time; events at the same time are in the order in which they were added.

use std::{cmp::Reverse, collections::BinaryHeap};

use crate::engine::side::Side;

/// A host's index in the run's list.
pub(super) type HostId = usize;
/// A connection's index in the run's list.
pub(super) type ConnectionId = usize;

/// Something that is to happen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Event {
    /// A fault begins, ends, or changes its effect.
    Faults,
    /// A process is woken to do what is due.
    Wake(HostId),
    /// A host may start.
    Start(HostId),
    /// The first packet in flight from this side of a connection arrives.
    Arrive(ConnectionId, Side),
    /// The store's reply in this slot arrives.
    Answer(usize),
    /// A phase of the run is over.
    Phase,
}

/// The events to come.
#[derive(Debug, Default)]
pub(super) struct Queue {
    heap: BinaryHeap<Reverse<(u64, u64, Event)>>,
    sequence: u64,
}

impl Queue {
    pub(super) fn push(&mut self, at_us: u64, event: Event) {
        self.sequence += 1;
        self.heap.push(Reverse((at_us, self.sequence, event)));
    }

    /// The next event and its time.
    pub(super) fn pop(&mut self) -> Option<(u64, Event)> {
        self.heap.pop().map(|Reverse((at_us, _, event))| (at_us, event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_comes_at_one_time_comes_in_the_order_of_its_making() {
        let mut queue = Queue::default();
        queue.push(5, Event::Wake(2));
        queue.push(5, Event::Faults);
        queue.push(3, Event::Phase);
        let order: Vec<_> = std::iter::from_fn(|| queue.pop()).collect();
        assert_eq!(order, [(3, Event::Phase), (5, Event::Wake(2)), (5, Event::Faults)]);
    }
}
