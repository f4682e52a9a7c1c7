//! Dacapo is an event bus for event-sourced services, with a deterministic simulator that finds their bugs before
//! production does. You say once what must hold. Dacapo checks that under seeded crashes, lost messages and outages,
//! replays any failure from its seed, and checks the same rules on your production log.
//!
//! This crate is the simulator, for `cargo test`. Unmodified Linux programs run in the crate `dacapo-programs`.
//!
//! A test has a [typed service](dacapo_service::typed), what customers can do, and what must hold. Each seed draws its own
//! requests and faults. `dacapo new service shop --language rust` writes a whole project with such a test.
//! Your crate also needs `serde`, with its feature `derive`.
//!
//! ```
//! use dacapo_sim::typed::prelude::*;
//!
//! #[derive(Serialize, Deserialize)]
//! enum SeatEvent { Sold }
//!
//! impl Events for SeatEvent {
//!     const PREFIX: &str = "seat-";
//! }
//!
//! #[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
//! struct Seat { is_sold: bool }
//!
//! impl Entity for Seat {
//!     type Event = SeatEvent;
//!
//!     fn apply(&mut self, SeatEvent::Sold: SeatEvent) {
//!         self.is_sold = true;
//!     }
//! }
//!
//! fn book(step: &mut Step<Seat>, seat: Id<SeatEvent>) -> Result<Response, Stop> {
//!     if step.state(&seat)?.is_sold {
//!         return Err(refuse(409, "the seat is sold"));
//!     }
//!     step.emit(&seat, SeatEvent::Sold);
//!     Ok(Response::json(200, "sold"))
//! }
//!
//! let sold_once = Invariant::new("a_seat_is_sold_once", 0).on_events(|sales, SeatEvent::Sold| {
//!     *sales += 1;
//!     ensure(*sales == 1, "the seat is sold twice")
//! });
//! Simulation::of([service(Typed::new("seats").post("/seats/{id}/book", book), 3)])
//!     .actions(Actions::of("seats", [Action::post("/seats/{seat}/book")]).ids("seat", 2))
//!     .declare(sold_once)
//!     .strict()
//!     .check(seeds(20));
//! ```
//!
//! | module | content |
//! |---|---|
//! | [`typed::prelude`] | all that such a test imports |
//! | [`actions`] | what customers can do |
//! | [`dacapo_service::invariants`] | what must hold: workflows and invariants |
//! | [`simulation`] | faults, mocks of external services, and the report of a failure |
//! | [`recorded`], [`Rehearsal`] | recorded requests as a workload; new code on a recorded log |
//!
//! The other modules are the simulator's own parts, on which the command `dacapo` builds. The feature `testing`, on by
//! default, brings all of [`dacapo_properties`]. With the feature `proptest`, its strategies can draw the bodies of [`actions`].

pub mod actions;
pub mod database;
pub mod disk;
pub mod engine;
#[cfg(feature = "lua")]
pub mod lua;
mod outside;
pub mod prelude;
pub mod recorded;
mod rehearsal;
pub mod search;
pub mod simulation;
mod simulator;
pub mod typed;

/// One run of a plan, and its outcome.
pub mod run {
    pub use dacapo_harness::run::*;

    pub use crate::simulator::{Simulator, run};
}

/// Runs one plan twice, and checks that the runs are the same, record by record.
pub mod verify {
    pub use dacapo_harness::verify::*;

    pub use crate::simulator::verify;
}

/// Shrinking: the smallest plan that still fails the same way.
pub mod shrink {
    pub use dacapo_harness::shrink::*;

    pub use crate::simulator::shrink;
}

/// Blame: the step at which the failure of a run became inevitable.
pub mod blame {
    pub use dacapo_harness::blame::*;

    pub use crate::simulator::blame;
}

pub use blame::{Blame, BlameError, BlameOptions, Share, blame};
pub use bugbase::BugBase;
pub use dacapo_core;
pub use dacapo_core::narrate;
pub use dacapo_harness::{
    Budget, bugbase, campaign, cast, cluster, draw, engines, fault, liveness, marks, partition, plan, profile,
    recorder, recording, seed, shapes, swarm,
};
pub use dacapo_properties;
pub use dacapo_service;
pub use engine::{Branch, Engine};
pub use engines::Engines;
pub use fault::{Family, Fault, Harm, Trigger};
#[doc(hidden)]
pub use outside::key_lifetime_missing;
pub use plan::{Plan, PlanError, Settings};
pub use profile::Profile;
pub use rehearsal::Rehearsal;
pub use run::{End, Outcome, RunOptions, run};
pub use shrink::{Minimality, ShrinkError, ShrinkOptions, Shrunk, shrink};
pub use simulation::Simulation;
pub use verify::{Difference, verify};
