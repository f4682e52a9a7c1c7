//! The simulated transport between a courier and an external service (the *provider*), with its faults.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use dacapo_core::{
    Now, ServiceName, Timestamp,
    call::{Called, Served, delivered_at},
    trace::{Record, What},
};
use dacapo_harness::{
    plans::{fault::Fault, plan::Plan},
    runs::{
        engine::{Branch, chance::Chance},
        outside::{
            AttemptId, CallFaults, Decision, Fate, KeyMemory, Provider, Request, Returned, Sender, show_key_header,
        },
    },
};
use dacapo_properties::{Scenario, scenario::Mock};
use dacapo_service::outside::{Attempt, Body, MockResponse, Reply, Transport, TransportEvent};

/// The arrival time of a lost response. The courier learns of it only when the faults end, as a broken connection.
const NEVER: Timestamp = Timestamp(u64::MAX);

/// The external services of a run. They outlive every host.
#[derive(Clone)]
pub(super) struct Outsides(Arc<Mutex<Shared>>);

struct Shared {
    providers: BTreeMap<ServiceName, (Provider, Mock)>,
    keys: KeyMemory,
    chance: Chance,
    latency_us: (u64, u64),
    faults: Vec<Fault>,
    active: BTreeSet<u32>,
    is_healed: bool,
    aims_at_calls: bool,
    /// The time of the last record. `heals_at` is when the faults end.
    now: Timestamp,
    heals_at: Timestamp,
}

impl Outsides {
    pub(super) fn none() -> Self {
        Self(Arc::new(Mutex::new(Shared::empty())))
    }

    pub(super) fn of(scenario: &dyn Scenario, plan: &Plan, branch: Option<Branch>) -> Self {
        let provider = |(_, name)| scenario.mock(&name).map(|mock| (name, (Provider::default(), mock)));
        Self(Arc::new(Mutex::new(Shared {
            providers: scenario.calls().into_iter().filter_map(provider).collect(),
            keys: KeyMemory::of(plan),
            chance: Chance::new(plan.seed, branch),
            latency_us: plan.settings.latency_us,
            faults: plan.faults.clone(),
            aims_at_calls: plan.details.aims_at_calls,
            heals_at: Timestamp(plan.settings.duration_us),
            ..Shared::empty()
        })))
    }

    pub(super) fn observe(&self, record: &Record) {
        let mut shared = self.lock();
        shared.chance.set_step(record.step);
        shared.now = record.at;
        match record.what {
            What::FaultBegun { fault } => drop(shared.active.insert(fault)),
            What::FaultEnded { fault } => drop(shared.active.remove(&fault)),
            What::LogReplaced { .. } => shared.keys.restart_ages(),
            What::Healed { .. } => shared.is_healed = true,
            _ => {}
        }
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Shared {
    fn empty() -> Self {
        Self {
            providers: BTreeMap::new(),
            keys: KeyMemory::default(),
            chance: Chance::new(0, None),
            latency_us: (0, 0),
            faults: Vec::new(),
            active: BTreeSet::new(),
            is_healed: false,
            aims_at_calls: false,
            now: Timestamp::default(),
            heals_at: Timestamp::default(),
        }
    }

    fn call_faults(&self) -> CallFaults<'_> {
        let active = self.faults.iter().filter(|fault| self.active.contains(&fault.id)).collect();
        CallFaults { chance: &self.chance, active, are_aimed: self.aims_at_calls }
    }

    /// Draws an attempt's one-way latency, and the *fate* of the attempt and of each of its duplicates: what faults do to it
    /// on its way to the provider and back.
    fn draw(&self, outside: &ServiceName, attempt: &Attempt) -> (Duration, Vec<Fate>) {
        let identity = (&attempt.event.key, attempt.event.version, attempt.number);
        let usual_us = self.chance.between("call", &identity, self.latency_us);
        let (extra_us, fates) =
            self.call_faults().of_outside(outside).on_the_way(&identity_of(attempt), Sender::Courier(&attempt.event));
        (Duration::from_micros(usual_us.saturating_add(extra_us)), fates)
    }

    fn receive(&mut self, outside: &ServiceName, request: &Request, attempt: &Attempt) -> Decision {
        let fault = self.call_faults().in_provider(&identity_of(attempt), attempt.timeout);
        match self.providers.get_mut(outside) {
            Some((provider, _)) => provider.receive(self.now, request, fault),
            None => Decision::WORK,
        }
    }

    fn call_mock(&mut self, outside: &ServiceName, request: &Request, decision: &Decision) -> MockResponse {
        match self.providers.get_mut(outside) {
            _ if !decision.reaches_mock => Served::Not.into(),
            Some((_, mock)) => mock(&request.http),
            None => Served::Objected(
                "nothing stands in for it; add `.outside(…)` to the simulation, or bus:outside to the workload".into(),
            )
            .into(),
        }
    }
}

fn identity_of(attempt: &Attempt) -> AttemptId {
    AttemptId { key: attempt.event.key.clone(), version: attempt.event.version, number: attempt.number }
}

#[derive(Clone)]
enum MessageInFlight {
    Request { attempt: Attempt, fate: Fate, latency: Duration },
    Answer(TransportEvent),
}

/// The transport of one courier.
#[derive(Clone)]
pub(super) struct SimulatedTransport {
    outsides: Outsides,
    from: ServiceName,
    to: ServiceName,
    /// The messages in flight, by their time of arrival, and then in the order of sending.
    in_flight: BTreeMap<(Timestamp, u64), MessageInFlight>,
    sent: u64,
    /// Set when the faults have ended: the messages up to this number are no longer delayed.
    released: Option<u64>,
}

impl SimulatedTransport {
    pub(super) fn new(outsides: Outsides, from: ServiceName, to: ServiceName) -> Self {
        Self { outsides, from, to, in_flight: BTreeMap::new(), sent: 0, released: None }
    }

    fn enqueue(&mut self, arrives: Timestamp, what: MessageInFlight) {
        self.sent += 1;
        self.in_flight.insert((arrives, self.sent), what);
    }

    /// Handles a request that has arrived, and sends its response, if it has one. Returns the record of the call.
    fn serve(&mut self, now: Timestamp, attempt: &Attempt, fate: Fate, latency: Duration) -> Called {
        let (caller, key) = (self.from.clone(), attempt.event.key.clone());
        let request = Request { id: attempt.id, caller, key, http: attempt.request.clone() };
        let mut shared = self.outsides.lock();
        let decision =
            if fate.reaches_provider() { shared.receive(&self.to, &request, attempt) } else { Decision::UNREACHED };
        let MockResponse { served, headers, .. } = shared.call_mock(&self.to, &request, &decision);
        drop(shared);
        let is_too_slow = latency * 2 > attempt.timeout;
        // What the courier gets back, and the text for the trace if something has gone wrong.
        let (returned, mishap) = fate.settle(decision, &served, is_too_slow);
        let stored = attempt.header_names.kept(headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes())));
        let has_headers = !stored.is_empty() && matches!(returned, Returned::OfMock(_) | Returned::BrokenOff(_));
        let headers = has_headers.then_some(TransportEvent::Headers(attempt.id, stored));
        let (arrives, answer) = match returned {
            Returned::OfMock(reply) | Returned::OfFault(reply) => {
                (now + latency, vec![TransportEvent::Ended(attempt.id, Ok(reply))])
            }
            Returned::BrokenOff(Reply { status, retry_after, .. }) => {
                let body = Body::BrokenOff("the body broke off: the connection broke".to_owned());
                (
                    now + latency,
                    vec![
                        TransportEvent::Status(attempt.id, status, retry_after),
                        TransportEvent::Body(attempt.id, body),
                    ],
                )
            }
            Returned::Lost => (NEVER, vec![TransportEvent::Ended(attempt.id, Err("the connection broke".to_owned()))]),
            Returned::Nothing => (NEVER, Vec::new()),
        };
        for heard in headers.into_iter().chain(answer) {
            self.enqueue(if self.released.is_some() { now } else { arrives }, MessageInFlight::Answer(heard));
        }
        self.call_record(request, served, mishap)
    }

    /// Returns the record of an earlier request of this service that the provider has finished by now. Whichever of its couriers
    /// wakes first records that, since the sender may be dead. Heartbeats wake them, so this needs no timer.
    fn catch_up(&self) -> Option<Called> {
        let mut shared = self.outsides.lock();
        // Once the faults have ended, no time is given, and the provider finishes everything.
        let now = (!shared.is_healed).then_some(shared.now);
        let (provider, _) = shared.providers.get_mut(&self.to)?;
        let (request, decision) = provider.catch_up(now, &self.from)?;
        let served = shared.call_mock(&self.to, &request, &decision).served;
        let (_, mishap) = Fate::Answered.settle(decision, &served, false);
        Some(self.call_record(request, served, mishap))
    }

    fn call_record(&self, request: Request, served: Served, mishap: Option<String>) -> Called {
        Called { outside: self.to.clone(), key: request.key, request: request.http, served, mishap }
    }
}

impl Transport for SimulatedTransport {
    fn send(&mut self, now: Now, mut attempt: Attempt) {
        // The provider may have forgotten the idempotency key by the time of this delivery.
        if let Some(delivered) = delivered_at(&attempt.event) {
            self.outsides.lock().keys.pass(&self.to, &attempt.event, delivered, &mut attempt.request);
        }
        show_key_header(&attempt.event, &mut attempt.request);
        let (latency, fates) = self.outsides.lock().draw(&self.to, &attempt);
        for fate in fates {
            self.enqueue(now.monotonic + latency, MessageInFlight::Request { attempt: attempt.clone(), fate, latency });
        }
    }

    fn poll(&mut self, now: Now) -> Option<TransportEvent> {
        if let Some(called) = self.catch_up() {
            return Some(TransportEvent::Record(What::Called { called: Box::new(called) }));
        }
        if self.hurries() {
            self.released.get_or_insert(self.sent);
        }
        let is_released = |number: u64| self.released.is_some_and(|last| number <= last);
        let has_arrived = |(at, number): &&(Timestamp, u64)| *at <= now.monotonic || is_released(*number);
        let next = *self.in_flight.keys().find(has_arrived)?;
        Some(match self.in_flight.remove(&next)? {
            MessageInFlight::Answer(heard) => heard,
            MessageInFlight::Request { attempt, fate, latency } => TransportEvent::Record(What::Called {
                called: Box::new(self.serve(now.monotonic, &attempt, fate, latency)),
            }),
        })
    }

    fn due(&self) -> Option<Timestamp> {
        self.in_flight.keys().next().map(|(at, _)| *at).filter(|at| *at != NEVER)
    }

    fn hurries(&self) -> bool {
        self.outsides.lock().is_healed
    }

    fn hurries_in(&self) -> Option<Duration> {
        let shared = self.outsides.lock();
        Some(shared.heals_at.since(shared.now))
    }
}
