//! Event-sourced services on Dacapo: write one, run it with one call, ask a bus from any other program.
//!
//! ```
//! use dacapo_service::prelude::*;
//!
//! /// Thanks for gifts, at most three times.
//! #[derive(Clone)]
//! struct Thanks;
//!
//! impl Service for Thanks {
//!     /// How often the key's owner was thanked.
//!     type State = u32;
//!
//!     fn name(&self) -> ServiceName {
//!         ServiceName::of("thanks")
//!     }
//!
//!     fn types(&self) -> Vec<EventType> {
//!         vec![EventType::of("Given"), EventType::of("Thanked")]
//!     }
//!
//!     fn apply(&self, _key: &Key, thanked: &mut u32, event: &Event) {
//!         *thanked += u32::from(event.event_type.as_str() == "Thanked");
//!     }
//!
//!     fn handle(&self, event: &Event, context: &mut Context<'_, u32>) -> Result<(), Interrupt> {
//!         // What is read here must still hold when the completion is committed, or the handler runs again.
//!         if event.event_type.as_str() == "Given" && *context.state(&event.key)? < 3 {
//!             context.emit(EventType::of("Thanked"), event.key.clone(), "thank you");
//!         }
//!         Ok(())
//!     }
//! }
//!
//! // Runs it on the bus at this address, until Ctrl-C.
//! async fn run() -> Result<(), dacapo_service::RunError> {
//!     dacapo_service::serve(Thanks, "ws://127.0.0.1:7171").await
//! }
//! ```
//!
//! | to | use |
//! |---|---|
//! | write a service | [`Service`]: a fold (`apply`) and a decision (`handle`); [`prelude`] has all that it names |
//! | schedule an event for a key | [`Context::schedule`] |
//! | let it work at intervals, or call other systems | [`Timer`], [`outside`] |
//! | read events of older releases; ask what a key held at some moment | [`form`], [`past`] |
//! | run it | [`serve`], or [`ServiceRunner`] with HTTP, TLS, a token, … |
//! | say what must hold of the log | [`invariants`] |
//! | test it | `dacapo_sim::Simulation`, under crashes, lost messages and partitions |
//! | publish, read and follow events from a program that is no service | [`Client`] |
//! | call the HTTP routes of a service | [`ServiceClient`] |
//!
//! What runs a service is an [`Instance`]: a state machine without IO, which [`driver`] connects to the network, and
//! the simulator to a simulated one. It keeps the states of keys up to date, turns what a handler read into
//! expectations and guards, runs a handler again if one of them does not hold any more, answers HTTP requests
//! idempotently, and reconnects when the bus was away.
//!
//! All that uses the network needs the feature `net`, which is on by default: running a service, the clients, and calls
//! to real outsides.

#[cfg(feature = "net")]
pub mod client;
pub mod driver;
pub mod form;
pub mod instance;
mod intern;
pub mod invariants;
#[cfg(feature = "lua")]
pub mod lua;
pub mod outside;
pub mod prelude;
#[cfg(feature = "net")]
mod reach;
#[cfg(feature = "net")]
pub mod runner;
mod schedule;
pub mod service;
mod timer;

#[cfg(feature = "net")]
pub use client::{Client, ClientError, ServiceClient};
pub use dacapo_core::{
    Data, Event, EventType, Key, Position, ServiceName, Version, WallTime, bookkeeping, personal, system,
};
pub use dacapo_core::{streams::Instead, wire::Start};
pub use instance::{CatchingUp, Context, Input, Instance, InstanceConfig, Machine, Output, past};
#[cfg(feature = "net")]
pub use reach::{ReachError, TOKEN_VARIABLE};
#[cfg(feature = "net")]
pub use runner::{RunError, ServiceRunner, serve};
pub use schedule::Due;
pub use service::{
    Checkpoint, Contribution, HandlerFault, Inconsistent, Interrupt, Method, Request, Response, Route, Service,
};
pub use timer::{Tick, Timer};
