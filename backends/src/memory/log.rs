//! The contents of the in-memory store. A commit is first checked completely, and then applied completely.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    Event, EventId, Key, Position, ServiceName, Term, Version, WallTime,
    digest::digest_of,
    personal::{self, Change, Expiry},
    store::{Commit, Completion, KeyHead, LaneChange, LaneRecord, ServiceRecord, StoreError},
    timer::{self, TimerId},
    unordered::Unordered,
};

/// One key's events.
#[derive(Debug, Clone, Default)]
pub(super) struct Chain {
    pub(super) head: KeyHead,
    /// The position of version `n` is at index `n - 1`.
    pub(super) positions: Vec<Position>,
}

/// All data of the store.
#[derive(Debug, Clone, Default)]
pub(super) struct MemoryLog {
    pub(super) term: Term,
    /// The event at position `p` is at index `p - 1`.
    pub(super) events: Vec<Arc<Event>>,
    pub(super) ids: Unordered<EventId, Position>,
    pub(super) keys: BTreeMap<Key, Chain>,
    pub(super) completions: BTreeMap<(ServiceName, Position), Completion>,
    pub(super) services: BTreeMap<ServiceName, ServiceRecord>,
    pub(super) lanes: BTreeMap<(ServiceName, Key), LaneRecord>,
    /// When each waiting timer is due, and the event that set it.
    timers: BTreeMap<TimerId, (WallTime, Position)>,
    pub(super) timers_by_due: BTreeSet<(WallTime, Position)>,
}

impl MemoryLog {
    /// A digest of the contents, without the indexes that are derived from the events.
    pub(super) fn digest(&self) -> u64 {
        let Self { term, events, ids: _, keys: _, completions, services, lanes, timers: _, timers_by_due: _ } = self;
        digest_of(0, &(term, events, completions, services, lanes))
    }

    /// The position of the last event.
    pub(super) fn end(&self) -> Position {
        Position(self.events.len() as u64)
    }

    /// The event at a position.
    pub(super) fn event(&self, position: Position) -> Option<&Arc<Event>> {
        let index = position.0.checked_sub(1)?;
        self.events.get(usize::try_from(index).ok()?)
    }

    /// Whether the commit may be applied. Nothing is changed.
    pub(super) fn check(&self, commit: &Commit) -> Result<(), StoreError> {
        if commit.term < self.term {
            return Err(StoreError::Fenced { mine: commit.term, current: self.term });
        }
        if commit.term > self.term {
            return violation(format!("term {} was never handed out, the newest is {}", commit.term, self.term));
        }
        self.check_events(&commit.events)?;
        self.check_completions(commit)?;
        self.check_frontiers(commit)
    }

    fn check_events(&self, events: &[Arc<Event>]) -> Result<(), StoreError> {
        let mut end = self.end();
        let mut ids = BTreeSet::new();
        let mut heads = BTreeMap::new();
        for event in events {
            let Event { position, id, key, version, .. } = &**event;
            end = end.next();
            if *position != end {
                return violation(format!("event {id} has position {position}, the next one is {end}"));
            }
            if self.ids.contains_key(id) || !ids.insert(id) {
                return violation(format!("event id {id} is in the log already"));
            }
            let head = heads.entry(key).or_insert_with(|| self.version_of(key));
            *head = head.next();
            if version != head {
                return violation(format!("event {id} has version {version} of {key}, the next one is {head}"));
            }
        }
        Ok(())
    }

    fn check_completions(&self, commit: &Commit) -> Result<(), StoreError> {
        let mut ended = BTreeSet::new();
        for Completion { service, position, key, version, .. } in &commit.completions {
            let event =
                self.event(*position).or_else(|| commit.events.iter().find(|event| event.position == *position));
            if !event.is_some_and(|event| event.key == *key && event.version == *version) {
                return violation(format!(
                    "{service} completes {key}@{version} at {position}, where it does not stand"
                ));
            }
            if self.completions.contains_key(&(service.clone(), *position)) || !ended.insert((service, position)) {
                return violation(format!("{service} has completed the event at {position} already"));
            }
        }
        Ok(())
    }

    fn check_frontiers(&self, commit: &Commit) -> Result<(), StoreError> {
        let mut frontiers: BTreeMap<_, _> =
            self.services.values().chain(&commit.services).map(|service| (&service.name, service.frontier)).collect();
        for (service, frontier) in &commit.frontiers {
            match frontiers.get_mut(service) {
                None => return violation(format!("{service} has a frontier, but is not registered")),
                Some(former) if *former > *frontier => {
                    return violation(format!("the frontier of {service} goes back from {former} to {frontier}"));
                }
                Some(former) => *former = *frontier,
            }
        }
        Ok(())
    }

    /// Applies a commit that was checked.
    pub(super) fn apply(&mut self, commit: &Commit) {
        for event in &commit.events {
            let chain = self.keys.entry(event.key.clone()).or_default();
            chain.head = std::mem::take(&mut chain.head).advanced(event);
            chain.positions.push(event.position);
            self.ids.insert(event.id.clone(), event.position);
            self.events.push(Arc::clone(event));
            self.index_timer(event);
            if let Some(Change::Forgotten(persons)) = Change::of(event) {
                for earlier in &mut self.events {
                    if let Some(left) = personal::without(earlier, |person| persons.contains(person)) {
                        *earlier = Arc::new(left);
                    }
                }
            }
            if let Some(expiry) = Expiry::of(event) {
                for earlier in &mut self.events {
                    if let Some(left) = expiry.applied_to(earlier) {
                        *earlier = Arc::new(left);
                    }
                }
            }
        }
        for completion in &commit.completions {
            self.completions.insert((completion.service.clone(), completion.position), completion.clone());
        }
        for service in &commit.services {
            self.services.insert(service.name.clone(), service.clone());
        }
        for (service, frontier) in &commit.frontiers {
            self.services.get_mut(service).expect("check_frontiers has seen it").frontier = *frontier;
        }
        for change in &commit.lanes {
            match change {
                LaneChange::Put(lane) => {
                    self.lanes.insert((lane.service.clone(), lane.key.clone()), lane.clone());
                }
                LaneChange::Remove { service, key } => {
                    self.lanes.remove(&(service.clone(), key.clone()));
                }
            }
        }
    }

    fn index_timer(&mut self, event: &Event) {
        let Some(change) = timer::Change::of(event) else { return };
        if let Some(former) = self.timers.remove(&change.timer) {
            self.timers_by_due.remove(&former);
        }
        if let Some(due) = change.due {
            self.timers.insert(change.timer, (due, event.position));
            self.timers_by_due.insert((due, event.position));
        }
    }

    /// A key's latest version.
    pub(super) fn version_of(&self, key: &Key) -> Version {
        self.keys.get(key).map_or_default(|chain| chain.head.version)
    }
}

fn violation(message: String) -> Result<(), StoreError> {
    Err(StoreError::Violation(message))
}
