//! `--events`: fills a store with a long history, and measures how long a recovery and a rebuild take on it.

use std::{path::Path, sync::Arc};

use anyhow::ensure;
use dacapo_backends::copy::Target;
use dacapo_core::{
    Event, EventId, EventType, InstanceName, Key, NewEvent, Position, ServiceName, Term, Version, WallTime,
    store::{Commit, Completion, Ended, ServiceRecord, StoreError, Taken},
    wire::{Credit, FromBus, Rebuild},
};
use dacapo_service::driver::BusConnect;
use dacapo_terminal::interrupt::Interrupt;
use serde::Serialize;

use super::{arguments::BenchArguments, connection::Connection};

const EVENT_TYPE: &str = "BenchPast";
const SERVICE: &str = "bench-past";
const COMMIT_EVENTS: u64 = 10_000;
const COMMIT_BYTES: u64 = 8 << 20;
/// Each key of the history has this many events, far apart in the log.
const EVENTS_PER_KEY: u64 = 100;
/// This many keys take turns. When they have all their events, the next keys follow.
const KEYS_AT_A_TIME: u64 = 10_000;

/// How many pages a rebuild has in flight.
const CREDIT: u32 = 4;

/// What was measured after the load.
#[derive(Debug, Serialize)]
pub(super) struct Restart {
    /// From `kill -9` until the next bus is ready.
    pub(super) recovery_seconds: f64,
    pub(super) rebuilt: u64,
    pub(super) rebuild_seconds: f64,
}

/// Creates the store with the requested number of events, all completed by one service. Ctrl-C ends it early.
pub(super) fn fill(store: &Path, arguments: &BenchArguments, interrupt: &Interrupt) -> Result<(), StoreError> {
    let mut target = Target::create(store, Term::ZERO)?;
    let (total, payload) = (arguments.events.unwrap_or(0), "x".repeat(arguments.payload as usize));
    let keys = total.div_ceil(EVENTS_PER_KEY).min(KEYS_AT_A_TIME);
    let step = (COMMIT_BYTES / (payload.len() as u64 + 1)).min(COMMIT_EVENTS);
    let (event_type, service) = (EventType::of(EVENT_TYPE), ServiceName::of(SERVICE));
    let event = |index: u64| {
        let round = index / keys;
        let key = round / EVENTS_PER_KEY * keys + index % keys;
        let (id, key) = (EventId::of(format!("past-{index:012x}")), Key::of(format!("past-{key}")));
        let event = NewEvent::new(id, event_type.clone(), key, &payload);
        Arc::new(event.accepted(Position(index + 1), Version(round % EVENTS_PER_KEY + 1), WallTime(index)))
    };
    let completion = |event: &Arc<Event>| Completion {
        service: service.clone(),
        position: event.position,
        key: event.key.clone(),
        version: event.version,
        ended: Ended::Completed,
        instance: Some(InstanceName::of(SERVICE)),
        epoch: 1,
        attempt: 1,
        time: event.time,
        produced: Vec::new(),
    };
    for first in (0..total).step_by(step as usize).take_while(|_| !interrupt.is_set()) {
        let end = total.min(first + step);
        let events: Vec<_> = (first..end).map(event).collect();
        let types = vec![Taken { event_type: event_type.clone(), since: Position::ZERO }];
        let services = vec![ServiceRecord { name: service.clone(), types, frontier: Position(end) }];
        let completions = events.iter().map(completion).collect();
        target.append(Commit { events, completions, services, ..Commit::default() })?;
    }
    target.finish()
}

/// Reads the whole log, as an instance does that rebuilds its state. Returns the number of events.
pub(super) async fn rebuild(bus: &BusConnect) -> anyhow::Result<u64> {
    let mut connection = Connection::open(bus, None).await?;
    connection.queue(Rebuild { request: 1, after: Position::ZERO, types: Vec::new(), follow: false, credit: CREDIT });
    let mut events = 0;
    loop {
        connection.send().await?;
        for frame in connection.receive().await? {
            match frame {
                FromBus::Events(page) => {
                    events += page.events.len() as u64;
                    connection.queue(Credit { request: Some(1), credit: 1 });
                }
                FromBus::Rebuilt(rebuilt) => {
                    ensure!(
                        events == rebuilt.position.0,
                        "the rebuild brought {events} of {} events",
                        rebuilt.position
                    );
                    return Ok(events);
                }
                _ => {}
            }
        }
    }
}
