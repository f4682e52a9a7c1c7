//! How the command `dacapo` prints, exits and is interrupted. Nothing else writes to its stdout.
//!
//! This crate is internal to Dacapo. Its items change in any release.

#![allow(missing_docs, reason = "it is internal, and a comment that repeats a name helps nobody")]

pub mod arguments;
pub mod exit;
pub mod files;
pub mod github;
pub mod interrupt;
mod printer;
mod progress;
pub mod secrets;
pub mod shell;
pub mod stopwatch;
mod terminal;
mod width;

pub use progress::{Activity, Progress, ProgressState, Throttle, roughly};
pub use terminal::{Terminal, bad, faint, good, label, span, strong};
