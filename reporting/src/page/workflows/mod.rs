//! The pages of workflows: all variants, one variant, and one id. The lists in `declared` show declared workflows, not guessed ones.

mod beside;
pub(crate) mod declared;
pub(super) mod elements;
pub(crate) mod list;
pub(crate) mod one;
pub(crate) mod variant;
