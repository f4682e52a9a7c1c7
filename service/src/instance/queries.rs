//! Reads whole keys for a handler: every event of a key, of any type. The events are not kept after the run that asked.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    Event, Key, Version,
    wire::{Events, Read, ReadWhat},
};

use super::{AnyInstance, Purpose, Waiter};
use crate::{form::Unreadable, service::Interrupt};

/// At most this many keys are read at once. Further ones are queued.
const QUERIES_OPEN_MAX: usize = 8;

/// The limit on the events of a key that a handler reads, since all are in memory at once. Beyond it the handler gets an error.
pub(super) const EVENTS_MAX: usize = 100_000;

/// The limit on the data of those events, for the same reason.
const BYTES_MAX: usize = 128 << 20;

#[derive(Debug, Clone, Default)]
pub(super) struct Query {
    /// The input at which it was first wanted. Keys are read in this order, whatever their names.
    wanted_at: u64,
    is_sent: bool,
    /// Whether all events have been read, or the limit is exceeded.
    pub(super) done: bool,
    /// The events, in their current form.
    pub(super) events: Vec<Arc<Event>>,
    bytes: usize,
    pub(super) unreadable: Vec<Unreadable>,
    /// The version of the last event that was read.
    pub(super) version: Version,
    waiters: BTreeSet<Waiter>,
}

impl Query {
    pub(super) fn is_too_long(&self) -> bool {
        self.events.len() > EVENTS_MAX || self.bytes > BYTES_MAX
    }

    /// A handler gets all events or none: a part would look like the whole.
    pub(super) fn all_events(&self, key: &Key) -> Result<&[Arc<Event>], Interrupt> {
        if self.is_too_long() {
            return Err(Interrupt::Failed(format!(
                "{key} has more than {EVENTS_MAX} events or {} MiB, which is the limit of \"events of a key that a handler \
                 reads\"; fold them into a state, or spread them over several keys",
                BYTES_MAX >> 20
            )));
        }
        Ok(&self.events)
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Queries {
    by_key: BTreeMap<Key, Query>,
}

impl Queries {
    /// The events of a key, if they were read.
    pub(super) fn read(&self, key: &Key) -> Option<&Query> {
        self.by_key.get(key).filter(|query| query.done)
    }

    /// Whether events were read that no run has used yet.
    pub(super) fn has_answers(&self) -> bool {
        self.by_key.values().any(|query| query.done)
    }

    pub(super) fn awaited_by(&self, waiter: Waiter) -> Vec<&Key> {
        self.by_key.iter().filter(|(_, query)| query.waiters.contains(&waiter)).map(|(key, _)| key).collect()
    }

    /// Drops the events of `keys`, which a run has used.
    pub(super) fn forget<'a>(&mut self, keys: impl IntoIterator<Item = &'a Key>) {
        for key in keys {
            self.by_key.remove(key);
        }
    }

    /// Drops all queries. Their waiters request them again in the next session.
    pub(super) fn lose_session(&mut self) {
        self.by_key.clear();
    }
}

impl AnyInstance {
    /// Queues a read of all events of `key` for `waiter`.
    pub(super) fn want_events(&mut self, key: &Key, waiter: Waiter) {
        let query = self
            .queries
            .by_key
            .entry(key.clone())
            .or_insert_with(|| Query { wanted_at: self.input, ..Query::default() });
        query.waiters.insert(waiter);
        self.send_queries();
    }

    /// Drops all that was read, even in part. The waiters run again and request it again.
    pub(super) fn drop_queries(&mut self) {
        for (key, query) in std::mem::take(&mut self.queries.by_key) {
            for request in self.questions.numbers_of(&[Purpose::Query(key)]) {
                self.questions.end(request);
            }
            self.runnable.extend(query.waiters);
        }
    }

    fn send_queries(&mut self) {
        if !self.connection.is_up() {
            return;
        }
        let in_flight = self.queries.by_key.values().filter(|query| query.is_sent && !query.done).count();
        let room = QUERIES_OPEN_MAX.saturating_sub(in_flight);
        let mut waiting: Vec<_> = self.queries.by_key.iter().filter(|(_, query)| !query.is_sent).collect();
        waiting.sort_by_key(|(_, query)| query.wanted_at);
        let next: Vec<Key> = waiting.into_iter().take(room).map(|(key, _)| key.clone()).collect();
        for key in next {
            self.send_query(&key);
        }
    }

    fn send_query(&mut self, key: &Key) {
        let Some(query) = self.queries.by_key.get_mut(key) else { return };
        query.is_sent = true;
        let after = query.version;
        let request = self.questions.ask(Purpose::Query(key.clone()), self.now.monotonic);
        self.send(Read { request, what: ReadWhat::Key { key: key.clone(), after, types: Vec::new() } });
    }

    /// Appends the next events of a key to its query.
    pub(super) fn append_to_query(&mut self, key: &Key, events: &[Arc<Event>]) -> &mut Query {
        let mut query = self.queries.by_key.remove(key).unwrap_or_default();
        for event in events.iter().filter(|event| event.key == *key) {
            query.version = event.version;
            query.bytes += event.data.as_str().len();
            match self.convert(event) {
                Ok(Cow::Borrowed(_)) => query.events.push(Arc::clone(event)),
                Ok(Cow::Owned(formed)) => query.events.push(Arc::new(formed)),
                Err(unreadable) => unreadable.add_to(&mut query.unreadable),
            }
        }
        self.queries.by_key.entry(key.clone()).or_insert(query)
    }

    /// Handles a page of a key's events.
    pub(super) fn on_query_page(&mut self, key: &Key, page: &Events) {
        if !self.queries.by_key.contains_key(key) {
            return;
        }
        let query = self.append_to_query(key, &page.events);
        if page.more && !page.events.is_empty() && !query.is_too_long() {
            return self.send_query(key);
        }
        query.done = true;
        // The first run consumes the events, and the others must request them again. So the oldest waiter goes first.
        let mut waiters: Vec<Waiter> = std::mem::take(&mut query.waiters).into_iter().collect();
        waiters.sort_by_key(|waiter| self.work_of(*waiter).map(|(ticket, ..)| ticket));
        self.runnable.extend(waiters);
        self.send_queries();
    }
}
