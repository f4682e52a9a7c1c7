//! What a simulated run is made of, and what must hold in it.
//!
//! For those who write a [`Property`] that looks at single records of a run, or a [`Scenario`] for the `dacapo`
//! command. A test of your own services begins with `dacapo_sim::Simulation`, and needs nothing of this crate.
//!
//! A [`Scenario`] brings services, a workload and properties. A [`Property`] observes the records of a run as they
//! pass and shares no code with what it judges: log and trace are all it sees. The [`Judge`] puts the promises of the
//! bus ([`PROMISES`]: one file each in [`always`] and [`eventually`]) and those of a scenario over one run.
//!
//! The feature `testing`, on by default, brings what tests alone need: a reference model of the bus (`model`), and the
//! facts that every store must keep to (`conformance`).

pub mod always;
pub mod calls;
pub mod cluster;
#[cfg(feature = "testing")]
pub mod conformance;
pub mod connections;
mod cursors;
pub mod eventually;
pub mod follower_holds_a_commit;
#[doc(hidden)]
pub mod forgetting_is_obeyed;
pub mod handlers;
pub mod judge;
pub mod kinds;
pub mod known;
pub mod log;
mod logs;
mod members;
#[cfg(feature = "testing")]
pub mod model;
pub mod observer;
#[doc(hidden)]
pub mod of_programs;
pub mod one_key_per_intent;
mod operation;
pub mod pause_is_obeyed;
pub mod property;
pub mod refusal_is_certain;
pub mod releases;
mod renewal;
pub mod scenario;
pub mod sometimes;
mod streams;
#[cfg(test)]
mod testing;
#[doc(hidden)]
pub mod untried_calls;

pub use judge::{Judge, Judged};
pub use kinds::Kinds;
pub use known::Known;
pub use observer::{Observer, PROMISES, bus_observers, bus_properties};
pub use property::{Moment, Promise, Property, Verdict, Violation};
pub use scenario::{Operation, Scenario, ServiceSpec};
pub use sometimes::{SITUATIONS, Situation};
