//! The parts of a simulated run, and the properties that must hold in it.
//!
//! This crate is internal to Dacapo. Its items change in any release, but for those that `dacapo-sim` exports.
//!
//! A [`Scenario`] supplies services, a workload and properties. A [`Property`] observes the records of a run as they
//! pass, and shares no code with what it judges: it sees only the log and the trace. The [`Judge`] checks one run against
//! the promises of the bus ([`PROMISES`]: one file each in [`always`] and [`eventually`]) and those of a scenario.
//!
//! The feature `testing`, on by default, adds what only tests need: a reference model of the bus (`model`), and the
//! conformance suite that every store must pass (`conformance`).

#![allow(missing_docs, reason = "it is internal, and a comment that repeats a name helps nobody")]

pub mod always;
pub mod calls;
pub mod cluster;
#[cfg(feature = "testing")]
pub mod conformance;
pub mod connections;
mod cursors;
pub mod eventually;
pub mod follower_holds_a_commit;
pub mod forgetting_is_obeyed;
pub mod handlers;
pub mod handlers_succeed;
pub mod judge;
pub mod kinds;
pub mod known;
pub mod log;
mod logs;
mod members;
#[cfg(feature = "testing")]
pub mod model;
pub mod observer;
pub mod of_programs;
pub mod one_key_per_intent;
mod operation;
pub mod pause_is_obeyed;
pub mod property;
pub mod refusal_is_certain;
pub mod releases;
mod renewal;
pub mod requests_expire;
pub mod scenario;
pub mod sometimes;
mod streams;
#[cfg(test)]
mod testing;
pub mod untried_calls;

pub use judge::{Judge, Judged};
pub use kinds::Kinds;
pub use known::Known;
pub use observer::{Observer, PROMISES, bus_observers};
pub use property::{Moment, Promise, Property, Verdict, Violation};
pub use scenario::{Operation, Scenario, ServiceSpec};
pub use sometimes::{SITUATIONS, Situation};
