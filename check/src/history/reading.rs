//! Reads the events that may belong to the history of an id: its own, and those of their correlations.
//!
//! * Correlations that have a priority event or wait at a failing key are read first. The newest follow.
//! * A large correlation is not read whole. Causes in it are looked up by id, and effects by what handlers have produced.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_backends::Standing;
use dacapo_core::{
    CorrelationId, Event, EventId, Key, Position, Version,
    limits::PAGE_EVENTS_MAX,
    store::{Query, StoreError},
};

use super::{LogReader, Owner, Subject, progress::is_failing};

/// Once this many events of correlations have been read, no further correlation is read.
const CORRELATED_EVENTS_MAX: usize = 20_000;
/// Once this many bytes of payloads have been read, no further event is read. One event may have a megabyte.
const PAYLOAD_BYTES_MAX: usize = 64 << 20;
/// In large correlations, at most this many links of cause or effect are followed from an own event.
const LINK_DEPTH_MAX: usize = 32;

/// How much is read of one id.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    /// The number of events in one read.
    page: usize,
    /// How many of the newest events of an own key are read.
    key_events: usize,
    /// How many correlations are read. Each may be a round trip to a database.
    correlations: usize,
    /// If there are too many events or correlations, this many of the oldest are still read.
    oldest: usize,
    /// Failing keys whose waiting events are read, for an id with many correlations.
    failing_keys: usize,
    /// Events that are read one by one: those that declarations have judged, and effects in large correlations.
    pub(super) single_events: usize,
}

impl Limits {
    /// For the page of an id.
    pub(super) const WHOLE: Self = Self {
        page: PAGE_EVENTS_MAX,
        key_events: 20_000,
        correlations: 200,
        oldest: 20,
        failing_keys: 10,
        single_events: 400,
    };
    /// For each id of a list.
    pub(super) const BRIEF: Self =
        Self { page: 100, key_events: 100, correlations: 8, oldest: 2, failing_keys: 0, single_events: 8 };
}

pub(super) struct Candidates {
    pub(super) events: BTreeMap<Position, Arc<Event>>,
    pub(super) own: BTreeSet<Position>,
    /// The correlations that have more than a page of events, and were not read whole.
    pub(super) large: BTreeSet<CorrelationId>,
    pub(super) is_partial: bool,
    bytes: usize,
    limits: Limits,
}

impl Candidates {
    pub(super) fn read(
        log: &mut dyn LogReader,
        standing: &Standing,
        subject: &Subject<'_>,
    ) -> Result<Self, StoreError> {
        let (events, own, large) = Default::default();
        let mut candidates = Self { events, own, large, is_partial: false, bytes: 0, limits: subject.limits };
        candidates.read_own(log, subject)?;
        let own: Vec<Arc<Event>> = candidates.events.values().cloned().collect();
        candidates.own = candidates.events.keys().copied().collect();
        for (index, event) in one_of_each_correlation(log, standing, subject, &own)?.into_iter().enumerate() {
            let is_full = candidates.events.len() - own.len() >= CORRELATED_EVENTS_MAX;
            if index >= subject.limits.correlations || is_full || candidates.bytes >= PAYLOAD_BYTES_MAX {
                candidates.is_partial = true;
                break;
            }
            candidates.read_correlation(log, event)?;
        }
        let in_large: Vec<_> = own.into_iter().filter(|event| candidates.large.contains(&event.correlation)).collect();
        candidates.follow_causes(log, in_large.clone())?;
        candidates.follow_effects(log, in_large)?;
        Ok(candidates)
    }

    fn read_own(&mut self, log: &mut dyn LogReader, subject: &Subject<'_>) -> Result<(), StoreError> {
        self.add(&subject.events);
        let mut has_key = false;
        if let Some(key) = &subject.key {
            let events = self.events_of_key(log, key)?;
            has_key = !events.is_empty();
            self.add(&events);
        }
        // The key at which the workflow began counts too, unless one of its newest events belongs to another id.
        if let Some(key) = subject.first_key.as_ref().filter(|key| Some(*key) != subject.key.as_ref()) {
            let newest = log.ask(&self.newest_query(key))?.events;
            if newest.iter().all(|event| subject.owner_of(event) != Owner::Other) {
                let events = self.events_of_key(log, key)?;
                has_key = true;
                self.add(&events);
            }
        }
        let is_on_own_key = |event: &Arc<Event>| [&subject.key, &subject.first_key].contains(&&Some(event.key.clone()));
        // If the id has events only on the keys that were read, those that the subject lacks were among them.
        let is_covered_by_keys = has_key && subject.events.iter().all(is_on_own_key);
        self.is_partial |= subject.lacks_events && !is_covered_by_keys;
        Ok(())
    }

    fn newest_query(&self, key: &Key) -> Query {
        Query { key: Some(key.clone()), newest_first: true, limit: self.limits.page, ..Query::default() }
    }

    fn events_of_key(&mut self, log: &mut dyn LogReader, key: &Key) -> Result<Vec<Arc<Event>>, StoreError> {
        let mut query = self.newest_query(key);
        let (mut events, mut bytes) = (Vec::new(), self.bytes);
        while events.len() < self.limits.key_events && bytes < PAYLOAD_BYTES_MAX {
            let page = log.ask(&query)?;
            bytes += page.events.iter().map(|event| event.data.as_str().len()).sum::<usize>();
            events.extend(page.events);
            if page.next.is_none() {
                return Ok(events);
            }
            query.cursor = page.next;
        }
        self.is_partial = true;
        events.extend(log.of_key(key, Version::ZERO, self.limits.oldest)?.0);
        Ok(events)
    }

    /// Reads the correlation of an own event. Of a large one it reads the first page, and the page after that event.
    fn read_correlation(&mut self, log: &mut dyn LogReader, own: &Event) -> Result<(), StoreError> {
        let query = Query { correlation: Some(own.correlation.clone()), limit: self.limits.page, ..Query::default() };
        let first = log.ask(&query)?;
        self.add(&first.events);
        let Some(read_to) = first.next else { return Ok(()) };
        self.large.insert(own.correlation.clone());
        self.add(&log.ask(&Query { cursor: Some(read_to.max(own.position)), ..query })?.events);
        Ok(())
    }

    /// Reads the causes of these events, then their causes, and so on.
    fn follow_causes(&mut self, log: &mut dyn LogReader, mut effects: Vec<Arc<Event>>) -> Result<(), StoreError> {
        let mut seen: BTreeSet<EventId> = effects.iter().map(|event| event.id.clone()).collect();
        for _ in 0..LINK_DEPTH_MAX {
            let causes = effects.iter().rev().filter_map(|event| event.causation.clone());
            let unseen = causes.filter(|cause| seen.insert(cause.clone()));
            effects = log.by_ids(unseen.take(self.limits.page).collect())?.into_values().collect();
            self.add(&effects);
        }
        self.is_partial |= !effects.is_empty();
        Ok(())
    }

    /// Reads what handlers have produced from these events, then from those, and so on.
    fn follow_effects(&mut self, log: &mut dyn LogReader, mut causes: Vec<Arc<Event>>) -> Result<(), StoreError> {
        let (mut seen, mut reads) = (self.own.clone(), 0);
        for _ in 0..LINK_DEPTH_MAX {
            let mut produced = BTreeSet::new();
            for batch in causes.chunks(PAGE_EVENTS_MAX) {
                produced.extend(log.completions_of(batch)?.into_iter().flat_map(|completion| completion.produced));
            }
            causes.clear();
            for position in produced.into_iter().rev().filter(|position| seen.insert(*position)) {
                if let Some(known) = self.events.get(&position) {
                    causes.push(Arc::clone(known));
                } else if reads < self.limits.single_events && self.bytes < PAYLOAD_BYTES_MAX {
                    reads += 1;
                    let effect = log.at(position)?;
                    self.add(effect.as_slice());
                    causes.extend(effect);
                } else {
                    self.is_partial = true;
                }
            }
        }
        self.is_partial |= !causes.is_empty();
        Ok(())
    }

    fn add(&mut self, events: &[Arc<Event>]) {
        for event in events {
            if self.events.insert(event.position, Arc::clone(event)).is_none() {
                self.bytes += event.data.as_str().len();
            }
        }
    }
}

/// Returns one own event of each correlation, in the order in which the correlations should be read.
fn one_of_each_correlation<'e>(
    log: &mut dyn LogReader,
    standing: &Standing,
    subject: &Subject<'_>,
    own: &'e [Arc<Event>],
) -> Result<Vec<&'e Arc<Event>>, StoreError> {
    let (limits, mut seen) = (subject.limits, BTreeSet::new());
    let firsts: Vec<&Arc<Event>> = own.iter().filter(|event| seen.insert(&event.correlation)).collect();
    if firsts.len() <= limits.oldest {
        return Ok(firsts);
    }
    let mut urgent: BTreeSet<CorrelationId> = BTreeSet::new();
    for lane in standing.lanes.iter().filter(|lane| is_failing(lane)).take(limits.failing_keys) {
        let (waiting, _) = log.of_key(&lane.key, Version(lane.next_version.0.saturating_sub(1)), PAGE_EVENTS_MAX)?;
        urgent.extend(waiting.iter().map(|event| event.correlation.clone()));
    }
    // The order: events with priority, correlations that wait at a failing key, the oldest few, and then from the newest on.
    let important = own.iter().filter(|event| subject.priority.contains(&event.position));
    let waiting = firsts.iter().copied().filter(|event| urgent.contains(&event.correlation));
    let ends = firsts.iter().copied().take(limits.oldest).chain(own.iter().rev());
    let mut seen = BTreeSet::new();
    let ordered = important.chain(waiting.take(limits.oldest)).chain(ends);
    Ok(ordered.filter(|event| seen.insert(&event.correlation)).collect())
}
