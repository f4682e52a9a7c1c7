//! The way from a courier to a stand-in and back, and what faults do on it.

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
use dacapo_properties::{Scenario, scenario::StandIn};
use dacapo_service::outside::{Attempt, Heard, Reply, Transport};

use crate::{
    engine::{Branch, chance::Chance},
    fault::{Fault, Harm},
    plan::Plan,
};

/// When a lost answer is heard of: when the faults end, as a broken connection.
const NEVER: Timestamp = Timestamp(u64::MAX);

/// The outsides of a run. They outlive every host.
#[derive(Clone)]
pub(super) struct Outsides(Arc<Mutex<Shared>>);

struct Shared {
    stand_ins: BTreeMap<ServiceName, StandIn>,
    chance: Chance,
    latency_us: (u64, u64),
    faults: Vec<Fault>,
    active: BTreeSet<u32>,
    is_healed: bool,
    calls_pause: bool,
    /// The time of the last record, and that of the healing.
    now: Timestamp,
    heals_at: Timestamp,
}

impl Outsides {
    pub(super) fn none() -> Self {
        Self(Arc::new(Mutex::new(Shared::empty())))
    }

    pub(super) fn of(scenario: &dyn Scenario, plan: &Plan, branch: Option<Branch>) -> Self {
        let stand_in = |(_, name)| scenario.stand_in(&name).map(|stand_in| (name, stand_in));
        Self(Arc::new(Mutex::new(Shared {
            stand_ins: scenario.calls().into_iter().filter_map(stand_in).collect(),
            chance: Chance::new(plan.seed, branch),
            latency_us: plan.settings.latency_us,
            faults: plan.faults.clone(),
            calls_pause: plan.behaviour().calls_pause,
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

    pub(super) fn calls_pause(&self) -> bool {
        self.lock().calls_pause
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Shared {
    fn empty() -> Self {
        let (stand_ins, latency_us, faults, active, is_healed, calls_pause, now, heals_at) = Default::default();
        Self {
            stand_ins,
            chance: Chance::new(0, None),
            latency_us,
            faults,
            active,
            is_healed,
            calls_pause,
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
    to: ServiceName,
    /// By the time of arrival, then in the order of sending.
    travelling: BTreeMap<(Timestamp, u64), Travelling>,
    sent: u64,
    /// So much was sent before the faults ended, and is held up no longer.
    released: Option<u64>,
}

impl Simulated {
    pub(super) fn new(outsides: Outsides, to: ServiceName) -> Self {
        Self { outsides, to, travelling: BTreeMap::new(), sent: 0, released: None }
    }

    fn put(&mut self, arrives: Timestamp, what: Travelling) {
        self.sent += 1;
        self.travelling.insert((arrives, self.sent), what);
    }

    /// A request arrives; its answer sets out, if it has one.
    fn serve(&mut self, now: Timestamp, attempt: Attempt, fate: Fate, way: Duration) -> Called {
        let served = match self.outsides.lock().stand_ins.get_mut(&self.to) {
            _ if fate == (Fate::Fails { applied: false }) => Served::Not,
            Some(stand_in) => stand_in(&attempt.request),
            None => Served::Objected(
                "nothing stands in for it; add `.outside(…)` to the simulation, or bus:outside to the workload".into(),
            ),
        };
        let reply = |status, body: &str| Ok(Reply { status, body: body.to_owned(), retry_after: Duration::ZERO });
        let (mishap, answer) = match (fate, &served) {
            (Fate::Answered, Served::Answered(status, body)) => {
                let is_late = way * 2 > attempt.timeout;
                (is_late.then_some("the way is slower than the caller waits"), Some((now + way, reply(*status, body))))
            }
            (Fate::Answered, _) => (None, None),
            (Fate::Fails { .. }, _) => (Some("the caller gets a 500"), Some((now + way, reply(500, "")))),
            (Fate::Lost, _) => (Some("that answer is lost"), Some((NEVER, Err("the connection broke".to_owned())))),
            (Fate::Copy, _) => (Some("this is a copy that was made on the way"), None),
        };
        if let Some((arrives, result)) = answer {
            self.put(if self.released.is_some() { now } else { arrives }, Travelling::Answer(attempt.id, result));
        }
        let (outside, key) = (self.to.clone(), attempt.event.key.clone());
        Called { outside, key, request: attempt.request, served, mishap: mishap.map(str::to_owned) }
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
        if self.hurries() {
            self.released.get_or_insert(self.sent);
        }
        let is_there = |(at, number): &&(Timestamp, u64)| *at <= now.monotonic || Some(*number) <= self.released;
        let next = *self.travelling.keys().find(is_there)?;
        Some(match self.travelling.remove(&next)? {
            Travelling::Answer(attempt, result) => Heard::Ended(attempt, result),
            Travelling::Request { attempt, fate, way } => {
                Heard::Record(What::Called { called: Box::new(self.serve(now.monotonic, attempt, fate, way)) })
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
