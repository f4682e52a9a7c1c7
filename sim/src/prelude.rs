//! Imports for simulation tests: `use dacapo_sim::prelude::*`.
//!
//! With `dacapo-service`, this is all that a crate with its own services needs. To implement a [`Property`] of your
//! own, see [`dacapo_core`] and [`dacapo_properties`].

pub use dacapo_core::details::AwaitedEvent;
pub use dacapo_properties::{Operation, Property, Scenario, ServiceSpec, Verdict, Violation, scenario::Draw};
pub use dacapo_service::prelude::*;

pub use crate::{
    Rehearsal,
    engine::Engine,
    fault::Family,
    simulation::{
        Acceptance, Always, Answer, CheckError, Checked, Eventually, Failure, Faults, Outside, Planned, Seen, Shape,
        Simulation, Sometimes, at, at_most_one, followed_by, mark, outside, plan, promise, seed, seeds, service,
        situation,
    },
};
