//! Carries out plans with services on the real bus: three engines, a simulated disk and a simulated database.
//!
//! This crate is internal to Dacapo. Its items change in any release.
//!
//! | module | content |
//! |---|---|
//! | `simulator` | runs a plan on its engine |
//! | [`engine`] | the engines |
//! | [`disk`] | SQLite on a simulated disk |
//! | [`database`] | a model of PostgreSQL with a replica |
//! | [`outside`] | couriers and the mocks that they call |
//! | `lua` | a folder of scripts as a scenario, with the feature `lua` |

#![allow(missing_docs, reason = "it is internal, and a comment that repeats a name helps nobody")]

pub mod database;
pub mod disk;
pub mod engine;
#[cfg(feature = "lua")]
pub mod lua;
pub mod outside;
mod simulator;

pub use outside::key_lifetime_missing;
pub use simulator::{Simulator, run, shrink, verify};
