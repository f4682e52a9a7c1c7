//! Finds the steps of handlers that a repair does not undo. Such steps and their events are said to *stay*.
//!
//! A call cannot be taken back, and its provider may have forgotten its idempotency key. A handler that ran again would ask
//! for it a second time. So every call stays, with or without a response, and so does what has led to it:
//!
//! * A step stays whole, with its completion and the event that it has handled.
//! * If an event stays, so does the step that has produced it.
//! * A lane is handled in order. If a step stays, so do the earlier events and steps of its lane.
//! * A call may depend on the state of its key. If its cause is not on that key, the caller's lane there stays up to the call.
//! * A timer stays from its request to its end: the step that has cancelled or replaced it, or in which its service has handled its event.
//!   Otherwise it would be overdue, and overtake the events that are produced again.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    Event, EventId, EventType, Key, Position,
    store::{EVERY_TYPE, Recovered},
    timer,
};

use super::{Former, courier_of, events::is_effect, services::service_of};
use crate::types_changed::{Change, TYPES_CHANGED};

/// For each service and key, the former position up to which handlers do not run again.
#[derive(Default)]
pub(super) struct KeptSteps(BTreeMap<String, BTreeMap<Key, Position>>);

impl KeptSteps {
    /// `stored` has the causes that the former log shares with the restored one.
    pub(super) fn find(recovered: &Recovered, former: &Former<'_>, stored: &BTreeMap<EventId, Arc<Event>>) -> Self {
        let mut index = Index::new(former, stored);
        index.add_declared_types(recovered, former);
        let calls = former.events.iter().filter(|event| courier_of(event).is_some());
        let mut search = Search { index: &index, kept: Self::default(), pending: calls.map(Arc::as_ref).collect() };
        let mut visited = BTreeSet::new();
        while let Some(event) = search.pending.pop() {
            if visited.insert(&event.id) {
                search.keep_event(event);
            }
        }
        search.kept
    }

    /// The former position up to which a lane stays handled; 0 if none of its steps stays.
    pub(super) fn end_of_lane(&self, service: &str, key: &Key) -> Position {
        self.0.get(service).and_then(|lanes| lanes.get(key)).copied().unwrap_or(Position::ZERO)
    }

    /// Whether the step in which a service has handled this event of the former log stays.
    pub(super) fn has(&self, service: &str, handled: &Event) -> bool {
        handled.position <= self.end_of_lane(service, &handled.key)
    }
}

/// The lost events and their causes, at their former positions.
#[derive(Default)]
struct Index<'a> {
    by_id: BTreeMap<&'a EventId, &'a Event>,
    by_key: BTreeMap<(&'a Key, Position), &'a Event>,
    /// What each service has produced for an event.
    produced: BTreeMap<(&'a str, &'a EventId), Vec<&'a Event>>,
    /// The types that each service has taken at any time since the backup.
    types: BTreeMap<&'a str, BTreeSet<EventType>>,
    /// Links the request for a timer with the event that has ended it, in both directions.
    timer_links: BTreeMap<&'a EventId, Vec<&'a Event>>,
}

impl<'a> Index<'a> {
    fn new(former: &'a Former<'_>, stored: &'a BTreeMap<EventId, Arc<Event>>) -> Self {
        let mut index = Self::default();
        let shared = stored.values().filter(|event| event.position <= former.common);
        for event in shared.chain(&former.events) {
            index.by_id.insert(&event.id, event);
            index.by_key.insert((&event.key, event.position), event);
        }
        for event in former.events.iter().filter(|event| is_effect(event) && service_of(event).is_none()) {
            let Some(cause) = index.cause_of(event) else { continue };
            let service = event.source.as_str();
            index.produced.entry((service, &cause.id)).or_default().push(event);
            index.types.entry(service).or_default().insert(cause.event_type.clone());
        }
        index.link_timers(&former.events);
        index
    }

    fn link_timers(&mut self, events: &'a [Arc<Event>]) {
        let mut waiting = BTreeMap::<timer::TimerId, &'a Event>::new();
        for event in events {
            let Some(change) = timer::Change::of(event) else { continue };
            if let Some(request) = waiting.remove(&change.timer) {
                self.timer_links.entry(&request.id).or_default().push(event);
                self.timer_links.entry(&event.id).or_default().push(request);
            }
            if change.due.is_some() {
                waiting.insert(change.timer, event);
            }
        }
    }

    fn add_declared_types(&mut self, recovered: &'a Recovered, former: &'a Former<'_>) {
        for service in recovered.services.iter().chain(&former.services) {
            let types = service.types.iter().map(|taken| taken.event_type.clone());
            self.types.entry(service.name.as_str()).or_default().extend(types);
        }
        for event in former.events.iter().filter(|event| event.event_type.as_str() == TYPES_CHANGED) {
            if let Some(service) = service_of(event) {
                self.types.entry(service).or_default().extend(Change::parse(event).into_named_types());
            }
        }
    }

    fn cause_of(&self, event: &Event) -> Option<&'a Event> {
        self.by_id.get(event.causation.as_ref()?).copied()
    }

    fn takes(&self, service: &str, event: &Event) -> bool {
        let Some(types) = self.types.get(service) else { return false };
        types.contains(&event.event_type) || types.iter().any(|it| it.as_str() == EVERY_TYPE)
    }
}

struct Search<'a> {
    index: &'a Index<'a>,
    kept: KeptSteps,
    /// Events that stay, and that `keep_event` has not processed yet.
    pending: Vec<&'a Event>,
}

impl<'a> Search<'a> {
    fn keep_event(&mut self, event: &'a Event) {
        let (source, cause) = (event.source.as_str(), self.index.cause_of(event));
        self.pending.extend(cause);
        self.pending.extend(self.index.timer_links.get(&event.id).into_iter().flatten());
        match cause {
            Some(handled) if is_effect(event) => self.keep_lane_through(source, handled),
            // A timer has fired, and its source is the service that has set it.
            Some(_) if self.index.takes(source, event) => self.keep_lane_through(source, event),
            _ => {}
        }
        // A call whose cause is on another key, or unknown, keeps the caller's lane on the call's own key.
        if courier_of(event).is_some() && cause.is_none_or(|cause| cause.key != event.key) {
            self.keep_lane_through(source, event);
        }
    }

    fn keep_lane_through(&mut self, service: &'a str, last: &'a Event) {
        let (index, key) = (self.index, &last.key);
        let first = self.kept.end_of_lane(service, key).next();
        if last.position < first {
            return;
        }
        self.kept.0.entry(service.to_owned()).or_default().insert(key.clone(), last.position);
        for (_, event) in index.by_key.range((key, first)..=(key, last.position)) {
            if index.takes(service, event) {
                self.pending.push(event);
                self.pending.extend(index.produced.get(&(service, &event.id)).into_iter().flatten());
            }
        }
    }
}
