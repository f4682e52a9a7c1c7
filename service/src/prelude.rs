//! Imports for implementing the trait [`Service`] by hand: only what it names, so that a glob brings no surprises.
//!
//! Most services are typed, and import [`typed::prelude`](crate::typed::prelude) instead.

pub use dacapo_core::{Data, Event, EventType, Key, Position, ServiceName, Version};

pub use crate::{Context, Contribution, Interrupt, Method, Request, Response, Route, Service};
