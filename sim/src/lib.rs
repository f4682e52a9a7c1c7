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
//! | [`Rehearsal`] | new code on a recorded log |
//!
//! With the feature `proptest`, its strategies can draw the bodies of [`actions`].

pub mod actions;
pub mod prelude;
mod rehearsal;
pub mod simulation;
pub mod typed;

pub use rehearsal::Rehearsal;
pub use simulation::Simulation;
