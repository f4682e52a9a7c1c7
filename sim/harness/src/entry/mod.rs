//! Entry points: what tests and workloads call.
//!
//! | module | content |
//! |---|---|
//! | `simulation` | checks for tests in Rust |
//! | `actions` | workloads as lists of actions |
//! | `lua` | workloads in Lua, with the feature `lua` |

pub mod actions;
#[cfg(feature = "lua")]
pub mod lua;
pub mod simulation;
