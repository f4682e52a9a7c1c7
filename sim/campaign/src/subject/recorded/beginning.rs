//! The store that a run begins with: recorded events at their positions, and what services had done with them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    CorrelationId, Data, Event, EventId, EventType, Key, Now, Position, Term, Version,
    bookkeeping::SKIPS,
    limits::PAGE_EVENTS_MAX,
    store::{Commit, Completion, Reader, ServiceRecord, StoreError, Taken, service_key},
    wire::ToBus,
};
use dacapo_properties::ServiceSpec;
use dacapo_service::{Input, Output};
use serde_json::{Value, json};

/// Builds the commit that a run begins with, from the first events of this log.
pub(super) fn build(
    mut events: Vec<Event>,
    log: &mut dyn Reader,
    services: &[ServiceSpec],
) -> Result<Commit, StoreError> {
    let mut completions = Vec::new();
    for page in events.chunks(PAGE_EVENTS_MAX) {
        completions.extend(log.completions(&page.iter().map(|event| event.position).collect::<Vec<_>>())?);
    }
    let mut commit = Commit { sequence: 1, term: Term(1), ..Commit::default() };
    for spec in services {
        let completed = completions.iter().filter(|it| it.service == spec.name).map(|it| (it.position, it)).collect();
        add_progress(&mut commit, spec, &events, &completed);
    }
    neutralise_bus_events(&mut events, &commit.services);
    Ok(Commit { events: events.into_iter().map(Arc::new).collect(), ..commit })
}

/// Adds a service's completions and frontier. A completion that produced later events is left open, as is the rest of its lane.
fn add_progress(commit: &mut Commit, spec: &ServiceSpec, events: &[Event], done_at: &BTreeMap<Position, &Completion>) {
    // A new service registers during the run, and begins at its own start.
    if done_at.is_empty() {
        return;
    }
    let end = Position(events.len() as u64);
    // A service takes a type from just before the first such event that it has completed, or else only from the end of the log.
    let subscription = |event_type: EventType| {
        let first = events.iter().find(|event| event.event_type == event_type && done_at.contains_key(&event.position));
        let since = first.filter(|_| !event_type.is_reserved()).map_or(end, |first| Position(first.position.0 - 1));
        Taken { event_type, since }
    };
    let types: Vec<Taken> = types_of(spec).into_iter().map(subscription).collect();
    // The *frontier* is the position up to which the service has completed everything.
    let (mut frontier, mut open_keys) = (end, BTreeSet::new());
    let takes = |event: &&Event| Taken::find(&types, &event.event_type).is_some_and(|it| it.since < event.position);
    for event in events.iter().filter(takes) {
        match done_at.get(&event.position) {
            Some(done) if done.produced.iter().all(|at| *at <= end) && !open_keys.contains(&event.key) => {
                commit.completions.push(Completion::clone(done));
            }
            _ => {
                open_keys.insert(&event.key);
                frontier = frontier.min(Position(event.position.0 - 1));
            }
        }
    }
    commit.services.push(ServiceRecord { name: spec.name.clone(), types, frontier });
}

/// The event types that an instance names in its `hello`.
fn types_of(spec: &ServiceSpec) -> BTreeSet<EventType> {
    let (mut instance, mut types) = (spec.sample(), BTreeSet::new());
    for input in [Input::Started, Input::Connected] {
        instance.handle_input(Now::default(), input);
        while let Some(output) = instance.poll_output() {
            if let Output::Send(ToBus::Hello(hello)) = output {
                types.extend(hello.types);
            }
        }
    }
    types
}

/// Neutralises the recorded bus's own events, so that they only keep their positions. Tokens, owners and error texts do not
/// belong to the simulated bus, which also counts its ids anew. Skips stay, since they decide what services read.
fn neutralise_bus_events(events: &mut [Event], services: &[ServiceRecord]) {
    let renamed = |name: &str| name.strip_prefix("$bus/").map(|rest| format!("$was/{rest}"));
    let mut heads: BTreeMap<Key, Version> = BTreeMap::new();
    for event in events {
        for id in event.causation.iter_mut().chain([&mut event.id]) {
            if let Some(new) = renamed(id.as_str()) {
                *id = EventId::of(new);
            }
        }
        if let Some(new) = renamed(event.correlation.as_str()) {
            event.correlation = CorrelationId::of(new);
        }
        if !event.key.is_reserved() {
            continue;
        }
        if SKIPS.contains(&event.event_type.as_str()) && services.iter().any(|it| service_key(&it.name) == event.key) {
            let skip: Value = event.data.to().unwrap_or_default();
            event.data =
                Data::of(&json!({ "service": skip["service"], "key": skip["key"], "position": skip["position"] }));
        } else {
            event.event_type = EventType::of("$LeftOut");
            event.key = Key::of("$was");
            event.data = Data::null();
            // A service declares its personal fields again in the run, under the same id, which must be free for that.
            if !event.id.is_reserved() {
                event.id = EventId::of(format!("$was/at/{}", event.position));
            }
        }
        let head = heads.entry(event.key.clone()).or_default();
        *head = head.next();
        event.version = *head;
    }
}
