//! Finds recorded events of *dropped* types: types that the service once folded into a key's state, but no longer does.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Event, EventType, Position, ServiceName,
    readable::readable,
    store::{Query, Reader, StoreError, service_key},
};

use super::comparison::Difference;
use crate::known_types::{DROPPED_ADVICE, KnownTypes, TakenTypes};

/// The first recorded event of each dropped type.
pub(super) struct DroppedEvents {
    known: KnownTypes,
    service: ServiceName,
    first: BTreeMap<EventType, Event>,
}

impl DroppedEvents {
    /// Searches for the types that the log lists as consumed by the service.
    pub(super) fn find(known: KnownTypes, service: ServiceName, log: &mut dyn Reader) -> Result<Self, StoreError> {
        let mut taken = TakenTypes::default();
        let types = vec![EventType::of(TakenTypes::LISTED_BY)];
        each_event(log, Query { key: Some(service_key(&service)), types, ..Query::default() }, |it| taken.add(it))?;
        let lacking: BTreeSet<_> = taken.types.into_iter().filter(|event_type| known.lacks(event_type)).collect();
        let mut dropped = Self { known, service, first: BTreeMap::new() };
        for event_type in lacking {
            each_event(log, Query { types: vec![event_type], ..Query::default() }, |event| dropped.add_taken(event))?;
        }
        Ok(dropped)
    }

    /// Searches the part of the log that is not rehearsed. The last event of each type there shows whether the service handled it.
    pub(super) fn scan_before(&mut self, first_rehearsed: Position, log: &mut dyn Reader) -> Result<(), StoreError> {
        let mut last: BTreeMap<EventType, Event> = BTreeMap::new();
        each_event(log, Query::default(), |event| {
            if event.position < first_rehearsed && self.known.has_dropped(&event.event_type, event.key.as_str()) {
                last.insert(event.event_type.clone(), event.clone());
            }
        })?;
        for event in last.values() {
            if log.completions(&[event.position])?.iter().any(|completion| completion.service == self.service) {
                self.add_taken(event);
            }
        }
        Ok(())
    }

    /// Records an event that the service has consumed at some time, if it is the first of a dropped type.
    pub(super) fn add_taken(&mut self, event: &Event) {
        if !self.first.contains_key(&event.event_type) && self.known.has_dropped(&event.event_type, event.key.as_str())
        {
            self.first.insert(event.event_type.clone(), event.clone());
        }
    }

    /// Returns the differences that a strict service would refuse.
    pub(super) fn refusals(&self) -> impl Iterator<Item = Difference> {
        let refused = self.first.values().filter(|_| self.known.is_strict);
        refused.map(|event| Difference::plain(event.event_type.as_str(), "no longer folded", event.position))
    }

    /// Returns warnings about these events, and about personal fields that would be unreadable once they are forgotten.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = self.known.unforgettable.clone();
        for Event { key, event_type, position, .. } in self.first.values() {
            let service = &self.service;
            let fact = format!("{key} holds {event_type} at {position}, which {service} does not fold");
            warnings.push(format!("{}; {DROPPED_ADVICE}", readable(&fact)));
        }
        warnings
    }
}

fn each_event(log: &mut dyn Reader, mut query: Query, mut visit: impl FnMut(&Event)) -> Result<(), StoreError> {
    query.cursor = Some(Position::ZERO);
    while query.cursor.is_some() {
        let page = log.query(&query)?;
        for event in &page.events {
            visit(event);
        }
        query.cursor = page.next;
    }
    Ok(())
}
