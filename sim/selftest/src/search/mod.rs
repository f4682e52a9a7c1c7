//! Exhaustive search of small scopes: every order of a few events, and of the faults that may occur with them.
//!
//! A seed tries one order. A search tries all orders, in a [`Scope`] that is small enough: some events, some instances, a crash.
//! The bus is the real state machine, on the store in memory. Its outputs are judged by the observers that judge every other
//! run. The passing of time is a choice like any other. From every quiet state, the faults end and the system must finish its
//! work, so that hangs are found as well as wrong results.
//!
//! The search is breadth first, so a finding has a shortest path. If the frontier grows too large to be stored, the search
//! continues depth first below it. That visits the same states, but does not guarantee a shortest path.
//!
//! # When two states are equal
//!
//! A state that was visited is not explored again, so two paths may merge only if nothing can tell them apart any more. A state's
//! digest therefore holds everything that the future depends on: the whole bus ([`Bus::digest`]), the contents of the store and
//! its pending calls, what the peers hold and may still do, how much of the scope is left, and *what every observer remembers*
//! ([`Observer::memory`]). Without the last, a path on which something was promised could be merged into one on which it was not.
//! Steps, counts and absolute time are left out, since no decision depends on them. A digest has 64 bits: among ten million
//! states, the chance of any collision is one in 370,000.
//!
//! # What is not tried, and why nothing is lost
//!
//! * Frames between the bus and a scripted instance arrive at once. The instance may answer at any later time, or never, which
//!   covers a delayed frame.
//! * A commit becomes durable when the bus is told so, when an answer shows it, or at a crash; see `world/store.rs`.
//! * Between two outputs of the bus, nothing else acts, and only the bus may crash. Whatever a peer could do there, it can do
//!   before the step, after it, or after the crash, since frames that had arrived stay delivered.
//! * A timeout is never late. The bus reads the clock only for its timeouts, so what happens just after a deadline is equal to
//!   what happens just before the timeout fires.
//!
//! # What it does not cover
//!
//! SQLite, disks, and the full stack; heartbeats, and a second bus that takes over; services that change their types;
//! more than one service. Seeds cover those.
//!
//! [`Bus::digest`]: dacapo_core::bus::Bus::digest
//! [`Observer::memory`]: dacapo_properties::Observer::memory

mod counter;
mod explore;
mod heal;
mod nodes;
mod peers;
mod planted;
mod property_checks;
mod scope;
mod step;
mod story;
mod world;

pub use explore::{Finding, Report, SearchEnd, Standing, search};
pub use planted::{Reach, reach};
pub use scope::{Budget, Scope};
pub use step::{Step, Taken, When};
pub use story::PathStep;
