//! Finds the routes and handlers for which ids never competed. This affects no verdict.
//!
//! * A *writer* is a request, or the handling of an event. Its *kind* is its route, or its service and event type.
//! * A key is *shared* if one writer writes it, and another of that kind asks for it for a different id. A refused request
//!   writes nothing, so it asks for the keys that its path or body mentions.
//! * Two such writers *compete* if they are open together.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{Event, EventId, Key, ServiceName, bookkeeping::is_bookkeeping, recorded::Answered, store::Commit};
use serde::{Deserialize, Serialize};

use crate::{
    basics::mentions::{id_in, mentions, words},
    runs::engine::asking::idempotency_key,
};

/// What is known of each kind of writer, over one run or many.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Competition(BTreeMap<String, Outcome>);

/// The greater one counts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Outcome {
    /// They have shared this key, and never competed.
    Shared(Key),
    Competed,
}

impl Competition {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, other: &Self) {
        other.0.iter().for_each(|(kind, outcome)| self.record(kind, outcome.clone()));
    }

    fn record(&mut self, kind: &str, outcome: Outcome) {
        if self.0.get(kind).is_none_or(|known| *known < outcome) {
            self.0.insert(kind.to_owned(), outcome);
        }
    }

    /// Each kind that has never competed, with one of its shared keys. Routes come first.
    pub(super) fn missing(&self) -> Vec<String> {
        let shared = self.0.iter().filter_map(|(kind, outcome)| match outcome {
            Outcome::Shared(key) => Some(format!("{kind} for {key}")),
            Outcome::Competed => None,
        });
        let (routes, handlers): (Vec<_>, Vec<_>) = shared.partition(|text| !text.starts_with(HANDLER));
        [routes, handlers].concat()
    }
}

/// Begins the kind of a handler.
const HANDLER: &str = "the handler";

/// The writers of one run.
#[derive(Debug, Default)]
pub(super) struct Writers {
    all: Vec<Writer>,
    /// The indices of the requests, by their idempotency keys.
    requests: BTreeMap<String, usize>,
    /// The indices of the open handlings, by their events and services.
    handlings: BTreeMap<EventId, BTreeMap<String, usize>>,
    /// The indices of the open writers of each kind.
    open: BTreeMap<Arc<str>, Vec<usize>>,
}

#[derive(Debug)]
struct Writer {
    kind: Arc<str>,
    /// The path of the request, or the key of the event.
    subject: String,
    body: String,
    keys: BTreeSet<Key>,
    /// The writers of its kind that were open when it began.
    beside: Vec<usize>,
}

impl Writers {
    pub(super) fn request_sent(&mut self, operation: u64, route: &str, path: &str, body: &str) {
        let index = self.begin(route, path, body);
        self.requests.insert(idempotency_key(operation), index);
    }

    pub(super) fn request_answered(&mut self, operation: u64) {
        if let Some(index) = self.requests.get(&idempotency_key(operation)) {
            self.end(*index);
        }
    }

    pub(super) fn delivered(&mut self, service: &ServiceName, event: &Event) {
        if !self.handlings.get(&event.id).is_some_and(|open| open.contains_key(service.as_str())) {
            let index = self.begin(&format!("{HANDLER} of {service} for {}", event.event_type), event.key.as_str(), "");
            self.handlings.entry(event.id.clone()).or_default().insert(service.to_string(), index);
        }
    }

    pub(super) fn completed(&mut self, service: &ServiceName, event: &Event) {
        if let Some(index) = self.handlings.get_mut(&event.id).and_then(|open| open.remove(service.as_str())) {
            self.end(index);
        }
    }

    /// Attributes the events of a commit to their writers.
    pub(super) fn committed(&mut self, Commit { events, .. }: &Commit) {
        for (place, event) in events.iter().enumerate() {
            if let Some(request) = Answered::of(event).and_then(|answered| answered.request) {
                // The events of a recorded request come directly before its record.
                let own = &events[place.saturating_sub(request.emitted as usize)..place];
                self.add_keys(self.requests.get(&request.key).copied(), own);
            } else if let Some(cause) = &event.causation {
                let handling = self.handlings.get(cause).and_then(|open| open.get(event.source.as_str()));
                self.add_keys(handling.copied(), &events[place..=place]);
            } else if let Some(key) = event.id.as_str().rsplit('/').nth(1) {
                // The clients for Python and TypeScript give each event of a decision the id `SERVICE/ID/NUMBER`.
                self.add_keys(self.requests.get(key).copied(), &events[place..=place]);
            }
        }
    }

    fn add_keys(&mut self, writer: Option<usize>, events: &[Arc<Event>]) {
        if let Some(index) = writer {
            let own = events.iter().filter(|event| !is_bookkeeping(&event.event_type));
            self.all[index].keys.extend(own.map(|event| event.key.clone()));
        }
    }

    fn begin(&mut self, kind: &str, subject: &str, body: &str) -> usize {
        let (index, kind) = (self.all.len(), Arc::<str>::from(kind));
        let open = self.open.entry(Arc::clone(&kind)).or_default();
        let (subject, body) = (subject.to_owned(), body.to_owned());
        self.all.push(Writer { kind, subject, body, keys: BTreeSet::new(), beside: open.clone() });
        open.push(index);
        index
    }

    fn end(&mut self, index: usize) {
        if let Some(open) = self.open.get_mut(&self.all[index].kind) {
            open.retain(|other| *other != index);
        }
    }

    pub(super) fn into_competition(self) -> Competition {
        // The first writer of each key, by its kind and the id in that key.
        let mut first_writers = BTreeMap::<_, BTreeMap<&Key, &Writer>>::new();
        for writer in &self.all {
            for key in &writer.keys {
                first_writers
                    .entry((&*writer.kind, id_in(key).map(str::to_owned)))
                    .or_default()
                    .entry(key)
                    .or_insert(writer);
            }
        }
        let mut competition = Competition::default();
        for writer in &self.all {
            let ids = writer.wanted_ids().into_iter().filter_map(|id| first_writers.get(&(&*writer.kind, Some(id))));
            for (key, first) in ids.flatten() {
                if first.shares_with(writer, key) {
                    competition.record(&writer.kind, Outcome::Shared((*key).clone()));
                }
            }
            let compete = |one: &Writer, other: &Writer| one.keys.iter().any(|key| one.shares_with(other, key));
            if writer
                .beside
                .iter()
                .any(|index| compete(writer, &self.all[*index]) || compete(&self.all[*index], writer))
            {
                competition.record(&writer.kind, Outcome::Competed);
            }
        }
        competition
    }
}

impl Writer {
    /// The ids in the keys that it has written. If there are none, any word of it may be one.
    fn wanted_ids(&self) -> BTreeSet<String> {
        if self.keys.is_empty() {
            return words(&[&*self.subject, &self.body].join(" "));
        }
        self.keys.iter().filter_map(id_in).map(str::to_owned).collect()
    }

    /// Whether another writer asks for a key that this one has written, for another id.
    fn shares_with(&self, other: &Self, key: &Key) -> bool {
        let is_wanted =
            if other.keys.is_empty() { mentions(&other.wanted_ids(), key) } else { other.keys.contains(key) };
        is_wanted && self.is_for_other_id(other, key)
    }

    /// Whether two writers of `key` serve different ids. If their paths are equal, those are in their bodies.
    fn is_for_other_id(&self, other: &Self, key: &Key) -> bool {
        self.subject != other.subject
            || (self.body != other.body && self.keys != other.keys && !mentions(&words(&self.subject), key))
    }
}
