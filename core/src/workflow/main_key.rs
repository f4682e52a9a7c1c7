//! Which of its keys a request is about, if it writes on several. A booking may take its room before it writes on its own key.
//!
//! * A key's *weight* is the number of types that requests write on it alone, and one more if it has had a timer.
//! * A key is *active* if it has had a timer, or if one of its steps causes another on it. An order mostly is, and a room is not.
//!   A type *leads* if some request begins with it on an active key.
//! * The *main key* of a request is its first, if it begins with a leading type. Otherwise it is its heaviest, and among equals
//!   the first.
//! * It *may be about* all its keys if the first has no weight. Unless it begins with a leading type, it may also be about those
//!   that are heavier or have had a timer. That is enough to keep two workflows apart, since merging two would blame correct code.

use super::{Step, StepKind, Steps};
use crate::{EventType, Key, unordered::Unordered};

/// Only this many further keys of a request count. A job may write on thousands of keys, and is examined for each.
const LATER_KEYS_MAX: usize = 16;

/// The keys of requests, as seen in some steps of a log. A request is identified by the index of its first step.
pub(super) struct RequestKeys<'a> {
    log: &'a Steps,
    /// The keys of each request besides its first.
    other_keys: Unordered<usize, Vec<&'a Key>>,
    /// For each key, the number of types that requests write on it without writing on any other key.
    solo_type_counts: Unordered<&'a Key, usize>,
    leading_types: Unordered<&'a EventType, ()>,
}

impl<'a> RequestKeys<'a> {
    pub(super) fn among(log: &'a Steps, steps: impl Iterator<Item = &'a Step> + Clone) -> Self {
        let (other_keys, solo_type_counts, leading_types) = Default::default();
        let mut keys = Self { log, other_keys, solo_type_counts, leading_types };
        // These are the steps that requests have written themselves. A step's `root` is the first step of its request.
        let published = steps.clone().filter(|step| step.kind == StepKind::Published);
        for step in published.clone().filter(|step| step.key != log.all()[step.root].key) {
            keys.other_keys.entry(step.root).or_default().push(&step.key);
        }
        if keys.other_keys.is_empty() {
            return keys;
        }
        let mut self_caused: Unordered<&Key, ()> = Unordered::default();
        for step in steps.filter(|step| step.cause.is_some_and(|cause| log.all()[cause].key == step.key)) {
            self_caused.insert(&step.key, ());
        }
        for first in published.clone().map(|step| &log.all()[step.root]) {
            if keys.has_had_timer(&first.key) || self_caused.contains_key(&&first.key) {
                keys.leading_types.insert(&first.event_type, ());
            }
        }
        let mut seen: Unordered<(&Key, &EventType), ()> = Unordered::default();
        for step in published.filter(|step| !keys.other_keys.contains_key(&step.root)) {
            if seen.insert((&step.key, &step.event_type), ()).is_none() {
                *keys.solo_type_counts.entry(&step.key).or_default() += 1;
            }
        }
        keys
    }

    pub(super) fn main_key(&self, request: usize) -> &'a Key {
        let mut main = &self.log.all()[request].key;
        if self.has_leading_type(request) {
            return main;
        }
        for key in self.later_keys(request) {
            if self.weight(key) > self.weight(main) {
                main = key;
            }
        }
        main
    }

    /// Its first key, and the others that it may be about.
    pub(super) fn may_be_about(&self, request: usize) -> impl Iterator<Item = &'a Key> {
        let first = &self.log.all()[request].key;
        let (weight, leads) = (self.weight(first), self.has_leading_type(request));
        let competes = move |key: &Key| self.weight(key) > weight || self.has_had_timer(key);
        let counts = move |key: &&Key| weight == 0 || (!leads && competes(key));
        std::iter::once(first).chain(self.later_keys(request).filter(counts))
    }

    fn has_leading_type(&self, request: usize) -> bool {
        self.leading_types.contains_key(&&self.log.all()[request].event_type)
    }

    fn later_keys(&self, request: usize) -> impl Iterator<Item = &'a Key> {
        self.other_keys.get(&request).into_iter().flatten().copied().take(LATER_KEYS_MAX)
    }

    fn weight(&self, key: &Key) -> usize {
        self.solo_type_counts.get(&key).copied().unwrap_or_default() + usize::from(self.has_had_timer(key))
    }

    fn has_had_timer(&self, key: &Key) -> bool {
        self.log.timed_keys.contains_key(key)
    }
}
