//! Computes how soon after its last fault a run must be complete, and tracks whether it is.
//!
//! This is decided from the log, as the store reported it: every event is completed, skipped, in a parked lane, or
//! behind a parked event of its lane. Processes are not asked.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dacapo_core::{
    event::Event,
    names::{EventType, Key, Position, ServiceName},
    store::{Commit, LaneChange},
};
use dacapo_properties::pause_is_obeyed;
use dacapo_service::driver::CONNECT_DEADLINE;
use serde::Deserialize;

use crate::{plans::plan::Settings, runs::engine::waiting_timers::WaitingTimers};

/// How long after all faults have healed everything must be done, in microseconds. It is the sum of:
///
/// * `connect`: a connection attempt that began before the healing and whose packets were dropped;
/// * `notice`: twice the heartbeat deadline (until both ends of a dead connection know it), the grace period, the longest
///   wait before a reconnect and the restart of a process. It counts three times, since a bus, an instance and then a
///   customer may each go through it;
/// * `deadline`: a delivery that a dead owner held, a request that a dead instance held and the customer's longest
///   wait, three attempts each;
/// * `failures`: for each possible failure of an event its back-off and a delivery deadline;
/// * `backlog`: for each event or operation that is not done, eight hops over the slowest link and two commits and reads.
///
/// A bound that is too large only makes a hanging run longer; one that is too small fails correct code.
pub fn bound_us(settings: &Settings, backlog: u64) -> u64 {
    let limits = &settings.limits;
    let us = |duration: Duration| u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
    // Of a range in the settings, `.1` is the upper end.
    let notice =
        us(limits.heartbeat_deadline) * 2 + us(limits.grace) + settings.reconnect_max_us + settings.restart_us.1;
    let deadline = us(limits.delivery_deadline)
        + settings.request_deadline_us
        + settings.attempt_deadline_us
        + settings.retry_us * 8;
    let backoff_after =
        |failure: u32| us(limits.backoff_first).saturating_mul(1 << failure.min(20)).min(us(limits.backoff_max));
    let failures = (0..limits.failures_max).map(backoff_after).sum::<u64>() + us(limits.delivery_deadline);
    let hop = settings.latency_us.1.max(settings.tick_us) + settings.tick_us;
    let per_item = hop * 8 + (settings.commit_us.1 + settings.read_us.1 + settings.tick_us) * 2;
    us(CONNECT_DEADLINE) + notice * 3 + deadline * 3 + failures + backlog * per_item
}

/// Tracks, from the log, which events each service still has to handle.
#[derive(Debug, Clone, Default)]
pub struct LogProgress {
    position: Position,
    /// The type and key of every event in the log. The event at position 1 has the index 0.
    events: Vec<(EventType, Key)>,
    services: BTreeMap<ServiceName, ServiceWork>,
    may_be_skipped: BTreeSet<(ServiceName, EventType)>,
    obsolete: Vec<(ServiceName, EventType)>,
    /// The services whose update takes `retry_parked` away.
    pub(crate) stop_probing: BTreeSet<ServiceName>,
    /// Whether the time bound has already been extended for the lanes that are currently parked.
    awaits_probes: bool,
    pub(crate) timers: WaitingTimers,
    /// The persons in the log. It is set only in a run in which some are forgotten.
    pub(crate) persons: Option<crate::runs::engine::forgettings::Persons>,
}

/// The progress of one service.
#[derive(Debug, Clone, Default)]
struct ServiceWork {
    /// The event types that the service takes, each with the position after which it does.
    types: BTreeMap<EventType, Position>,
    /// The events that the service has yet to complete, with their keys.
    open: BTreeMap<Position, Key>,
    parked: BTreeSet<Key>,
    /// The keys whose last `$Parked` says that the bus retries them by itself. Such a retry is a *probe*.
    probed: BTreeSet<Key>,
    is_paused: bool,
    completed: BTreeSet<Position>,
}

impl ServiceWork {
    fn takes(&self, event_type: &EventType, position: Position) -> bool {
        self.types.get(event_type).is_some_and(|since| position > *since)
    }

    /// The open events that are not in a parked lane.
    fn pending(&self) -> impl Iterator<Item = (&Position, &Key)> {
        self.open.iter().filter(|(_, key)| !self.parked.contains(*key))
    }
}

/// A parked lane.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ParkedLane {
    /// Its service.
    pub(crate) service: ServiceName,
    /// Its key.
    pub(crate) key: Key,
    /// The lane's first event that is not done, if an administrator may skip it.
    pub(crate) skippable: Option<Position>,
}

impl LogProgress {
    /// The progress of an empty log. An administrator may skip events of these (service, type) pairs.
    pub(crate) fn new(may_be_skipped: Vec<(ServiceName, EventType)>) -> Self {
        Self { may_be_skipped: may_be_skipped.into_iter().collect(), ..Self::default() }
    }

    /// Sets the obsolete (service, type) pairs, which the services must give up by the end of the run.
    #[must_use]
    pub(crate) fn giving_up(self, obsolete: Vec<(ServiceName, EventType)>) -> Self {
        Self { obsolete, ..self }
    }

    /// The obsolete types that their services still take.
    pub(crate) fn to_give_up(&self) -> impl Iterator<Item = &(ServiceName, EventType)> {
        self.obsolete
            .iter()
            .filter(|(service, it)| self.services.get(service).is_some_and(|work| work.types.contains_key(it)))
    }

    /// Updates the progress with a durable commit.
    pub fn observe(&mut self, commit: &Commit) {
        for event in &commit.events {
            self.add(event);
            if let Some(persons) = &mut self.persons {
                persons.observe(event);
            }
        }
        for record in &commit.services {
            let work = self.services.entry(record.name.clone()).or_default();
            work.types = record.types.iter().map(|taken| (taken.event_type.clone(), taken.since)).collect();
            // A new type may apply to past events, so the whole log is scanned again.
            work.open.clear();
            for (index, (event_type, key)) in self.events.iter().enumerate() {
                let position = Position(index as u64 + 1);
                if work.takes(event_type, position) && !work.completed.contains(&position) {
                    work.open.insert(position, key.clone());
                }
            }
        }
        for completion in &commit.completions {
            let work = self.services.entry(completion.service.clone()).or_default();
            work.open.remove(&completion.position);
            work.completed.insert(completion.position);
        }
        for change in &commit.lanes {
            match change {
                LaneChange::Put(lane) => {
                    let work = self.services.entry(lane.service.clone()).or_default();
                    if lane.parked.is_some() {
                        work.parked.insert(lane.key.clone())
                    } else {
                        work.parked.remove(&lane.key)
                    };
                }
                LaneChange::Remove { service, key } => {
                    self.services.entry(service.clone()).or_default().parked.remove(key);
                }
            }
        }
        if self.services.values().all(|work| work.parked.is_empty()) {
            self.awaits_probes = false;
        }
    }

    fn follow_system_event(&mut self, event: &Event) {
        #[derive(Deserialize)]
        struct Parking {
            service: ServiceName,
            key: Key,
            #[serde(default)]
            probed: bool,
        }
        if let Some((service, is_paused)) = pause_is_obeyed::change_by(event) {
            self.services.entry(service).or_default().is_paused = is_paused;
        } else if event.event_type.as_str() == "$Parked"
            && let Ok(Parking { service, key, probed }) = event.data.to()
        {
            let keys = &mut self.services.entry(service).or_default().probed;
            _ = if probed { keys.insert(key) } else { keys.remove(&key) };
        }
    }

    /// The keys that the store would report as affected for these persons. `None` unless the run forgets persons.
    pub fn keys_about(&self, persons: &[Key]) -> Option<dacapo_core::personal::AffectedKeys> {
        Some(self.persons.as_ref()?.keys_about(persons, self.position))
    }

    /// The registered services, each with whether it is paused.
    pub(crate) fn pauses(&self) -> impl Iterator<Item = (&ServiceName, bool)> {
        self.services.iter().map(|(name, work)| (name, work.is_paused))
    }

    /// Whether the bus retries a parked lane by itself.
    pub(crate) fn is_probed(&self, ParkedLane { service, key, .. }: &ParkedLane) -> bool {
        self.services.get(service).is_some_and(|work| work.probed.contains(key)) && !self.stop_probing.contains(service)
    }

    /// Returns true, once, when parked lanes wait for probes and the time bound has not yet been extended for them.
    pub(crate) fn begin_to_await_probes(&mut self) -> bool {
        let has_probed_lane = self.parked().iter().any(|lane| self.is_probed(lane));
        let begins = has_probed_lane && !self.awaits_probes;
        self.awaits_probes |= has_probed_lane;
        begins
    }

    fn add(&mut self, event: &Event) {
        self.position = event.position;
        self.timers.observe(event);
        self.follow_system_event(event);
        self.events.push((event.event_type.clone(), event.key.clone()));
        for work in self.services.values_mut() {
            if work.takes(&event.event_type, event.position) {
                work.open.insert(event.position, event.key.clone());
            }
        }
    }

    /// The timers that wait.
    pub fn timers(&self) -> &WaitingTimers {
        &self.timers
    }

    /// The end of the log.
    pub fn position(&self) -> Position {
        self.position
    }

    /// How many (service, event) pairs are not done.
    pub(crate) fn backlog(&self) -> u64 {
        self.services.values().map(|work| work.pending().count() as u64).sum()
    }

    /// The lanes that are parked.
    pub(crate) fn parked(&self) -> Vec<ParkedLane> {
        let lanes_of = |(service, work): (&ServiceName, &ServiceWork)| -> Vec<ParkedLane> {
            let lane = |key: &Key| ParkedLane {
                service: service.clone(),
                key: key.clone(),
                skippable: self.skippable(service, work, key),
            };
            work.parked.iter().map(lane).collect()
        };
        self.services.iter().flat_map(lanes_of).collect()
    }

    fn skippable(&self, service: &ServiceName, work: &ServiceWork, key: &Key) -> Option<Position> {
        let (first, _) = work.open.iter().find(|(_, open_key)| *open_key == key)?;
        let index = usize::try_from(first.0.checked_sub(1)?).ok()?;
        let (event_type, _) = self.events.get(index)?;
        self.may_be_skipped.contains(&(service.clone(), event_type.clone())).then_some(*first)
    }

    /// Whether all of these services are registered and nothing is left to do, not even for an administrator.
    pub(crate) fn is_done(&self, services: &[ServiceName]) -> bool {
        services.iter().all(|service| self.services.contains_key(service))
            && self.services.values().all(|work| work.open.is_empty() && work.parked.is_empty() && !work.is_paused)
            && self.to_give_up().next().is_none()
            && self.timers.owed().next().is_none()
    }

    /// What is not done, in a sentence, for at most `count` items.
    pub(crate) fn describe_undone(&self, count: usize) -> String {
        let undone = self.services.iter().flat_map(|(service, work)| {
            work.pending().map(move |(position, key)| format!("{service} has not ended event {position} of {key}"))
        });
        let mut sentences: Vec<String> = undone.take(count).collect();
        let parked = self.parked();
        if sentences.is_empty() && !parked.is_empty() {
            let ParkedLane { service, key, .. } = &parked[0];
            sentences.push(format!("the lane {key} of {service} is still parked, although it was retried"));
        }
        sentences
            .extend(self.pauses().filter(|(_, is_paused)| *is_paused).map(|(it, _)| format!("{it} is still paused")));
        sentences.extend(self.to_give_up().map(|(service, it)| format!("{service} has not given up {it}")));
        let owed = self.timers.owed().take(count);
        sentences
            .extend(owed.map(|timer| format!("the timer {} of {} is due, and has not fired", timer.name, timer.key)));
        if sentences.is_empty() {
            sentences.push("a service never registered".to_owned());
        }
        sentences.join("; ")
    }
}
