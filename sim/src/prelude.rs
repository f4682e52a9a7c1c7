//! Imports for tests that write their own requests, judge responses, or implement a [`Property`].
//!
//! Other tests need only [`typed::prelude`](crate::typed::prelude). A file may import both.

pub use dacapo_core::details::AwaitedEvent;
pub use dacapo_properties::{Operation, Property, ServiceSpec, Verdict, Violation, scenario::Draw};
pub use dacapo_service::prelude::*;

pub use crate::{
    Rehearsal,
    simulation::{
        Acceptance, Always, Answer, CheckError, Checked, Eventually, Failure, Faults, Outside, Planned, Seen, Shape,
        Simulation, Sometimes, at, mark, outside, plan, promise, seed, seeds, service, situation,
    },
};
pub use dacapo_harness::{plans::fault::Family, runs::engine::Engine};
