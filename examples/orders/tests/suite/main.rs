//! The order service in a simulation.

mod provider;
