//! The way from a courier to a provider and back, and what faults do on it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use dacapo_core::{
    Now, ServiceName, Timestamp,
    call::{Called, Served},
    trace::{Record, What},
};
use dacapo_properties::Scenario;
use dacapo_service::outside::{Attempt, Heard, Reply, Transport};

use super::provider::{Handled, Provider, ProviderFault, Request, reply};
use crate::{
    engine::{Branch, chance::Chance},
    fault::{Fault, Harm},
    plan::{Behaviour, Plan},
};

/// When a lost answer is heard of: when the faults end, as a broken connection.
const NEVER: Timestamp = Timestamp(u64::MAX);

/// The outsides of a run. They outlive every host.
#[derive(Clone)]
pub(super) struct Outsides(Arc<Mutex<Shared>>);

struct Shared {
    providers: BTreeMap<ServiceName, Provider>,
    chance: Chance,
    latency_us: (u64, u64),
    faults: Vec<Fault>,
    active: BTreeSet<u32>,
    is_healed: bool,
    /// None outside a run.
    behaviour: Option<Behaviour>,
    /// The time of the last record, and that of the healing.
    now: Timestamp,
    heals_at: Timestamp,
}

impl Outsides {
    pub(super) fn none() -> Self {
        Self(Arc::new(Mutex::new(Shared::empty())))
    }

    pub(super) fn of(scenario: &dyn Scenario, plan: &Plan, branch: Option<Branch>) -> Self {
        let provider = |(_, name)| scenario.stand_in(&name).map(|mock| (name, Provider::new(mock)));
        Self(Arc::new(Mutex::new(Shared {
            providers: scenario.calls().into_iter().filter_map(provider).collect(),
            chance: Chance::new(plan.seed, branch),
            latency_us: plan.settings.latency_us,
            faults: plan.faults.clone(),
            behaviour: Some(plan.behaviour()),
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
            What::Healed { .. } => shared.is_healed = true,
            _ => {}
        }
    }

    pub(super) fn behaviour(&self) -> Option<Behaviour> {
        self.lock().behaviour
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Shared {
    fn empty() -> Self {
        let (providers, latency_us, faults, active, is_healed, behaviour, now, heals_at) = Default::default();
        Self {
            providers,
            chance: Chance::new(0, None),
            latency_us,
            faults,
            active,
            is_healed,
            behaviour,
            now,
            heals_at,
        }
    }

    /// How long each way of an attempt takes, and what becomes of it and of its copies.
    fn draw(&self, attempt: &Attempt) -> (Duration, Vec<Fate>) {
        let identity = (&attempt.event.key, attempt.event.version, attempt.number);
        let (mut way_us, mut fates) = (self.chance.between("call", &identity, self.latency_us), vec![Fate::Answered]);
        for Fault { id, what, .. } in self.faults.iter().filter(|fault| self.active.contains(&fault.id)) {
            let strikes = |share_permille| self.chance.happens("call fault", &(id, identity), share_permille);
            match *what {
                Harm::OutsideSlow { extra_us } => way_us = way_us.saturating_add(extra_us / 2),
                Harm::OutsideFails { share_permille, applied } if strikes(share_permille) => {
                    fates[0] = Fate::Fails { applied };
                }
                Harm::OutsideAnswerLost { share_permille } if strikes(share_permille) => fates[0] = Fate::Lost,
                Harm::OutsideTwice { share_permille } if strikes(share_permille) => fates.push(Fate::Copy),
                _ => {}
            }
        }
        (Duration::from_micros(way_us), fates)
    }

    /// What goes wrong within the provider that an attempt reaches now. Of several faults, the first in the plan counts.
    fn provider_fault(&self, attempt: &Attempt) -> Option<ProviderFault> {
        let call = (&attempt.event.key, attempt.event.version);
        for Fault { id, what, .. } in self.faults.iter().filter(|fault| self.active.contains(&fault.id)) {
            let meets_call = |share| self.chance.happens("provider fault", &(id, call), share);
            let meets_attempt = |share| self.chance.happens("provider fault", &(id, call, attempt.number), share);
            match *what {
                Harm::OutsideBusy { share_permille, extra_us, gateway_timeout, status }
                    if meets_call(share_permille) =>
                {
                    let waited = if gateway_timeout { Duration::ZERO } else { attempt.timeout };
                    return Some(ProviderFault::Busy {
                        work: waited + Duration::from_micros(extra_us),
                        gateway_timeout,
                        status: status.unwrap_or(409),
                    });
                }
                Harm::OutsideThrottles { share_permille, retry_after_us } if meets_attempt(share_permille) => {
                    return Some(ProviderFault::Throttled { retry_after: Duration::from_micros(retry_after_us) });
                }
                Harm::OutsideErrorStored { share_permille, applied, status } if meets_call(share_permille) => {
                    return Some(ProviderFault::ErrorStored { applied, status: status.unwrap_or(500) });
                }
                Harm::OutsideLate { share_permille } if meets_call(share_permille) => return Some(ProviderFault::Late),
                _ => {}
            }
        }
        None
    }

    fn receive(&mut self, outside: &ServiceName, request: &Request, attempt: &Attempt) -> Handled {
        let fault = self.provider_fault(attempt);
        match self.providers.get_mut(outside) {
            Some(provider) => provider.receive(self.now, request, fault),
            None => Handled::of(Served::Objected(
                "nothing stands in for it; add `.outside(…)` to the simulation, or bus:outside to the workload".into(),
            )),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Answered,
    Fails { applied: bool },
    Lost,
    Copy,
}

#[derive(Clone)]
enum Travelling {
    Request { attempt: Attempt, fate: Fate, way: Duration },
    Answer(u64, Result<Reply, String>),
}

/// The way of one courier.
#[derive(Clone)]
pub(super) struct Simulated {
    outsides: Outsides,
    from: ServiceName,
    to: ServiceName,
    /// By the time of arrival, then in the order of sending.
    travelling: BTreeMap<(Timestamp, u64), Travelling>,
    sent: u64,
    /// So much was sent before the faults ended, and is held up no longer.
    released: Option<u64>,
}

impl Simulated {
    pub(super) fn new(outsides: Outsides, from: ServiceName, to: ServiceName) -> Self {
        Self { outsides, from, to, travelling: BTreeMap::new(), sent: 0, released: None }
    }

    fn put(&mut self, arrives: Timestamp, what: Travelling) {
        self.sent += 1;
        self.travelling.insert((arrives, self.sent), what);
    }

    /// A request arrives; its answer sets out, if it has one.
    fn serve(&mut self, now: Timestamp, attempt: &Attempt, fate: Fate, way: Duration) -> Called {
        let request =
            Request { caller: self.from.clone(), key: attempt.event.key.clone(), http: attempt.request.clone() };
        let mut handled = match fate {
            Fate::Fails { applied: false } => Handled::of(Served::Not),
            _ => self.outsides.lock().receive(&self.to, &request, attempt),
        };
        let lost = Some((NEVER, Err("the connection broke".to_owned())));
        let (on_the_way, answer) = match (fate, handled.reply.take()) {
            (Fate::Answered, Some(reply)) => {
                let is_late = way * 2 > attempt.timeout;
                (is_late.then_some("the way is slower than the caller waits"), Some((now + way, Ok(reply))))
            }
            (Fate::Answered, None) if handled.remark.is_some() => (None, lost),
            (Fate::Answered, None) => (None, None),
            (Fate::Fails { .. }, _) => (Some("the caller gets a 500"), Some((now + way, Ok(reply(500))))),
            (Fate::Lost, _) => (Some("that answer is lost"), lost),
            (Fate::Copy, _) => (Some("this is a copy that was made on the way"), None),
        };
        if let Some((arrives, result)) = answer {
            self.put(if self.released.is_some() { now } else { arrives }, Travelling::Answer(attempt.id, result));
        }
        self.called(request, handled, on_the_way)
    }

    /// What the provider has done by now with an earlier request of this service. Whichever of its couriers is awake
    /// first records that, since the sender may be dead. Heartbeats wake them, so it needs no timer.
    fn catch_up(&self) -> Option<Called> {
        let mut shared = self.outsides.lock();
        let now = (!shared.is_healed).then_some(shared.now);
        let (request, handled) = shared.providers.get_mut(&self.to)?.catch_up(now, &self.from)?;
        Some(self.called(request, handled, None))
    }

    fn called(&self, request: Request, handled: Handled, on_the_way: Option<&str>) -> Called {
        let mishap = match (handled.remark.as_deref(), on_the_way) {
            (Some(remark), Some(on_the_way)) => Some(format!("{remark}; but {on_the_way}")),
            (remark, on_the_way) => remark.or(on_the_way).map(str::to_owned),
        };
        Called { outside: self.to.clone(), key: request.key, request: request.http, served: handled.served, mishap }
    }
}

impl Transport for Simulated {
    fn send(&mut self, now: Now, attempt: Attempt) {
        let (way, fates) = self.outsides.lock().draw(&attempt);
        for fate in fates {
            self.put(now.monotonic + way, Travelling::Request { attempt: attempt.clone(), fate, way });
        }
    }

    fn poll(&mut self, now: Now) -> Option<Heard> {
        if let Some(called) = self.catch_up() {
            return Some(Heard::Record(What::Called { called: Box::new(called) }));
        }
        if self.hurries() {
            self.released.get_or_insert(self.sent);
        }
        let is_there = |(at, number): &&(Timestamp, u64)| *at <= now.monotonic || Some(*number) <= self.released;
        let next = *self.travelling.keys().find(is_there)?;
        Some(match self.travelling.remove(&next)? {
            Travelling::Answer(attempt, result) => Heard::Ended(attempt, result),
            Travelling::Request { attempt, fate, way } => {
                Heard::Record(What::Called { called: Box::new(self.serve(now.monotonic, &attempt, fate, way)) })
            }
        })
    }

    fn due(&self) -> Option<Timestamp> {
        self.travelling.keys().next().map(|(at, _)| *at).filter(|at| *at != NEVER)
    }

    fn hurries(&self) -> bool {
        self.outsides.lock().is_healed
    }

    fn hurries_in(&self) -> Option<Duration> {
        let shared = self.outsides.lock();
        Some(shared.heals_at.since(shared.now))
    }
}
