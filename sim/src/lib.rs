//! The simulator: tests services on the bus under faults, repeatably from a seed.
//!
//! A run executes a plan: the operations of customers and the faults, generated from a seed. It uses the same bus,
//! server, store and service machines as production, but the simulator controls clock, network, disk and processes.
//! Every run gives a trace of records, which properties check. The same plan always gives the same trace.
//!
//! To test your own services, start with [`Simulation`] in a test of your crate: services, a workload, properties, and
//! `check`.
//!
//! ```
//! use dacapo_sim::prelude::*;
//!
//! /// Sells seats, each once.
//! #[derive(Clone)]
//! struct Seats;
//!
//! impl Service for Seats {
//!     /// How often the seat was sold.
//!     type State = u64;
//!
//!     fn name(&self) -> ServiceName {
//!         ServiceName::of("seats")
//!     }
//!
//!     fn types(&self) -> Vec<EventType> {
//!         vec![EventType::of("SeatSold")]
//!     }
//!
//!     fn apply(&self, _: &Key, sold: &mut u64, _: &Event) {
//!         *sold += 1;
//!     }
//!
//!     fn routes(&self) -> Vec<Route> {
//!         vec![Route { method: Method::Post, path: "/seats/{id}/book" }]
//!     }
//!
//!     fn request(&self, request: &Request, context: &mut Context<'_, u64>) -> Result<Response, Interrupt> {
//!         let Ok(seat) = Key::new(request.parameter("id")) else {
//!             return Ok(Response::error(400, "this is no id of a seat"));
//!         };
//!         if *context.state(&seat)? > 0 {
//!             return Ok(Response::error(409, "the seat is sold"));
//!         }
//!         context.emit(EventType::of("SeatSold"), seat, &request.body);
//!         Ok(Response::json(200, "sold"))
//!     }
//! }
//!
//! Simulation::of([service(Seats, 3)])
//!     .workload(|draw, shape| {
//!         shape.operations(draw, |draw, customer| {
//!             let seat = draw.below(6);
//!             Operation::post("seats", format!("/seats/{seat}/book")).body(&customer)
//!         })
//!     })
//!     .always(promise("a_seat_is_sold_once", "no seat is sold to two at once").states(Seats, |seat, sold| {
//!         if *sold > 1 { Err(format!("{seat} was sold {sold} times")) } else { Ok(()) }
//!     }))
//!     .sometimes(situation("a customer was refused").events_and_answers((), |(), seen| {
//!         matches!(seen, Seen::Answer(answer) if answer.status == 409)
//!     }))
//!     .faults(Faults::swarm())
//!     .check(seeds(20));
//! ```
//!
//! | module | content |
//! |---|---|
//! | [`simulation`], [`prelude`] | simulation tests of your own services |
//! | [`actions`] | workloads as lists of actions |
//! | [`cast`] | the names of hosts |
//! | [`draw`] | random numbers |
//! | [`fault`] | the faults |
//! | [`plan`] | a plan and its settings, as data |
//! | [`profile`] | the ranges from which plans are generated |
//! | [`swarm`] | generating faults |
//! | [`cluster`], [`database`] | plans for several buses, and the replicated database under them |
//! | [`recorder`] | numbering records, fingerprint, properties |
//! | [`marks`] | coverage marks |
//! | [`shapes`] | whether a campaign still sees something new |
//! | [`liveness`] | when a run without further faults must be complete |
//! | [`engine`] | the engines, which run plans |
//! | [`engines`] | which engine a campaign uses for a seed |
//! | [`run`](mod@run) | one run and its outcome |
//! | [`campaign`] | many seeds |
//! | [`verify`](mod@verify) | running a plan twice and comparing |
//! | [`narrate`] | trace records as text |
//! | [`seed`] | parsing seeds |
//! | [`shrink`](mod@shrink) | the smallest plan that still fails the same way |
//! | [`blame`](mod@blame) | the step at which a failure became inevitable |
//! | [`recorded`], [`Rehearsal`] | recorded requests as a workload; new code on a recorded log |
//! | [`bugbase`] | saved failures |
//!
//! What judges runs and needs no engine is in the crate `dacapo-harness`, and exported here.
//!
//! The feature `testing`, on by default, brings all of [`dacapo_properties`], its reference model of the bus included.
//! With the feature `proptest`, its strategies can draw the bodies of [`actions`].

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

/// One run of a plan, and its outcome.
pub mod run {
    pub use dacapo_harness::run::*;

    pub use crate::simulator::{Simulator, run};
}

/// Campaigns: many seeds, on one or several threads.
pub mod campaign {
    pub use dacapo_harness::campaign::*;

    pub use crate::simulator::explore;
}

/// The same plan twice: are the runs the same, record by record?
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
pub use campaign::{Campaign, Progress, Report, explore};
pub use dacapo_core;
pub use dacapo_core::narrate;
pub use dacapo_harness::{
    Budget, bugbase, cast, cluster, draw, engines, fault, liveness, marks, partition, plan, profile, recorder,
    recording, seed, shapes, swarm,
};
pub use dacapo_properties;
pub use dacapo_service;
pub use engine::{Branch, Engine};
pub use engines::Engines;
pub use fault::{Family, Fault, Harm, Trigger};
pub use plan::{Plan, PlanError, Settings};
pub use profile::Profile;
pub use rehearsal::Rehearsal;
pub use run::{End, Outcome, RunOptions, run};
pub use shrink::{Minimality, ShrinkError, ShrinkOptions, Shrunk, shrink};
pub use simulation::Simulation;
pub use verify::{Difference, verify};
