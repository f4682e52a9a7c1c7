//! Dacapo is an event bus for event-sourced services, with a deterministic simulator that finds their bugs before
//! production does. You say once what must hold. Dacapo checks that under seeded crashes, lost messages and outages,
//! replays any failure from its seed, and checks the same rules on your production log.
//!
//! This crate is for writing and running such services. Begin with [`typed`], which has an example.
//!
//! | to | use |
//! |---|---|
//! | write a service | [`typed`]: events as enums, entities, and functions as handlers and routes |
//! | say what must hold of the log | [`invariants`] |
//! | test it | [`fixture`] step by step; `dacapo_sim::Simulation`, under crashes, lost messages and partitions |
//! | keep tables that follow the log | [`read_model`] |
//! | let it work at intervals, or call other systems | [`Timer`], [`outside`] |
//! | read events of older releases; ask what a key held at some moment | [`form`], [`past`] |
//! | run it | [`serve`], or [`ServiceRunner`] with HTTP, TLS, a token, … |
//! | serve its routes in your own axum router | [`ServiceRunner::router`] |
//! | publish, read and follow events from a program that is no service | [`Client`] |
//! | call the HTTP routes of a service | [`ServiceClient`] |
//! | write a service whose types are known only when it runs | the trait [`Service`] beneath [`typed`]; [`prelude`] has all that it names |
//!
//! All that uses the network needs the feature `net`, which is on by default: running a service, the clients, and calls
//! to real outsides.

mod backtrace;
#[cfg(feature = "net")]
pub mod client;
#[doc(hidden)]
pub mod driver;
pub mod fixture;
pub mod form;
#[doc(hidden)]
pub mod instance;
mod intern;
pub mod invariants;
mod known_types;
#[cfg(feature = "lua")]
#[doc(hidden)]
pub mod lua;
pub mod outside;
pub mod personal;
pub mod prelude;
#[cfg(feature = "net")]
mod reach;
pub mod read_model;
#[cfg(feature = "net")]
pub mod runner;
#[doc(hidden)]
pub mod salt;
mod schedule;
pub mod service;
mod timer;
pub mod typed;

#[cfg(feature = "net")]
pub use client::{Client, ClientError, ServiceClient};
use dacapo_core::bookkeeping;
pub use dacapo_core::{Data, Event, EventType, Key, Position, ServiceName, Version, WallTime};
pub use dacapo_core::{streams::Instead, wire::Start};
#[doc(hidden)]
pub use instance::{CatchingUp, Input, Instance, InstanceConfig, Machine, Output, RequestHeaders};
#[doc(inline)]
pub use instance::{Context, past};
#[doc(hidden)]
pub use known_types::KnownTypes;
#[cfg(feature = "net")]
pub use reach::{ReachError, TOKEN_VARIABLE};
#[cfg(feature = "net")]
pub use runner::{RunError, ServiceRunner, serve};
pub use schedule::Due;
pub use service::{
    Caller, Checkpoint, Contribution, HandlerFault, Inconsistent, Interrupt, Method, Request, Response, Route, Service,
};
pub use timer::{Tick, Timer};
