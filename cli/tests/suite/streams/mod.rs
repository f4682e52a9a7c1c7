//! Public streams, forks and joins, with real processes.

mod forks;
mod joins;
mod moves;
mod reading;
mod site;
