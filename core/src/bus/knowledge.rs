//! What the bus knows about the log without asking the store: where it ends, and bounded caches of heads, ids and
//! completions.
//!
//! Each entry has the sequence number of the commit that it was decided in. The result of a look-up includes every commit
//! that was durable when the look-up began. Later decisions stay cached here until the last message that was waiting then
//! is judged. So look-up and cache together are never stale, however long the look-up took: see [`Knowledge::evict`].

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};

use crate::{
    event::Event,
    limits::{Limits, bytes_for},
    names::{EventId, Key, Position, ServiceName},
    store::KeyHead,
    unordered::Unordered,
    wire::Produced,
};

#[derive(Debug, Clone, Default)]
pub(super) struct Knowledge {
    /// The end of the log as decided, including what is not durable yet.
    pub(super) position: Position,
    /// The end of the log as committed.
    pub(super) durable: Position,
    /// The last commit that is durable.
    pub(super) durable_sequence: u64,
    /// The head of each cached key, with the sequence number of its commit. That number is an entry's *age* below.
    pub(super) heads: Unordered<Key, (KeyHead, u64)>,
    pub(super) heads_by_age: BTreeSet<(u64, Key)>,
    /// The age and id of each cached event, and the bytes that it counts for in `event_bytes`.
    pub(super) ids_by_age: VecDeque<(u64, EventId, usize)>,
    pub(super) event_bytes: usize,
    pub(super) ids: Unordered<EventId, Arc<Event>>,
    /// Recent completions, each with the events that it produced.
    pub(super) done: Unordered<(ServiceName, Position), Arc<[Produced]>>,
    pub(super) done_by_age: VecDeque<(u64, (ServiceName, Position))>,
}

impl Knowledge {
    pub(super) fn new(position: Position) -> Self {
        Self { position, durable: position, ..Self::default() }
    }

    pub(super) fn head(&self, key: &Key) -> Option<&KeyHead> {
        self.heads.get(key).map(|(head, _)| head)
    }

    pub(super) fn event(&self, id: &EventId) -> Option<&Arc<Event>> {
        self.ids.get(id)
    }

    /// All events that were decided after a position, if they are still cached.
    pub(super) fn events_after(&self, position: Position) -> Option<impl Iterator<Item = &Arc<Event>>> {
        let count = usize::try_from(self.position.0.checked_sub(position.0)?).ok()?;
        let first = self.ids_by_age.len().checked_sub(count)?;
        Some(self.ids_by_age.range(first..).filter_map(|(_, id, _)| self.event(id)))
    }

    /// The events that a service's completion of `position` produced, if that completion is cached.
    pub(super) fn done(&self, service: &ServiceName, position: Position) -> Option<&Arc<[Produced]>> {
        self.done.get(&(service.clone(), position))
    }

    /// Caches a head that the store returned, unless the key is cached already.
    pub(super) fn cache_head(&mut self, key: &Key, head: &KeyHead) {
        if !self.heads.contains_key(key) {
            self.set_head(key.clone(), head.clone(), self.durable_sequence);
        }
    }

    /// Records that an event was decided in the commit `sequence`. `head` is the new head of its key.
    pub(super) fn record_event(&mut self, event: &Arc<Event>, head: KeyHead, sequence: u64) {
        debug_assert_eq!(event.position, self.position.next(), "positions are gap-free");
        self.position = event.position;
        self.set_head(event.key.clone(), head, sequence);
        let bytes = event.bytes();
        self.event_bytes += bytes;
        self.ids_by_age.push_back((sequence, event.id.clone(), bytes));
        self.ids.insert(event.id.clone(), Arc::clone(event));
    }

    /// Records that a completion was decided in the commit `sequence`.
    pub(super) fn record_completion(
        &mut self,
        service: &ServiceName,
        position: Position,
        produced: &[Produced],
        sequence: u64,
    ) {
        let completion = (service.clone(), position);
        let produced = if produced.is_empty() { Arc::default() } else { produced.into() };
        let previous = self.done.insert(completion.clone(), produced);
        debug_assert!(previous.is_none(), "an event is completed once");
        self.done_by_age.push_back((sequence, completion));
    }

    fn set_head(&mut self, key: Key, head: KeyHead, sequence: u64) {
        if let Some((_, old_sequence)) = self.heads.insert(key.clone(), (head, sequence)) {
            self.heads_by_age.remove(&(old_sequence, key.clone()));
        }
        self.heads_by_age.insert((sequence, key));
    }

    /// Evicts what exceeds the limits, oldest first, but nothing that was decided after the commit `floor`: the
    /// newest commit that every open look-up and read is certain to have seen.
    pub(super) fn evict(&mut self, limits: &Limits, floor: u64) {
        debug_assert!(floor <= self.durable_sequence, "what is not durable cannot be asked of the store");
        while self.heads.len() > limits.heads_max && self.heads_by_age.first().is_some_and(|(age, _)| *age <= floor) {
            if let Some((_, key)) = self.heads_by_age.pop_first() {
                self.heads.remove(&key);
            }
        }
        while self.ids_by_age.len() > limits.recent_events_max && self.evict_oldest_event(floor) {}
        while self.done.len() > limits.recent_events_max
            && self.done_by_age.front().is_some_and(|(age, _)| *age <= floor)
        {
            if let Some((_, completion)) = self.done_by_age.pop_front() {
                self.done.remove(&completion);
            }
        }
    }

    /// Evicts the events that exceed the cache's bytes, but none that was decided after the commit `floor`.
    pub(super) fn evict_bytes(&mut self, limits: &Limits, floor: u64) {
        while self.event_bytes > bytes_for(limits.recent_events_max) && self.evict_oldest_event(floor) {}
    }

    /// Returns false if there is no event up to the commit `floor`.
    fn evict_oldest_event(&mut self, floor: u64) -> bool {
        let Some((_, id, bytes)) = self.ids_by_age.pop_front_if(|(age, ..)| *age <= floor) else { return false };
        self.ids.remove(&id);
        self.event_bytes -= bytes;
        true
    }

    /// The numbers of cached heads, ids and completions.
    pub(super) fn sizes(&self) -> (usize, usize, usize) {
        (self.heads.len(), self.ids.len(), self.done.len())
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.durable <= self.position, "what is durable was decided");
        assert_eq!(self.heads.len(), self.heads_by_age.len(), "each head has one age");
        assert_eq!(self.ids.len(), self.ids_by_age.len(), "each recent id stands once");
        assert_eq!(self.done.len(), self.done_by_age.len(), "each completion stands once");
    }
}
