//! Finds recorded events of *dropped* types: types that the service once folded into a key's state, but no longer does.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Event, EventType, Position, ServiceName,
    folds::{FOLDS_ADDED, FoldRecord, Folds},
    readable::readable,
    store::{Query, Reader, StoreError, service_key},
};

use serde::Deserialize;

use super::comparison::Difference;
use crate::known_types::{DROPPED_ADVICE, KnownTypes};

/// The first recorded event of each dropped type.
pub(super) struct DroppedEvents {
    known: KnownTypes,
    service: ServiceName,
    /// Whether the log records what the service folds. Otherwise each type that it has consumed may have been folded.
    has_record: bool,
    /// What the service has folded by that record, and this release lacks.
    missing: Folds,
    first: BTreeMap<EventType, Event>,
}

/// What the events on a service's reserved key say of its types.
#[derive(Default, Deserialize)]
#[serde(default)]
struct TypeHistory {
    types: Vec<EventType>,
    given_up: Vec<EventType>,
    #[serde(flatten)]
    record: FoldRecord,
}

impl DroppedEvents {
    /// Searches for the types that the log lists as consumed by the service.
    pub(super) fn find(known: KnownTypes, service: ServiceName, log: &mut dyn Reader) -> Result<Self, StoreError> {
        let (mut taken, mut record) = (BTreeSet::new(), FoldRecord::default());
        let types = ["$ServiceRegistered", "$TypesChanged", FOLDS_ADDED].map(EventType::of).into();
        each_event(log, Query { key: Some(service_key(&service)), types, ..Query::default() }, |event| {
            let listed: TypeHistory = event.data.to().unwrap_or_default();
            taken.extend(listed.types.into_iter().chain(listed.given_up));
            if !listed.record.folds.is_empty() {
                record = listed.record;
            }
        })?;
        let (has_record, missing) = (!record.folds.is_empty(), known.missing(&record.folds));
        let mut perhaps_folded = if has_record { record.unknown } else { taken };
        perhaps_folded.retain(|event_type| known.lacks(event_type));
        let lacking: BTreeSet<_> = missing.iter().map(|(_, it)| it).chain(&perhaps_folded).cloned().collect();
        let mut dropped = Self { known, service, has_record, missing, first: BTreeMap::new() };
        for event_type in lacking {
            each_event(log, Query { types: vec![event_type], ..Query::default() }, |event| dropped.add(event))?;
        }
        Ok(dropped)
    }

    /// Searches the part of the log that is not rehearsed. The last event of each type there shows whether the service handled it.
    pub(super) fn scan_before(&mut self, first_rehearsed: Position, log: &mut dyn Reader) -> Result<(), StoreError> {
        if self.has_record {
            return Ok(());
        }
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

    /// Records an event that the service has consumed at some time.
    pub(super) fn add_taken(&mut self, event: &Event) {
        if !self.has_record {
            self.add(event);
        }
    }

    /// Records an event that the service may have folded, if it is the first of a dropped type.
    fn add(&mut self, event: &Event) {
        let (event_type, key) = (&event.event_type, event.key.as_str());
        if self.known.has_dropped(event_type, key) || self.known.refuses(&self.missing, event_type, key) {
            self.first.entry(event_type.clone()).or_insert_with(|| event.clone());
        }
    }

    /// Returns the differences that the service would refuse.
    pub(super) fn refusals(&self) -> impl Iterator<Item = Difference> {
        let refused =
            self.first.values().filter(|it| self.known.refuses(&self.missing, &it.event_type, it.key.as_str()));
        refused.map(|event| Difference::plain(event.event_type.as_str(), "no longer folded", event.position))
    }

    /// Returns warnings about these events.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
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
