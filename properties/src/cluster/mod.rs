//! What must hold of several buses on a replicated database: promises 22 to 25, one file each.
//!
//! Only runs of a cluster are judged by them. No search runs a cluster, so they add nothing to its digests.

mod leaders;
pub mod loss_halts_the_buses;
pub mod one_bus_writes;
pub mod shown_survives_failover;
pub mod takeover_is_timely;
#[cfg(test)]
mod tests;

pub(crate) use leaders::Leaders;

use crate::{observer::Observer, property::Promise};

/// The promises of a cluster, in the order of their numbers.
pub const PROMISES: &[&Promise] = &[
    &one_bus_writes::PROMISE,
    &shown_survives_failover::PROMISE,
    &loss_halts_the_buses::PROMISE,
    &takeover_is_timely::PROMISE,
];

pub(crate) fn observers() -> [Box<dyn Observer>; 4] {
    [
        Box::new(one_bus_writes::OneBusWrites::default()),
        Box::new(shown_survives_failover::ShownSurvivesFailover::default()),
        Box::new(loss_halts_the_buses::LossHaltsTheBuses::default()),
        Box::new(takeover_is_timely::TakeoverIsTimely::default()),
    ]
}
