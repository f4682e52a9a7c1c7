//! Tests of the bus and its store that need no plan: `dacapo search` and `dacapo crash`.
//!
//! This crate is internal to Dacapo. Its items change in any release.

pub mod crash;
pub mod search;
