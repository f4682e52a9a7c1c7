//! Reads the events that may belong to the history of an id: its own, and those of their correlations.
//!
//! * Of many correlations, those come first that have an important event or wait at a failing key. The newest follow.
//! * A large correlation is not read whole. Its causes are looked up by their ids, and its effects by what handlers have produced.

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

use super::{Owner, Subject};
use crate::{
    log::{Log, PAYLOAD_BYTES_MAX, payload_bytes},
    progress::is_failing,
};

/// The newest events that are read of an own key, and the first ones that are read besides.
const KEY_EVENTS_MAX: usize = 20_000;
const FIRST_EVENTS: usize = 20;
/// Correlations that are read. Each may be a round trip to a database.
const CORRELATIONS_MAX: usize = 200;
/// After so many events of correlations, no further one is read.
const CORRELATED_EVENTS_MAX: usize = 20_000;
/// Failing keys whose waiting events are read, for an id with more correlations than that.
const FAILING_KEYS_MAX: usize = 10;
/// In large correlations: the steps that lead away from an own event, and the effects that are read one by one.
const LINK_DEPTH_MAX: usize = 32;
const LINKED_EFFECTS_MAX: usize = 400;

#[derive(Default)]
pub(super) struct Candidates {
    pub(super) events: BTreeMap<Position, Arc<Event>>,
    pub(super) own: BTreeSet<Position>,
    /// The correlations that have more than a page of events, and were not read whole.
    pub(super) large: BTreeSet<CorrelationId>,
    pub(super) is_partial: bool,
    bytes: usize,
}

impl Candidates {
    pub(super) fn read(log: &mut Log, standing: &Standing, subject: &Subject<'_>) -> Result<Self, StoreError> {
        let mut candidates = Self::default();
        candidates.read_own(log, subject)?;
        let own: Vec<Arc<Event>> = candidates.events.values().cloned().collect();
        candidates.own = candidates.events.keys().copied().collect();
        for (number, event) in one_of_each_correlation(log, standing, subject, &own)?.into_iter().enumerate() {
            let is_full = candidates.events.len() - own.len() >= CORRELATED_EVENTS_MAX;
            if number >= CORRELATIONS_MAX || is_full || candidates.bytes >= PAYLOAD_BYTES_MAX {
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

    fn read_own(&mut self, log: &mut Log, subject: &Subject<'_>) -> Result<(), StoreError> {
        self.add(&subject.events);
        let mut has_key = false;
        if let Some(key) = &subject.key {
            let events = self.events_of_key(log, key)?;
            has_key = !events.is_empty();
            self.add(&events);
        }
        if let Some(key) = subject.first_key.as_ref().filter(|key| Some(*key) != subject.key.as_ref()) {
            let newest = log.ask(&Query { key: Some(key.clone()), newest_first: true, ..Query::default() })?.events;
            if newest.iter().all(|event| subject.owner_of(event) != Owner::Other) {
                let events = self.events_of_key(log, key)?;
                has_key = true;
                self.add(&events);
            }
        }
        let is_on_own_key = |event: &Arc<Event>| [&subject.key, &subject.first_key].contains(&&Some(event.key.clone()));
        self.is_partial |= subject.lacks_events && !(has_key && subject.events.iter().all(is_on_own_key));
        Ok(())
    }

    fn events_of_key(&mut self, log: &mut Log, key: &Key) -> Result<Vec<Arc<Event>>, StoreError> {
        let mut query = Query { key: Some(key.clone()), newest_first: true, ..Query::default() };
        let (mut events, mut bytes) = (Vec::new(), self.bytes);
        while events.len() < KEY_EVENTS_MAX && bytes < PAYLOAD_BYTES_MAX {
            let page = log.ask(&query)?;
            bytes += payload_bytes(&page.events);
            events.extend(page.events);
            if page.next.is_none() {
                return Ok(events);
            }
            query.cursor = page.next;
        }
        self.is_partial = true;
        events.extend(log.key(key, Version::ZERO, FIRST_EVENTS)?.0);
        Ok(events)
    }

    /// Reads the correlation of an own event. Of a large one it reads the first page, and the page after that event.
    fn read_correlation(&mut self, log: &mut Log, own: &Event) -> Result<(), StoreError> {
        let query = Query { correlation: Some(own.correlation.clone()), ..Query::default() };
        let first = log.ask(&query)?;
        self.add(&first.events);
        let Some(read_to) = first.next else { return Ok(()) };
        self.large.insert(own.correlation.clone());
        self.add(&log.ask(&Query { cursor: Some(read_to.max(own.position)), ..query })?.events);
        Ok(())
    }

    fn follow_causes(&mut self, log: &mut Log, mut effects: Vec<Arc<Event>>) -> Result<(), StoreError> {
        let mut seen: BTreeSet<EventId> = effects.iter().map(|event| event.id.clone()).collect();
        for _ in 0..LINK_DEPTH_MAX {
            let causes = effects.iter().rev().filter_map(|event| event.causation.clone());
            let unseen = causes.filter(|cause| seen.insert(cause.clone()));
            effects = log.events(unseen.take(PAGE_EVENTS_MAX))?.into_values().collect();
            self.add(&effects);
        }
        self.is_partial |= !effects.is_empty();
        Ok(())
    }

    fn follow_effects(&mut self, log: &mut Log, mut causes: Vec<Arc<Event>>) -> Result<(), StoreError> {
        let (mut seen, mut reads) = (self.own.clone(), 0);
        for _ in 0..LINK_DEPTH_MAX {
            let mut produced = BTreeSet::new();
            for batch in causes.chunks(PAGE_EVENTS_MAX) {
                produced.extend(log.completions(batch)?.into_iter().flat_map(|completion| completion.produced));
            }
            causes.clear();
            for position in produced.into_iter().rev().filter(|position| seen.insert(*position)) {
                if let Some(known) = self.events.get(&position) {
                    causes.push(Arc::clone(known));
                } else if reads < LINKED_EFFECTS_MAX && self.bytes < PAYLOAD_BYTES_MAX {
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

/// An own event of each correlation, in the order in which those are read.
fn one_of_each_correlation<'e>(
    log: &mut Log,
    standing: &Standing,
    subject: &Subject<'_>,
    own: &'e [Arc<Event>],
) -> Result<Vec<&'e Arc<Event>>, StoreError> {
    let mut seen = BTreeSet::new();
    let firsts: Vec<&Arc<Event>> = own.iter().filter(|event| seen.insert(&event.correlation)).collect();
    if firsts.len() <= CORRELATIONS_MAX / 10 {
        return Ok(firsts);
    }
    let mut urgent: BTreeSet<CorrelationId> = BTreeSet::new();
    for lane in standing.lanes.iter().filter(|lane| is_failing(lane)).take(FAILING_KEYS_MAX) {
        let (waiting, _) = log.key(&lane.key, Version(lane.next_version.0.saturating_sub(1)), PAGE_EVENTS_MAX)?;
        urgent.extend(waiting.iter().map(|event| event.correlation.clone()));
    }
    let important = own.iter().filter(|event| subject.important.contains(&event.position));
    let waiting = firsts.iter().copied().filter(|event| urgent.contains(&event.correlation));
    let ends = firsts.iter().copied().take(FIRST_EVENTS).chain(own.iter().rev());
    let mut seen = BTreeSet::new();
    let ordered = important.chain(waiting.take(FIRST_EVENTS)).chain(ends);
    Ok(ordered.filter(|event| seen.insert(&event.correlation)).collect())
}
