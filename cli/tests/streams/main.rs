//! Public streams, forks and joins, with real processes.

mod forks;
mod joins;
mod moves;
#[path = "../lua/process.rs"]
mod process;
mod reading;
mod site;
#[path = "../support/mod.rs"]
mod support;
