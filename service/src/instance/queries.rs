//! Whole keys read for a handler: every event of a key, of any type. Nothing is kept of it beyond the run that asked.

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

/// Keys read at once; further ones wait their turn here.
const QUERIES_OPEN_MAX: usize = 8;

/// Events of a key that a handler may ask for, since all are in memory at once. Beyond it the handler gets an error.
pub(super) const EVENTS_MAX: usize = 100_000;

#[derive(Debug, Clone, Default)]
pub(super) struct Query {
    /// The input at which it was first wanted. Keys are read in this order, whatever their names.
    wanted_at: u64,
    asked: bool,
    /// Everything is there, or there is too much.
    pub(super) done: bool,
    /// In today's form.
    pub(super) events: Vec<Arc<Event>>,
    pub(super) unreadable: Vec<Unreadable>,
    /// The last one that was read.
    pub(super) version: Version,
    waiters: BTreeSet<Waiter>,
}

impl Query {
    pub(super) fn is_too_long(&self) -> bool {
        self.events.len() > EVENTS_MAX
    }

    /// A handler gets all events or none: a part would look like the whole.
    pub(super) fn all_events(&self, key: &Key) -> Result<&[Arc<Event>], Interrupt> {
        if self.is_too_long() {
            return Err(Interrupt::Failed(format!(
                "{key} has more than {EVENTS_MAX} events, which is the limit of \"events of a key that a handler reads\"; \
                 fold them into a state, or spread them over several keys"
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

    /// A run has used these.
    pub(super) fn forget<'a>(&mut self, keys: impl IntoIterator<Item = &'a Key>) {
        for key in keys {
            self.by_key.remove(key);
        }
    }

    /// Whoever waits on a connection asks again on the next.
    pub(super) fn lose_session(&mut self) {
        self.by_key.clear();
    }
}

impl AnyInstance {
    /// Wants the events of a key read.
    pub(super) fn query(&mut self, key: &Key, waiter: Waiter) {
        let query = self
            .queries
            .by_key
            .entry(key.clone())
            .or_insert_with(|| Query { wanted_at: self.input, ..Query::default() });
        query.waiters.insert(waiter);
        self.ask_queries();
    }

    /// Drops all that was read, also in part. Whoever waits asks again.
    pub(super) fn drop_queries(&mut self) {
        for (key, query) in std::mem::take(&mut self.queries.by_key) {
            for request in self.questions.numbers_of(&[Purpose::Query(key)]) {
                self.questions.end(request);
            }
            self.runnable.extend(query.waiters);
        }
    }

    fn ask_queries(&mut self) {
        if !self.connection.is_up() {
            return;
        }
        let under_way = self.queries.by_key.values().filter(|query| query.asked && !query.done).count();
        let room = QUERIES_OPEN_MAX.saturating_sub(under_way);
        let mut waiting: Vec<_> = self.queries.by_key.iter().filter(|(_, query)| !query.asked).collect();
        waiting.sort_by_key(|(_, query)| query.wanted_at);
        let next: Vec<Key> = waiting.into_iter().take(room).map(|(key, _)| key.clone()).collect();
        for key in next {
            self.ask_query(&key);
        }
    }

    fn ask_query(&mut self, key: &Key) {
        let Some(query) = self.queries.by_key.get_mut(key) else { return };
        query.asked = true;
        let after = query.version;
        let request = self.questions.ask(Purpose::Query(key.clone()), self.now.monotonic);
        self.send(Read { request, what: ReadWhat::Key { key: key.clone(), after, types: Vec::new() } });
    }

    /// Adds the next events of a key to what a handler is shown.
    pub(super) fn list(&mut self, key: &Key, events: &[Arc<Event>]) -> &mut Query {
        let mut query = self.queries.by_key.remove(key).unwrap_or_default();
        for event in events.iter().filter(|event| event.key == *key) {
            query.version = event.version;
            match self.formed(event) {
                Ok(Cow::Borrowed(_)) => query.events.push(Arc::clone(event)),
                Ok(Cow::Owned(formed)) => query.events.push(Arc::new(formed)),
                Err(unreadable) => unreadable.add_to(&mut query.unreadable),
            }
        }
        self.queries.by_key.entry(key.clone()).or_insert(query)
    }

    /// A page of a key's events.
    pub(super) fn queried(&mut self, key: &Key, page: &Events) {
        if !self.queries.by_key.contains_key(key) {
            return;
        }
        let query = self.list(key, &page.events);
        if page.more && !page.events.is_empty() && !query.is_too_long() {
            return self.ask_query(key);
        }
        query.done = true;
        // The first run uses the events up, and the others ask again. So the oldest goes first.
        let mut waiters: Vec<Waiter> = std::mem::take(&mut query.waiters).into_iter().collect();
        waiters.sort_by_key(|waiter| self.work_of(*waiter).map(|(ticket, ..)| ticket));
        self.runnable.extend(waiters);
        self.ask_queries();
    }
}
