//! The variants of the workflows that the runs of a campaign have reached.

mod file;
mod summary;
pub(crate) mod variants;

pub use self::summary::{Origin, WorkflowSummary};
