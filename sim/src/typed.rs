//! Tests of [typed services](dacapo_service::typed). [The crate's front page](crate) has an example.

/// What a file with such tests begins with: `use dacapo_sim::typed::prelude::*`. It includes the service's prelude.
///
/// To judge responses or the state of a mock, or to send requests at exact times, add [`crate::prelude`].
pub mod prelude {
    pub use dacapo_properties::scenario::Draw;
    pub use dacapo_service::{
        invariants::{Invariant, Workflow, ensure, prelude::json},
        typed::prelude::*,
    };

    pub use crate::{
        actions::{Action, Actions, AwaitedEvent},
        simulation::{Acceptance, Faults, Outside, Simulation, outside, plan, seed, seeds, service, situation},
    };
    pub use dacapo_harness::plans::fault::Family;
}
