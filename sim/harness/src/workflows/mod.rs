//! The workflows of a campaign: their variants, and where `ends_as_in_baseline` is called, their comparison with baselines.

pub(crate) mod frozen_comparison;
mod summary;
mod teller;
pub(crate) mod variants;

pub use self::{
    frozen_comparison::{CommonBaselines, PROPERTY, run_seeking},
    summary::{Origin, WorkflowSummary},
    teller::Teller,
};
pub use crate::plan::ending::Sought;
