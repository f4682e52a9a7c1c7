//! The shop in a simulation, and as real processes.

mod shop;
mod simulated;
