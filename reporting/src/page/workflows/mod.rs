//! The pages of workflows: all variants, one variant, and one workflow.

mod beside;
mod elements;
pub(crate) mod list;
pub(crate) mod one;
pub(crate) mod variant;
