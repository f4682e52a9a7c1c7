//! Finds the recorded requests of some persons by keys, whatever those requests say.
//!
//! A key is the persons' if it has a value of theirs, or is named like one of them. A request is *linked* to them if it has written
//! or read such a key. If the key also has values of others, a read links nothing, and nor does a write of those values alone.

use std::collections::{BTreeMap, BTreeSet};

use super::{copies, parts};
use crate::{
    event::Event,
    names::{CorrelationId, Key},
    recorded::Answered,
};

/// Beyond this many reads, those of shared keys are not counted.
const SHARED_READS_MAX: usize = 100_000;

/// Takes the events with personal fields first, and then the whole log.
#[derive(Debug, Default)]
pub(super) struct Links {
    /// The persons' keys, each with one of them.
    keys: BTreeMap<Key, Key>,
    /// Those that also have values of others.
    shared: BTreeSet<Key>,
    /// The correlation of the latest event on one of those keys. A request's record follows its events directly.
    written_by: Option<CorrelationId>,
    written: BTreeSet<Key>,
    reads: Vec<Read>,
}

/// A request has read a key of a person.
#[derive(Debug)]
pub(super) struct Read {
    pub(super) record: Event,
    pub(super) key: Key,
    pub(super) person: Key,
    handle: Key,
}

impl Links {
    pub(super) fn new(persons: &BTreeSet<Key>) -> Self {
        Self { keys: persons.iter().map(|person| (person.clone(), person.clone())).collect(), ..Self::default() }
    }

    /// Notes that a key has a value of a person.
    pub(super) fn add_key(&mut self, key: &Key, person: &Key) {
        self.keys.entry(key.clone()).or_insert_with(|| person.clone());
    }

    /// The person whose key this is.
    pub(super) fn person_of(&self, key: &Key) -> Option<&Key> {
        self.keys.get(key)
    }

    /// Whether one of the persons' keys also has values of others, as far as the log was followed.
    pub(super) fn is_shared(&self, key: &Key) -> bool {
        self.shared.contains(key)
    }

    /// Takes the next event of the log, without the persons' values. `has_own` and `has_others` say whose declared fields it has.
    pub(super) fn follow(&mut self, event: &Event, has_own: bool, has_others: bool) {
        if self.keys.contains_key(&event.key) {
            if has_others {
                self.shared.insert(event.key.clone());
            }
            if has_own || !has_others {
                self.written_by = Some(event.correlation.clone());
            }
        }
        let handle = parts::values(event).flat_map(|value| value.about).find(|key| copies::is_handle(key));
        let Some(handle) = handle else { return };
        let Some(request) = Answered::of(event).and_then(|it| it.request).filter(|it| !it.is_timer()) else { return };
        if self.written_by.as_ref() == Some(&event.correlation) {
            self.written.insert(handle.clone());
            return;
        }
        for (key, person) in request.read.keys().filter_map(|key| self.keys.get_key_value(key)) {
            if self.shared.contains(key) && self.reads.len() >= SHARED_READS_MAX {
                continue;
            }
            self.reads.push(Read {
                record: event.clone(),
                key: key.clone(),
                person: person.clone(),
                handle: handle.clone(),
            });
        }
    }

    /// Adds the handles of the linked requests, and returns the reads that link nothing.
    pub(super) fn finish(self, handles: &mut BTreeSet<Key>) -> Vec<Read> {
        let (mut unlinked, linked): (Vec<_>, Vec<_>) =
            self.reads.into_iter().partition(|it| self.shared.contains(&it.key));
        handles.extend(self.written.into_iter().chain(linked.into_iter().map(|read| read.handle)));
        unlinked.retain(|read| !handles.contains(&read.handle));
        unlinked
    }
}
