//! The promises that are judged when services are unmodified programs. The bus's log and its frames are visible then, but
//! of an instance's inside only what it reports.

#[doc(hidden)]
pub mod folds;
#[doc(hidden)]
pub mod ticks;

use std::{collections::BTreeMap, hash::Hash as _};

use dacapo_core::{
    Event, Limits, Position, ServiceName, Timestamp,
    digest::StableHasher,
    trace::{Frame, Record, What},
    wire::ToBus,
};

use crate::{
    always,
    eventually::everything_is_done::{self, undone},
    kinds::Kinds,
    known::Known,
    log::Log,
    observer::{Observer, bus_observers},
    property::{Promise, Verdict},
};

/// The promises that are judged.
pub const PROMISES: &[&Promise] = &[
    &always::shown_is_durable::PROMISE,
    &always::versions_are_gap_free::PROMISE,
    &always::expectations_hold::PROMISE,
    &always::publishing_is_idempotent::PROMISE,
    &always::lane_order::PROMISE,
    &always::one_owner_per_lane::PROMISE,
    &always::completes_once::PROMISE,
    &always::cause_precedes_effect::PROMISE,
    &always::bounded::PROMISE,
    &always::lanes_are_independent::PROMISE,
    &always::deadlines_are_kept::PROMISE,
    &always::full_disk_is_answered::PROMISE,
    &always::ending_is_orderly::PROMISE,
    &always::releases_work_side_by_side::PROMISE,
    &always::delivery_is_fair::PROMISE,
    &always::timers_fire_once::PROMISE,
    &everything_is_done::PROMISE,
    &HANDLERS_SUCCEED,
];

/// The promises about the states inside of instances, which are not seen unless programs report their folds.
pub const UNSEEN: &[&Promise] = &[&always::no_duplicate_processing::PROMISE, &always::rebuild_equals_live::PROMISE];

const HANDLERS_SUCCEED: Promise = Promise {
    name: "handlers_succeed",
    sentence: "once the faults have stopped, no handler fails at the same event again and again",
    source: "docs/guides/python-and-typescript.md",
};

/// Handlers may fail for this long after the faults have ended, since what they call may have to recover.
const RECOVERY_TIME_US: u64 = 20_000_000;
/// After that time, one event may fail at most this often.
const FAILURES_MAX: usize = 2;

pub(crate) fn observers(limits: &Limits) -> Vec<Box<dyn Observer>> {
    let mut observers = bus_observers(limits);
    observers.retain(|observer| PROMISES.contains(&observer.promise()));
    observers.push(Box::<HandlersSucceed>::default());
    observers
}

/// Since when the oldest work waits: an event that a service takes and has not ended, a parked lane, or a pause.
pub fn oldest_work(log: &Log) -> Option<Timestamp> {
    let times = log.services().flat_map(|(_, service)| {
        let parked = service.lanes_behind().filter(|lane| lane.parked.is_some());
        let parked = parked.filter_map(|lane| Some(service.behind(&lane.key)?.durable.at));
        undone(log, service)
            .take(1)
            .map(|entry| entry.durable.at)
            .chain(parked)
            .chain(service.pause.map(|it| it.durable.at))
    });
    times.min()
}

#[derive(Debug, Clone, Default)]
struct HandlersSucceed {
    healed: Option<Timestamp>,
    /// How often each event has failed after the recovery time, and the last reason.
    failures: BTreeMap<(ServiceName, Position), (usize, String)>,
    checks: u64,
}

fn cannot_handle(service: &ServiceName, event: &Event, reason: &str) -> String {
    format!("{service} cannot handle {} on {}@{}: {reason}", event.event_type, event.key, event.version)
}

impl Observer for HandlersSucceed {
    fn promise(&self) -> &'static Promise {
        &HANDLERS_SUCCEED
    }

    fn looks_at(&self) -> Kinds {
        Kinds::HEALED.and(Kinds::NACK).and(Kinds::COMPLETE)
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        if let What::Healed { .. } = record.what {
            self.healed = Some(record.at);
        }
        let What::FrameReceived { connection, frame: Frame::ToBus(frame) } = &record.what else { return Ok(()) };
        self.checks += 1;
        let is_after_recovery = self.healed.is_some_and(|healed| record.at.0 >= healed.0 + RECOVERY_TIME_US);
        let ToBus::Nack(nack) = &**frame else { return Ok(()) };
        let Some(who) = known.connections().introduced(&record.node, *connection) else { return Ok(()) };
        // A pause is no failure.
        if !is_after_recovery || nack.pause.is_some() {
            return Ok(());
        }
        let (count, reason) = self.failures.entry((who.service.clone(), nack.position)).or_default();
        *count += 1;
        reason.clone_from(&nack.reason);
        let Some(entry) = known.log().at(nack.position).filter(|_| *count > FAILURES_MAX) else { return Ok(()) };
        HANDLERS_SUCCEED.broken(record, cannot_handle(&who.service, &entry.event, reason), &[entry.durable])
    }

    /// Checks parked lanes too: the bus probes one at a time, so with many of them none may fail often enough.
    fn finish(&mut self, known: &Known) -> Verdict {
        let log = known.log();
        for ((name, position), (_, reason)) in &self.failures {
            if let (Some(service), Some(entry)) = (log.service(name), log.at(*position))
                && known.retrying_parked.contains(name)
                && service.done(*position).is_none()
                && service.behind(&entry.event.key).is_some_and(|behind| behind.record.parked.is_some())
            {
                return HANDLERS_SUCCEED.broken_at_end(cannot_handle(name, &entry.event, reason), &[entry.durable]);
            }
        }
        Ok(())
    }

    fn memory(&self, _: &Known, _: Timestamp, to: &mut StableHasher) {
        self.healed.is_some().hash(to);
        self.failures.iter().for_each(|(event, (count, _))| (event, count).hash(to));
    }

    fn checks(&self) -> u64 {
        self.checks
    }
}
