//! The services in a simulation, and on a real bus.

mod on_a_bus;
mod simulation;
