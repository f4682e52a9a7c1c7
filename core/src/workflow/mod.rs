//! Workflows and their variants, computed from a log.
//!
//! A *workflow* is what belongs to one order or one sign-up: its requests, and all that they cause. Its *variant* is what
//! happened in it, apart from ids, times, data and the order of independent steps.
//!
//! Push events into [`Steps`] in the order of the log, and ask for its [workflows](Steps::workflows). The events may be any
//! stretch of a log. No data is kept, nothing recurses, and the work grows with `n log n` at most.
//!
//! | module | its job |
//! |---|---|
//! | `steps` | what is kept of an event |
//! | `main_key` | which of its keys a request is about |
//! | `grouping` | which steps are one workflow |
//! | `variant` | when two workflows are alike |
//! | `reached` | the file in which a campaign keeps its variants |

mod grouping;
mod main_key;
mod reached;
mod steps;
#[cfg(test)]
mod tests;
mod variant;

pub use self::{
    grouping::{Partition, Workflow},
    reached::{ReachedVariant, ReachedVariants},
    steps::{CallResult, Step, StepKind, Steps},
    variant::Variant,
};
