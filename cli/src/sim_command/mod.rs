//! The flags of `sim` and `replay`. The crate `dacapo-campaign` does the work.

pub(crate) mod arguments;
pub(crate) mod campaign;
pub(crate) mod replay;
