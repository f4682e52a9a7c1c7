//! The promises that are judged when services are unmodified programs. The bus's log and its frames are visible then, but
//! of an instance's inside only what it reports.

pub mod folds;
pub mod ticks;

use dacapo_core::{Limits, Timestamp};

use crate::{
    always,
    eventually::everything_is_done::{self, undone},
    handlers_succeed::{self, HandlersSucceed},
    log::Log,
    observer::{Observer, bus_observers},
    property::Promise,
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
    &handlers_succeed::PROMISE,
];

/// The promises about the states inside of instances, which are not seen unless programs report their folds.
pub const UNSEEN: &[&Promise] = &[&always::no_duplicate_processing::PROMISE, &always::rebuild_equals_live::PROMISE];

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
